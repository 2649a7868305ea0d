//! Combines what the archives, the queues and the routers know into one row per message. It does no I/O.

use std::mem::discriminant;

use schemars::JsonSchema;
use serde::Serialize;

use super::wording;
use crate::error::Notice;
use crate::services::routers::undelivered::Refusal;
use crate::types::Time;

pub(super) const MESSAGES_MAX: usize = 50;
/// Observations with the same id are of the same message if they are at most this far apart. Clients reuse ids.
const SAME_MESSAGE_MS: u64 = 60_000;

/// A message, as one place knows it.
pub(super) struct Observation {
    pub(super) time: u64,
    pub(super) id: Option<String>,
    pub(super) source: Source,
}

#[derive(Clone, Debug)]
pub(super) enum Source {
    SenderArchive,
    RecipientArchive,
    OfflineStorage,
    /// A session of the recipient holds it, and the client has not acknowledged it. Only a stored message has a time.
    Session {
        has_time: bool,
    },
    PeerQueue,
    /// An archive has its tombstone.
    Retraction,
    /// A room has passed it on, so the sender's archive has it under the room's address, if at all.
    Relay,
    Refusal(Refusal),
}

/// Which parties have an archive here.
#[derive(Clone, Copy)]
pub(super) struct Archives {
    pub(super) of_sender: bool,
    pub(super) of_recipient: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum State {
    Bounced,
    Dropped,
    Retracted,
    StoredOffline,
    Unacknowledged,
    Queued,
    Delivered,
    Sent,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Message {
    /// Null for a message that only a session holds.
    time: Option<Time>,
    id: Option<String>,
    state: State,
    /// Whether the sender's archive has it. Null if the sender has no archive here, or has written through a room.
    sender_archive: Option<bool>,
    /// Whether the recipient's or the room's archive has it. Null for a recipient at another server.
    recipient_archive: Option<bool>,
    /// The guard or rule that has stopped it, such as `rule:spam`.
    #[schemars(extend("x-column" = false))]
    cause: Option<String>,
    explanation: Notice,
}

/// The observations of one message.
struct Group {
    time: u64,
    id: Option<String>,
    sources: Vec<Source>,
}

impl Group {
    fn has(&self, source: &Source) -> bool {
        self.sources.iter().any(|own| discriminant(own) == discriminant(source))
    }

    fn may_take(&self, observation: &Observation, archives: Archives) -> bool {
        let is_same = self.id == observation.id && self.time.abs_diff(observation.time) <= SAME_MESSAGE_MS;
        match &observation.source {
            // Several stores can report these.
            Source::Retraction | Source::Relay => is_same,
            // A stopped message never reaches the recipient's archive, so that one was sent again with the same id.
            Source::Refusal(_) if self.has(&Source::RecipientArchive) => false,
            // A message for a peer can bounce hours later, when it expires in the queue.
            source @ Source::Refusal(_) if !archives.of_recipient && self.id.is_some() && !is_same => {
                let is_later = self.id == observation.id && self.time < observation.time;
                is_later && !self.has(source) && !self.has(&Source::PeerQueue)
            }
            source => is_same && !self.has(source),
        }
    }

    fn into_message(self, archives: Archives) -> Message {
        let refusal = self.sources.iter().find_map(|source| match source {
            Source::Refusal(refusal) => Some(refusal),
            _ => None,
        });
        let (state, explanation) = match refusal {
            Some(refusal) if refusal.condition.is_some() => (State::Bounced, wording::past_refusal(refusal)),
            Some(refusal) => (State::Dropped, wording::past_refusal(refusal)),
            None => self.state_of_accepted(archives),
        };
        let has_sender_archive = archives.of_sender && !self.has(&Source::Relay);
        let has_time = self.sources.iter().any(|source| !matches!(source, Source::Session { has_time: false }));
        Message {
            time: has_time.then_some(Time(self.time)),
            state,
            sender_archive: has_sender_archive.then(|| self.has(&Source::SenderArchive)),
            recipient_archive: archives.of_recipient.then(|| self.has(&Source::RecipientArchive)),
            cause: refusal.and_then(|refusal| refusal.cause.clone()),
            explanation,
            id: self.id.clone(),
        }
    }

    fn state_of_accepted(&self, archives: Archives) -> (State, Notice) {
        if self.has(&Source::Retraction) {
            (State::Retracted, notice!("diagnosis-retracted", "It was retracted or removed."))
        } else if self.has(&Source::OfflineStorage) {
            (
                State::StoredOffline,
                notice!("diagnosis-waiting", "It waits in offline storage for the recipient's client."),
            )
        } else if self.has(&Source::Session { has_time: true }) {
            let text =
                notice!("diagnosis-unacknowledged", "A session holds it, and its client has not acknowledged it.");
            (State::Unacknowledged, text)
        } else if self.has(&Source::PeerQueue) {
            (State::Queued, notice!("diagnosis-queued", "It waits in the queue for the recipient's server."))
        } else if self.has(&Source::RecipientArchive) {
            let text = notice!(
                "diagnosis-delivered",
                "It no longer waits: a client was sent it, or can fetch it from the archive."
            );
            (State::Delivered, text)
        } else if archives.of_recipient {
            let text = notice!(
                "diagnosis-sent-locally",
                "Only the sender has it. It was stopped, or the recipient's archive does not keep it."
            );
            (State::Sent, text)
        } else {
            let text = notice!(
                "diagnosis-sent-remotely",
                "It is not in the queue: the other server has taken it, or the sender got an error."
            );
            (State::Sent, text)
        }
    }
}

/// The messages that are nearest to the time `center`, newest first, and whether there are more. The archives'
/// observations must come before the refusals.
pub(super) fn combine(observations: Vec<Observation>, archives: Archives, center: u64) -> (Vec<Message>, bool) {
    let mut groups = Vec::<Group>::new();
    for observation in observations {
        let candidates = groups.iter_mut().filter(|group| group.may_take(&observation, archives));
        match candidates.min_by_key(|group| group.time.abs_diff(observation.time)) {
            Some(group) => group.sources.push(observation.source),
            None => {
                groups.push(Group { time: observation.time, id: observation.id, sources: vec![observation.source] })
            }
        }
    }
    let has_more = groups.len() > MESSAGES_MAX;
    groups.sort_by_key(|group| group.time.abs_diff(center));
    groups.truncate(MESSAGES_MAX);
    groups.sort_by_key(|group| std::cmp::Reverse(group.time));
    (groups.into_iter().map(|group| group.into_message(archives)).collect(), has_more)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_with_the_same_id_are_told_apart_by_time() {
        let at = |time, source| Observation { time, id: Some("1".into()), source };
        let dropped = Refusal { condition: None, text: None, cause: Some("rule:spam".into()) };
        let observations = vec![
            at(900_000, Source::SenderArchive),
            at(9_000, Source::SenderArchive),
            at(1_000, Source::SenderArchive),
            at(900_001, Source::RecipientArchive),
            at(9_001, Source::RecipientArchive),
            at(900_001, Source::OfflineStorage),
            at(1_001, Source::Refusal(dropped)),
        ];
        let (messages, _) = combine(observations, Archives { of_sender: true, of_recipient: true }, u64::MAX);
        let states = Vec::from_iter(messages.iter().map(|it| (it.state, it.recipient_archive)));
        assert_eq!(
            states,
            [(State::StoredOffline, Some(true)), (State::Delivered, Some(true)), (State::Dropped, Some(false))]
        );
    }

    #[test]
    fn late_bounce_belongs_to_the_message_that_has_waited_for_a_peer() {
        let at = |time, source| Observation { time, id: Some("1".into()), source };
        let bounced = Refusal { condition: Some("remote-server-timeout".into()), text: None, cause: None };
        let observations = vec![
            at(9_000_000, Source::SenderArchive),
            at(1_000, Source::SenderArchive),
            at(3_600_000, Source::Refusal(bounced)),
        ];
        let (messages, _) = combine(observations, Archives { of_sender: true, of_recipient: false }, u64::MAX);
        assert_eq!(Vec::from_iter(messages.iter().map(|it| it.state)), [State::Sent, State::Bounced]);
    }
}
