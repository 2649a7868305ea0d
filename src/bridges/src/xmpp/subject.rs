//! Sets a room's subject to the other network's topic.

use vesta_common::text::strip_invalid_xml_chars;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::{BareJid, Element, MessageType, ns};

use super::rooms::Room;
use super::{Action, XmppHandle, new_message};
use crate::link::Origin;

/// The topic that the bridge has found when it joined on the other network.
pub(crate) struct Topic {
    pub(crate) text: String,
    /// When it was set, in milliseconds since 1970, if the network has said so.
    pub(crate) set_ms: Option<u64>,
}

/// The time at which a subject was set. A room states it in the copy that it sends on a join.
pub(super) fn time_of(subject: &Element) -> Option<u64> {
    let delay = Delay::parse(subject.child(ns::DELAY, "delay")?).ok()?;
    u64::try_from(delay.stamp.0).ok()
}

impl XmppHandle {
    /// Changes the room's subject to the other network's topic.
    pub(crate) fn set_subject(&self, room: &BareJid, topic: &str) {
        if let Some(room) = self.state.lock().rooms.get_mut(room) {
            room.wanted_subject = None;
        }
        let link = self.links_of_room(room).next();
        let mut change = new_message(MessageType::Groupchat, "");
        change.append(&Element::new(ns::CLIENT, "subject").with_text(strip_invalid_xml_chars(topic)));
        let origin = Origin::remote(link, None).incidental(true);
        self.try_enqueue(link, Action::room_message(room, None, change).with_origin(origin));
    }

    /// Like [`XmppHandle::set_subject`], but waits until the bridge is in the room, and keeps a subject that is newer
    /// than the topic, or of which the topic is only a shortened copy.
    pub(crate) fn adopt_subject(&self, address: &BareJid, topic: Topic) {
        if let Some(room) = self.state.lock().rooms.get_mut(address) {
            room.wanted_subject = Some(topic);
        }
        self.send_wanted_subject(address);
    }

    pub(super) fn send_wanted_subject(&self, address: &BareJid) {
        let take_change = |room: &mut Room| {
            room.bridged_occupants.get(&self.own_jid)?;
            let subject = room.subject.as_ref()?.replace(char::is_whitespace, " ");
            let topic = room.wanted_subject.take()?;
            let is_subject_newer = match (room.subject_set_ms, topic.set_ms) {
                (Some(subject_ms), Some(topic_ms)) => !subject.is_empty() && subject_ms > topic_ms,
                _ => false,
            };
            if is_subject_newer || subject.starts_with(&topic.text) { None } else { Some(topic.text) }
        };
        if let Ok(Some(topic)) = self.with_room(address, take_change) {
            self.set_subject(address, &topic);
        }
    }
}
