//! Imports accounts with their lockouts, properties, vCards, rosters, block lists and offline messages.

use std::collections::{BTreeMap, HashMap};

use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::{Change, Credentials};
use vesta_modules::stored;
use vesta_storage::import::Row as Imported;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::{BareJid, Element, Envelope, PresenceType, Secret, StanzaType, ns};

use super::secrets::{Blowfish, SecurityConfig};
use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::importer::{MessageCategory, message_entry};
use crate::{Result, xep0227, xml};

pub(super) fn import(import: &mut Import<'_>, security: &SecurityConfig) -> Result<()> {
    let cipher = import.context.property("passwordKey").map(|key| security.derive_blowfish_key(key));
    let mut emails = HashMap::new();
    import.for_each_row("ofuser", "accounts", &["username"], |context, row| {
        let account = context.account_jid(row.text("username"))?;
        context.full_names.extend(row.clean_text("name").map(|name| (account.clone(), name)));
        if import_user(context, &account, row, cipher.as_ref())? {
            emails.insert(account, row.clean_text("email"));
        }
        Ok(())
    })?;
    import_profiles(import, emails)?;
    import_rosters(import)?;
    import.for_each_row("ofuserflag", "lockouts", &["username"], import_lockout)?;
    import.for_each_row("ofoffline", "offline messages", &["username", "messageid"], import_offline_message)?;
    import.for_each_row("ofpresence", "times of last logout", &["username"], |context, row| {
        let (account, at) = (context.row_account(row)?, row.time("offlinedate")?);
        context.importer.add_row(&account, Imported::Seen(at))?;
        Ok(context.importer.add_changes(&account, [stored::put_last_activity(at)])?)
    })?;
    import.for_each_row("ofprivacylist", "privacy lists", &["username", "name"], |context, row| {
        let account = context.row_account(row)?;
        Ok(context.importer.add_privacy_list(
            &account,
            &xml::parse_payload(row.text("list"))?,
            row.flag("isdefault"),
        )?)
    })?;
    import_properties(import)?;
    import_administrators(&mut import.context)
}

/// Imports one user, and returns whether the account was created. Like Openfire, it prefers the encrypted password, then the plain one,
/// then the SCRAM keys.
fn import_user(
    context: &mut Context<'_>,
    account: &BareJid,
    row: &Row<'_>,
    cipher: Option<&Blowfish>,
) -> RowResult<bool> {
    let keys = row.get("storedkey").map(|stored| {
        xep0227::parse_verifier(Hash::Sha1, row.text("iterations"), [row.text("salt"), stored, row.text("serverkey")])
    });
    let decrypted = row.get("encryptedpassword").and_then(|text| cipher?.decrypt(text));
    // A wrong key occasionally yields valid padding, so check the decrypted password against the SCRAM keys.
    let is_confirmed = |password: &Secret| match &keys {
        Some(Ok(keys)) => {
            Keys::derive(Hash::Sha1, password, &keys.salt, keys.iterations).stored_key.matches(keys.stored_key.expose())
        }
        _ => true,
    };
    let password = decrypted
        .as_deref()
        .map(Secret::from)
        .filter(is_confirmed)
        .or_else(|| row.get("plainpassword").map(Secret::from));
    let decryption_failed = password.is_none() && row.get("encryptedpassword").is_some();
    let keys = keys.filter(|_| password.is_none()).transpose()?;
    if decryption_failed && keys.is_none() {
        return Err("the password cannot be decrypted; name conf/security.xml with --security-xml".into());
    }
    let importer = &mut *context.importer;
    if !importer.create_account_or_entity(
        "accounts",
        account,
        account.as_str(),
        row.time("creationdate").unwrap_or(importer.options.now),
    )? {
        return Ok(false);
    }
    if decryption_failed {
        importer.report.record_changed(
            "accounts",
            account,
            "the password cannot be decrypted, so only its SCRAM-SHA-1 keys are imported; see --security-xml",
        );
    }
    match (password, keys) {
        (Some(password), _) => importer.add_password(account, password)?,
        (None, Some(keys)) => {
            importer.add_verifiers(account, Credentials { verifiers: [(Hash::Sha1, keys)].into() })?
        }
        (None, None) => importer.report.record_changed(
            "accounts",
            account,
            "no password in the input; it needs a new one, or an external provider",
        ),
    }
    Ok(true)
}

/// Imports the vCards, and adds each user's name and email address, which Vesta keeps in the vCard.
fn import_profiles(import: &mut Import<'_>, mut emails: HashMap<BareJid, Option<String>>) -> Result<()> {
    let save = |context: &mut Context<'_>, account: &BareJid, card: Element, email: Option<String>| {
        let card =
            xml::with_profile(card, context.full_names.get(account).map(String::as_str), email.as_deref(), false);
        context
            .importer
            .add_changes(account, (!card.nodes().is_empty()).then(|| stored::put_element(stored::VCARD_KEY, &card)))
    };
    import.for_each_row("ofvcard", "vCards", &["username"], |context, row| {
        let (account, card) = (context.row_account(row)?, xml::parse_payload(row.text("vcard"))?);
        if !card.is(ns::VCARD, "vCard") {
            return Err("not a vCard".into());
        }
        context.importer.report.record_imported("vCards", 1);
        context.accounts_with_photo.extend(card.child(ns::VCARD, "PHOTO").map(|_| account.clone()));
        Ok(save(context, &account, card, emails.remove(&account).flatten())?)
    })?;
    emails
        .into_iter()
        .try_for_each(|(account, email)| save(&mut import.context, &account, Element::new(ns::VCARD, "vCard"), email))
}

fn import_rosters(import: &mut Import<'_>) -> Result<()> {
    // Each row is kept as (roster item id, rank, index of the group name), which takes only 16 bytes.
    let (mut groups, mut numbers) = (Vec::<(i64, i32, u32)>::new(), HashMap::<String, u32>::new());
    import.for_each_row("ofrostergroups", "roster groups", &["rosterid"], |_, row| {
        let (item, next) = (row.number("rosterid").ok_or("rosterID is not a number")?, numbers.len() as u32);
        let number = *numbers.entry(row.clean_text("groupname").ok_or("the name is empty")?).or_insert(next);
        groups.push((item, row.number("rank").unwrap_or(0) as i32, number));
        Ok(())
    })?;
    groups.sort_unstable();
    let names: HashMap<u32, String> = numbers.into_iter().map(|(name, number)| (number, name)).collect();
    import.for_each_row("ofroster", "contacts", &["username", "jid"], |context, row| {
        let (account, id, mut item_groups) =
            (context.row_account(row)?, row.number("rosterid").unwrap_or(-1), Vec::new());
        for (_, _, number) in
            groups[groups.partition_point(|group| group.0 < id)..].iter().take_while(|group| group.0 == id)
        {
            if !item_groups.contains(&names[number]) {
                item_groups.push(names[number].clone());
            }
        }
        let item = roster_item(&account, row, item_groups)?;
        Ok(context.importer.add_contact(&account, item)?)
    })
}

fn roster_item(account: &BareJid, row: &Row<'_>, groups: Vec<String>) -> RowResult<RosterItem> {
    let (contact, name) = (xml::parse_jid(row.text("jid"))?, row.clean_text("nick"));
    let subscription = match row.number("sub") {
        Some(0) => Subscription::None,
        Some(1) => Subscription::To,
        Some(2) => Subscription::From,
        Some(3) => Subscription::Both,
        _ => return Err("it is being removed, or its subscription is invalid".into()),
    };
    let pending_out = row.number("ask") == Some(0) && matches!(subscription, Subscription::None | Subscription::From);
    let has_request = row.number("recv") == Some(1) && matches!(subscription, Subscription::None | Subscription::To);
    let pending_in = has_request.then(|| {
        let kind = StanzaType::Presence(PresenceType::Subscribe);
        let saved =
            row.get("stanza").and_then(|text| xml::parse_stanza(text).ok()).filter(|stanza| stanza.kind == kind);
        xml::serialize(
            &saved.unwrap_or_else(|| Envelope::new(kind)).with_from(contact.to_bare()).with_to(account.clone()),
        )
        .into()
    });
    // Openfire does not show a roster item that only holds a pending subscription request.
    let listed = !(has_request && subscription == Subscription::None && !pending_out);
    Ok(RosterItem { contact, name, groups, subscription, pending_out, pending_in, approved: false, listed })
}

fn import_lockout(context: &mut Context<'_>, row: &Row<'_>) -> RowResult {
    if row.text("name") != "lockout" {
        return Ok(());
    }
    let (account, now) = (context.row_account(row)?, context.importer.options.now);
    match (row.time("starttime"), row.time("endtime")) {
        (_, Ok(end)) if end <= now => return Err("the lockout has expired".into()),
        (Ok(start), _) if start > now => {
            return Err("the lockout starts in the future; run `vesta ctl user lock` at that time".into());
        }
        (_, Ok(_)) => context.importer.report.record_changed(
            "lockouts",
            &account,
            "the lock no longer expires; end it with `vesta ctl user unlock`",
        ),
        _ => {}
    }
    context.importer.report.record_imported("lockouts", 1);
    Ok(context.importer.add_row(&account, Imported::Locked)?)
}

fn import_offline_message(context: &mut Context<'_>, row: &Row<'_>) -> RowResult {
    let account = context.row_account(row)?;
    let id = context.importer.message_id(
        MessageCategory::Offline,
        row.time("creationdate")?,
        row.number("messageid").unwrap_or(0).unsigned_abs(),
    )?;
    let entry = message_entry(&account, id, xml::parse_stanza(row.text("stanza"))?, None, MessageCategory::Offline)?;
    context.importer.report.record_imported("offline messages", 1);
    Ok(context.importer.add_changes(&account, [Change::Log(entry)])?)
}

/// Builds the database row for `KEY=VALUE` properties, in the JSON format that the admin commands use.
pub(super) fn properties_row(properties: &[String]) -> Imported {
    Imported::Properties(serde_json::json!({ "properties": properties }).to_string())
}

fn import_properties(import: &mut Import<'_>) -> Result<()> {
    let mut all: BTreeMap<BareJid, Vec<String>> = BTreeMap::new();
    import.for_each_row("ofuserprop", "user properties", &["username", "name"], |context, row| {
        if !row.text("name").starts_with("console.") {
            all.entry(context.row_account(row)?).or_default().push(xml::sanitize(&format!(
                "{}={}",
                row.text("name"),
                row.text("propvalue")
            )));
            context.importer.report.record_imported("user properties", 1);
        }
        Ok(())
    })?;
    all.iter()
        .try_for_each(|(account, properties)| import.context.importer.add_row(account, properties_row(properties)))
}

fn import_administrators(context: &mut Context<'_>) -> Result<()> {
    let names = context
        .property("admin.authorizedJIDs")
        .or(context.property("admin.authorizedUsernames"))
        .unwrap_or("admin")
        .to_owned();
    for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        let account = if name.contains('@') { BareJid::parse(name).ok() } else { context.account_jid(name).ok() };
        match account.filter(|account| context.ensure_importing(account).is_ok()) {
            Some(account) => {
                context.importer.report.record_imported("administrators", 1);
                context.importer.add_row(&account, Imported::Role("administrator".into(), String::new()))?;
            }
            None => context.importer.report.record_skipped("administrators", name, "their account is not imported"),
        }
    }
    Ok(())
}
