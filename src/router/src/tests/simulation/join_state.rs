//! Checks that joining and leaving a room complete, whichever leader is lost meanwhile (P5).

use vesta_xmpp::{Envelope, Flags, PresenceType, StanzaType, ns};

use super::occupants::OccupancyChange;

/// A user's state in a room (XEP-0045 §7.1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum JoinState {
    #[default]
    Outside,
    /// The user has sent a join presence with this id.
    Joining(String),
    /// The room has echoed the join presence, but not yet sent the subject.
    AwaitingSubject,
    Joined,
    Leaving,
    /// The room returned an error, so the state is unknown.
    Refused,
}

impl JoinState {
    /// Applies a stanza from the room. `is_own` says whether it is from the user's own occupant JID.
    pub(super) fn apply(&mut self, stanza: &Envelope, is_own: bool) {
        use PresenceType::{Available, Error, Unavailable};
        *self = match (&*self, stanza.kind) {
            (JoinState::Joining(id), StanzaType::Presence(Available)) if stanza.id.as_deref() == Some(id) => {
                JoinState::AwaitingSubject
            }
            (JoinState::AwaitingSubject, StanzaType::Message(_)) if stanza.flags.has(Flags::SUBJECT) => {
                JoinState::Joined
            }
            (JoinState::Leaving, StanzaType::Presence(Unavailable)) if is_own => JoinState::Outside,
            (JoinState::AwaitingSubject | JoinState::Joined, StanzaType::Presence(Unavailable))
                if is_own && is_removal_after_loss(stanza) =>
            {
                JoinState::Outside
            }
            // A join can time out after a part of its response, if the room's leader was lost meanwhile.
            (_, StanzaType::Presence(Error)) if self.is_waiting() => JoinState::Refused,
            _ => return,
        };
    }

    /// Whether the user is waiting for the room's response.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self, JoinState::Joining(_) | JoinState::AwaitingSubject | JoinState::Leaving)
    }
}

/// Whether a presence has the status 333: the room has removed an occupant that missed some of its stanzas.
fn is_removal_after_loss(presence: &Envelope) -> bool {
    let presence = presence.to_element().expect("a room sends valid XML");
    let Some(details) = presence.child(ns::MUC_USER, "x") else { return false };
    details.children().any(|status| status.attribute("code") == Some("333"))
}

/// Whether `user` is in the room, according to its last join or leave in `changes`.
pub(super) fn is_in_room(changes: &[OccupancyChange], room: u32, user: u32) -> bool {
    changes.iter().rfind(|it| (it.room, it.user) == (room, user)).is_some_and(|it| it.is_join)
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::MessageType;

    use super::*;

    #[test]
    fn join_completes_when_the_subject_follows_self_presence() {
        let own = Envelope { id: Some("1".into()), ..Envelope::new(StanzaType::Presence(PresenceType::Available)) };
        let subject = Envelope { flags: Flags::SUBJECT, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)) };
        let after = |id: &str, received: [&Envelope; 2]| {
            let mut state = JoinState::Joining(id.to_owned());
            received.into_iter().for_each(|stanza| state.apply(stanza, true));
            state
        };
        assert_eq!(after("1", [&own, &subject]), JoinState::Joined);
        assert!(after("1", [&subject, &own]).is_waiting());
        assert!(after("2", [&own, &subject]).is_waiting(), "the response belongs to an earlier join");
    }

    #[test]
    fn only_status_333_ends_a_stay_that_the_user_has_not_ended() {
        for (code, expected) in [(333, JoinState::Outside), (110, JoinState::Joined)] {
            let details = format!("<x xmlns='{}'><status code='{code}'/></x>", ns::MUC_USER);
            let xml = format!("<presence xmlns='{}' type='unavailable'>{details}</presence>", ns::CLIENT);
            let mut state = JoinState::Joined;
            state.apply(&Envelope::read_standalone(xml.as_bytes()).expect("a stanza"), true);
            assert_eq!(state, expected);
        }
    }
}
