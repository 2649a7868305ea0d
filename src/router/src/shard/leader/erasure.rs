//! Applies an account's erasure to every copy of the sessions' queues. See [`vesta_wire::erasure`].

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use vesta_engine::SessionKey;
use vesta_wire::erasure::ErasedStanzas;
use vesta_wire::levels;
use vesta_xmpp::Envelope;

use super::ShardLeader;
use crate::clock;
use crate::shard::failover::Leader;
use crate::shard::state::Command;

/// How long an erasure waits for managers to restore the queues of a new leader.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_PROPOSALS: usize = 64;

impl ShardLeader {
    /// The shard's sessions, or `None` while a new leader's queues are being restored.
    pub fn sessions_if_restored(&self) -> Option<Vec<SessionKey>> {
        let keys = self.state.read(|state| Vec::from_iter(state.all_records().map(|it| it.session.key)));
        let is_new = clock::monotonic_now() < Leader::active_since(self) + RESTORE_TIMEOUT;
        let is_restoring = is_new && keys.iter().any(|key| !self.delivery.has_complete_state(*key));
        if is_restoring { None } else { Some(keys) }
    }

    /// The stanzas that this leader or a later one could send to a session. A stanza can occur more than once.
    pub fn queued_stanzas(&self, key: SessionKey) -> Vec<Arc<Envelope>> {
        [self.delivery.queued_stanzas(key), self.replicated_stanzas(key)].concat()
    }

    fn replicated_stanzas(&self, key: SessionKey) -> Vec<Arc<Envelope>> {
        let resumption = self.state.read(|state| state.record_by_number(key.number)?.resumption.clone());
        resumption.map(|it| it.stanzas()).unwrap_or_default()
    }

    /// Erases some of the [queued stanzas](Self::queued_stanzas). Returns `false` if the caller must repeat the erasure
    /// at the shard's current leader.
    pub async fn erase_queued(&self, sessions: &[(SessionKey, ErasedStanzas)]) -> bool {
        for batch in sessions.chunks(CONCURRENT_PROPOSALS) {
            let mut proposals = Vec::new();
            for (key, erased) in batch {
                self.delivery.erase(*key, erased);
                // For a session without a manager, a proposal that replicates its stanzas may still be in progress.
                let may_be_replicated =
                    !self.delivery.has_manager_link(*key) || !self.replicated_stanzas(*key).is_empty();
                if may_be_replicated && self.router.feature_level() >= levels::QUEUE_ERASURE {
                    let command = Command::EraseUnacked { session_number: key.number, erased: erased.clone() };
                    proposals.push(self.state.propose(command));
                }
            }
            if try_join_all(proposals).await.is_err() {
                return false;
            }
            tokio::task::yield_now().await;
        }
        !self.state.leadership_ended.is_cancelled()
    }
}
