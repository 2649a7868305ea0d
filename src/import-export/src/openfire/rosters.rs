//! Imports rosters and pending subscription requests.

use std::collections::HashMap;

use vesta_engine::roster::{RosterItem, Subscription};
use vesta_xmpp::{BareJid, Envelope, Jid, PresenceType, StanzaType};

use super::providers::{Provider, Providers, Subject};
use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::{Report, Result, xml};

const KIND: &str = "contacts";
/// The column `ask` has this value if the user has asked the contact for a subscription.
const ASK_SUBSCRIBE: i64 = 0;
/// The column `recv` has this value if the contact has asked the user for a subscription.
const RECV_SUBSCRIBE: i64 = 1;
/// The value of `ask` and `recv` without a pending request.
const NOTHING_PENDING: i64 = -1;

/// A row of `ofRosterGroups`. It is small, because all rows are in memory at once.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Membership {
    roster_id: i64,
    rank: i16,
    /// The index of the group's name in [`RosterGroups::names`].
    name_index: u32,
    /// Whether a roster item has claimed this row.
    is_used: bool,
}

/// The groups of all roster items.
#[derive(Default)]
struct RosterGroups {
    /// Sorted by roster item, and then by rank.
    memberships: Vec<Membership>,
    names: Vec<String>,
}

impl RosterGroups {
    fn read(import: &mut Import<'_>) -> Result<Self> {
        let mut groups = Self::default();
        let mut indexes = HashMap::new();
        import.for_each_row("ofrostergroups", "roster groups", &["rosterid"], |_, row| {
            let roster_id = row.number("rosterid").ok_or("rosterID is not a number")?;
            let name = row.clean_text("groupname").ok_or("the name is empty")?;
            let name_index = *indexes.entry(name).or_insert_with_key(|name| {
                groups.names.push(name.clone());
                groups.names.len() as u32 - 1
            });
            let rank = row.number("rank").unwrap_or(0) as i16;
            groups.memberships.push(Membership { roster_id, rank, name_index, is_used: false });
            Ok(())
        })?;
        groups.memberships.sort_unstable();
        Ok(groups)
    }

    /// Returns the group names of a roster item, and marks their rows as used.
    fn take(&mut self, roster_id: i64) -> Vec<String> {
        let start = self.memberships.partition_point(|it| it.roster_id < roster_id);
        let mut names = Vec::new();
        for membership in self.memberships[start..].iter_mut().take_while(|it| it.roster_id == roster_id) {
            membership.is_used = true;
            let name = &self.names[membership.name_index as usize];
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        names
    }
}

/// Imports every roster item with its groups, and reports the groups that belong to no item.
pub(super) fn import(import: &mut Import<'_>) -> Result<()> {
    let uses_database = Providers::of(&import.context, Subject::Roster).includes(Provider::Database);
    let mut groups = RosterGroups::read(import)?;
    import.for_each_row("ofroster", KIND, &["username", "jid"], |context, row| {
        let item_groups = groups.take(row.number("rosterid").unwrap_or(-1));
        if !uses_database {
            return Err(Subject::Roster.unused_reason().into());
        }
        let account = context.row_account(row)?;
        let mut item = roster_item(&account, row, item_groups, &mut context.importer.report)?;
        end_subscription_of_stranger(context, &account, &mut item)?;
        Ok(context.importer.add_contact(&account, item)?)
    })?;
    for orphan in groups.memberships.iter().filter(|it| !it.is_used) {
        let reason = "their contact does not exist";
        import.context.importer.report.record_skipped("roster groups", orphan.roster_id, reason);
    }
    Ok(())
}

/// Ends the subscription with a contact who cannot be given any rights. Otherwise, the subscription would show the
/// user's presence to the next owner of the contact's name.
fn end_subscription_of_stranger(context: &mut Context<'_>, account: &BareJid, item: &mut RosterItem) -> RowResult {
    if item.subscription == Subscription::None && item.pending_in.is_none() {
        return Ok(());
    }
    let Some(reason) = context.grant_refusal(&item.contact.to_bare())? else { return Ok(()) };
    if !item.listed {
        return Err(reason.into());
    }
    item.subscription = Subscription::None;
    item.pending_in = None;
    let subject = format!("{account} {}", item.contact);
    context.importer.report.record_changed(KIND, subject, format!("the subscription is ended: {reason}"));
    Ok(())
}

/// The subscription in the column `sub`. `None` if it is not one of the numbers 0 to 3.
pub(super) fn subscription_of(row: &Row<'_>) -> Option<Subscription> {
    let by_number = [Subscription::None, Subscription::To, Subscription::From, Subscription::Both];
    by_number.get(usize::try_from(row.number("sub")?).ok()?).copied()
}

/// Converts a row of `ofRoster`, and reports a pending state that cannot be kept.
fn roster_item(account: &BareJid, row: &Row<'_>, groups: Vec<String>, report: &mut Report) -> RowResult<RosterItem> {
    let contact = xml::parse_jid(row.text("jid"))?;
    let subscription = subscription_of(row).ok_or("it is being removed, or its subscription is invalid")?;
    let pending_out =
        row.number("ask") == Some(ASK_SUBSCRIBE) && matches!(subscription, Subscription::None | Subscription::From);
    let has_request =
        row.number("recv") == Some(RECV_SUBSCRIBE) && matches!(subscription, Subscription::None | Subscription::To);
    let is_pending = |column| row.get(column).is_some() && row.number(column) != Some(NOTHING_PENDING);
    if is_pending("ask") != pending_out || is_pending("recv") != has_request {
        let reason = "a pending state is dropped, because it is no open request for a subscription";
        report.record_changed(KIND, format_args!("{account} {contact}"), reason);
    }
    let pending_in =
        if has_request { Some(xml::serialize(&request(account, &contact, row, report)).into()) } else { None };
    // Openfire does not show a roster item that only holds a pending subscription request.
    let only_holds_request = has_request && subscription == Subscription::None && !pending_out;
    let listed = !only_holds_request;
    let name = row.clean_text("nick");
    Ok(RosterItem { contact, name, groups, subscription, pending_out, pending_in, approved: false, listed })
}

/// The contact's pending subscription request: the stored stanza if it is valid, or else an empty request.
fn request(account: &BareJid, contact: &Jid, row: &Row<'_>, report: &mut Report) -> Envelope {
    let kind = StanzaType::Presence(PresenceType::Subscribe);
    let stanza = match row.get("stanza").map(xml::parse_stanza) {
        Some(Ok(stanza)) if stanza.kind == kind => stanza,
        Some(_) => {
            let reason = "the stored stanza is invalid, so the request has no text";
            report.record_changed("subscription requests", format_args!("{account} {contact}"), reason);
            Envelope::new(kind)
        }
        None => Envelope::new(kind),
    };
    stanza.with_from(contact.to_bare()).with_to(account.clone())
}
