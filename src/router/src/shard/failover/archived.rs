//! Tracks the pending redelivery of stored messages that no connection manager has received.
//!
//! Senders wait until a manager has their message, but cannot wait as long as a session may be detached. So the shard
//! replicates the messages' ids and releases the senders, and the next leader reads the messages from the store. The
//! ids are listed one by one, because the senders of other stored messages may still be waiting, and will retransmit
//! those.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::message_store::StoredId;
use vesta_wire::Sequence;

use super::{Failover, FailoverEvent};
use crate::shard::state::{Command, Redelivery};

/// Roughly how many ids one proposal holds, so that it does not delay other commands.
const IDS_PER_PROPOSAL: usize = 10_000;

/// As the last delivered stanza, this makes every stanza in an outbox count as undelivered.
const NONE_DELIVERED: Sequence = Sequence(0);

/// The leading non-empty redeliveries that fit into one proposal.
fn first_batch(redeliveries: impl Iterator<Item = Redelivery>) -> Vec<Redelivery> {
    let mut batch = Vec::new();
    let mut id_count = 0;
    for redelivery in redeliveries.filter(|it| !it.to_add.is_empty() || !it.to_remove.is_empty()) {
        if id_count >= IDS_PER_PROPOSAL {
            break;
        }
        id_count += redelivery.to_add.len() + redelivery.to_remove.len();
        batch.push(redelivery);
    }
    batch
}

impl Failover {
    /// Replicates these sessions' unacked messages or their ids, then releases their senders. Messages that fail to
    /// replicate or do not fit into one proposal are left for the next call.
    pub async fn replicate_and_release_senders(&self, sessions: &[SessionKey]) {
        self.replicate_unacked(sessions, NONE_DELIVERED).await;
        let redelivery = |key: &SessionKey| Redelivery {
            key: *key,
            to_add: self.delivery.stored_ids_awaiting_ack(*key),
            to_remove: Vec::new(),
        };
        let redeliveries = first_batch(sessions.iter().map(redelivery));
        if redeliveries.is_empty() {
            return;
        }
        let command = Command::TrackRedeliveries { redeliveries: redeliveries.clone() };
        if self.state.propose(command).await.is_err() {
            return;
        }
        for Redelivery { key, to_add: replicated_ids, .. } in redeliveries {
            self.delivery.release_guards(key, |stanza| {
                let id = StoredId(stanza.account_stored_id());
                replicated_ids.binary_search(&id).is_ok()
            });
        }
    }

    /// The ids of the stored messages that a resumed session must get again: those after `delivered`. Only this leader
    /// holds them until the new manager has them.
    pub fn stored_ids_to_redeliver(&self, key: SessionKey, delivered: Sequence) -> Vec<StoredId> {
        let delivered_messages = self.delivery.delivered_messages(key, delivered);
        let mut pending_ids = self.delivery.undelivered_ids(key, delivered);
        // Redeliveries that an earlier leader recorded may not be in the outbox yet.
        let recorded_ids = self.pending_redelivery_ids(key);
        pending_ids.extend(recorded_ids.into_iter().filter(|id| !delivered_messages.contains(id.0)));
        pending_ids.sort_unstable();
        pending_ids.dedup();
        pending_ids
    }

    /// Proposes to remove the pending redeliveries that their sessions have received.
    pub fn remove_completed_redeliveries(self: &Arc<Self>) {
        let attached = self
            .sessions_with_pending_redeliveries()
            .into_iter()
            .filter(|key| !self.state.is_detached(*key) && self.delivery.has_complete_state(*key));
        let redelivery = |key| {
            let delivered = self.delivery.delivered_messages(key, NONE_DELIVERED);
            let to_remove =
                self.pending_redelivery_ids(key).into_iter().filter(|entry| delivered.contains(entry.0)).collect();
            Redelivery { key, to_add: Vec::new(), to_remove }
        };
        let redeliveries = first_batch(attached.map(redelivery));
        if !redeliveries.is_empty() {
            let this = self.clone();
            // The next sweep retries a failure.
            self.spawn(async move { drop(this.state.propose(Command::TrackRedeliveries { redeliveries }).await) });
        }
    }

    /// Queues earlier leaders' pending redeliveries ahead of new stanzas (P3).
    pub fn redeliver_all(self: &Arc<Self>) {
        self.redeliver_replicated_messages();
        for key in self.sessions_with_pending_redeliveries() {
            if let Some(account) = self.state.account_of(key) {
                self.enqueue(&account, FailoverEvent::Redeliver(key.number));
            }
        }
    }

    fn sessions_with_pending_redeliveries(&self) -> Vec<SessionKey> {
        self.state.read(|state| {
            let with_pending = state
                .all_records()
                .filter(|record| record.resumption.as_ref().is_some_and(|it| !it.pending_redelivery_ids.is_empty()));
            with_pending.map(|record| record.session.key).collect()
        })
    }

    /// The replicated ids of the stored messages that a session has yet to receive.
    pub fn pending_redelivery_ids(&self, key: SessionKey) -> Vec<StoredId> {
        self.state.read(|state| {
            let resumption = state.record(key).and_then(|record| record.resumption.as_ref());
            resumption.map(|it| it.pending_redelivery_ids.clone()).unwrap_or_default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redeliveries_over_the_entry_limit_go_into_the_next_proposal() {
        let redelivery = |number, entries: usize| Redelivery {
            key: SessionKey { number, epoch: 1 },
            to_add: (0..entries as u64).map(StoredId).collect(),
            to_remove: Vec::new(),
        };
        let numbers = |redeliveries: Vec<Redelivery>| {
            redeliveries.iter().map(|redelivery| redelivery.key.number).collect::<Vec<_>>()
        };
        let redeliveries = [redelivery(1, IDS_PER_PROPOSAL - 1), redelivery(2, 0), redelivery(3, 2), redelivery(4, 1)];
        assert_eq!(numbers(first_batch(redeliveries.iter().cloned())), [1, 3]);
        assert_eq!(numbers(first_batch(redeliveries[3..].iter().cloned())), [4]);
        assert_eq!(
            numbers(first_batch([redelivery(5, 2 * IDS_PER_PROPOSAL)].into_iter())),
            [5],
            "an oversized one is allowed"
        );
    }
}
