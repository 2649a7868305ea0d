//! The admin commands for private groups. Such a group is a members-only room in which each member has a reserved
//! nickname and, if the room allows it, a subscription (MUC/Sub). It is unrelated to the `groups` module.
//!
//! Each step is idempotent, so repeating an interrupted call completes it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::Operator;
use vesta_management::coded::{Error, Result};
use vesta_management::types::{Account, Done, Room, Saved};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::{Affiliation, Item};

use super::configuration::Configuration;
use super::people::{affiliation_item, affiliation_items};
use super::rooms::{Details, EditableFields, get, put_private, read_configuration};
use super::{OneRoom, send_to_room};
use crate::xep0045_muc::requests::{ChangeItems, Subscribe, Unsubscribe};
use crate::xep0045_muc::subscription::{Nodes, Subscription, subscription_key};

/// As many as a room changes in one request.
const MEMBERS_PER_CALL_MAX: usize = 500;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Create private group. If the room exists, applies the given fields and adds the missing members.";
    it.define("room.put-group", "PUT /rooms/{room}", Operator, text, put_group).allow_back_end();
    let text = "Add member. Reserves a nickname, and subscribes the user if the room allows that. Owners and administrators keep their rank.";
    it.define("room.add-member", "PUT /rooms/{room}/members/{member}", Operator, text, add).allow_back_end();
    let text = "Remove member. Ends the affiliation and the subscription. A ban stays.";
    it.define("room.remove-member", "DELETE /rooms/{room}/members/{member}", Operator, text, remove).allow_back_end();
}

#[derive(Deserialize, JsonSchema)]
struct Group {
    /// The room, as name@rooms.domain.
    room: Room,
    /// Up to 500 accounts, each as user@domain.
    members: Vec<Account>,
    /// Those who manage the room from their clients. They are members too.
    #[serde(default)]
    owner: Vec<Account>,
    #[serde(flatten)]
    fields: EditableFields,
}

#[derive(Deserialize, JsonSchema)]
struct OneMember {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The account, as user@domain.
    member: Account,
}

#[derive(Deserialize, JsonSchema)]
struct NewMember {
    #[serde(flatten)]
    target: OneMember,
    /// The user's nickname in the room. By default the current one, or the user name.
    nick: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Added {
    /// False if the user already had the membership, the nickname and the subscription.
    changed: bool,
}

/// Fails unless the account exists and is at a domain that the caller may manage.
async fn check_account(call: &CommandContext, account: &Account) -> Result<()> {
    match call.caller_domain().filter(|it| *it != account.domain()) {
        Some(domain) => {
            Err(failure!(Forbidden, "user-foreign", "{account} is not a user of {domain}", account, domain))
        }
        None => call.require_account(account).await,
    }
}

async fn put_group(call: CommandContext, Group { room, mut members, owner, fields }: Group) -> Result<Saved<Details>> {
    members.extend(owner.iter().cloned());
    members.sort_by(|one, other| one.as_str().cmp(other.as_str()));
    members.dedup_by(|one, other| one.0 == other.0);
    if members.len() > MEMBERS_PER_CALL_MAX {
        return Err(invalid!("users-too-many", "one call takes at most {count} users", count = MEMBERS_PER_CALL_MAX)
            .at("members"));
    }
    for account in &members {
        check_account(&call, account).await.map_err(|it| it.at("members"))?;
    }
    put_private(&call, room.clone(), &members, fields).await?;
    add_members(&call, &room, &members, &owner, None).await.map_err(|it| it.at("members"))?;
    Ok(Saved::new(notice!("room-saved", "Saved {room}.", room), get(call, OneRoom { room }).await?))
}

async fn add(
    call: CommandContext,
    NewMember { target: OneMember { room, member }, nick }: NewMember,
) -> Result<Saved<Added>> {
    check_account(&call, &member).await.map_err(|it| it.at("member"))?;
    let invalid = || invalid!("nick-invalid", "nick is not a valid nickname").at("nick");
    let occupant = nick.map(|it| room.with_resource(it.trim()).map_err(|_| invalid())).transpose()?;
    let prepared_nick = occupant.as_ref().map(|it| it.resource());
    let no_owners = &[];
    let changed = add_members(&call, &room, std::slice::from_ref(&member), no_owners, prepared_nick).await?;
    Ok(Saved::new(notice!("room-member-added", "{member} is a member of {room}.", member, room), Added { changed }))
}

/// A user's personal affiliation with a room.
struct Membership {
    affiliation: Affiliation,
    reserved_nick: Option<String>,
}

/// The room's personal affiliations, by user.
async fn read_memberships(call: &CommandContext, room: &Room) -> Result<BTreeMap<BareJid, Membership>> {
    let mut memberships = BTreeMap::new();
    for item in affiliation_items(call, room).await? {
        let Some(jid) = item.jid else { continue };
        let Some(affiliation) = item.affiliation else { continue };
        memberships.insert(jid.to_bare(), Membership { affiliation, reserved_nick: item.nick });
    }
    Ok(memberships)
}

/// The nickname for a member who has none: the user name if it is unambiguous, or else the whole address.
///
/// The user name serves only at the room's own host, and only if nobody has reserved it. Another domain may have the
/// same user name, and a renamed member keeps the old one as a nickname.
fn default_nick<'a>(
    call: &CommandContext,
    room: &Room,
    account: &'a BareJid,
    memberships: &BTreeMap<BareJid, Membership>,
) -> &'a str {
    let Some(name) = account.local() else { return account.as_str() };
    let is_at_own_host = call.engine().host_of(room.domain()) == Some(account.domain());
    let is_unambiguous = is_at_own_host && memberships.values().all(|it| it.reserved_nick.as_deref() != Some(name));
    if is_unambiguous { name } else { account.as_str() }
}

/// Gives each of `members` an affiliation, a reserved nickname and, if the room allows it, a subscription. Those among
/// `owners` become owners. `nick` replaces the member's current or default nickname. Returns whether anything has
/// changed.
async fn add_members(
    call: &CommandContext,
    room: &Room,
    members: &[Account],
    owners: &[Account],
    nick: Option<&str>,
) -> Result<bool> {
    let subscribes = Configuration::read(&read_configuration(call, room).await?).subscriptions == Some(true);
    let memberships = read_memberships(call, room).await?;
    let mut items = Vec::new();
    let mut subscriptions = Vec::new();
    for Account(account) in members {
        let current = memberships.get(account);
        let affiliation = current.map_or(Affiliation::None, |it| it.affiliation);
        let reserved = current.and_then(|it| it.reserved_nick.as_deref());
        if affiliation == Affiliation::Outcast {
            return Err(failure!(Conflict, "room-member-banned", "{account} is banned from {room}", account, room));
        }
        let subscription =
            call.database().data(room, &subscription_key(account)).await?.and_then(|it| Subscription::parse(&it));
        let subscribed_as = subscription.as_ref().map(|it| it.nick.as_str());
        let nick =
            nick.or(reserved).or(subscribed_as).unwrap_or_else(|| default_nick(call, room, account, &memberships));
        let is_owner = owners.iter().any(|it| it.0 == *account);
        let requested = if is_owner { Affiliation::Owner } else { Affiliation::Member };
        // A user who already has a higher affiliation keeps it.
        let wanted = affiliation.max(requested);
        if affiliation != wanted || reserved != Some(nick) {
            items.push(Item { nick: Some(nick.into()), ..affiliation_item(account, wanted) });
        }
        if subscribes && subscribed_as != Some(nick) {
            subscriptions.push(Subscribe {
                account: account.clone(),
                nick: Some(nick.into()),
                nodes: Nodes::default(),
            });
        }
    }
    let has_changes = !items.is_empty() || !subscriptions.is_empty();
    if !items.is_empty() {
        let explain = |error: Error| match error.notice.argument("condition") {
            Some("conflict") => {
                failure!(Conflict, "room-nick-taken", "another user of {room} has the nickname", room).at("nick")
            }
            _ => error,
        };
        // A subscriber gets the room's messages without joining, and so needs no invitation.
        send_to_room(call, room, ChangeItems { items, invites: !subscribes }).await.map_err(explain)?;
    }
    for request in subscriptions {
        send_to_room(call, room, request).await?;
    }
    Ok(has_changes)
}

async fn remove(call: CommandContext, OneMember { room, member }: OneMember) -> Result<Done> {
    let affiliation = super::affiliations_of(&call, &room).await?.get(&member.0).copied();
    let has_affiliation_other_than_ban = affiliation.is_some_and(|it| it != Affiliation::Outcast);
    if has_affiliation_other_than_ban {
        super::set_affiliations(&call, &room, &[(&member, Affiliation::None)]).await?;
    }
    send_to_room(&call, &room, Unsubscribe { account: member.0.clone() }).await?;
    let groups = super::groups::describe_groups_of(&call, &room, &member).await?;
    if groups.is_empty() {
        done!("room-member-removed", "{member} is not a member of {room}.", member, room)
    } else {
        done!("affiliation-kept", "The user keeps the affiliation of a group: {groups}.", groups)
    }
}
