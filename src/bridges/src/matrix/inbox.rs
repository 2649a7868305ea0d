//! Assigns the homeserver's events to links. An event can arrive before its link has learned the room's id, and then
//! waits.

use std::time::Duration;

use tokio::time::Instant;

use super::to_xmpp::Event;
use super::{LinkedRoom, Service};
use crate::link::{DropReason, Origin};
use crate::xmpp::XmppHandle;

const UNASSIGNED_EVENTS_MAX: usize = 1_000;
const UNASSIGNED_TIMEOUT: Duration = Duration::from_secs(600);

impl LinkedRoom {
    /// Whether `id` is the Matrix room's id, now or before an upgrade.
    fn includes(&self, id: &String) -> bool {
        self.id == *id || self.earlier_ids.contains(id)
    }
}

impl Service {
    /// Relays an event from the homeserver, or has the links' workers check their rooms. A message from a room that no
    /// link has yet waits for that link.
    pub(super) async fn on_event(&self, xmpp: &XmppHandle, event: Event) {
        let link = {
            let mut state = self.state.lock();
            let link = state.links.values().find(|it| it.includes(&event.room_id)).cloned();
            let must_wait = link.is_none() && event.is_message() && !self.is_own_user(event.sender.as_str());
            if must_wait {
                state.unassigned_events.push_back((Instant::now(), event));
                drop(state);
                return self.expire_unassigned_events(xmpp);
            }
            link
        };
        // The bridge's own user was invited or removed, or a linked room was upgraded or encrypted.
        let changes_link = match event.kind.as_str() {
            "m.room.member" => event.state_key == Some(self.user_id("bridge")) && event.content["membership"] != "join",
            kind => link.is_some() && matches!(kind, "m.room.tombstone" | "m.room.encryption"),
        };
        match link {
            Some(room) if changes_link => self.room_changes[room.link].notify_one(),
            Some(room) => self.relay_to_xmpp(xmpp, &room, event).await,
            // An invitation does not say which link waits for it.
            None if changes_link => {
                for room_change in &self.room_changes {
                    room_change.notify_one();
                }
            }
            None => {}
        }
    }

    /// Drops the events that have waited too long, and the oldest ones if too many wait.
    pub(super) fn expire_unassigned_events(&self, xmpp: &XmppHandle) {
        let events = &mut self.state.lock().unassigned_events;
        let expired = events.partition_point(|(arrival, _)| arrival.elapsed() > UNASSIGNED_TIMEOUT);
        let surplus = events.len().saturating_sub(UNASSIGNED_EVENTS_MAX);
        for (_, event) in events.drain(..expired.max(surplus)) {
            let cause = format!("no working link has the Matrix room {}", event.room_id);
            xmpp.drop_message(&Origin::remote(None, None), DropReason::NoTarget, &cause);
        }
    }

    /// Relays the events that have waited for this room, and then assigns the room to its link.
    pub(super) async fn open_link(&self, xmpp: &XmppHandle, room: &LinkedRoom) -> Result<(), String> {
        loop {
            // The room is assigned under the same lock that finds no waiting event, so no event is left behind.
            let event = {
                let mut state = self.state.lock();
                if state.links.values().any(|it| it.id == room.id && it.link != room.link) {
                    return Err("another link has the same Matrix room; remove one of them".into());
                }
                let position = state.unassigned_events.iter().position(|(_, it)| room.includes(&it.room_id));
                let Some((_, event)) = position.and_then(|at| state.unassigned_events.remove(at)) else {
                    state.links.insert(room.link, room.clone());
                    return Ok(());
                };
                event
            };
            self.relay_to_xmpp(xmpp, room, event).await;
        }
    }
}
