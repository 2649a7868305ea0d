//! Drops the stanzas that a hibernating session does not need: superseded presence, chat states and subjects, and old room messages.
//!
//! Messages of rooms without an archive are dropped only when they would fill the outbox. A session that lacks a room's messages leaves
//! that room when it resumes, so that its client rejoins and reads the archive.
//!
//! A stanza that was sent leaves a *placeholder*, because the client's count (XEP-0198) may include it. The resumption removes the
//! placeholders after that count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_wire::Sequence;
use vesta_wire::erasure::PLACEHOLDER_STANZA;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::{BareJid, DedupKey, Envelope, Flags, MessageType, StanzaType};

use super::{OUTBOX_BYTES_MAX, OUTBOX_STANZAS_MAX, Outbox, UnconfirmedStanza, is_rerouted_on_session_end};

/// The most archived room messages that an outbox keeps. The busiest rooms lose theirs first.
const ROOM_MESSAGES_MAX: usize = 1_000;
/// The most bytes of archived room messages that an outbox keeps.
const ROOM_BYTES_MAX: usize = 1024 * 1024;

pub fn is_placeholder(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Headline) && stanza.from.is_none() && stanza.content.is_empty()
}

/// The number of each room's newest dropped message.
#[derive(Debug, Default)]
pub(super) struct RoomGaps(BTreeMap<BareJid, Sequence>);

#[derive(Clone, Copy)]
enum StanzaImportance {
    Needed,
    Superseded,
    /// A room message. `newer_count` is the number of newer messages from the same room with the same `is_archived`.
    RoomMessage {
        newer_count: usize,
        is_archived: bool,
    },
}

fn is_groupchat(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Groupchat)
}

/// Whether a room has archived a message. A room on another server signals that with a `<stanza-id/>` (XEP-0313 §6.1.2).
fn is_archived(stanza: &Envelope) -> bool {
    const STANZA_ID_START_TAG: &[u8] = b"<stanza-id";
    stanza.stored_id() > 0
        || stanza.content.windows(STANZA_ID_START_TAG.len()).any(|bytes| bytes == STANZA_ID_START_TAG)
}

/// Classifies stanzas by importance. They must be passed in newest first.
#[derive(Default)]
struct ImportanceClassifier<'a> {
    seen_presence_senders: BTreeSet<&'a str>,
    seen_chat_state_senders: BTreeSet<&'a str>,
    seen_subject_rooms: BTreeSet<&'a str>,
    message_counts_by_room: BTreeMap<(&'a str, bool), usize>,
}

impl<'a> ImportanceClassifier<'a> {
    fn classify(&mut self, UnconfirmedStanza { stanza, guard, .. }: &'a UnconfirmedStanza) -> StanzaImportance {
        let Some(from) = stanza.from.as_ref().filter(|_| !guard.is_awaited()) else { return StanzaImportance::Needed };
        let is_subject = stanza.flags.has(Flags::SUBJECT) && !stanza.flags.has(Flags::BODY);
        let is_newest = match stanza.kind {
            StanzaType::Presence(_) if stanza.is_ephemeral() => self.seen_presence_senders.insert(from.as_str()),
            _ if is_groupchat(stanza) && is_subject => self.seen_subject_rooms.insert(from.bare_str()),
            _ if is_groupchat(stanza) && stanza.is_ephemeral() => false,
            _ if is_groupchat(stanza) => {
                let is_archived = is_archived(stanza);
                let count = self.message_counts_by_room.entry((from.bare_str(), is_archived)).or_default();
                *count += 1;
                return StanzaImportance::RoomMessage { newer_count: *count - 1, is_archived };
            }
            _ if stanza.is_ephemeral() => self.seen_chat_state_senders.insert(from.as_str()),
            _ => true,
        };
        if is_newest { StanzaImportance::Needed } else { StanzaImportance::Superseded }
    }
}

impl Outbox {
    /// Drops superseded stanzas and old room messages. Returns how many were dropped.
    pub fn drop_nonessential(&mut self) -> usize {
        let mut classifier = ImportanceClassifier::default();
        let mut importances: Vec<_> = self.stanzas.iter().rev().map(|it| classifier.classify(it)).collect();
        importances.reverse();
        let [unarchived, archived] = self.message_limits_per_room(&importances);
        let mut dropped = 0;
        for ((it, importance), sequence) in
            self.stanzas.iter_mut().zip(importances).zip(self.first_sequence.unwrap_or(u64::MAX / 2)..)
        {
            let is_dropped = match importance {
                StanzaImportance::Needed => false,
                StanzaImportance::Superseded => true,
                StanzaImportance::RoomMessage { newer_count, is_archived } => {
                    newer_count >= if is_archived { archived } else { unarchived }
                }
            };
            if is_dropped {
                if matches!(importance, StanzaImportance::RoomMessage { .. })
                    && !it.stanza.flags.has(Flags::FEED)
                    && let Some(room) = it.stanza.sender_bare_jid()
                {
                    self.gaps.get_or_insert_default().0.insert(room, Sequence(sequence));
                }
                self.usage.remove(&it.stanza);
                it.stanza = PLACEHOLDER_STANZA.clone();
                self.usage.add(&it.stanza);
                dropped += 1;
            }
        }
        self.remove_unsent_placeholders();
        dropped
    }

    /// Replaces the stanzas that have been deleted or redacted.
    pub fn replace(&mut self, replacement: impl Fn(&Arc<Envelope>) -> Option<Arc<Envelope>>) -> super::ReleasedGuards {
        let mut released = Vec::new();
        for it in &mut self.stanzas {
            let Some(new) = replacement(&it.stanza) else { continue };
            self.usage.remove(&it.stanza);
            self.usage.add(&new);
            released.extend(is_placeholder(&new).then(|| std::mem::take(&mut it.guard)));
            it.stanza = new;
        }
        self.remove_unsent_placeholders();
        released
    }

    /// The joined rooms whose dropped messages a client lacks, given that it has all stanzas up to `delivered`.
    pub fn take_rooms_with_gaps(&mut self, delivered: Sequence) -> Vec<BareJid> {
        let gaps = self.gaps.take().unwrap_or_default().0;
        gaps.into_iter().filter(|(_, dropped)| *dropped > delivered).map(|(room, _)| room).collect()
    }

    /// How many unarchived and archived messages each room can keep, so that an eighth of the outbox stays free.
    fn message_limits_per_room(&self, importances: &[StanzaImportance]) -> [usize; 2] {
        let (mut stanzas_free, mut bytes_free) = (OUTBOX_STANZAS_MAX * 7 / 8, OUTBOX_BYTES_MAX * 7 / 8);
        let mut ranks: [Vec<(usize, usize)>; 2] = Default::default();
        for (UnconfirmedStanza { stanza, .. }, importance) in self.stanzas.iter().zip(importances) {
            match *importance {
                StanzaImportance::Needed if !is_placeholder(stanza) && !super::is_bulk(stanza) => {
                    stanzas_free = stanzas_free.saturating_sub(1);
                    bytes_free = bytes_free.saturating_sub(stanza.estimated_size());
                }
                StanzaImportance::RoomMessage { newer_count: rank, is_archived } => {
                    let ranks = &mut ranks[usize::from(is_archived)];
                    ranks.resize(ranks.len().max(rank + 1), (0, 0));
                    ranks[rank] = (ranks[rank].0 + 1, ranks[rank].1 + stanza.estimated_size());
                }
                StanzaImportance::Needed | StanzaImportance::Superseded => {}
            }
        }
        let mut free = (stanzas_free, bytes_free);
        let unarchived = count_fitting_prefix(&ranks[0], &mut free);
        [unarchived, count_fitting_prefix(&ranks[1], &mut (free.0.min(ROOM_MESSAGES_MAX), free.1.min(ROOM_BYTES_MAX)))]
    }

    pub(super) fn remove_unsent_placeholders(&mut self) {
        if self.usage.placeholder_count > 0 {
            let (before, mut indices) = (self.stanzas.len(), 0..);
            self.stanzas
                .retain(|it| indices.next().is_some_and(|at| at < self.sent_count) || !is_placeholder(&it.stanza));
            self.usage.placeholder_count -= before - self.stanzas.len();
        }
    }

    /// The sent stanzas for a checkpoint of at most `bytes_max` bytes, with placeholders for the least important ones. `None` if even the
    /// messages to the account exceed that size.
    pub fn essential_sent_stanzas(&self, bytes_max: usize) -> Option<Vec<Arc<Envelope>>> {
        let levels: [fn(&Envelope) -> bool; 3] = [
            |stanza| !stanza.is_ephemeral() && (!is_groupchat(stanza) || stanza.flags.has(Flags::FEED)),
            |stanza| !stanza.is_ephemeral() && !is_groupchat(stanza),
            |stanza| {
                !stanza.is_ephemeral() && is_rerouted_on_session_end(stanza) && !stanza.flags.has(Flags::SESSION_COPY)
            },
        ];
        let bytes = |is_kept: fn(&Envelope) -> bool| -> usize {
            self.sent_stanzas().filter(|it| is_kept(it) && !is_placeholder(it)).map(|it| it.estimated_size()).sum()
        };
        let is_kept = levels.into_iter().find(|level| bytes(*level) <= bytes_max)?;
        let mut joined_later = BTreeSet::new();
        let mut placeholder = |stanza: &Envelope| {
            let entry = BroadcastEntry::from_envelope(stanza).filter(|_| !stanza.flags.has(Flags::FEED))?;
            joined_later.extend(stanza.flags.has(Flags::SESSION_COPY).then_some(entry.sender_hash));
            let postmark = DedupKey { sender: entry.sender_hash, sequence: 0, origin: entry.stored_id };
            (!joined_later.contains(&entry.sender_hash))
                .then(|| Arc::new(Envelope { postmark, ..Envelope::clone(&PLACEHOLDER_STANZA) }))
        };
        let mut stanzas = Vec::from_iter(self.sent_stanzas().cloned());
        for stanza in stanzas.iter_mut().rev().filter(|it| !is_kept(it) && !is_placeholder(it)) {
            *stanza = placeholder(stanza).unwrap_or_else(|| PLACEHOLDER_STANZA.clone());
        }
        Some(stanzas)
    }

    /// The room messages after `delivered` that a checkpoint has left out. Their placeholders name them.
    pub fn omitted_room_messages(&self, delivered: Sequence) -> impl Iterator<Item = BroadcastEntry> {
        let placeholders =
            self.stanzas_after(delivered).filter(|it| is_placeholder(it)).take(self.usage.placeholder_count);
        placeholders
            .filter(|it| it.dedup_key().origin > 0)
            .map(|it| BroadcastEntry { sender_hash: it.dedup_key().sender, stored_id: it.dedup_key().origin })
    }
}

/// Counts the leading (stanzas, bytes) pairs of `ranks` that fit into `free`, and subtracts them from `free`.
fn count_fitting_prefix(ranks: &[(usize, usize)], free: &mut (usize, usize)) -> usize {
    let take = |(stanzas, bytes): &(usize, usize)| {
        *free = (free.0.checked_sub(*stanzas)?, free.1.checked_sub(*bytes)?);
        Some(())
    };
    ranks.iter().map_while(take).count()
}
