//! Sets a room's subject to the other network's topic.

use vesta_common::text::strip_invalid_xml_chars;
use vesta_xmpp::{BareJid, Element, MessageType, ns};

use super::rooms::Room;
use super::{Action, XmppHandle, new_message};
use crate::link::Origin;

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

    /// Like [`XmppHandle::set_subject`], but waits until the bridge is in the room, and keeps a subject of which the
    /// topic is only a shortened copy.
    pub(crate) fn adopt_subject(&self, address: &BareJid, topic: &str) {
        if let Some(room) = self.state.lock().rooms.get_mut(address) {
            room.wanted_subject = Some(topic.into());
        }
        self.send_wanted_subject(address);
    }

    pub(super) fn send_wanted_subject(&self, address: &BareJid) {
        let take_change = |room: &mut Room| {
            room.bridged_occupants.get(&self.own_jid)?;
            let subject = room.subject.as_ref()?.replace(char::is_whitespace, " ");
            room.wanted_subject.take().filter(|topic| !subject.starts_with(topic))
        };
        if let Ok(Some(topic)) = self.with_room(address, take_change) {
            self.set_subject(address, &topic);
        }
    }
}
