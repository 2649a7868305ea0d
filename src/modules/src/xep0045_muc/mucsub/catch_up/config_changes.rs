//! Tells a subscriber at login that a room's configuration has changed, such as its title.
//!
//! One notice with status code 104 ("configuration changed") stands for all missed changes, because the client then
//! reads the current configuration. A subscriber who was online may get the notice a second time.
//!
//! A room stores the time of its last change as a message id. That id is compared with the account's *position* in the
//! room: the id of the newest message that the account has from it.

use futures_util::future::try_join_all;
use vesta_engine::Session;
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::{BareJid, Envelope, MessageType, StanzaType};

use super::positions::{self, Positions};
use crate::xep0045_muc::mucsub::room_store::SubscribedRoom;
use crate::xep0045_muc::subscription::{CONFIG_CHANGED_KEY, Node, wrap};

/// The account's value with each room's last reported change, in the format of its positions.
const REPORTED_KEY: &str = "mucsub-config-changes";

/// The place of the last configuration change among the ids of the room's messages. `None` if none is recorded.
async fn last_change(context: &Context<'_>, room: &BareJid) -> Result<Option<StoredId>, StoreError> {
    let value = context.store().data(room, CONFIG_CHANGED_KEY).await?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&value).parse().ok().map(StoredId))
}

/// Each room's last change, if it is newer than the account's position in that room. Only current subscriptions to
/// configuration events count.
async fn missed_changes(
    context: &Context<'_>,
    rooms: &[SubscribedRoom],
    positions: &Positions,
) -> Result<Positions, StoreError> {
    let rooms =
        Vec::from_iter(rooms.iter().filter(|room| room.ended_id.is_none() && room.nodes.contains(Node::Config)));
    let changes = try_join_all(rooms.iter().map(|room| last_change(context, &room.jid))).await?;
    let mut missed = Positions::new();
    for (room, change) in rooms.into_iter().zip(changes) {
        let position = positions.get(&room.jid).copied().unwrap_or(room.since);
        if let Some(change) = change
            && change > position
        {
            missed.insert(room.jid.clone(), change);
        }
    }
    Ok(missed)
}

/// Reports the changes that are newer than the last message that the account has from each room. A change that an
/// earlier login has reported is not repeated.
pub(super) async fn report(
    context: &mut Context<'_>,
    session: &Session,
    rooms: &[SubscribedRoom],
    positions: &Positions,
) -> Result<(), StoreError> {
    let missed = missed_changes(context, rooms, positions).await?;
    if missed.is_empty() {
        return Ok(());
    }
    let reported = positions::load_from(context, REPORTED_KEY).await?;
    for (room, change) in &missed {
        let is_already_reported = reported.get(room) == Some(change);
        if is_already_reported {
            continue;
        }
        let mut notice = Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(room.clone());
        notice.append(&User { statuses: vec![Status::ConfigurationChanged], ..User::default() }.to_element());
        if context.may_receive(&notice) {
            context.deliver(session.key, wrap(room, Node::Config, &context.random_id(), &notice));
        }
    }
    if missed != reported {
        positions::save_as(context, REPORTED_KEY, &missed).await?;
    }
    Ok(())
}
