//! Imports accounts with their lockouts, properties and last logouts.

use std::collections::{BTreeMap, BTreeSet};

use vesta_modules::stored;
use vesta_storage::import::Row as Imported;
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::date_time::DateTime;

use super::administrators::Administrators;
use super::passwords::{Password, PasswordReader};
use super::profiles::{self, Profile, Profiles};
use super::providers::{Provider, Providers, Subject};
use super::secrets::SecurityConfig;
use super::tables::Row;
use super::{Context, Import, RowResult, rosters};
use crate::ItemKind;
use crate::locks::LockEnd;
use crate::{Result, xml};

/// The accounts that were created from `ofUser`.
#[derive(Default)]
struct Users {
    /// The accounts whose passwords Openfire checked in its own database.
    local_logins: BTreeSet<BareJid>,
    profiles: Profiles,
}

pub(super) fn import(import: &mut Import<'_>, security: &SecurityConfig) -> Result<()> {
    let administrators = Administrators::read(import)?;
    let mut users = import_users(import, security, &administrators)?;
    import.for_each_row("ofuserflag", "lockouts", &["username"], import_lockout)?;
    lock_if_lockouts_are_unknown(&mut import.context, &users.local_logins)?;
    import_properties(import, &mut users.profiles)?;
    profiles::import(import, users.profiles)?;
    rosters::import(import)?;
    import.for_each_row("ofpresence", "times of last logout", &["username"], import_last_logout)?;
    administrators.grant_roles(&mut import.context, &users.local_logins)
}

fn import_last_logout(context: &mut Context<'_>, row: &Row<'_>) -> RowResult {
    let account = context.row_account(row)?;
    let at = row.time("offlinedate")?;
    context.importer.add_row(&account, Imported::Seen(at))?;
    Ok(context.importer.add_changes(&account, [stored::put_last_activity(at)])?)
}

/// Creates an account for each row of `ofUser`. The row's password and profile count only if Openfire took them from
/// its database, and not from another provider.
fn import_users(import: &mut Import<'_>, security: &SecurityConfig, administrators: &Administrators) -> Result<Users> {
    let mut passwords = PasswordReader::new(import, security)?;
    let auth_providers = Providers::of(&import.context, Subject::Auth);
    let user_providers = Providers::of(&import.context, Subject::User);
    let mut users = Users::default();
    import.for_each_row("ofuser", "accounts", &["username"], |context, row| {
        let account = context.account_jid(row.text("username"))?;
        let name = context.original_name(&account);
        let is_used_by =
            |providers: &Providers| providers.uses_for(Provider::Database, &name, administrators.contains(&account));
        let password = if is_used_by(&auth_providers) { passwords.read(row)? } else { Password::External };
        let created = row.time("creationdate").unwrap_or(context.importer.options.now);
        let is_created =
            context.importer.create_account_or_entity(ItemKind::Accounts, &account, account.as_str(), created)?;
        if !is_created {
            // `grant_refusal` needs to know whether an existing LDAP account of this name is the same person.
            if !auth_providers.uses_for(Provider::Ldap, &name, administrators.contains(&account)) {
                context.without_ldap_login.insert(account);
            }
            return Ok(());
        }
        if matches!(password, Password::Plain(_) | Password::Scram { .. }) {
            users.local_logins.insert(account.clone());
        }
        password.save(context.importer, &account)?;
        if is_used_by(&user_providers) {
            if let Some(full_name) = row.clean_text("name") {
                context.full_names.insert(account.clone(), full_name);
            }
            users.profiles.insert(account, Profile { name: row.clean_text("name"), email: row.clean_text("email") });
        } else if row.get("name").or(row.get("email")).is_some() {
            context.importer.report.record_skipped(profiles::FIELDS_KIND, &account, Subject::User.unused_reason());
        }
        Ok(())
    })?;
    Ok(users)
}

/// Vesta's locks cannot start later, so each lockout that has not expired starts now.
fn import_lockout(context: &mut Context<'_>, row: &Row<'_>) -> RowResult {
    if !row.text("name").trim().eq_ignore_ascii_case("lockout") {
        return Err(format!("the flag {:?} is not a lockout, and Vesta has no other flags", row.text("name")).into());
    }
    let now = context.importer.options.now;
    if row.time("endtime").is_ok_and(|end| end <= now) {
        return Err("the lockout has expired".into());
    }
    let account = context.account_jid(row.text("username"))?;
    context.without_ldap_login.insert(account.clone());
    context.ensure_importing(&account)?;
    let end = row.time("endtime").map_or(LockEnd::Never, LockEnd::At);
    let report = &mut context.importer.report;
    if let Some(start) = row.time("starttime").ok().filter(|start| *start > now) {
        let subject = format!("{account} from {}", DateTime::from_unix_ms(start.0));
        let reason =
            "the lockout starts in the future, but the account is locked now; `vesta ctl user unlock` opens it";
        report.record_changed("lockouts", subject, reason);
    }
    report.record_imported("lockouts", 1);
    Ok(context.importer.lock(&account, end)?)
}

/// Locks every account with a password if Openfire kept its lockouts outside the database.
fn lock_if_lockouts_are_unknown(context: &mut Context<'_>, local_logins: &BTreeSet<BareJid>) -> Result<()> {
    if Providers::of(context, Subject::Lockout).includes(Provider::Database) {
        return Ok(());
    }
    let reason = "the lockouts are not in Openfire's database, so every account with a password is locked; use `vesta ctl user unlock`, \
                  or import without this property";
    context.importer.report.record_changed("lockouts", "provider.lockout.className", reason);
    local_logins.iter().try_for_each(|account| context.importer.lock(account, LockEnd::Never))
}

/// Builds the database row for `KEY=VALUE` properties, in the JSON format that the admin commands use.
pub(super) fn properties_row(properties: &[String]) -> Imported {
    Imported::Properties(serde_json::json!({ "properties": properties }).to_string())
}

/// Imports `ofUserProp`, which also says which fields of the profiles are hidden.
fn import_properties(import: &mut Import<'_>, profiles: &mut Profiles) -> Result<()> {
    let is_used = Providers::of(&import.context, Subject::UserProperty).includes(Provider::Database);
    let mut all: BTreeMap<BareJid, Vec<String>> = BTreeMap::new();
    import.for_each_row("ofuserprop", "user properties", &["username", "name"], |context, row| {
        if !is_used {
            return Err(Subject::UserProperty.unused_reason().into());
        }
        if row.text("name").starts_with("console.") {
            return Err("a preference for Openfire's console".into());
        }
        let property = xml::sanitize(&format!("{}={}", row.text("name"), row.text("propvalue")));
        let account = context.row_account(row)?;
        all.entry(account).or_default().push(property);
        context.importer.report.record_imported("user properties", 1);
        Ok(())
    })?;
    for (account, profile) in profiles {
        profile.withhold_hidden_fields(&mut import.context, account, all.entry(account.clone()).or_default());
    }
    for (account, properties) in &all {
        if !properties.is_empty() {
            import.context.importer.add_row(account, properties_row(properties))?;
        }
    }
    Ok(())
}
