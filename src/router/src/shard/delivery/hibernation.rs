//! The mailbox of a hibernating session. It has no link, ignores the old stream's frames, and thins its outbox (drops superseded presence
//! and old room messages) instead of overflowing.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::message_store::StoredId;
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::{BareJid, Envelope, Flags};

use super::mailbox::{CheckpointState, Mailbox};
use super::outbox::Outbox;
use super::{SessionProgress, ShardDelivery, complete_guards};
use crate::metrics::HIBERNATION_DROPS;

/// The size limit for the stanzas in a checkpoint. A session whose unacked messages to its account exceed it does not hibernate.
const CHECKPOINT_BYTES_MAX: usize = 256 * 1024;
/// The number of added stanzas after which nonessential ones are dropped from the outbox. A large stanza counts once more for each
/// [`COMPACTION_UNIT_BYTES`] of its size.
const STANZAS_PER_COMPACTION: usize = 128;
const COMPACTION_UNIT_BYTES: usize = 4 * 1024;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Hibernation {
    /// The number of stanzas added since nonessential ones were last dropped from the outbox, weighted by size.
    added_since_compaction: u8,
    /// Whether the hibernation began under an earlier leader, whose queue may be lost.
    pub(super) is_inherited: bool,
}

impl Hibernation {
    pub(super) fn compact_outbox_if_due(&mut self, outbox: &mut Outbox, stanza: &Envelope) {
        let added = usize::from(self.added_since_compaction) + 1 + stanza.estimated_size() / COMPACTION_UNIT_BYTES;
        if added < STANZAS_PER_COMPACTION && !outbox.is_full_for(stanza) {
            self.added_since_compaction = added as u8;
        } else {
            self.added_since_compaction = 0;
            HIBERNATION_DROPS.inc_by(outbox.drop_nonessential() as u64);
        }
    }
}

impl ShardDelivery {
    /// Starts hibernation by unlinking a session from its manager. Returns `false` if the session already hibernates, its XEP-0198 stanza
    /// counts are unknown, or it has too many unacked stanzas that cannot be dropped.
    pub fn hibernate(&self, key: SessionKey) -> bool {
        let released = self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            let is_complete = mailbox.inbox.is_some() && !mailbox.outbox.is_incomplete();
            if mailbox.hibernation.is_some() || !is_complete {
                return None;
            }
            if mailbox.outbox.essential_sent_stanzas(CHECKPOINT_BYTES_MAX).is_none() {
                tracing::info!(
                    session = key.number,
                    "session cannot hibernate: more than 256 KiB of its messages are unacknowledged"
                );
                return None;
            }
            mailbox.unlink_manager(self.id(key.number));
            mailbox.hibernation = Some(Hibernation::default());
            (mailbox.is_overflowing, mailbox.slow_reader_marker) = (false, None);
            let released = mailbox.detach();
            HIBERNATION_DROPS.inc_by(mailbox.outbox.drop_nonessential() as u64);
            Some(released)
        });
        released.flatten().map(complete_guards).is_some()
    }

    /// Registers a session that began to hibernate under an earlier leader, so that no sender waits for its manager.
    pub fn inherit_hibernating_session(&self, key: SessionKey) {
        if let Some(sessions) = self.mailboxes.lock().as_mut() {
            let hibernation = Some(Hibernation { is_inherited: true, ..Hibernation::default() });
            let checkpoint = CheckpointState::Saved;
            sessions.insert(
                key.number,
                Mailbox {
                    hibernation,
                    checkpoint,
                    is_detached: true,
                    catches_up_on_resumption: true,
                    ..Mailbox::for_inherited_session(key)
                },
            );
        }
    }

    /// See [`Outbox::take_rooms_with_gaps`].
    pub fn take_rooms_with_gaps(&self, key: SessionKey, delivered: Sequence) -> Vec<BareJid> {
        self.update_mailbox(key.number, |mailbox| mailbox.outbox.take_rooms_with_gaps(delivered))
    }

    pub fn is_hibernating(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.hibernation.is_some())
    }

    /// The number of hibernating sessions.
    pub fn hibernating_count(&self) -> usize {
        self.mailboxes.lock().iter().flat_map(|all| all.values()).filter(|it| it.hibernation.is_some()).count()
    }

    /// Whether this leader has a hibernating session's latest state, so that the manager must drop its copy. That is not so if the state
    /// comes from an earlier leader's checkpoint, because the manager's may be newer.
    pub fn supersedes_manager_state(&self, key: SessionKey) -> bool {
        let is_exact = |mailbox: &Mailbox| mailbox.checkpoint != CheckpointState::Restored;
        self.read_mailbox(key, |mailbox| mailbox.hibernation.is_some_and(|it| !it.is_inherited) && is_exact(mailbox))
    }

    pub fn has_checkpoint(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.checkpoint != CheckpointState::None)
    }

    /// The sequence numbers and unacked stanzas for a hibernating session's checkpoint. `None` while inbound frames are still being
    /// processed.
    pub fn hibernation_checkpoint(&self, key: SessionKey) -> Option<(SessionProgress, Vec<Arc<Envelope>>)> {
        self.read_mailbox(key, |mailbox| {
            let inbox = mailbox.inbox.as_ref().filter(|inbox| inbox.are_all_frames_finished())?;
            let (sent, confirmed) = mailbox.outbox.last_sent_and_confirmed()?;
            let mut progress = mailbox.progress(inbox, sent, confirmed);
            let stanzas = mailbox.outbox.essential_sent_stanzas(CHECKPOINT_BYTES_MAX)?;
            // Feed messages that do not fit must show as a gap, so that the next leader reads them from the store.
            let is_feed = |stanza: &Arc<Envelope>| stanza.flags.has(Flags::FEED);
            if mailbox.outbox.sent_stanzas().any(is_feed) && !stanzas.iter().any(is_feed) {
                progress.high_water_marks = mailbox.high_water_marks_up_to(confirmed);
            }
            Some((progress, stanzas))
        })
    }

    /// The ids of the stored messages that have not been sent to any manager.
    pub fn unsent_stored_ids(&self, key: SessionKey) -> Vec<StoredId> {
        let entries = |mailbox: &Mailbox| {
            mailbox.outbox.last_sent_and_confirmed().map(|(sent, _)| mailbox.outbox.undelivered_ids(sent).collect())
        };
        self.read_mailbox(key, entries).unwrap_or_default()
    }

    /// Whether a sender still waits for the ack of a stanza in the session's outbox.
    pub fn has_waiting_sender(&self, key: SessionKey) -> bool {
        self.update_mailbox(key.number, |mailbox| mailbox.outbox.last_guard().is_some())
    }
}
