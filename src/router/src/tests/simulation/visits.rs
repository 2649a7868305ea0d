//! Checks that joining and leaving a room complete, whichever leader is lost meanwhile (P5).

use vesta_xmpp::{Envelope, Flags, PresenceType, StanzaType};

use super::occupants::Movement;

/// A user's state in a room (XEP-0045 §7.1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Stay {
    #[default]
    Outside,
    /// The user has sent a join presence with this id.
    Entering(String),
    /// The room has echoed the join presence, but not yet sent the subject.
    Seated,
    Inside,
    Leaving,
    /// The room returned an error, so the state is unknown.
    Refused,
}

impl Stay {
    /// Applies a stanza from the room. `is_own` says whether it is from the user's own occupant JID.
    pub(super) fn hear(&mut self, stanza: &Envelope, is_own: bool) {
        use PresenceType::{Available, Error, Unavailable};
        *self = match (&*self, stanza.kind) {
            (Stay::Entering(id), StanzaType::Presence(Available)) if stanza.id.as_deref() == Some(id) => Stay::Seated,
            (Stay::Seated, StanzaType::Message(_)) if stanza.flags.has(Flags::SUBJECT) => Stay::Inside,
            (Stay::Leaving, StanzaType::Presence(Unavailable)) if is_own => Stay::Outside,
            (Stay::Entering(_) | Stay::Leaving, StanzaType::Presence(Error)) => Stay::Refused,
            _ => return,
        };
    }

    /// Whether the user is waiting for the room's response.
    pub(super) fn waits(&self) -> bool {
        matches!(self, Stay::Entering(_) | Stay::Seated | Stay::Leaving)
    }
}

/// Whether `user` is in the room, according to its last join or leave in `seen`.
pub(super) fn is_shown(seen: &[Movement], room: u32, who: u32) -> bool {
    seen.iter().rfind(|it| (it.room, it.who) == (room, who)).is_some_and(|it| it.enters)
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::MessageType;

    use super::*;

    #[test]
    fn join_completes_when_the_subject_follows_self_presence() {
        let own = Envelope { id: Some("1".into()), ..Envelope::new(StanzaType::Presence(PresenceType::Available)) };
        let subject = Envelope { flags: Flags::SUBJECT, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)) };
        let after = |id: &str, heard: [&Envelope; 2]| {
            let mut stay = Stay::Entering(id.to_owned());
            heard.into_iter().for_each(|stanza| stay.hear(stanza, true));
            stay
        };
        assert_eq!(after("1", [&own, &subject]), Stay::Inside);
        assert!(after("1", [&subject, &own]).waits());
        assert!(after("2", [&own, &subject]).waits(), "that was for an earlier visit");
    }
}
