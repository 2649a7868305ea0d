//! What the tracking of a room asks its session to do.

use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, ns};

use super::RoomEvent;
use crate::extension::Origin;
use crate::message::is_room_history;

pub(crate) enum Output {
    Send(Envelope),
    Event(RoomEvent),
    /// An event that subscriptions see too.
    Message(Box<RoomMessage>),
}

/// A received groupchat message.
pub(crate) struct RoomMessage {
    pub(crate) stanza: Envelope,
    pub(crate) origin: Origin,
    /// The message's id in the room's archive.
    pub(super) archive_id: Option<String>,
    pub(super) delayed_at: Option<DateTime>,
    /// Whether it is from the archive or the history.
    pub(super) is_replayed: bool,
    /// Set if the message only sets the subject.
    pub(super) subject: Option<String>,
}

impl RoomMessage {
    /// Parses a message that the room has sent directly.
    pub(super) fn from_live(stanza: &Envelope, room: &BareJid) -> Option<Self> {
        let element = stanza.to_element().ok()?;
        Some(Self {
            stanza: stanza.clone(),
            origin: Origin::default(),
            archive_id: StanzaId::from_stanza(&element, room.as_str()).map(|it| it.id),
            delayed_at: element.children().find_map(|child| Delay::parse(child).ok()).map(|delay| delay.stamp),
            is_replayed: is_room_history(stanza),
            subject: new_subject(stanza, &element),
        })
    }

    /// Parses a message from the room's archive. `None` if it is not from that room.
    pub(super) fn from_archive(result: ArchiveResult, room: &BareJid) -> Option<Self> {
        let mut stanza = result.forwarded.stanza;
        if stanza.from.as_ref()?.bare_str() != room.as_str() {
            return None;
        }
        let element = stanza.to_element().ok()?;
        // Add what the live message would have had, and its time.
        if StanzaId::from_stanza(&element, room.as_str()).is_none() {
            stanza.append(&Element::new(ns::STANZA_ID, "stanza-id").with("by", room.as_str()).with("id", &result.id));
        }
        if let Some(delay) = &result.forwarded.delay {
            stanza.append(&delay.to_element());
        }
        Some(Self {
            origin: Origin { is_after_join: true, real_sender: archived_author(&element), ..Origin::default() },
            archive_id: Some(result.id),
            delayed_at: result.forwarded.delay.map(|delay| delay.stamp),
            is_replayed: true,
            subject: new_subject(&stanza, &element),
            stanza,
        })
    }

    /// The sender's nickname; `None` for the room itself.
    pub(super) fn nick(&self) -> Option<&str> {
        self.stanza.from.as_ref()?.resource()
    }

    pub(crate) fn into_event(self) -> RoomEvent {
        let nick = self.nick().map(str::to_owned);
        match self.subject {
            Some(subject) => RoomEvent::Subject { nick, subject },
            None => RoomEvent::Message { nick, said_at: self.delayed_at, message: self.stanza },
        }
    }
}

/// The account that has written a message from a room's archive, if the room reveals it. Prosody keeps an item that the
/// author has forged, and adds its own after it.
pub(crate) fn archived_author(message: &Element) -> Option<BareJid> {
    let user = message.children().filter(|child| child.is(ns::MUC_USER, "x")).last()?;
    Some(User::parse(user).ok()?.items.pop()?.jid?.to_bare())
}

fn new_subject(stanza: &Envelope, element: &Element) -> Option<String> {
    if stanza.flags.has(Flags::BODY) || stanza.flags.has(Flags::THREAD) {
        return None;
    }
    element.child(ns::CLIENT, "subject").map(Element::text)
}
