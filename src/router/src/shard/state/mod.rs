//! The replicated state of a shard: its sessions, their managers and their presence, and its entities' records.
//!
//! Every replica applies the same [`Command`]s in the same order. A command may be applied twice, because a proposal
//! that timed out may have been committed.
//!
//! A resumable session that loses its connection stays bound and available, as *detached*. An ended session stays as
//! [`Departed`] until its contacts have been told, so that a leader change leaves nobody online by mistake (P5).

mod codec;
mod command;
mod entities;
mod replicated;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;
use vesta_engine::message_store::StoredId;
use vesta_engine::{Session, SessionKey, Timestamp};
use vesta_wire::attach::Digest;
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, FullJid, Jid};

pub use command::{Checkpoint, Command, Outcome, Redelivery, Unacked};
pub use entities::{Entities, split_into_chunks};
pub use replicated::{ReplicatedState, ShardMachine, term_of};
pub use window::WindowStart;

/// The only session slot that protocol version 5 knows. It has no value, and is still encoded as a flag so that routers of that version can
/// read it.
pub const LEGACY_FLAG_SLOT: vesta_engine::Slot = vesta_engine::Slot(280);
/// The most sessions per account. A further one is refused with `resource-constraint` (RFC 6120 §7.6.2.1).
pub const SESSIONS_PER_ACCOUNT_MAX: usize = 64;

/// A session and the location of its stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub session: Arc<Session>,
    pub manager: ManagerName,
    pub stream: StreamId,
    /// Set if its client has enabled resumption.
    pub resumption: Option<Box<Resumption>>,
}

/// A resumable session's secret, and where its stanzas are counted from (XEP-0198 §3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumption {
    pub digest: Digest,
    /// How long the session may stay detached.
    pub seconds: u32,
    /// The last frame from the client before stanza counting starts.
    pub received_before: u64,
    /// The last frame to the client before stanza counting starts.
    pub sent_before: u64,
    /// When the session was detached, by the wall clock. `None` while it is attached. The hibernation timeout counts from this time,
    /// whereas each leader times the resumption timeout with its own monotonic clock.
    pub detached_at: Option<Timestamp>,
    /// The ids of the stored messages that a new leader must redeliver, in case no manager has them. Oldest first.
    pub pending_entries: Vec<StoredId>,
    /// The encoded unstored messages that a new leader must redeliver, in case no manager has them. Oldest first.
    pub unacked: Vec<Bytes>,
    /// The stream management checkpoint. Empty while the manager is linked.
    pub checkpoint: Vec<Bytes>,
    /// The checkpoint of a recent resumption, whose answer may not have reached the manager.
    pub resumed_from: Bytes,
}

impl Record {
    pub fn detached(&self) -> Option<&Resumption> {
        self.resumption.as_deref().filter(|it| it.detached_at.is_some())
    }

    /// The resumption state, if the session is detached or its manager is presumed lost.
    pub fn resumption_if_detached_or_lost(&self) -> Option<&Resumption> {
        self.resumption.as_deref().filter(|it| it.detached_at.is_some() || !it.checkpoint.is_empty())
    }
}

/// An ended session whose contacts may not have been notified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Departed {
    pub record: Record,
    /// Whether another stream has taken its resource.
    pub replaced: bool,
}

#[derive(Clone, Debug, Default)]
pub struct ShardState {
    last_session: u64,
    /// Sessions by number.
    sessions: BTreeMap<u64, Record>,
    departed: BTreeMap<u64, Departed>,
    departed_by_account: BTreeSet<(BareJid, u64)>,
    /// Each account's session numbers, in bind order.
    accounts: HashMap<BareJid, SmallVec<[u64; 2]>>,
    /// How many sessions each manager holds.
    managers: HashMap<ManagerName, u64>,
    entities: Entities,
    window_start: WindowStart,
}

/// Sets the session's login slot. The value is copied, so that it does not keep a log entry's buffer alive.
fn set_login_slot(session: &mut Session, login: &[u8]) {
    if !login.is_empty() {
        session.slots.set(vesta_engine::Slot::LOGIN, Some(Bytes::copy_from_slice(login)));
    }
}

impl ShardState {
    pub fn apply(&mut self, command: Command) -> Outcome {
        match command {
            Command::Bind { jid, manager, stream, at, min_session, login } => {
                self.last_session = self.last_session.max(min_session);
                self.bind(jid, (manager, stream), at, &login)
            }
            Command::MakeResumable { key, mut resumption } => self.change(key, |record| {
                // Pending redeliveries may have been added since this was proposed.
                if let Some(before) = record.resumption.take() {
                    (resumption.pending_entries, resumption.unacked) = (before.pending_entries, before.unacked);
                }
                record.resumption = Some(Box::new(resumption));
            }),
            Command::Detach { key, at } => self.change_resumption(key, |resumption| {
                resumption.detached_at.get_or_insert(at);
            }),
            Command::TrackRedeliveries { redeliveries } => {
                redeliveries.into_iter().for_each(|redelivery| self.track_redelivery(redelivery));
                Outcome::Changed
            }
            Command::SetUnacked { sessions } => {
                for Unacked { key, messages } in sessions {
                    self.change_resumption(key, |resumption| resumption.unacked = messages);
                }
                Outcome::Changed
            }
            Command::DropUnacked { keys } => {
                for key in keys {
                    self.change_resumption(key, |it| (it.unacked, it.resumed_from) = Default::default());
                }
                Outcome::Changed
            }
            Command::SaveCheckpoints { checkpoints } => {
                for Checkpoint { key, frames } in checkpoints {
                    self.change_resumption(key, |resumption| resumption.checkpoint = frames);
                }
                Outcome::Changed
            }
            Command::Resume { key, manager, stream, pending_entries, checkpoint, login } => {
                self.resume(key, (manager, stream), pending_entries, checkpoint, &login)
            }
            Command::End { key } => self.end(key),
            Command::ForgetDeparted { keys } => {
                for key in keys {
                    if let Some(departed) = self.departed.remove(&key.number) {
                        self.departed_by_account.remove(&departed_index_key(&departed));
                    }
                }
                Outcome::Changed
            }
            Command::Change { key, change } => {
                self.change(key, |record| Arc::make_mut(&mut record.session).apply(change))
            }
            Command::ChangeRecords { entity, changes } => {
                self.entities.apply(entity, changes);
                Outcome::Changed
            }
            Command::AdvanceWindow { at } => {
                self.window_start.advance(at);
                Outcome::Changed
            }
            Command::Inherit { last_session, window_start, records, departed } => {
                self.inherit(last_session, window_start, records);
                departed.into_iter().for_each(|departed| self.insert_departed(departed));
                Outcome::Changed
            }
        }
    }

    fn change(&mut self, key: SessionKey, change: impl FnOnce(&mut Record)) -> Outcome {
        match self.sessions.get_mut(&key.number).filter(|record| record.session.key == key) {
            Some(record) => {
                change(record);
                Outcome::Changed
            }
            None => Outcome::Unknown,
        }
    }

    /// Changes a session's resumption state. Does nothing if the session is not resumable.
    fn change_resumption(&mut self, key: SessionKey, change: impl FnOnce(&mut Resumption)) -> Outcome {
        self.change(key, |record| {
            if let Some(resumption) = record.resumption.as_mut() {
                change(resumption);
            }
        })
    }

    fn track_redelivery(&mut self, Redelivery { key, to_add, mut to_remove }: Redelivery) {
        to_remove.sort_unstable();
        self.change_resumption(key, |resumption| {
            resumption.pending_entries.extend(to_add);
            resumption.pending_entries.retain(|entry| to_remove.binary_search(entry).is_err());
            resumption.pending_entries.sort_unstable();
            resumption.pending_entries.dedup();
        });
    }

    fn inherit(&mut self, last_session: u64, window_start: WindowStart, records: Vec<Record>) {
        if window_start != WindowStart::default() {
            self.window_start = window_start;
        }
        self.last_session = self.last_session.max(last_session);
        for record in records {
            if !self.sessions.contains_key(&record.session.key.number) {
                self.insert(record);
            }
        }
    }

    fn resume(
        &mut self,
        key: SessionKey,
        (manager, stream): (ManagerName, StreamId),
        pending_entries: Vec<StoredId>,
        checkpoint: Bytes,
        login: &[u8],
    ) -> Outcome {
        let Some(record) = self.sessions.get_mut(&key.number) else { return Outcome::Unknown };
        if record.manager == manager && record.stream == stream {
            return Outcome::Resumed { session: record.session.key };
        }
        let Some(resumption) = record.resumption.as_mut().filter(|_| record.session.key == key) else {
            return Outcome::Unknown;
        };
        resumption.detached_at = None;
        resumption.pending_entries = pending_entries;
        resumption.resumed_from = checkpoint;
        resumption.checkpoint = Vec::new();
        let session = Arc::make_mut(&mut record.session);
        session.key.epoch += 1;
        set_login_slot(session, login);
        let resumed = session.key;
        record.stream = stream;
        let before = std::mem::replace(&mut record.manager, manager.clone());
        self.decrement_manager_count(&before);
        *self.managers.entry(manager).or_default() += 1;
        Outcome::Resumed { session: resumed }
    }

    fn decrement_manager_count(&mut self, manager: &ManagerName) {
        if let Some(count) = self.managers.get_mut(manager) {
            *count -= 1;
            if *count == 0 {
                self.managers.remove(manager);
            }
        }
    }

    fn bind(
        &mut self,
        jid: FullJid,
        (manager, stream): (ManagerName, StreamId),
        at: Timestamp,
        login: &[u8],
    ) -> Outcome {
        let account = jid.to_bare();
        if let Some(record) = self.records(&account).find(|it| it.manager == manager && it.stream == stream) {
            return Outcome::Bound { session: record.session.key, replaced: None };
        }
        let replaced = self.records(&account).find(|it| it.session.jid == jid).map(|it| it.session.key);
        if replaced.is_none() && self.session_count(&account) >= SESSIONS_PER_ACCOUNT_MAX {
            return Outcome::TooManySessions;
        }
        if let Some(key) = replaced {
            self.mark_departed(key.number, true);
        }
        self.last_session += 1;
        let key = SessionKey { number: self.last_session, epoch: 1 };
        let mut session = Session::new(key, jid, at);
        set_login_slot(&mut session, login);
        self.insert(Record { session: Arc::new(session), manager, stream, resumption: None });
        Outcome::Bound { session: key, replaced }
    }

    fn end(&mut self, key: SessionKey) -> Outcome {
        if self.record(key).is_some() {
            self.mark_departed(key.number, false);
        }
        if self.departed(key).is_some() { Outcome::Ended } else { Outcome::Unknown }
    }

    fn mark_departed(&mut self, number: u64, replaced: bool) {
        if let Some(record) = self.remove(number) {
            self.insert_departed(Departed { record, replaced });
        }
    }

    fn insert_departed(&mut self, departed: Departed) {
        self.departed_by_account.insert(departed_index_key(&departed));
        self.departed.insert(departed.record.session.key.number, departed);
    }

    fn insert(&mut self, record: Record) {
        *self.managers.entry(record.manager.clone()).or_default() += 1;
        self.accounts.entry(record.session.jid.to_bare()).or_default().push(record.session.key.number);
        self.sessions.insert(record.session.key.number, record);
    }

    fn remove(&mut self, number: u64) -> Option<Record> {
        let record = self.sessions.remove(&number)?;
        let account = record.session.jid.bare_str();
        if let Some(numbers) = self.accounts.get_mut(account) {
            numbers.retain(|it| *it != number);
            if numbers.is_empty() {
                self.accounts.remove(account);
            }
        }
        self.decrement_manager_count(&record.manager);
        Some(record)
    }

    /// The session in exactly this epoch.
    pub fn record(&self, key: SessionKey) -> Option<&Record> {
        self.sessions.get(&key.number).filter(|record| record.session.key == key)
    }

    /// The session in any epoch.
    pub fn by_number(&self, number: u64) -> Option<&Record> {
        self.sessions.get(&number)
    }

    pub fn departed(&self, key: SessionKey) -> Option<&Departed> {
        self.departed.get(&key.number).filter(|departed| departed.record.session.key == key)
    }

    pub fn departed_by_account(&self, account: &BareJid) -> impl Iterator<Item = &Departed> {
        let numbers = self.departed_by_account.range((account.clone(), 0)..=(account.clone(), u64::MAX));
        numbers.filter_map(|(_, number)| self.departed.get(number))
    }

    pub fn all_departed(&self) -> impl Iterator<Item = &Departed> {
        self.departed.values()
    }

    pub fn is_connected(&self, account: &BareJid) -> bool {
        self.accounts.contains_key(account)
    }

    pub fn session_count(&self, account: &BareJid) -> usize {
        self.accounts.get(account).map_or(0, SmallVec::len)
    }

    pub fn entities(&self) -> &Entities {
        &self.entities
    }

    /// An account's sessions, in the order of binding.
    pub fn records(&self, account: &BareJid) -> impl Iterator<Item = &Record> {
        self.accounts.get(account).into_iter().flatten().filter_map(|number| self.sessions.get(number))
    }

    pub fn record_by_jid(&self, jid: &Jid) -> Option<&Record> {
        let numbers = self.accounts.get(jid.bare_str())?;
        numbers.iter().filter_map(|number| self.sessions.get(number)).find(|it| it.session.jid.as_str() == jid.as_str())
    }

    /// All sessions, in the order of binding.
    pub fn all_records(&self) -> impl Iterator<Item = &Record> {
        self.sessions.values()
    }

    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// The managers, and how many sessions each holds.
    pub fn managers(&self) -> impl Iterator<Item = (&ManagerName, u64)> {
        self.managers.iter().map(|(name, count)| (name, *count))
    }

    pub fn window_start(&self) -> WindowStart {
        self.window_start
    }

    pub(crate) fn last_session(&self) -> u64 {
        self.last_session
    }

    pub(super) fn from_parts(
        (last_session, window_start): (u64, WindowStart),
        records: impl IntoIterator<Item = Record>,
        departed: impl IntoIterator<Item = Departed>,
        entities: Entities,
    ) -> Self {
        let mut state = Self { last_session, entities, window_start, ..Self::default() };
        for record in records {
            state.insert(record);
        }
        departed.into_iter().for_each(|departed| state.insert_departed(departed));
        state
    }
}

fn departed_index_key(departed: &Departed) -> (BareJid, u64) {
    let session = &departed.record.session;
    (session.jid.to_bare(), session.key.number)
}
