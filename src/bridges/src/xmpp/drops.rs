//! Counts every dropped message, and tells its sender.
//!
//! Notices cannot loop. A notice has no [`Origin`], so its own loss causes none. Bridges ignore each other's notices,
//! and the rate limit ends an exchange with an automatic responder.

use std::collections::HashMap;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, MessageType, StanzaError, ns};

use super::{Action, Event, Events, NAMESPACE, RoomEvent, XmppHandle, new_message};
use crate::link::{Direction, DropReason, Origin, Sender};
use crate::status::{now_ms, printable};

const NOTICE_WINDOW_MS: u64 = 60_000;
const NOTICES_PER_SENDER_MAX: u32 = 5;
const NOTICES_PER_BRIDGE_MAX: u32 = 60;

/// A rate limit that counts the notices to each sender in a fixed time window.
#[derive(Default)]
pub(super) struct NoticeLimit {
    window_start_ms: u64,
    counts: HashMap<String, u32>,
}

impl NoticeLimit {
    /// Counts a notice to this sender, unless a limit is reached. Returns whether the notice may be sent.
    fn admit(&mut self, sender: &str, now_ms: u64) -> bool {
        if now_ms.abs_diff(self.window_start_ms) >= NOTICE_WINDOW_MS {
            *self = Self { window_start_ms: now_ms, counts: HashMap::new() };
        }
        let is_admitted = self.counts.values().sum::<u32>() < NOTICES_PER_BRIDGE_MAX
            && self.counts.get(sender).is_none_or(|count| *count < NOTICES_PER_SENDER_MAX);
        if is_admitted {
            *self.counts.entry(sender.into()).or_default() += 1;
        }
        is_admitted
    }
}

fn stanza_condition(reason: DropReason) -> Condition {
    match reason {
        DropReason::Refused | DropReason::NoTarget | DropReason::Unsupported | DropReason::Loop => Condition::Forbidden,
        DropReason::TooLarge | DropReason::Truncated | DropReason::Malformed => Condition::NotAcceptable,
        DropReason::LinkDown | DropReason::Unconfirmed => Condition::RecipientUnavailable,
        DropReason::QueueFull => Condition::ResourceConstraint,
    }
}

impl XmppHandle {
    /// Returns `None` for an event that is no message, such as a join.
    pub(crate) fn origin_of(&self, event: &Event) -> Option<Origin> {
        match event {
            Event::Room { room, nick, event } => {
                let (is_text, is_reaction) = match event {
                    RoomEvent::Joined | RoomEvent::Left(_) | RoomEvent::Renamed { .. } => return None,
                    RoomEvent::Message(post) => (post.is_text(), post.reactions.is_some()),
                    RoomEvent::Subject(_) | RoomEvent::PrivateMessage { .. } => (false, false),
                };
                let sender = if nick.is_empty() || is_reaction {
                    Sender::Nobody
                } else {
                    Sender::Occupant { room: room.clone(), nick: nick.clone() }
                };
                Some(Origin::xmpp(self.links_of_room(room).next(), sender).incidental(!is_text))
            }
            Event::Chat { stanza, .. } => Some(Origin::xmpp(None, Sender::Stanza(stanza.clone()))),
            Event::Item { service, node, payload, .. } => {
                let link = self.links_of_node(service, node).next();
                Some(Origin::xmpp(link, Sender::Nobody).incidental(payload.is_none()))
            }
            Event::Connected | Event::InRoom { .. } | Event::Presence { .. } | Event::Notice { .. } => None,
        }
    }

    /// Empties a queue of events, and returns the origins of its messages.
    pub(crate) fn take_origins(&self, events: &mut Events) -> Vec<Origin> {
        std::iter::from_fn(|| events.try_recv().ok()).filter_map(|event| self.origin_of(&event)).collect()
    }

    /// Calls [`XmppHandle::drop_message`] if the event is a message.
    pub(crate) fn drop_event(&self, event: &Event, reason: DropReason, cause: &str) {
        if let Some(origin) = self.origin_of(event) {
            self.drop_message(&origin, reason, cause);
        }
    }

    /// Counts a message that a second relay has sent back. Its sender gets no notice, which could start another loop.
    pub(super) fn drop_looping_message(&self, origin: &Origin, sender: &str) {
        let list = if origin.direction == Direction::ToXmpp { "ignore" } else { "ignore_xmpp" };
        let cause = format!("a second relay sends messages back as {sender}; stop it, or add it to {list}");
        self.drop_message(&Origin { sender: Sender::Nobody, ..origin.clone() }, DropReason::Loop, &cause);
    }

    /// Counts a dropped message, makes `cause` its link's last error, and tells the sender.
    pub(crate) fn drop_message(&self, origin: &Origin, reason: DropReason, cause: &str) {
        let cause = printable(cause);
        self.status.count_dropped(origin, reason, &cause);
        let outcome = match reason {
            DropReason::Truncated => "was shortened",
            DropReason::Unconfirmed => "may not have been relayed",
            _ => "was not relayed",
        };
        let text = format!("Your message {outcome}: {}.", cause.trim_end_matches('.'));
        let admit = |sender: &str| self.notice_limit.lock().admit(sender, now_ms());
        match &origin.sender {
            Sender::Stanza(stanza) => {
                if let Some(error) = stanza.error(&StanzaError::new(stanza_condition(reason)).with_text(text)) {
                    self.try_enqueue(None, Action::send(error));
                }
            }
            // A room removes an occupant that answers with an error, so the notice is a private message.
            Sender::Occupant { room, nick } => {
                if !admit(&format!("{room}/{nick}")) {
                    return;
                }
                let Ok(occupant) = room.with_resource(nick) else { return };
                let mut notice = new_message(MessageType::Chat, &text).with_to(occupant);
                notice.append(&Element::new(ns::MUC_USER, "x"));
                notice.append(&Element::new(NAMESPACE, "notice"));
                self.try_enqueue(origin.link, Action::room_message(room, None, notice));
            }
            Sender::Remote(user) => {
                if !admit(user) {
                    return;
                }
                self.emit(Event::Notice { link: origin.link, user: user.clone(), text });
            }
            Sender::Nobody => {}
        }
    }
}

#[test]
fn notices_are_limited_per_sender_and_per_bridge() {
    let mut limit = NoticeLimit::default();
    assert_eq!((0..100).map(|_| usize::from(limit.admit("romeo", 0))).sum::<usize>(), 5);
    assert_eq!((0..100).filter(|it| limit.admit(&format!("user{it}"), 1)).count(), 55);
    assert!(limit.admit("romeo", NOTICE_WINDOW_MS));
}
