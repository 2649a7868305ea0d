//! Remembers which Matrix event and which XMPP message are the same, for later edits, replies, reactions and
//! retractions. It keeps no text, and does no I/O.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::recent::BoundedMap;
use crate::xmpp::{QUEUE_CAPACITY, RemoteUser, Ticket};

const EDITS_PER_MESSAGE_MAX: usize = 10;

/// Each reaction of one user to one message, with its event id.
pub(super) type Reactions = Vec<(String, String)>;

/// A message that has gone from XMPP to Matrix.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SentMessage {
    pub(super) event: String,
    /// The event that later relations must name. It differs from `event` in an edit.
    pub(super) original_event: String,
    pub(super) stanza_id: String,
    /// The Matrix user that has sent the event.
    pub(super) user: String,
    /// A hash of the author's id.
    pub(super) author: String,
    /// A hash of the author's id and the `id` that the author has chosen, which an edit names.
    pub(super) edit_key: String,
}

/// One change. The homeserver stores these, so their format must stay readable.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Record {
    FromXmpp(SentMessage),
    /// `stanza_id` is `None` until the room has echoed the message.
    FromMatrix {
        event: String,
        author: RemoteUser,
        stanza_id: Option<String>,
    },
    Reactions {
        target_event: String,
        user: String,
        reactions: Reactions,
    },
}

/// The relations of one link's recent messages.
#[derive(Default)]
pub(super) struct Relations {
    /// The messages from XMPP, by stanza id and by edit key.
    pub(super) sent_by_stanza_id: BoundedMap<String, SentMessage>,
    pub(super) sent_by_edit_key: BoundedMap<String, SentMessage>,
    /// The newest edits of a message from XMPP, by its original event.
    pub(super) sent_edits: BoundedMap<String, Vec<SentMessage>>,
    /// The authors of the events from Matrix.
    pub(super) author_by_event: BoundedMap<String, RemoteUser>,
    /// The messages of both sides.
    pub(super) stanza_id_by_event: BoundedMap<String, String>,
    pub(super) event_by_stanza_id: BoundedMap<String, String>,
    /// By target event and reacting user.
    pub(super) reactions: BoundedMap<(String, String), Reactions>,
    /// The target of each reaction event.
    pub(super) reaction_targets: BoundedMap<String, String>,
    /// The records that the homeserver does not have yet. One with a ticket waits until its stanza is confirmed, or a
    /// restarted bridge would skip the event when the homeserver repeats it.
    pub(super) unsaved: VecDeque<(Record, Option<Ticket>)>,
}

impl Relations {
    /// Applies a new record, and queues it for the homeserver. If too many wait, the oldest is known only until a
    /// restart.
    pub(super) fn add(&mut self, record: Record, ticket: Option<Ticket>) {
        self.apply(record.clone());
        if self.unsaved.len() == 2 * QUEUE_CAPACITY {
            self.unsaved.pop_front();
        }
        self.unsaved.push_back((record, ticket));
    }

    pub(super) fn apply(&mut self, record: Record) {
        match record {
            Record::FromXmpp(message) => {
                if message.event != message.original_event {
                    let earlier = self.sent_edits.get(&message.original_event).into_iter().flatten();
                    let edits = std::iter::once(&message).chain(earlier).take(EDITS_PER_MESSAGE_MAX).cloned().collect();
                    self.sent_edits.insert(message.original_event.clone(), edits);
                }
                self.stanza_id_by_event.insert(message.event.clone(), message.stanza_id.clone());
                self.event_by_stanza_id.insert(message.stanza_id.clone(), message.original_event.clone());
                self.sent_by_edit_key.insert(message.edit_key.clone(), message.clone());
                self.sent_by_stanza_id.insert(message.stanza_id.clone(), message);
            }
            Record::FromMatrix { event, author, stanza_id } => {
                if let Some(stanza_id) = stanza_id {
                    self.stanza_id_by_event.insert(event.clone(), stanza_id.clone());
                    self.event_by_stanza_id.insert(stanza_id, event.clone());
                }
                self.author_by_event.insert(event, author);
            }
            Record::Reactions { target_event, user, reactions } => {
                for (_, event) in &reactions {
                    self.reaction_targets.insert(event.clone(), target_event.clone());
                }
                self.reactions.insert((target_event, user), reactions);
            }
        }
    }
}
