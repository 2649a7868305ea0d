//! Registers a session's inbound frames, and tells its manager which are processed and which are accepted.
//!
//! A frame is *finished* when all work that it has caused is done. It is *accepted* once it and all earlier frames are
//! finished, and their changes to the session are committed through Raft. The manager keeps each frame until then, to
//! retransmit it to a new leader. A session is *announced* once its manager has reported the session's sequence numbers
//! to this leader.

use vesta_engine::SessionKey;
use vesta_wire::attach::InboundEvent;
use vesta_wire::{Epoch, Sequence, levels};

use super::ShardDelivery;
use super::inbox::{FrameArrival, Inbox};

impl ShardDelivery {
    /// Registers an inbound frame, and keeps `frame` for a hand-over. Returns `None` if the session is unknown in this
    /// epoch, is not yet announced, is being resumed or hibernates.
    pub fn register_frame(
        &self,
        number: u64,
        epoch: Epoch,
        sequence: Sequence,
        frame: Option<&InboundEvent>,
    ) -> Option<FrameArrival> {
        self.update_mailbox_in_epoch(number, epoch, |mailbox| {
            if mailbox.resumption_fence.is_some() || mailbox.hibernation.is_some() {
                return None;
            }
            let inbox = mailbox.inbox.as_mut()?;
            Some(match frame {
                Some(frame) => inbox.register_and_keep(sequence, frame),
                None => inbox.register(sequence),
            })
        })?
    }

    /// Marks an inbound frame as done, and acks to the manager the frames that are now finished without a gap.
    pub fn finish_frame(&self, number: u64, epoch: Epoch, sequence: Sequence) {
        self.advance_inbox(number, epoch, |inbox| inbox.finish(sequence));
    }

    /// Keeps a frame unaccepted until [`ShardDelivery::mark_committed`]. Returns `false`, and does nothing, if the
    /// session is being resumed or is not announced, or if it has no manager that supports deferred commits.
    pub fn await_commit(&self, key: SessionKey, sequence: Sequence) -> bool {
        let outcome = self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            let supports_deferred_commits =
                mailbox.link.as_ref().is_some_and(|link| link.protocol_version >= levels::DEFERRED_COMMITS);
            if !supports_deferred_commits || mailbox.resumption_fence.is_some() {
                return false;
            }
            let Some(inbox) = &mut mailbox.inbox else { return false };
            inbox.await_commit(sequence);
            true
        });
        outcome.unwrap_or(false)
    }

    /// Records that the change which a frame has made is committed, and acks the frames that are now accepted.
    pub fn mark_committed(&self, key: SessionKey, sequence: Sequence) {
        self.advance_inbox(key.number, Epoch(key.epoch), |inbox| inbox.mark_committed(sequence));
    }

    /// Records that this leader has begun to handle a retransmitted frame.
    pub fn mark_replayed(&self, key: SessionKey, sequence: Sequence) {
        self.update_mailbox(key.number, |mailbox| {
            if let Some(inbox) = &mut mailbox.inbox {
                inbox.mark_replayed(sequence);
            }
        });
    }

    /// Whether the session is announced, and all frames that an earlier leader may have processed are handled.
    pub fn has_all_retransmissions(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.inbox.as_ref().is_some_and(Inbox::has_all_retransmissions))
    }

    /// Applies `advance` to a session's inbox. If it returns a sequence number, the progress is acked to the manager.
    fn advance_inbox(&self, number: u64, epoch: Epoch, advance: impl FnOnce(&mut Inbox) -> Option<Sequence>) {
        self.update_mailbox_in_epoch(number, epoch, |mailbox| {
            let Some(inbox) = &mut mailbox.inbox else { return };
            let new_sequence = advance(inbox);
            if new_sequence.is_none() {
                return;
            }
            if let Some(link) = &mailbox.link {
                link.queue_accepted_ack(self.id(number), epoch, inbox.accepted_up_to(), inbox.uncommitted_count());
            }
            mailbox.notify_progress();
        });
    }
}
