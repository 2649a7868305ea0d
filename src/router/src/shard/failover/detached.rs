//! x

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use vesta_engine::SessionKey;
use vesta_engine::hooks::Activity;
use vesta_wire::ManagerName;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::HashMap;

use super::{Event, Failover};
use crate::clock;
use crate::shard::state::{Command, Outcome, Record, Resumption};

/// How many sessions of one shard are ended at a time: the proposals of more would queue up before everything else.
const AT_ONCE: usize = 2_000;

/// How long a manager whose link is up has to announce a session to a new leader.
const ANNOUNCE_WITHIN: Duration = Duration::from_secs(30);

/// What becomes of a session that nobody looks after.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It ends.
    Ends,
    /// It waits for its client to resume it.
    Detaches,
}

/// This leader's view of the detached sessions. Both sets are bounded by the replicated state.
#[derive(Debug, Default)]
pub(super) struct Detached {
    /// When each stops waiting for its client, by session number.
    deadlines: Mutex<HashMap<u64, Instant>>,
    /// Those that no manager holds.
    abandoned: Mutex<BTreeSet<SessionKey>>,
}

impl Failover {
    /// When a detached session expires. Each leadership starts the timer anew.
    pub(super) fn waits_until(&self, key: SessionKey, resumption: &Resumption, now: Instant) -> Instant {
        *self
            .detached
            .deadlines
            .lock()
            .entry(key.number)
            .or_insert(now + Duration::from_secs(resumption.seconds.into()))
    }

    fn overdue(&self, now: Instant) -> Vec<u64> {
        self.detached.deadlines.lock().iter().filter(|(_, until)| **until <= now).map(|(number, _)| *number).collect()
    }

    /// A session is no longer detached: its client is back, or it has ended.
    pub(super) fn attached_again(&self, account: &BareJid, key: SessionKey) {
        self.detached.deadlines.lock().remove(&key.number);
        self.with_leader(|leader| leader.session_returned(account));
    }

    pub(super) fn expired(&self, now: Instant, is_thorough: bool) -> Vec<SessionKey> {
        self.state.read(|state| {
            let lost = state.managers().filter(|(name, _)| self.is_lost(name, now));
            let lost: Vec<_> = lost.map(|(name, _)| name.clone()).collect();
            let has_fate = |record: &&Record| self.fate_of(record, lost.contains(&record.manager), now).is_some();
            let keys = |records: &mut dyn Iterator<Item = &Record>| {
                records.filter(has_fate).map(|record| record.session.key).take(AT_ONCE).collect()
            };
            match lost.is_empty() && !is_thorough {
                true => keys(&mut self.overdue(now).into_iter().filter_map(|number| state.of_number(number))),
                false => keys(&mut state.all()),
            }
        })
    }

    /// Detached sessions whose manager does not come back, or has nothing of them: what comes for them is here alone, and nobody is to wait for
    /// them. Of very many, the first ones for which somebody does.
    pub(super) fn secure_abandoned(self: &Arc<Self>, now: Instant, is_thorough: bool) {
        let known = std::mem::take(&mut *self.detached.abandoned.lock());
        let abandoned: Vec<SessionKey> = self.state.read(|state| {
            let lost: Vec<_> = state.managers().map(|(name, _)| name).filter(|it| self.is_lost(it, now)).collect();
            let is_here_alone = |record: &&Record| {
                record.detached().is_some() && self.is_abandoned(record, lost.contains(&&record.manager), now)
            };
            let keys = |records: &mut dyn Iterator<Item = &Record>| {
                records.filter(is_here_alone).map(|record| record.session.key).collect()
            };
            match lost.is_empty() && !is_thorough {
                true => keys(&mut known.iter().filter_map(|key| state.record(*key))),
                false => keys(&mut state.all()),
            }
        });
        if !abandoned.is_empty() {
            self.detached.abandoned.lock().extend(&abandoned);
            // Where it was an earlier leader that detached them, this one has yet to hear of it.
            abandoned.iter().for_each(|key| self.delivery.detached(*key));
            let this = self.clone();
            self.spawn(async move {
                this.secure_unacked(&abandoned).await;
                this.save_checkpoints(&abandoned).await;
            });
        }
    }

    /// What becomes of a session if nobody looks after it; `None`: somebody does. To be asked among the events of its account: while
    /// one binds it, its manager may not have heard of it yet.
    pub fn fate(&self, key: SessionKey) -> Option<Fate> {
        let now = clock::instant();
        self.state.read(|state| {
            let record = state.record(key)?;
            self.fate_of(record, self.is_lost(&record.manager, now), now)
        })
    }

    fn fate_of(&self, record: &Record, is_lost: bool, now: Instant) -> Option<Fate> {
        let key = record.session.key;
        if let Some(resumption) = record.detached() {
            return (self.waits_until(key, resumption, now) <= now).then_some(Fate::Ends);
        }
        let fate = if record.resumption.is_some() { Fate::Detaches } else { Fate::Ends };
        self.is_abandoned(record, is_lost, now).then_some(fate)
    }

    /// Whether no manager speaks for a session.
    fn is_abandoned(&self, record: &Record, is_lost: bool, now: Instant) -> bool {
        is_lost || self.is_silent(record.session.key, &record.manager, now)
    }

    /// Whether the manager that a session was last at is lost, or has nothing of it.
    pub fn is_without_manager(&self, key: SessionKey) -> bool {
        let manager = self.state.read(|state| state.record(key).map(|record| record.manager.clone()));
        let now = clock::instant();
        manager.is_some_and(|manager| self.is_lost(&manager, now) || self.is_silent(key, &manager, now))
    }

    fn is_lost(&self, manager: &ManagerName, now: Instant) -> bool {
        let router = &self.router;
        router.managers.is_lost(manager, self.active_since(), now, router.config.manager_grace)
    }

    /// Whether the session's manager has had its time to announce it here, and has not.
    fn is_silent(&self, key: SessionKey, manager: &ManagerName, now: Instant) -> bool {
        self.has_waited_for_announcements(now)
            && self.router.managers.attached_for(manager, now) > Some(ANNOUNCE_WITHIN)
            && !self.delivery.knows(key)
    }

    fn has_waited_for_announcements(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.active_since()) > ANNOUNCE_WITHIN
    }

    /// The connection of a session is lost: it waits for its client.
    pub async fn detach(self: &Arc<Self>, account: &BareJid, key: SessionKey) {
        match self.state.propose(Command::Detach { key, at: clock::now() }).await {
            // It has ended, or goes on over another stream.
            Ok(Outcome::Unknown) => {}
            Ok(_) => {
                self.delivery.detached(key);
                if !self.delivery.knows(key) {
                    self.detached.abandoned.lock().insert(key);
                }
                self.state.read(|state| {
                    if let Some(resumption) = state.record(key).and_then(Record::detached) {
                        self.waits_until(key, resumption, clock::instant());
                    }
                });
                self.report_activity(key, Activity::Detached);
                tracing::debug!(%account, session = key.number, "session detached");
            }
            Err(_) => self.enqueue_later(account, Event::Detach(key)),
        }
    }

    /// A session was taken for lost with its manager, and that one speaks of it again: it waits for nobody. Should its client have gone
    /// meanwhile, the manager says so behind this.
    pub async fn attach(self: &Arc<Self>, account: &BareJid, key: SessionKey) {
        let lost = self.state.read(|state| state.record(key).and_then(Record::lost).cloned());
        let Some(lost) = lost else { return };
        let resumption = Resumption { detached_at: None, checkpoint: Vec::new(), ..lost };
        match self.state.propose(Command::MakeResumable { key, resumption }).await {
            Ok(_) => {
                self.attached_again(account, key);
                self.report_activity(key, Activity::Resumed);
            }
            Err(_) => self.enqueue_later(account, Event::Attach(key)),
        }
    }
}
