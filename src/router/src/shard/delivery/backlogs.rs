//! The [backlogs](crate::routing::backlog) of one session that is *behind*: its client reads too slowly or is away, so
//! stanzas wait outside the outbox. There is one backlog for each source, such as a room or a contact.
//!
//! The backlogs exist only in this leader's memory. The session's replicated record
//! ([`Slot::BEHIND`](vesta_engine::Slot::BEHIND)) therefore says that they exist, and names the rooms for which they
//! hold messages that no store has. The next leader finds the session's position in each source's store from the
//! high-water marks, and refreshes presence. It has the named rooms remove the session, so that the client rejoins.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use vesta_engine::feed::FeedMarks;
use vesta_engine::message_store::StoredId;
use vesta_engine::replay::{IdRange, Page};
use vesta_wire::Sequence;
use vesta_wire::high_water::HighWaterMarks;
use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::outbox::ReleasedGuards;
use crate::metrics::HIBERNATION_DROPS;
use crate::routing::AckGuard;
use crate::routing::backlog::{Backlog, is_removal_from_room, is_room_traffic, is_state};

/// The most entries and bytes in a session's backlogs (P7). Beyond that, the session ends.
const ENTRIES_MAX: usize = 100_000;
const BYTES_MAX: usize = 16 << 20;
/// The most bytes of room traffic that a hibernating session holds.
const HIBERNATING_ROOM_BYTES_MAX: usize = 16 << 10;
/// `limit_room_traffic` drops nothing if its exact count finds at most this many bytes. The margin below the limit
/// keeps the next few stanzas from causing another count.
const HIBERNATING_ROOM_BYTES_TARGET: usize = HIBERNATING_ROOM_BYTES_MAX * 3 / 4;
/// Precedes a room in the replicated record if some of its stanzas are already lost, and not just held in memory.
const DROPPED_PREFIX: char = '/';

/// Why a room must remove the session, now or after a leader change. The variants are ordered by rising severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    /// Only this leader has some of the room's messages.
    IfLeaderFails,
    /// Only the previous leader had some, and it has not handed them over.
    WithPreviousLeader,
    /// Some of the room's stanzas have been dropped.
    Dropped,
}

impl Loss {
    /// Whether the stanzas are already lost, rather than only at risk.
    fn has_happened(self) -> bool {
        self > Self::IfLeaderFails
    }
}

/// One session's backlogs, with the state of its catch-up and of its replicated record.
#[derive(Debug, Default)]
pub(super) struct SessionBacklogs {
    by_source: BTreeMap<BareJid, Backlog>,
    entry_count: usize,
    bytes: usize,
    /// The source that was last read from the store. The others get their turn first.
    last_read: Option<BareJid>,
    /// The rooms of which the session has lost stanzas, or would lose some with this leader.
    losses: BTreeMap<BareJid, Loss>,
    /// An upper bound on the bytes of held room traffic: the last exact count, plus the bytes added since.
    room_bytes_at_most: usize,
    /// Whether the session was behind under an earlier leader, and this leader has not yet asked its rooms and contacts
    /// to send their state again.
    pub(super) is_inherited: bool,
    /// Whether the session's checkpoint has left out stanzas without saying which.
    pub(super) may_lack_messages_of_any_room: bool,
    /// Rises whenever the replicated record may need a change.
    version: u32,
    replicated_version: Option<u32>,
    /// The senders that wait until the replicated record is up to date.
    guards: ReleasedGuards,
    /// Whether the leader has queued a catch-up step for the session, so that no second one is queued.
    pub(super) is_step_queued: bool,
    /// Set while a connected client has no capacity: its last confirmed stanza, and since when that has not changed.
    pub(super) stalled_since: Option<(Sequence, Instant)>,
    /// Since when the client has kept up.
    pub(super) caught_up_since: Option<Instant>,
}

/// The next thing to do for a session that has capacity.
pub(super) enum Next {
    /// Put this stanza into the outbox.
    Deliver(Arc<Envelope>),
    /// Read this range of messages from the source's store.
    Read(BareJid, IdRange),
    /// The backlogs are empty.
    Done,
}

impl SessionBacklogs {
    /// The state of a session that was behind under an earlier leader. `record` is from [`SessionBacklogs::record`].
    pub(super) fn inherited(record: &[u8]) -> Self {
        let mut backlogs = Self { is_inherited: true, ..Self::default() };
        for line in String::from_utf8_lossy(record).lines() {
            let (room, loss) = match line.strip_prefix(DROPPED_PREFIX) {
                Some(room) => (room, Loss::Dropped),
                None => (line, Loss::WithPreviousLeader),
            };
            if let Ok(room) = BareJid::parse(room) {
                backlogs.losses.insert(room, loss);
            }
        }
        backlogs.replicated_version = Some(backlogs.version);
        backlogs
    }

    /// The value for the replicated record, with its version: one line for each joined room that a new leader must
    /// leave.
    pub(super) fn record(&self, is_joined: impl Fn(&BareJid) -> bool) -> (Bytes, u32) {
        let mut lines = String::new();
        for (room, loss) in self.losses.iter().filter(|(room, _)| is_joined(room)) {
            if loss.has_happened() {
                lines.push(DROPPED_PREFIX);
            }
            lines.push_str(room.as_str());
            lines.push('\n');
        }
        (lines.into(), self.version)
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.replicated_version == Some(self.version)
    }

    /// Marks the replicated record as out of date.
    pub(super) fn require_replication(&mut self) {
        self.version += 1;
    }

    /// Notes that `version` of the record is replicated. Releases the waiting senders if that is the newest version.
    pub(super) fn mark_replicated(&mut self, version: u32) -> ReleasedGuards {
        self.replicated_version = Some(version);
        if self.is_replicated() { self.take_guards() } else { ReleasedGuards::new() }
    }

    /// Makes a stanza's sender wait until a new leader would learn that the session lacks the stanza.
    pub(super) fn hold_until_replicated(&mut self, guard: &AckGuard) {
        if guard.is_awaited() && !self.is_replicated() {
            self.guards.push(guard.clone());
        }
    }

    pub(super) fn has_waiting_senders(&self) -> bool {
        !self.guards.is_empty()
    }

    pub(super) fn take_guards(&mut self) -> ReleasedGuards {
        std::mem::take(&mut self.guards)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_source.is_empty() && self.losses.is_empty() && !self.may_lack_messages_of_any_room
    }

    pub(super) fn is_full(&self) -> bool {
        self.entry_count > ENTRIES_MAX || self.bytes > BYTES_MAX
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, source: &str) -> Option<&Backlog> {
        self.by_source.get(source)
    }

    pub(super) fn stanzas(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.by_source.values().flat_map(Backlog::stanzas)
    }

    /// Changes one source's backlog, keeps the totals correct, and removes the backlog if it becomes empty.
    pub(super) fn update<R>(&mut self, source: &BareJid, change: impl FnOnce(&mut Backlog) -> R) -> R {
        let backlog = self.by_source.entry(source.clone()).or_default();
        self.entry_count -= backlog.len();
        self.bytes -= backlog.size_bytes();
        let result = change(backlog);
        self.entry_count += backlog.len();
        self.bytes += backlog.size_bytes();
        if backlog.is_empty() {
            self.by_source.remove(source);
        }
        result
    }

    pub(super) fn update_all(&mut self, mut change: impl FnMut(&BareJid, &mut Backlog)) {
        for source in Vec::from_iter(self.by_source.keys().cloned()) {
            self.update(&source, |backlog| change(&source, backlog));
        }
    }

    /// Adds a stanza to its source's backlog, unless the stanzas of that room are being dropped.
    pub(super) fn hold(&mut self, source: &BareJid, stanza: Arc<Envelope>) {
        if is_room_traffic(&stanza) {
            if self.losses.get(source) == Some(&Loss::Dropped) && !is_removal_from_room(&stanza) {
                HIBERNATION_DROPS.inc();
                return;
            }
            self.room_bytes_at_most += stanza.estimated_size();
            if !is_state(&stanza) {
                self.mark_at_risk(source);
            }
        }
        self.update(source, |backlog| backlog.push(stanza));
    }

    /// Notes that only this leader has some of a room's messages.
    pub(super) fn mark_at_risk(&mut self, room: &BareJid) {
        self.raise_loss(room, Loss::IfLeaderFails);
    }

    /// Drops a room's held stanzas, and those that follow until the room has removed the session. Its stored messages
    /// are still delivered.
    pub(super) fn drop_room(&mut self, room: &BareJid) {
        self.retain(room, is_removal_from_room);
        self.raise_loss(room, Loss::Dropped);
    }

    fn raise_loss(&mut self, room: &BareJid, loss: Loss) {
        if self.losses.get(room).is_none_or(|known| *known < loss) {
            self.losses.insert(room.clone(), loss);
            self.require_replication();
        }
    }

    /// Drops the source's held stanzas that `is_kept` rejects, and counts them in the metric of dropped stanzas.
    fn retain(&mut self, source: &BareJid, is_kept: impl Fn(&Envelope) -> bool) {
        self.update(source, |backlog| {
            let count = backlog.stanzas().count();
            backlog.replace(|stanza| is_kept(&stanza).then_some(stanza));
            HIBERNATION_DROPS.inc_by((count - backlog.stanzas().count()) as u64);
        });
    }

    /// Keeps a hibernating session's room traffic within its limit. The room with the most bytes loses its read markers
    /// first, and then its other held stanzas.
    pub(super) fn limit_room_traffic(&mut self) {
        let droppable_bytes = |backlog: &Backlog| -> usize {
            let droppable = backlog.stanzas().filter(|it| is_room_traffic(it) && !is_removal_from_room(it));
            droppable.map(|it| it.estimated_size()).sum()
        };
        let is_marker = |stanza: &Envelope| is_state(stanza) && matches!(stanza.kind, StanzaType::Message(_));
        while self.room_bytes_at_most > HIBERNATING_ROOM_BYTES_MAX {
            self.update_all(|_, backlog| backlog.compact());
            self.room_bytes_at_most = self.by_source.values().map(droppable_bytes).sum();
            if self.room_bytes_at_most <= HIBERNATING_ROOM_BYTES_TARGET {
                return;
            }
            let largest = self.by_source.iter().max_by_key(|(_, backlog)| droppable_bytes(backlog));
            let Some((room, backlog)) = largest else { return };
            let has_markers = backlog.stanzas().any(|it| is_marker(it));
            let room = room.clone();
            if has_markers {
                self.retain(&room, |stanza| !is_marker(stanza));
            } else {
                self.drop_room(&room);
            }
        }
    }

    /// Notes that the previous leader has handed its held stanzas over.
    pub(super) fn mark_handed_over(&mut self) {
        for loss in self.losses.values_mut() {
            if *loss == Loss::WithPreviousLeader {
                *loss = Loss::IfLeaderFails;
            }
        }
    }

    /// Takes all backlogs out, and leaves the rest of the state.
    pub(super) fn take_all(&mut self) -> BTreeMap<BareJid, Backlog> {
        self.entry_count = 0;
        self.bytes = 0;
        std::mem::take(&mut self.by_source)
    }

    /// Makes each room's messages continue after the newest one that the session has.
    pub(super) fn start_at(&mut self, marks: &HighWaterMarks) {
        self.update_all(|source, backlog| {
            if let Some(position) = marks.newest_id(FeedMarks::direct_key(source)) {
                backlog.start_at(StoredId(position));
            }
        });
    }

    /// Takes the next stanza: from the source of `page` while that page lasts, and then from the others in turn.
    pub(super) fn next(&mut self, page: &mut Option<(BareJid, Page)>) -> Next {
        if let Some((source, messages)) = page
            && let Some(stanza) = self.update(source, |backlog| backlog.pop(Some(messages)))
        {
            return Next::Deliver(stanza);
        }
        *page = None;
        loop {
            let Some(source) = self.source_in_turn() else { return Next::Done };
            if let Some(stanza) = self.update(&source, |backlog| backlog.pop(None)) {
                return Next::Deliver(stanza);
            }
            if let Some(range) = self.by_source.get(&source).and_then(Backlog::range_to_read) {
                self.last_read = Some(source.clone());
                return Next::Read(source, range);
            }
        }
    }

    /// The source that follows the one last read from the store, wrapping around to the first.
    fn source_in_turn(&self) -> Option<BareJid> {
        let after = self.last_read.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.by_source.range::<BareJid, _>((after, Bound::Unbounded)).next();
        let (source, _) = later.or(self.by_source.first_key_value())?;
        Some(source.clone())
    }

    /// Drops all the `joined` rooms if it is unknown which of them the session lacks messages of.
    pub(super) fn drop_rooms_in_doubt(&mut self, joined: impl Iterator<Item = BareJid>) {
        if self.may_lack_messages_of_any_room {
            self.may_lack_messages_of_any_room = false;
            for room in joined {
                self.drop_room(&room);
            }
        }
    }

    /// Forgets the losses of the rooms whose backlogs are drained. Returns those of the rooms that must remove the
    /// session, because it has lost some of their stanzas.
    pub(super) fn take_lost_rooms(&mut self) -> Vec<BareJid> {
        let drained = self.losses.extract_if(.., |room, _| !self.by_source.contains_key(room));
        let drained: Vec<_> = drained.collect();
        if !drained.is_empty() {
            self.require_replication();
        }
        drained.into_iter().filter(|(_, loss)| loss.has_happened()).map(|(room, _)| room).collect()
    }

    /// The rooms whose stanzas the session would lose under a next leader that ignores the replicated record.
    /// `is_handed_over` says whether that leader gets the held stanzas, so that only earlier losses count.
    pub(super) fn rooms_lost_without_record(&self, is_handed_over: bool) -> BTreeSet<BareJid> {
        let lost = self.losses.iter().filter(|(_, loss)| !is_handed_over || loss.has_happened());
        lost.map(|(room, _)| room.clone()).collect()
    }
}
