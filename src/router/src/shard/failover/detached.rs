//! Sessions that have lost their connection or their manager, and their expiry.
//!
//! A session is *detached* when its connection is lost and it can still be resumed. It is *abandoned* when its manager
//! is lost or has not announced it to this leader in time. A periodic *sweep* detaches or ends the abandoned sessions,
//! replicates their stanzas, and ends or hibernates the sessions whose resumption timeout has expired. Most sweeps
//! check only the sessions that are known to need it, and a *full scan* checks all.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use vesta_engine::SessionKey;
use vesta_engine::hooks::Activity;
use vesta_wire::ManagerName;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::HashMap;

use super::{Failover, FailoverEvent};
use crate::clock;
use crate::shard::state::{Command, Outcome, ReplicatedSession, Resumption, ShardState};

/// The most sessions that one sweep ends, so that their proposals do not delay everything else.
pub(super) const SESSIONS_PER_SWEEP: usize = 2_000;

/// How long a manager whose link is up has to announce a session to a new leader.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(30);

/// The action to take on a session that has lost its manager or whose resumption timeout has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryAction {
    End,
    Detach,
    /// The session hibernates, or ends if it cannot.
    Hibernate,
}

/// This leader's view of the detached sessions. All sets are bounded by the replicated state.
#[derive(Debug, Default)]
pub(super) struct DetachedSessions {
    /// The expiry time of each detached session, by session number.
    expiry_deadlines: Mutex<HashMap<u64, Instant>>,
    /// The detached sessions that no manager holds.
    sessions_without_manager: Mutex<BTreeSet<SessionKey>>,
    /// The lost managers that have only hibernating sessions left. Only full-scan sweeps check their sessions.
    hibernating_only_managers: Mutex<Vec<ManagerName>>,
}

impl Failover {
    /// Returns when a detached session expires, and starts its timer if this leader has not done so yet. Each new
    /// leader therefore restarts the timer.
    pub(super) fn expiry_deadline(&self, key: SessionKey, resumption: &Resumption, now: Instant) -> Instant {
        let deadline = now + Duration::from_secs(resumption.timeout_seconds.into());
        *self.detached_sessions.expiry_deadlines.lock().entry(key.number).or_insert(deadline)
    }

    /// The numbers of the detached sessions whose expiry timers have run out.
    fn overdue_sessions(&self, now: Instant) -> Vec<u64> {
        self.detached_sessions
            .expiry_deadlines
            .lock()
            .iter()
            .filter(|(_, until)| **until <= now)
            .map(|(number, _)| *number)
            .collect()
    }

    /// Cancels a detached session's expiry timer, because the session was resumed or has ended.
    pub(super) fn clear_detached(&self, account: &BareJid, key: SessionKey) {
        self.detached_sessions.expiry_deadlines.lock().remove(&key.number);
        self.with_leader(|leader| leader.on_session_reattached(account));
    }

    /// The sessions that need an `ExpiryAction`. All sessions are checked in a full scan, or if a lost manager may have
    /// sessions that do not hibernate. Otherwise only those with an overdue timer are.
    pub(super) fn expired_sessions(&self, now: Instant, is_full_scan: bool) -> Vec<SessionKey> {
        self.state.read(|state| {
            let lost = self.lost_managers(state, now);
            let needs_action = |record: &&ReplicatedSession| {
                self.expiry_action_of(record, lost.contains(&record.manager), now).is_some()
            };
            let keys = |records: &mut dyn Iterator<Item = &ReplicatedSession>| {
                records.filter(needs_action).map(|record| record.session.key).take(SESSIONS_PER_SWEEP).collect()
            };
            if self.have_only_hibernating_sessions(&lost) && !is_full_scan {
                keys(&mut self.overdue_sessions(now).into_iter().filter_map(|number| state.record_by_number(number)))
            } else {
                keys(&mut state.all_records())
            }
        })
    }

    /// The managers that have sessions in this shard and are lost.
    fn lost_managers(&self, state: &ShardState, now: Instant) -> Vec<ManagerName> {
        let managers = state.session_counts_by_manager().map(|(name, _)| name);
        managers.filter(|name| self.is_manager_lost(name, now)).cloned().collect()
    }

    /// Whether the last full scan found that these lost managers have only hibernating sessions.
    fn have_only_hibernating_sessions(&self, lost: &[ManagerName]) -> bool {
        let hibernating_only = self.detached_sessions.hibernating_only_managers.lock();
        lost.iter().all(|name| hibernating_only.contains(name))
    }

    /// Records which of the `lost` managers have only hibernating sessions left.
    fn record_hibernating_only_managers(&self, state: &ShardState, lost: &[ManagerName]) {
        // Start with all lost managers, and remove each one that has a session that does not hibernate.
        let mut hibernating_only = lost.to_vec();
        for record in state.all_records() {
            hibernating_only.retain(|name| *name != record.manager || self.delivery.is_hibernating(record.session.key));
        }
        *self.detached_sessions.hibernating_only_managers.lock() = hibernating_only;
    }

    /// Replicates the stanzas of detached sessions without a manager, so that their senders can be released.
    pub(super) fn replicate_abandoned_sessions(self: &Arc<Self>, now: Instant, is_full_scan: bool) {
        let known = std::mem::take(&mut *self.detached_sessions.sessions_without_manager.lock());
        let abandoned: Vec<SessionKey> = self.state.read(|state| {
            let lost = self.lost_managers(state, now);
            if is_full_scan {
                self.record_hibernating_only_managers(state, &lost);
            }
            let is_only_on_leader = |record: &&ReplicatedSession| {
                record.resumption_if_detached().is_some()
                    && self.is_abandoned(record, lost.contains(&record.manager), now)
                    && !self.delivery.is_hibernating(record.session.key)
            };
            let keys = |records: &mut dyn Iterator<Item = &ReplicatedSession>| {
                records.filter(is_only_on_leader).map(|record| record.session.key).collect()
            };
            if self.have_only_hibernating_sessions(&lost) && !is_full_scan {
                keys(&mut known.iter().filter_map(|key| state.record(*key)))
            } else {
                keys(&mut state.all_records())
            }
        });
        if !abandoned.is_empty() {
            self.detached_sessions.sessions_without_manager.lock().extend(&abandoned);
            // Mark the sessions as detached here too, because it may have been an earlier leader that detached them.
            for key in &abandoned {
                self.delivery.on_detached(*key);
            }
            let this = self.clone();
            self.spawn(async move {
                this.replicate_and_release_senders(&abandoned).await;
                this.save_checkpoints(&abandoned).await;
            });
        }
    }

    /// The action for a session that has lost its manager or has expired, or else `None`. Call this from an event in
    /// the account's queue, because elsewhere a session that is being bound looks as if it had no manager.
    pub fn expiry_action(&self, key: SessionKey) -> Option<ExpiryAction> {
        let now = clock::monotonic_now();
        self.state.read(|state| {
            let record = state.record(key)?;
            self.expiry_action_of(record, self.is_manager_lost(&record.manager, now), now)
        })
    }

    /// The action that is due for a session, if any. `is_lost` says whether its manager is lost. Also starts a detached
    /// session's expiry timer, and cancels that of a hibernating session.
    fn expiry_action_of(&self, record: &ReplicatedSession, is_lost: bool, now: Instant) -> Option<ExpiryAction> {
        let key = record.session.key;
        if let Some(resumption) = record.resumption_if_detached() {
            // The wall clock ends a hibernation, which `may_hibernate` checks, so the session needs no timer.
            if self.delivery.is_hibernating(key) {
                self.detached_sessions.expiry_deadlines.lock().remove(&key.number);
                return if self.may_hibernate(record) { None } else { Some(ExpiryAction::End) };
            }
            let action = if self.may_hibernate(record) { ExpiryAction::Hibernate } else { ExpiryAction::End };
            let has_expired = self.expiry_deadline(key, resumption, now) <= now;
            return has_expired.then_some(action);
        }
        let action = if record.resumption.is_some() { ExpiryAction::Detach } else { ExpiryAction::End };
        self.is_abandoned(record, is_lost, now).then_some(action)
    }

    /// Whether a session's manager is lost, as `is_lost` says, or has failed to announce the session in time.
    fn is_abandoned(&self, record: &ReplicatedSession, is_lost: bool, now: Instant) -> bool {
        is_lost || self.is_announcement_overdue(record.session.key, &record.manager, now)
    }

    /// Whether the session's manager is lost or does not know it.
    pub fn is_without_manager(&self, key: SessionKey) -> bool {
        let manager = self.state.read(|state| state.record(key).map(|record| record.manager.clone()));
        let now = clock::monotonic_now();
        manager.is_some_and(|manager| {
            self.is_manager_lost(&manager, now) || self.is_announcement_overdue(key, &manager, now)
        })
    }

    fn is_manager_lost(&self, manager: &ManagerName, now: Instant) -> bool {
        let router = &self.router;
        router.managers.is_lost(manager, self.active_since(), now, router.config.manager_grace)
    }

    /// Whether the session's manager has failed to announce it in time.
    fn is_announcement_overdue(&self, key: SessionKey, manager: &ManagerName, now: Instant) -> bool {
        self.has_announce_timeout_elapsed(now)
            && self.router.managers.time_since_attach(manager, now) > Some(ANNOUNCE_TIMEOUT)
            && !self.delivery.has_manager_link(key)
    }

    fn has_announce_timeout_elapsed(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.active_since()) > ANNOUNCE_TIMEOUT
    }

    /// Detaches a session, and retries later if the proposal fails.
    pub async fn detach(self: &Arc<Self>, account: &BareJid, key: SessionKey) {
        let is_committed = self.try_detach(account, key).await;
        if !is_committed {
            self.enqueue_later(account, FailoverEvent::Detach(key));
        }
    }

    /// Proposes to detach a session. Returns `false` if the proposal failed.
    pub(super) async fn try_detach(self: &Arc<Self>, account: &BareJid, key: SessionKey) -> bool {
        match self.state.propose(Command::Detach { key, detached_at: clock::now() }).await {
            // The session has ended or was resumed.
            Ok(Outcome::Unknown) => {}
            Ok(_) => {
                self.delivery.on_detached(key);
                if !self.delivery.has_manager_link(key) {
                    self.detached_sessions.sessions_without_manager.lock().insert(key);
                }
                self.state.read(|state| {
                    if let Some(resumption) = state.record(key).and_then(ReplicatedSession::resumption_if_detached) {
                        // Starts the expiry timer.
                        self.expiry_deadline(key, resumption, clock::monotonic_now());
                    }
                });
                self.report_activity(key, Activity::Detached);
                tracing::debug!(%account, session = key.number, "session detached");
            }
            Err(_) => return false,
        }
        true
    }

    /// Marks a session as attached again, because its manager, which was presumed lost, has announced it. If the client
    /// has disconnected, the manager reports that next.
    pub async fn attach(self: &Arc<Self>, account: &BareJid, key: SessionKey) {
        let resumption = self
            .state
            .read(|state| state.record(key).and_then(ReplicatedSession::resumption_if_detached_or_lost).cloned());
        // The session may have begun to hibernate since its manager announced it.
        if self.delivery.is_hibernating(key) {
            return;
        }
        let Some(while_detached) = resumption else { return };
        let resumption = Resumption { detached_at: None, checkpoint: Vec::new(), ..while_detached };
        match self.state.propose(Command::MakeResumable { key, resumption }).await {
            Ok(_) => {
                self.clear_detached(account, key);
                self.report_activity(key, Activity::Resumed);
            }
            Err(_) => self.enqueue_later(account, FailoverEvent::Attach(key)),
        }
    }
}
