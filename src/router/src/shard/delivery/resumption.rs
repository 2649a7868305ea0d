//! The mailbox operations that XEP-0198 resumption needs.
//!
//! A session is *fenced* while it is resumed: its old stream is ignored, so that the stanza count reported to the new
//! stream is final.

use std::sync::Arc;

use tokio::sync::Notify;
use vesta_engine::SessionKey;
use vesta_engine::message_store::StoredId;
use vesta_wire::high_water::{HighWaterMarks, ReceivedMessages};
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::Envelope;

use super::inbox::Inbox;
use super::mailbox::{CheckpointState, Mailbox};
use super::{SessionProgress, ShardDelivery, complete_guards};
use crate::routing::MessageId;
use crate::routing::managers::ManagerHandle;

/// The sequence numbers of a session that has no inbound frame in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrainedSequences {
    /// The last frame accepted from the client.
    pub accepted_up_to: Sequence,
    /// The last frame sent to the client.
    pub last_sent_to_client: Sequence,
    /// The last frame that the client confirmed.
    pub confirmed_up_to: Sequence,
}

impl Mailbox {
    /// Makes a resumed session catch up on the room messages after `delivered` that its outbox has only as
    /// placeholders.
    fn rewind_to_omitted_room_messages(&mut self, delivered: Sequence) {
        let is_hibernating = self.hibernation.is_some();
        if let Some(marks) = &mut self.high_water_marks {
            for omitted in self.outbox.omitted_room_messages(delivered) {
                marks.rewind_before(omitted);
            }
            if is_hibernating && let Some(backlogs) = self.backlogs.as_mut() {
                backlogs.start_at(marks);
            }
        }
        // A checkpoint from an older release does not say which rooms' messages it has left out.
        if is_hibernating && self.outbox.may_omit_unnamed_room_messages(delivered) {
            self.backlogs_mut().may_lack_messages_of_any_room = true;
        }
    }
}

impl ShardDelivery {
    /// Makes the session ignore its old stream. Returns a notifier that fires whenever
    /// [`ShardDelivery::sequences_if_drained`] may have become available, or `None` if the leadership has ended or the
    /// session has a newer epoch.
    pub fn fence_old_stream(&self, key: SessionKey) -> Option<Arc<Notify>> {
        let mut sessions = self.mailboxes.lock();
        let mailbox = sessions.as_mut()?.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(key));
        if mailbox.epoch > Epoch(key.epoch) {
            return None;
        }
        let notifier = mailbox.resumption_fence.get_or_insert_default().clone();
        let released = mailbox.detach();
        drop(sessions);
        complete_guards(released);
        Some(notifier)
    }

    pub fn is_fenced(&self, key: SessionKey) -> bool {
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| mailbox.resumption_fence.is_some())
            .unwrap_or(false)
    }

    /// The ids of a session's stored messages whose senders still wait for an ack.
    pub fn stored_ids_awaiting_ack(&self, key: SessionKey) -> Vec<StoredId> {
        self.read_mailbox(key, |mailbox| mailbox.outbox.stored_ids_awaiting_ack())
    }

    /// Releases the guards of a session's stanzas that match `is_safe`.
    pub fn release_guards(&self, key: SessionKey, is_safe: impl Fn(&Envelope) -> bool) {
        let released = self.update_mailbox(key.number, |mailbox| mailbox.outbox.release_guards(is_safe));
        complete_guards(released);
    }

    /// The ids of a session's stored messages after `delivered`.
    pub fn undelivered_ids(&self, key: SessionKey, delivered: Sequence) -> Vec<StoredId> {
        self.read_mailbox(key, |mailbox| mailbox.outbox.undelivered_ids(delivered).collect())
    }

    /// A session's messages after `delivered` that have an id for deduplication, stored or not, oldest first.
    pub fn undelivered_messages(&self, key: SessionKey, delivered: Sequence) -> Vec<Arc<Envelope>> {
        let is_recognisable = |stanza: &&Arc<Envelope>| MessageId::from_account_message(stanza).is_some();
        self.read_mailbox(key, |mailbox| {
            mailbox.outbox.stanzas_after(delivered).filter(is_recognisable).cloned().collect()
        })
    }

    /// The session's final stanza counts. `None` while frames are in progress, or if no manager has announced the
    /// session to this leader.
    pub fn sequences_if_drained(&self, key: SessionKey) -> Option<DrainedSequences> {
        let sessions = self.mailboxes.lock();
        let mailbox = sessions.as_ref()?.get(&key.number)?;
        let inbox = mailbox.inbox.as_ref().filter(|inbox| inbox.are_all_frames_finished())?;
        let (sent, confirmed_up_to) = mailbox.outbox.last_sent_and_confirmed()?;
        Some(DrainedSequences { accepted_up_to: inbox.accepted_up_to(), last_sent_to_client: sent, confirmed_up_to })
    }

    /// The ids of the messages that a session's client has, given that it has received all stanzas up to `delivered`.
    pub fn delivered_messages(&self, key: SessionKey, delivered: Sequence) -> ReceivedMessages {
        self.read_mailbox(key, |mailbox| mailbox.outbox.delivered_messages(delivered))
    }

    /// The newest message id that a session's client has from each room or other broadcast source, given that it has
    /// received all stanzas up to `delivered`.
    pub fn high_water_marks(&self, key: SessionKey, delivered: Sequence) -> HighWaterMarks {
        self.read_mailbox(key, |mailbox| mailbox.high_water_marks_up_to(delivered))
    }

    /// Whether the session's inbound count and all its unacked stanzas are known here.
    pub fn has_complete_state(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.inbox.is_some() && !mailbox.outbox.is_incomplete())
    }

    /// Whether a connected client has yet to ack a stanza that would be rerouted if its session ended.
    pub fn awaits_client_acks(&self) -> bool {
        let mailboxes = self.mailboxes.lock();
        let mut connected =
            mailboxes.iter().flat_map(|all| all.values()).filter(|it| it.link.is_some() && !it.is_detached);
        connected.any(|it| it.outbox.sent_stanzas().any(|stanza| super::outbox::is_rerouted_on_session_end(stanza)))
    }

    /// Whether a later resumption request has been granted.
    pub fn is_attempt_superseded(&self, key: SessionKey, attempt: u64) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.resume_attempt > attempt)
    }

    /// Attaches a resumed session to `link`, and retransmits the stanzas after `delivered`. Returns whether the session
    /// may have missed presence.
    ///
    /// `answer` tells the manager of the resumption. It runs under the mailboxes' lock: the answer must precede the
    /// retransmitted stanzas, and the client's next stanza would be ignored if it found the old epoch.
    pub fn attach_resumed(
        &self,
        key: SessionKey,
        link: Arc<ManagerHandle>,
        attempt: u64,
        delivered: Sequence,
        answer: impl FnOnce(),
    ) -> bool {
        let mut sessions = self.mailboxes.lock();
        answer();
        let Some(mailbox) = sessions.as_mut().and_then(|all| all.get_mut(&key.number)) else { return false };
        mailbox.epoch = Epoch(key.epoch);
        mailbox.resume_attempt = attempt;
        mailbox.resumption_fence = None;
        mailbox.link = None;
        mailbox.is_lagging = false;
        mailbox.is_unresponsive = false;
        mailbox.rewind_to_omitted_room_messages(delivered);
        let missed = mailbox.end_csi_buffering();
        let progress = SessionProgress {
            outbound_received_up_to: delivered,
            outbound_delivered_up_to: delivered,
            received_messages: mailbox.messages_received_at_announcement.clone(),
            ..SessionProgress::default()
        };
        mailbox.checkpoint = CheckpointState::None;
        let released = self.attach(mailbox, key, Some(link), progress);
        drop(sessions);
        complete_guards(released);
        missed
    }

    /// The progress and unacked stanzas of a session without a manager. `None` if the session has a manager, has frames
    /// in progress, or is unknown.
    pub fn checkpoint_data(&self, key: SessionKey) -> Option<(SessionProgress, Vec<Arc<Envelope>>)> {
        let sessions = self.mailboxes.lock();
        let mailbox = sessions.as_ref()?.get(&key.number)?;
        if mailbox.link.is_some() || mailbox.resumption_fence.is_some() {
            return None;
        }
        let inbox = mailbox.inbox.as_ref().filter(|inbox| inbox.are_all_frames_finished())?;
        let (sent, confirmed) = mailbox.outbox.last_sent_and_confirmed()?;
        Some((mailbox.progress(inbox, sent, confirmed), mailbox.outbox.sent_stanzas().cloned().collect()))
    }

    /// Marks the session's checkpoint as saved. Returns `false` if the manager is back, which makes the checkpoint
    /// stale.
    pub fn mark_checkpoint_saved(&self, key: SessionKey) -> bool {
        let mut sessions = self.mailboxes.lock();
        // Without a mailbox, the session or the leadership has ended, and no manager has made the checkpoint stale.
        let Some(mailbox) = sessions.as_mut().and_then(|all| all.get_mut(&key.number)) else { return true };
        if mailbox.link.is_some() {
            return false;
        }
        mailbox.checkpoint = CheckpointState::Saved;
        true
    }

    /// Restores a checkpoint. Returns `false` if this leader already has newer state for the session.
    pub fn restore_checkpoint(&self, key: SessionKey, progress: SessionProgress) -> bool {
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(key));
        if mailbox.inbox.is_some() {
            return false;
        }
        let inbox = Inbox::for_inherited_session(progress.inbound_accepted_up_to, progress.inbound_sent_up_to);
        let no_link = None;
        let released = self.attach(mailbox, key, no_link, progress);
        mailbox.inbox = Some(inbox);
        mailbox.checkpoint = CheckpointState::Restored;
        drop(guard);
        complete_guards(released);
        true
    }
}
