//! The admin commands for room subscriptions (MUC/Sub).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::{ErrorKind, Result};
use vesta_management::list::{Listing, Page};
use vesta_management::people::{Named, Person, page_with_names};
use vesta_management::types::{Account, Address, Done, Room, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_notice::Notice;

use super::rooms::read_configuration;
use super::{RoomListing, check_room, send_to_room};
use crate::xep0045_muc::requests::{Subscribe, Unsubscribe};
use crate::xep0045_muc::room::RoomConfig;
use crate::xep0045_muc::subscription::{KEY_PREFIX, MODULE_NAME, Node, Nodes, Subscription, subscriptions_of};

/// The notice that MUC/Sub is not enabled for a room's domain.
pub(super) fn disabled() -> Notice {
    notice!(
        "room-subscriptions-disabled",
        "room subscriptions are off for this domain; set modules.mucsub.enabled = true"
    )
}

pub(super) fn declare(it: &mut Declarations) {
    let text = "Subscribers. Lists the users who get the room's events without joining it.";
    it.define("room.subscribers", "GET /rooms/{room}/subscribers", Viewer, text, list_subscribers).allow_back_end();
    let text = "Subscribe. Adds a subscriber, or changes a subscription. A members-only room takes only its members.";
    it.define("room.subscribe", "PUT /rooms/{room}/subscribers/{member}", Operator, text, subscribe).allow_back_end();
    let text = "Unsubscribe. The user's affiliation stays.";
    it.define("room.unsubscribe", "DELETE /rooms/{room}/subscribers/{member}", Operator, text, unsubscribe)
        .allow_back_end();
    let text = "Room subscriptions. Lists the rooms whose events the user gets without joining them.";
    it.define("user.subscriptions", "GET /users/{account}/subscriptions", Viewer, text, list_subscriptions)
        .allow_back_end();
}

#[derive(Deserialize, JsonSchema)]
struct OneSubscriber {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The user's address.
    member: Address,
}

#[derive(Deserialize, JsonSchema)]
struct NewSubscription {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The user's address.
    member: Address,
    /// The user's nickname in the room. By default the current one, the reserved one, or the address's part before the
    /// @.
    nick: Option<String>,
    /// Any of messages, subject, presence, participants, affiliations, subscribers, config and system. By default the
    /// current ones, or messages and subject.
    #[serde(default)]
    events: Vec<String>,
}

async fn subscribe(
    call: CommandContext,
    NewSubscription { room, member, nick, events }: NewSubscription,
) -> Result<Done> {
    check_room(&call, &room)?;
    let engine = call.engine();
    let account = member.to_bare();
    let hooks = engine.host_of(room.domain()).and_then(|host| engine.hooks(host));
    if !hooks.is_some_and(|hooks| hooks.has_module(MODULE_NAME)) {
        return Err(ErrorKind::Conflict.because(disabled()));
    }
    if let Some(domain) = call.caller_domain().filter(|domain| *domain != account.domain()) {
        let notice = notice!(
            "subscriber-foreign",
            "your role is limited to {domain}; invite users of other domains instead",
            domain
        );
        return Err(ErrorKind::Forbidden.because(notice.at("member")));
    }
    if engine.routes().is_host(account.domain()) {
        call.require_account(&account).await.map_err(|error| error.at("member"))?;
    }
    let nodes = events.iter().map(|name| parse_node(name)).collect::<Result<Nodes>>()?;
    let is_foreign = !engine.routes().is_host(account.domain());
    // Attributes the room's refusal to the parameter that has caused it.
    let locate = |error: vesta_management::coded::Error| match error.notice.argument("condition") {
        Some(_) if is_foreign => error.at("member"),
        Some("conflict" | "jid-malformed") => error.at("nick"),
        _ => error,
    };
    let request = Subscribe { account: account.clone(), nick, nodes };
    let nick = send_to_room(&call, &room, request).await.map_err(locate)?.nick;
    done!("room-subscribed", "Subscribed {account} to {room} as {nick:?}.", account, room, nick)
}

fn parse_node(name: &str) -> Result<Node> {
    Node::parse(name).ok_or_else(|| {
        let known = Vec::from_iter(Node::ALL.iter().map(|node| node.name())).join(", ");
        invalid!("room-event-unknown", "{name:?} is not an event; use one of {known}", name, known).at("events")
    })
}

async fn unsubscribe(call: CommandContext, OneSubscriber { room, member }: OneSubscriber) -> Result<Done> {
    let account = member.to_bare();
    send_to_room(&call, &room, Unsubscribe { account: account.clone() }).await?;
    done!("room-unsubscribed", "{account} is no longer subscribed to {room}.", account, room)
}

#[derive(Serialize, JsonSchema)]
struct RoomSubscriber {
    member: String,
    nick: String,
    role: &'static str,
    events: Vec<&'static str>,
    since: Time,
}

impl Person for RoomSubscriber {
    fn address(&self) -> &str {
        &self.member
    }
}

async fn list_subscribers(
    call: CommandContext,
    RoomListing { room, listing }: RoomListing,
) -> Result<Page<Named<RoomSubscriber>>> {
    let config = RoomConfig::default().with_form(&read_configuration(&call, &room).await?);
    let config = config.map_err(|error| ErrorKind::Unavailable.because(error.into_notice()))?;
    let stored = call.database().data_with_prefix(&room, KEY_PREFIX).await?;
    let subscriptions = stored.iter().filter_map(|(key, value)| Subscription::parse_entry(key, value));
    let rows = Vec::from_iter(subscriptions.map(|(account, it)| RoomSubscriber {
        member: account.to_string(),
        role: it.role(&config).name(),
        nick: it.nick,
        events: it.nodes.iter().map(Node::name).collect(),
        since: Time(it.subscribed_at.0),
    }));
    page_with_names(&call, &listing, rows).await
}

#[derive(Deserialize, JsonSchema)]
struct SubscriptionsQuery {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct RoomSubscription {
    room: Room,
    nick: String,
    events: Vec<&'static str>,
    since: Time,
}

async fn list_subscriptions(
    call: CommandContext,
    SubscriptionsQuery { account, listing }: SubscriptionsQuery,
) -> Result<Page<RoomSubscription>> {
    call.require_account(&account).await?;
    let rows = subscriptions_of(call.database(), &account).await?.into_iter().map(|(room, it)| RoomSubscription {
        room: Room(room),
        nick: it.nick,
        events: it.nodes.iter().map(Node::name).collect(),
        since: Time(it.subscribed_at.0),
    });
    listing.searched_page(rows, |row| row.room.to_string())
}
