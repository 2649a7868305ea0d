//! Imports privacy lists, and collects the contacts that their rules refer to.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use vesta_engine::roster::Subscription;
use vesta_xmpp::BareJid;

use super::Import;
use super::group_tables::{Groups, find_group};
use super::rosters::subscription_of;
use crate::privacy::{self, Contact, Contacts};
use crate::{Result, xml};

pub(super) fn import(import: &mut Import<'_>, groups: &Groups) -> Result<()> {
    let mut lists_for_rosters = Vec::new();
    import.for_each_row("ofprivacylist", "privacy lists", &["username", "name"], |context, row| {
        let account = context.row_account(row)?;
        let list = xml::parse_payload(row.text("list"))?;
        if row.flag("isdefault") && privacy::needs_contacts(&list) {
            lists_for_rosters.push((account, list));
            return Ok(());
        }
        Ok(privacy::import(context.importer, &account, &list, row.flag("isdefault"), &Contacts::new())?)
    })?;
    if lists_for_rosters.is_empty() {
        return Ok(());
    }
    let mut rosters = read_rosters(import, &lists_for_rosters.iter().map(|(account, _)| account).collect())?;
    for (account, list) in &lists_for_rosters {
        let mut contacts = rosters.remove(account).unwrap_or_default();
        add_shared_contacts(&mut contacts, account, groups);
        privacy::import(import.context.importer, account, list, true, &contacts)?;
    }
    Ok(())
}

fn read_rosters(import: &mut Import<'_>, accounts: &BTreeSet<&BareJid>) -> Result<BTreeMap<BareJid, Contacts>> {
    let mut items = HashMap::new();
    import.tables.preview("ofroster", |row| {
        if let Ok(account) = import.context.account_jid(row.text("username"))
            && accounts.contains(&account)
            && let Ok(jid) = xml::parse_jid(row.text("jid"))
        {
            let contact = Contact { subscription: subscription_of(row).unwrap_or_default(), groups: Vec::new() };
            items.insert(row.number("rosterid"), (account, jid.to_bare(), contact));
        }
    })?;
    import.tables.preview("ofrostergroups", |row| {
        if let Some((_, _, contact)) = items.get_mut(&row.number("rosterid")) {
            contact.groups.push(row.text("groupname").into());
        }
    })?;
    let mut rosters = BTreeMap::<_, Contacts>::new();
    for (account, jid, contact) in items.into_values() {
        rosters.entry(account).or_default().insert(jid, contact);
    }
    Ok(rosters)
}

/// Adds the subscriptions that Openfire computes from shared groups. Its rules for groups match only personal roster groups.
fn add_shared_contacts(contacts: &mut Contacts, account: &BareJid, groups: &Groups) {
    let mut is_seen_by_everybody = false;
    for (name, group) in groups.iter().filter(|(_, group)| group.is_shared()) {
        let is_public = group.sharing_property("showInRoster") == Some("everybody");
        let mut viewers = vec![&group.members];
        viewers.extend(group.viewer_names(name).into_iter().filter_map(|it| Some(&find_group(groups, it)?.1.members)));
        if is_public || viewers.iter().any(|members| members.contains(account)) {
            for member in &group.members {
                subscribe(contacts.entry(member.clone()).or_default(), Subscription::To);
            }
        }
        if group.members.contains(account) {
            is_seen_by_everybody |= is_public;
            for viewer in viewers.into_iter().flatten() {
                subscribe(contacts.entry(viewer.clone()).or_default(), Subscription::From);
            }
        }
    }
    contacts.remove(account);
    for (_, contact) in contacts.iter_mut().filter(|(jid, _)| is_seen_by_everybody && jid.domain() == account.domain())
    {
        subscribe(contact, Subscription::From);
    }
}

fn subscribe(contact: &mut Contact, direction: Subscription) {
    let is_only_direction = [Subscription::None, direction].contains(&contact.subscription);
    contact.subscription = if is_only_direction { direction } else { Subscription::Both };
}
