//! Saves and restores checkpoints: replicated copies of a session's stream management (XEP-0198) state.
//!
//! A session's stanza counts are known to its connection manager and to the shard's leader, so either can supply them
//! if the other is lost. When the manager is lost, the leader replicates the frames in which the manager would announce
//! its sessions. The next leader replays them when a client resumes, unless the manager is back.
//!
//! Each resumption also replicates a checkpoint, in case the leader is lost before the new manager gets the answer.

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::SessionKey;
use vesta_wire::attach::ToRouter;
use vesta_wire::{Epoch, ManagerName, Sequence, SessionId, StreamId};
use vesta_xmpp::Envelope;

use super::{Failover, FailoverEvent};
use crate::shard::delivery::SessionProgress;
use crate::shard::state::{Checkpoint, Command, ReplicatedSession};

/// The most sessions in one Raft proposal, which must fit into one message between nodes.
const SESSIONS_PER_PROPOSAL: usize = 64;
/// The most bytes of unacked stanzas in a checkpoint. With more, the session does not survive a leader change.
const CHECKPOINT_BYTES_MAX: usize = 64 * 1024;

impl Failover {
    /// Replicates checkpoints of the sessions that have no manager and no frame in progress.
    pub async fn save_checkpoints(self: &Arc<Self>, sessions: &[SessionKey]) {
        let checkpoints: Vec<_> = sessions.iter().filter_map(|key| self.checkpoint_of(*key)).collect();
        for batch in checkpoints.chunks(SESSIONS_PER_PROPOSAL) {
            if self.state.propose(Command::SaveCheckpoints { checkpoints: batch.to_vec() }).await.is_err() {
                return;
            }
            for Checkpoint { key, .. } in batch {
                // If the session's manager reconnected during the proposal, the checkpoint is stale.
                // `FailoverEvent::Attach` discards it.
                let is_current = self.delivery.mark_checkpoint_saved(*key);
                if !is_current && let Some(account) = self.state.account_of(*key) {
                    self.enqueue(&account, FailoverEvent::Attach(*key));
                }
            }
        }
    }

    /// Saves checkpoints of all sessions whose managers are not linked, before a leadership transfer.
    pub async fn save_all_checkpoints(self: &Arc<Self>) {
        let unlinked_sessions: Vec<_> = self.state.read(|state| {
            let managers = state.session_counts_by_manager().map(|(name, _)| name);
            let unlinked_managers: Vec<_> =
                managers.filter(|name| self.router.managers.link(name, self.state.shard).is_none()).collect();
            if unlinked_managers.is_empty() {
                return Vec::new();
            }
            let records = state.all_records().filter(|it| unlinked_managers.contains(&&it.manager));
            records.map(|it| it.session.key).collect()
        });
        // A checkpoint needs a session without frames in progress. A client's presence frame stays in progress until a
        // manager has the presence that the server reflects to the session, which cannot happen without a link. So
        // release those ack guards. The next leader refreshes presence.
        for key in &unlinked_sessions {
            self.delivery.release_guards(*key, |stanza| stanza.is_ephemeral());
        }
        self.save_checkpoints(&unlinked_sessions).await;
    }

    /// A new checkpoint for a resumable session. `None` if the session has one already, hibernates, has a manager or
    /// frames in progress, or has too many unacked stanzas.
    fn checkpoint_of(&self, key: SessionKey) -> Option<Checkpoint> {
        let needs_checkpoint =
            |record: &&ReplicatedSession| record.resumption.as_deref().is_some_and(|it| it.checkpoint.is_empty());
        let record = self.state.read(|state| state.record(key).filter(needs_checkpoint).cloned())?;
        if self.delivery.is_hibernating(key) {
            return None;
        }
        let (progress, unacknowledged) = self.delivery.checkpoint_data(key)?;
        if unacknowledged.iter().map(|stanza| stanza.estimated_size()).sum::<usize>() > CHECKPOINT_BYTES_MAX {
            return None;
        }
        Some(Checkpoint { key, frames: self.checkpoint_frames(&record, progress, unacknowledged) })
    }

    /// The frames in which a manager would announce a session and restore its unacked `stanzas`.
    pub(super) fn checkpoint_frames(
        &self,
        record: &ReplicatedSession,
        progress: SessionProgress,
        stanzas: Vec<Arc<Envelope>>,
    ) -> Vec<Bytes> {
        let key = record.session.key;
        let session = SessionId { shard: self.state.shard, number: key.number };
        let epoch = Epoch(key.epoch);
        let last_sequence = progress.outbound_received_up_to;
        let mut frames = vec![self.encode_announcement(record, progress)];
        if !stanzas.is_empty() {
            frames.push(ToRouter::Restore { session, epoch, last_sequence, stanzas }.to_bytes());
        }
        frames
    }

    /// Encodes the `Announce` frame in which a manager would report a session with this `progress`.
    fn encode_announcement(&self, record: &ReplicatedSession, progress: SessionProgress) -> Bytes {
        let SessionKey { number, epoch } = record.session.key;
        let session = SessionId { shard: self.state.shard, number };
        let epoch = Epoch(epoch);
        let term = self.state.term();
        let jid = record.session.jid.clone();
        let stream = record.stream;
        ToRouter::Announce {
            term,
            session,
            epoch,
            jid,
            stream,
            last_received: progress.outbound_received_up_to,
            last_delivered: progress.outbound_delivered_up_to,
            last_accepted: progress.inbound_accepted_up_to,
            last_sent: progress.inbound_sent_up_to,
            received_messages: progress.received_messages,
            high_water_marks: progress.high_water_marks,
        }
        .to_bytes()
    }

    /// Encodes the checkpoint that is replicated with a resumption, in case the leader is lost before it answers.
    pub fn resumption_checkpoint(
        &self,
        record: &ReplicatedSession,
        inbound_accepted_up_to: Sequence,
        outbound_delivered_up_to: Sequence,
    ) -> Bytes {
        let key = record.session.key;
        let received_messages = self.delivery.delivered_messages(key, outbound_delivered_up_to);
        let high_water_marks = self.delivery.high_water_marks(key, outbound_delivered_up_to);
        self.encode_announcement(
            record,
            SessionProgress {
                outbound_received_up_to: outbound_delivered_up_to,
                outbound_delivered_up_to,
                inbound_accepted_up_to,
                inbound_sent_up_to: inbound_accepted_up_to,
                received_messages,
                high_water_marks,
            },
        )
    }

    /// Restores the resumption checkpoint if the same stream asks again because it got no answer. Returns `false` for
    /// another stream, or if this leader has newer state.
    pub fn restore_resumption_checkpoint(&self, key: SessionKey, manager: &ManagerName, stream: StreamId) -> bool {
        let checkpoint = self.state.read(|state| {
            let record = state.record(key).filter(|it| it.manager == *manager && it.stream == stream)?;
            let checkpoint = &record.resumption.as_ref()?.last_resume_checkpoint;
            if checkpoint.is_empty() { None } else { Some(checkpoint.clone()) }
        });
        let Some(checkpoint) = checkpoint else { return false };
        self.replay_checkpoint(key, [checkpoint])
    }

    /// Restores the checkpoint of a session without a manager. Returns `false` if there is none, or if it was restored
    /// already.
    pub fn restore_checkpoint(&self, key: SessionKey) -> bool {
        let Some(ReplicatedSession { manager, resumption: Some(resumption), .. }) =
            self.state.read(|state| state.record(key).cloned())
        else {
            return false;
        };
        // No manager holds a hibernating session: even one that is still linked has dropped it.
        let is_without_manager =
            self.delivery.is_hibernating(key) || self.router.managers.link(&manager, self.state.shard).is_none();
        if !is_without_manager {
            return false;
        }
        self.replay_checkpoint(key, resumption.checkpoint)
    }

    /// Collects a session's unacked stanzas before the session ends, from its checkpoint if it has no manager. Returns
    /// `false` while its manager may still supply unacked stanzas that this leader lacks.
    pub fn gather_unacked(&self, key: SessionKey) -> bool {
        if self.delivery.has_complete_state(key) {
            return true;
        }
        let is_without_manager = self.is_without_manager(key);
        if is_without_manager {
            self.restore_checkpoint(key);
        }
        is_without_manager
    }

    /// Restores a session's mailbox from the frames of a checkpoint. Returns whether it was restored.
    fn replay_checkpoint(&self, key: SessionKey, frames: impl IntoIterator<Item = Bytes>) -> bool {
        let mut is_restored = false;
        for frame in frames {
            match ToRouter::from_bytes(frame) {
                Some(ToRouter::Announce {
                    last_received: received,
                    last_delivered: delivered,
                    last_accepted: accepted,
                    last_sent: sent,
                    received_messages,
                    high_water_marks,
                    ..
                }) => {
                    let progress = SessionProgress {
                        outbound_received_up_to: received,
                        outbound_delivered_up_to: delivered,
                        inbound_accepted_up_to: accepted,
                        inbound_sent_up_to: sent,
                        received_messages,
                        high_water_marks,
                    };
                    is_restored = self.delivery.restore_checkpoint(key, progress);
                }
                Some(ToRouter::Restore { epoch, last_sequence, stanzas, .. }) if is_restored => {
                    self.delivery.restore_outbox(key.number, epoch, last_sequence, stanzas);
                }
                Some(_) => {}
                None => {
                    tracing::error!(shard = %self.state.shard, session = key.number, "cannot decode a stream management checkpoint, so the session cannot resume; report this bug")
                }
            }
        }
        is_restored
    }
}
