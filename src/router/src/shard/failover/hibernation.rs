//! Sessions that stay resumable for days, because a module has set [`Slot::WAKEABLE_BY_PUSH`].
//!
//! Such a session hibernates when an ordinary one would end: when its resumption time is over, or when its client stops
//! reading. The shard then replicates its [checkpoint](super::checkpoint), and its manager drops it. So it costs no
//! periodic work, and outlives any number of managers and leaders. New stanzas queue at the leader, and messages to the
//! account are [replicated](super::archived) as they come.
//!
//! Room traffic is not replicated, because that would take a Raft round per sleeping occupant. The session holds its
//! position in each room, and reads the messages from the rooms' stores when it resumes.
//!
//! The wall clock ends hibernation, because a timer that restarts with each leader might never reach three days.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use vesta_engine::{SessionKey, Slot};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, StreamError};

use super::{Failover, FailoverEvent};
use crate::clock;
use crate::routing::managers::ManagerHandle;
use crate::shard::state::{Checkpoint, Command, Redelivery, ReplicatedSession};

/// The pause before messages whose proposal has failed are replicated again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// This leader's pending work for hibernating sessions. Both sets are bounded by the replicated state.
#[derive(Debug, Default)]
pub(super) struct HibernatingSessions {
    /// The sessions from earlier leaders whose checkpoints are not restored yet.
    inherited: Mutex<Vec<SessionKey>>,
    /// The sessions with messages to replicate. `Some` while the replication task runs.
    unreplicated: Mutex<Option<BTreeSet<SessionKey>>>,
}

/// How long a session has been detached by the wall clock, which is the only one that all leaders share.
fn time_since_detach(record: &ReplicatedSession) -> Duration {
    let detached_at = record.resumption_if_detached().and_then(|it| it.detached_at);
    let Some(detached_at) = detached_at else { return Duration::ZERO };
    Duration::from_millis(clock::now().0.saturating_sub(detached_at.0))
}

impl Failover {
    /// Whether a session may begin or continue to hibernate.
    pub(super) fn may_hibernate(&self, record: &ReplicatedSession) -> bool {
        record.resumption.is_some()
            && record.session.slots.get(Slot::WAKEABLE_BY_PUSH).is_some()
            && time_since_detach(record) < self.router.config.hibernation_timeout
    }

    /// Starts a session's hibernation instead of ending it. Returns `false` if the session may not or cannot hibernate.
    pub fn begin_hibernation(&self, key: SessionKey) -> bool {
        let account = self.state.read(|state| {
            state.record(key).filter(|record| self.may_hibernate(record)).map(|record| record.session.jid.to_bare())
        });
        let Some(account) = account else { return false };
        if !self.delivery.has_complete_state(key) {
            self.restore_checkpoint(key);
        }
        let has_begun = self.delivery.hibernate(key);
        if has_begun {
            self.enqueue(&account, FailoverEvent::Hibernate(key));
        }
        has_begun
    }

    /// Replicates a hibernating session, and then has its manager drop it.
    pub async fn hibernate(self: &Arc<Self>, account: &BareJid, key: SessionKey) {
        let Some(record) = self.state.read(|state| state.record(key).cloned()) else { return };
        if !self.delivery.is_hibernating(key) {
            return;
        }
        let is_replicated = self.replicate_hibernating_session(account, &record).await;
        if !is_replicated {
            return self.enqueue_later(account, FailoverEvent::Hibernate(key));
        }
        tracing::debug!(%account, session = key.number, "session hibernates");
        if let Some(link) = self.router.managers.link(&record.manager, self.state.shard) {
            self.drop_from_manager(key, &link);
        }
    }

    /// Replicates a hibernating session's messages and checkpoint. Returns `false` if a proposal failed, or if the old
    /// stream's frames are still in progress.
    async fn replicate_hibernating_session(self: &Arc<Self>, account: &BareJid, record: &ReplicatedSession) -> bool {
        let key = record.session.key;
        if record.resumption_if_detached().is_none() {
            let is_committed = self.try_detach(account, key).await;
            if !is_committed {
                return false;
            }
        }
        self.replicate_and_release_senders(&[key]).await;
        // No sender waits on the message that made the outbox overflow, so its id is replicated separately.
        let to_add = self.delivery.unsent_stored_ids(key);
        if !to_add.is_empty() {
            let redeliveries = vec![Redelivery { key, to_add, to_remove: Vec::new() }];
            if self.state.propose(Command::TrackRedeliveries { redeliveries }).await.is_err() {
                return false;
            }
        }
        // No checkpoint is needed if an earlier attempt has saved one, or if the session has stopped hibernating
        // meanwhile.
        if self.delivery.has_checkpoint(key) || !self.delivery.is_hibernating(key) {
            return true;
        }
        let Some((progress, stanzas)) = self.delivery.hibernation_checkpoint(key) else { return false };
        let checkpoints = vec![Checkpoint { key, frames: self.checkpoint_frames(record, progress, stanzas) }];
        if self.state.propose(Command::SaveCheckpoints { checkpoints }).await.is_err() {
            return false;
        }
        self.delivery.mark_checkpoint_saved(key)
    }

    /// Tells a manager to drop a hibernating session, if the leader's checkpoint supersedes the manager's copy. Returns
    /// whether the manager was told.
    pub fn drop_from_manager(&self, key: SessionKey, link: &ManagerHandle) -> bool {
        let is_superseded = self.delivery.supersedes_manager_state(key);
        if is_superseded {
            let error = StreamError::new(StreamCondition::ConnectionTimeout)
                .with_text("The client has stopped acknowledging stanzas. It can resume the session.");
            link.close_session(self.state.shard, key, error);
        }
        is_superseded
    }

    /// Takes over the earlier leaders' hibernating sessions when a leadership begins.
    pub fn inherit_hibernating_sessions(&self) {
        let is_replicated =
            |record: &&ReplicatedSession| record.resumption_if_detached().is_some_and(|it| !it.checkpoint.is_empty());
        let keys: Vec<_> = self.state.read(|state| {
            let records = state.all_records().filter(is_replicated).filter(|record| self.may_hibernate(record));
            records.map(|record| record.session.key).collect()
        });
        for key in &keys {
            self.delivery.inherit_hibernating_session(*key);
        }
        *self.hibernating_sessions.inherited.lock() = keys;
    }

    /// Restores from their checkpoints the inherited hibernating sessions whose state this leader does not have yet.
    pub(super) fn restore_hibernating_sessions(&self) {
        for key in std::mem::take(&mut *self.hibernating_sessions.inherited.lock()) {
            if !self.delivery.has_complete_state(key) {
                self.restore_checkpoint(key);
            }
        }
    }

    /// Replicates these hibernating sessions' new messages, so that their senders are released.
    pub fn replicate_hibernating_messages(self: &Arc<Self>, keys: &[SessionKey]) {
        let mut unreplicated = self.hibernating_sessions.unreplicated.lock();
        let is_running = unreplicated.is_some();
        unreplicated.get_or_insert_default().extend(keys);
        drop(unreplicated);
        if is_running {
            return;
        }
        let this = self.clone();
        self.spawn(async move { this.run_replication_task().await });
    }

    /// Replicates the messages of the sessions in `unreplicated`, until none are left or the leadership ends.
    async fn run_replication_task(&self) {
        while let Some(mut keys) = self.take_unreplicated_sessions()
            && !self.state.leadership_ended.is_cancelled()
        {
            self.replicate_and_release_senders(&keys).await;
            keys.retain(|key| self.delivery.is_hibernating(*key) && self.delivery.has_waiting_sender(*key));
            // These sessions still have waiting senders, so they go back into the set. A session that is already in the
            // set has a newer message. For any other session the proposal has failed, so pause before the retry.
            let mut has_failed = false;
            for key in keys {
                let was_absent = self.hibernating_sessions.unreplicated.lock().get_or_insert_default().insert(key);
                has_failed |= was_absent;
            }
            if has_failed {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Takes the sessions that await replication. If there are none, returns `None` and records that the replication
    /// task has ended.
    fn take_unreplicated_sessions(&self) -> Option<Vec<SessionKey>> {
        let mut unreplicated = self.hibernating_sessions.unreplicated.lock();
        let keys = unreplicated.take().filter(|keys| !keys.is_empty())?;
        *unreplicated = Some(BTreeSet::new());
        Some(keys.into_iter().collect())
    }
}
