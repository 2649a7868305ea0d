//! The replicated state of a shard: its sessions, their managers and their presence, and services' records, such as
//! room occupants.
//!
//! Every replica applies the same [`Command`]s in the same order. A command may be applied twice, because a proposal
//! that timed out may have been committed.
//!
//! A resumable session that loses its connection stays bound and available, as *detached*. An ended session stays as
//! [`DepartedSession`] until its contacts have been told, so that a leader change leaves nobody online by mistake (P5).

mod capture;
mod codec;
mod command;
mod entities;
mod erasure;
mod jid_index;
mod replicated;
#[cfg(test)]
mod tests;
mod uncommitted;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;
use vesta_engine::message_store::StoredId;
use vesta_engine::{Session, SessionKey, Timestamp};
use vesta_wire::attach::ResumptionDigest;
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, FullJid, Jid};

pub use command::{Checkpoint, Command, Outcome, Redelivery, UnackedMessages};
pub use entities::{EntityRecords, split_into_chunks};
use jid_index::JidIndex;
pub use replicated::{
    COMMIT_DELAY, ReplicatedState, ShardMachine, max_session_before, session_number_offset, term_in_generation,
};
pub use window::DedupWindowStart;

/// The only item of per-session module state (slot) that version 5 of the inter-node protocol knows. It has no value,
/// and is still encoded as a flag so that routers of that version can read it.
pub const LEGACY_FLAG_SLOT: vesta_engine::Slot = vesta_engine::Slot(280);
/// The most sessions per account. A further one is refused with `resource-constraint` (RFC 6120 §7.6.2.1).
pub const SESSIONS_PER_ACCOUNT_MAX: usize = 64;

/// A session and the location of its stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicatedSession {
    pub session: Arc<Session>,
    pub manager: ManagerName,
    pub stream: StreamId,
    /// Set if its client has enabled resumption.
    pub resumption: Option<Box<Resumption>>,
}

/// A resumable session's secret, and where its stanzas are counted from (XEP-0198 §3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumption {
    pub secret_digest: ResumptionDigest,
    /// How long the session may stay detached.
    pub timeout_seconds: u32,
    /// The last frame from the client before stanza counting starts.
    pub inbound_sequence_base: u64,
    /// The last frame to the client before stanza counting starts.
    pub outbound_sequence_base: u64,
    /// When the session was detached, by the wall clock. `None` while it is attached. The hibernation timeout counts
    /// from this time, whereas each leader times the resumption timeout with its own monotonic clock.
    pub detached_at: Option<Timestamp>,
    /// The ids of the stored messages that a new leader must redeliver, in case no manager has them. Oldest first.
    pub pending_redelivery_ids: Vec<StoredId>,
    /// Unacked messages that are not in the message store, encoded, oldest first. A new leader redelivers them if no
    /// manager has a copy.
    pub unacked_messages: Vec<Bytes>,
    /// The stream management checkpoint. Empty while the manager is linked.
    pub checkpoint: Vec<Bytes>,
    /// The checkpoint of a recent resumption, whose answer may not have reached the manager.
    pub last_resume_checkpoint: Bytes,
}

impl ReplicatedSession {
    pub fn resumption_if_detached(&self) -> Option<&Resumption> {
        self.resumption.as_deref().filter(|it| it.detached_at.is_some())
    }

    /// The resumption state, if the session is detached or its manager is presumed lost.
    pub fn resumption_if_detached_or_lost(&self) -> Option<&Resumption> {
        self.resumption.as_deref().filter(|it| it.detached_at.is_some() || !it.checkpoint.is_empty())
    }
}

/// An ended session whose contacts may not have been notified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DepartedSession {
    pub record: ReplicatedSession,
    /// Whether another stream has taken its resource.
    pub was_replaced: bool,
}

/// One replica's copy of a shard's sessions and service records, with indexes over them.
#[derive(Clone, Debug, Default)]
pub struct ShardState {
    last_session_number: u64,
    /// Sessions by number. A snapshot in progress shares the records, and a change copies the one that it affects.
    sessions: BTreeMap<u64, Arc<ReplicatedSession>>,
    /// The committed versions of the sessions that have [`uncommitted`] changes. Empty on a follower.
    committed_sessions: BTreeMap<u64, Arc<Session>>,
    departed_sessions: BTreeMap<u64, DepartedSession>,
    departed_by_account: BTreeSet<(BareJid, u64)>,
    /// Each account's session numbers, in bind order.
    session_numbers_by_account: HashMap<BareJid, SmallVec<[u64; 2]>>,
    jid_index: JidIndex,
    /// How many sessions each manager holds.
    session_counts_by_manager: HashMap<ManagerName, u64>,
    entities: EntityRecords,
    dedup_window_start: DedupWindowStart,
    is_draining: bool,
}

/// Saves the login details in the session. They are copied, so that they do not keep a Raft entry's buffer alive.
fn set_login_slot(session: &mut Session, login: &[u8]) {
    if !login.is_empty() {
        session.slots.set(vesta_engine::Slot::LOGIN, Some(Bytes::copy_from_slice(login)));
    }
}

impl ShardState {
    /// Applies a committed command. The result depends only on the state and the command, so all replicas agree.
    pub fn apply(&mut self, command: Command) -> Outcome {
        match command {
            Command::Drain => {
                self.is_draining = true;
                Outcome::Changed
            }
            Command::Bind { .. } if self.is_draining => Outcome::Unknown,
            Command::Bind { jid, manager, stream, bound_at: at, session_number_floor, login_data, sessions_max } => {
                self.last_session_number = self.last_session_number.max(session_number_floor);
                let sessions_max = sessions_max.map_or(SESSIONS_PER_ACCOUNT_MAX, |limit| limit as usize);
                self.bind(jid, (manager, stream), at, &login_data, sessions_max)
            }
            Command::MakeResumable { key, resumption } => self.make_resumable(key, resumption),
            Command::Detach { key, detached_at: at } => self.update_resumption(key, |resumption| {
                // A repeated command keeps the earlier time.
                resumption.detached_at.get_or_insert(at);
            }),
            Command::TrackRedeliveries { redeliveries } => {
                for redelivery in redeliveries {
                    self.track_redelivery(redelivery);
                }
                Outcome::Changed
            }
            Command::SetUnacked { sessions } => {
                for UnackedMessages { key, messages } in sessions {
                    self.update_resumption(key, |resumption| resumption.unacked_messages = messages);
                }
                Outcome::Changed
            }
            Command::DropUnacked { keys } => {
                for key in keys {
                    self.update_resumption(key, |resumption| {
                        resumption.unacked_messages = Vec::new();
                        resumption.last_resume_checkpoint = Bytes::new();
                    });
                }
                Outcome::Changed
            }
            Command::EraseUnacked { session_number, erased } => {
                if let Some(resumption) =
                    self.sessions.get_mut(&session_number).and_then(|it| Arc::make_mut(it).resumption.as_mut())
                {
                    resumption.erase(&erased);
                }
                Outcome::Changed
            }
            Command::SaveCheckpoints { checkpoints } => {
                for Checkpoint { key, frames } in checkpoints {
                    self.update_resumption(key, |resumption| resumption.checkpoint = frames);
                }
                Outcome::Changed
            }
            Command::Resume { key, manager, stream, pending_redelivery_ids, checkpoint, login_data } => {
                self.resume(key, (manager, stream), pending_redelivery_ids, checkpoint, &login_data)
            }
            Command::End { key } => self.end_session(key),
            Command::ForgetDeparted { keys } => {
                for key in keys {
                    self.forget_departed(key.number);
                }
                Outcome::Changed
            }
            Command::Change { key, change } => self.apply_committed(key, change),
            Command::ChangeRecords { entity, changes } => {
                self.entities.apply(entity, changes);
                Outcome::Changed
            }
            Command::AdvanceWindow { at } => {
                self.dedup_window_start.advance(at);
                Outcome::Changed
            }
            Command::Inherit { last_session_number, window_start, records, departed_sessions } => {
                self.restore_recovered_state(last_session_number, window_start, records);
                for departed in departed_sessions {
                    self.insert_departed(departed);
                }
                Outcome::Changed
            }
        }
    }

    /// The state without the records of service entities, such as rooms' occupants.
    pub fn without_entities(self) -> Self {
        Self { entities: EntityRecords::default(), ..self }
    }

    fn make_resumable(&mut self, key: SessionKey, mut resumption: Resumption) -> Outcome {
        self.update_record(key, |record| {
            // Keep the redeliveries and unacked messages that may have been added since this command was proposed.
            if let Some(before) = record.resumption.take() {
                resumption.pending_redelivery_ids = before.pending_redelivery_ids;
                resumption.unacked_messages = before.unacked_messages;
            }
            record.resumption = Some(Box::new(resumption));
        })
    }

    fn forget_departed(&mut self, number: u64) {
        if let Some(departed) = self.departed_sessions.remove(&number) {
            self.departed_by_account.remove(&departed_index_key(&departed));
        }
    }

    /// Changes a session's record. Returns `Outcome::Unknown` if the session does not exist in this epoch.
    fn update_record(&mut self, key: SessionKey, change: impl FnOnce(&mut ReplicatedSession)) -> Outcome {
        match self.sessions.get_mut(&key.number).filter(|record| record.session.key == key) {
            Some(record) => {
                change(Arc::make_mut(record));
                Outcome::Changed
            }
            None => Outcome::Unknown,
        }
    }

    /// Changes a session's resumption state. Does nothing if the session is not resumable.
    fn update_resumption(&mut self, key: SessionKey, change: impl FnOnce(&mut Resumption)) -> Outcome {
        self.update_record(key, |record| {
            if let Some(resumption) = record.resumption.as_mut() {
                change(resumption);
            }
        })
    }

    fn track_redelivery(&mut self, Redelivery { key, to_add, mut to_remove }: Redelivery) {
        to_remove.sort_unstable();
        self.update_resumption(key, |resumption| {
            resumption.pending_redelivery_ids.extend(to_add);
            let is_delivered = |id: &StoredId| to_remove.binary_search(id).is_ok();
            resumption.pending_redelivery_ids.retain(|id| !is_delivered(id));
            resumption.pending_redelivery_ids.sort_unstable();
            resumption.pending_redelivery_ids.dedup();
        });
    }

    /// Merges a part of an earlier generation's state into this one. Sessions that already exist are kept.
    fn restore_recovered_state(
        &mut self,
        last_session: u64,
        window_start: DedupWindowStart,
        records: Vec<ReplicatedSession>,
    ) {
        let has_window_start = window_start != DedupWindowStart::default();
        // A part with the default value has no window start, and must not reset the one from another part.
        if has_window_start {
            self.dedup_window_start = window_start;
        }
        self.last_session_number = self.last_session_number.max(last_session);
        for record in records {
            if !self.sessions.contains_key(&record.session.key.number) {
                self.insert(record);
            }
        }
    }

    /// Moves a resumable session to a new stream, and starts its next epoch.
    fn resume(
        &mut self,
        key: SessionKey,
        (manager, stream): (ManagerName, StreamId),
        pending_entries: Vec<StoredId>,
        checkpoint: Bytes,
        login: &[u8],
    ) -> Outcome {
        let Some(record) = self.sessions.get_mut(&key.number).map(Arc::make_mut) else { return Outcome::Unknown };
        let is_repeated_command = record.manager == manager && record.stream == stream;
        if is_repeated_command {
            return Outcome::Resumed { session: record.session.key };
        }
        if record.session.key != key {
            return Outcome::Unknown;
        }
        let Some(resumption) = record.resumption.as_mut() else {
            return Outcome::Unknown;
        };
        resumption.detached_at = None;
        resumption.pending_redelivery_ids = pending_entries;
        resumption.last_resume_checkpoint = checkpoint;
        resumption.checkpoint = Vec::new();
        // Discard the session's uncommitted changes.
        if let Some(committed) = self.committed_sessions.remove(&key.number) {
            record.session = committed;
        }
        let session = Arc::make_mut(&mut record.session);
        session.key.epoch += 1;
        set_login_slot(session, login);
        let resumed = session.key;
        record.stream = stream;
        let before = std::mem::replace(&mut record.manager, manager.clone());
        self.decrement_manager_count(&before);
        *self.session_counts_by_manager.entry(manager).or_default() += 1;
        Outcome::Resumed { session: resumed }
    }

    fn decrement_manager_count(&mut self, manager: &ManagerName) {
        if let Some(count) = self.session_counts_by_manager.get_mut(manager) {
            *count -= 1;
            if *count == 0 {
                self.session_counts_by_manager.remove(manager);
            }
        }
    }

    /// Creates a session for `jid`, unless the account has too many. A session that holds the resource is ended.
    fn bind(
        &mut self,
        jid: FullJid,
        (manager, stream): (ManagerName, StreamId),
        at: Timestamp,
        login: &[u8],
        sessions_max: usize,
    ) -> Outcome {
        let account = jid.to_bare();
        // A repeated command finds the session that the stream has already bound.
        if let Some(record) = self.records_of_account(&account).find(|it| it.manager == manager && it.stream == stream)
        {
            return Outcome::Bound { session: record.session.key, replaced_session: None };
        }
        let replaced_session =
            self.records_of_account(&account).find(|it| it.session.jid == jid).map(|it| it.session.key);
        if replaced_session.is_none() && self.session_count(&account) >= sessions_max {
            return Outcome::TooManySessions;
        }
        if let Some(key) = replaced_session {
            let was_replaced = true;
            self.mark_departed(key.number, was_replaced);
        }
        self.last_session_number += 1;
        let key = SessionKey { number: self.last_session_number, epoch: 1 };
        let mut session = Session::new(key, jid, at);
        set_login_slot(&mut session, login);
        self.insert(ReplicatedSession { session: Arc::new(session), manager, stream, resumption: None });
        Outcome::Bound { session: key, replaced_session }
    }

    fn end_session(&mut self, key: SessionKey) -> Outcome {
        if self.record(key).is_some() {
            let was_replaced = false;
            self.mark_departed(key.number, was_replaced);
        }
        // A repeated command finds the session departed already, and gets the same outcome.
        if self.departed_session(key).is_some() { Outcome::Ended } else { Outcome::Unknown }
    }

    fn mark_departed(&mut self, number: u64, was_replaced: bool) {
        if let Some(record) = self.remove(number) {
            self.insert_departed(DepartedSession { record, was_replaced });
        }
    }

    fn insert_departed(&mut self, departed: DepartedSession) {
        self.departed_by_account.insert(departed_index_key(&departed));
        self.departed_sessions.insert(departed.record.session.key.number, departed);
    }

    fn insert(&mut self, record: ReplicatedSession) {
        *self.session_counts_by_manager.entry(record.manager.clone()).or_default() += 1;
        let numbers = self.session_numbers_by_account.entry(record.session.jid.to_bare()).or_default();
        let is_first_of_account = numbers.is_empty();
        self.jid_index.insert(&record.session.jid, record.session.key.number, is_first_of_account);
        numbers.push(record.session.key.number);
        self.sessions.insert(record.session.key.number, Arc::new(record));
    }

    fn remove(&mut self, number: u64) -> Option<ReplicatedSession> {
        self.discard_uncommitted(number);
        let record = self.sessions.remove(&number)?;
        let account = record.session.jid.bare_str();
        if let Some(numbers) = self.session_numbers_by_account.get_mut(account) {
            numbers.retain(|it| *it != number);
            let is_last_of_account = numbers.is_empty();
            self.jid_index.remove(&record.session.jid, is_last_of_account);
            if is_last_of_account {
                self.session_numbers_by_account.remove(account);
            }
        }
        self.decrement_manager_count(&record.manager);
        Some(Arc::unwrap_or_clone(record))
    }

    /// The session in exactly this epoch.
    pub fn record(&self, key: SessionKey) -> Option<&ReplicatedSession> {
        self.record_by_number(key.number).filter(|record| record.session.key == key)
    }

    /// The session in any epoch.
    pub fn record_by_number(&self, number: u64) -> Option<&ReplicatedSession> {
        self.sessions.get(&number).map(Arc::as_ref)
    }

    pub fn departed_session(&self, key: SessionKey) -> Option<&DepartedSession> {
        self.departed_sessions.get(&key.number).filter(|departed| departed.record.session.key == key)
    }

    pub fn departed_by_account(&self, account: &BareJid) -> impl Iterator<Item = &DepartedSession> {
        let numbers = self.departed_by_account.range((account.clone(), 0)..=(account.clone(), u64::MAX));
        numbers.filter_map(|(_, number)| self.departed_sessions.get(number))
    }

    pub fn all_departed_sessions(&self) -> impl Iterator<Item = &DepartedSession> {
        self.departed_sessions.values()
    }

    pub fn connected_accounts(&self) -> impl Iterator<Item = &BareJid> {
        self.session_numbers_by_account.keys()
    }

    pub fn is_connected(&self, account: &BareJid) -> bool {
        self.session_numbers_by_account.contains_key(account)
    }

    pub fn session_count(&self, account: &BareJid) -> usize {
        self.session_numbers_by_account.get(account).map_or(0, SmallVec::len)
    }

    pub fn jid_index(&self) -> &JidIndex {
        &self.jid_index
    }

    pub fn entities(&self) -> &EntityRecords {
        &self.entities
    }

    /// An account's sessions, in the order of binding.
    pub fn records_of_account(&self, account: &BareJid) -> impl Iterator<Item = &ReplicatedSession> {
        self.session_numbers_by_account
            .get(account)
            .into_iter()
            .flatten()
            .filter_map(|number| self.record_by_number(*number))
    }

    pub fn record_by_jid(&self, jid: &Jid) -> Option<&ReplicatedSession> {
        let numbers = self.session_numbers_by_account.get(jid.bare_str())?;
        numbers
            .iter()
            .filter_map(|number| self.record_by_number(*number))
            .find(|it| it.session.jid.as_str() == jid.as_str())
    }

    /// All sessions, in the order of binding.
    pub fn all_records(&self) -> impl Iterator<Item = &ReplicatedSession> {
        self.sessions.values().map(Arc::as_ref)
    }

    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// The managers, and how many sessions each holds.
    pub fn session_counts_by_manager(&self) -> impl Iterator<Item = (&ManagerName, u64)> {
        self.session_counts_by_manager.iter().map(|(name, count)| (name, *count))
    }

    /// Whether the shard has applied [`Command::Drain`].
    pub fn is_draining(&self) -> bool {
        self.is_draining
    }

    pub fn dedup_window_start(&self) -> DedupWindowStart {
        self.dedup_window_start
    }

    pub(crate) fn last_session_number(&self) -> u64 {
        self.last_session_number
    }

    pub(super) fn from_parts(
        (last_session_number, dedup_window_start): (u64, DedupWindowStart),
        records: impl IntoIterator<Item = ReplicatedSession>,
        departed: impl IntoIterator<Item = DepartedSession>,
        entities: EntityRecords,
    ) -> Self {
        let mut state = Self { last_session_number, entities, dedup_window_start, ..Self::default() };
        for record in records {
            state.insert(record);
        }
        for session in departed {
            state.insert_departed(session);
        }
        state
    }
}

fn departed_index_key(departed: &DepartedSession) -> (BareJid, u64) {
    let session = &departed.record.session;
    (session.jid.to_bare(), session.key.number)
}
