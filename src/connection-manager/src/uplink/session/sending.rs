//! Chooses a session's next frame for the router.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use vesta_wire::attach::ToRouter;
use vesta_wire::{StreamId, Term};

use super::activity::ActivityChange;
use super::link::ReserveError;
use super::{Attachment, Phase, Session, State};

impl State {
    /// Sends pending frames to the router while the link has capacity. If the link is full, the session is queued to
    /// continue when there is capacity again.
    pub(super) fn send_pending(&mut self, session: &Arc<Session>) {
        let Some(link) = self.attachment.link().cloned() else { return };
        while self.has_pending_frame() {
            match link.try_reserve() {
                Ok(permit) => permit.send(self.next_frame(session)),
                Err(ReserveError::Full) => return link.queue_stalled_session(session),
                // The link's task also detects the loss, and reattaches all its sessions.
                Err(ReserveError::LinkLost) => {
                    self.attachment = Attachment::Detached;
                    return;
                }
            }
        }
    }

    /// Whether a frame may be sent now. After its announcement, a session sends nothing until the leader has answered.
    fn has_pending_frame(&self) -> bool {
        match &self.attachment {
            Attachment::Detached | Attachment::Announced(_) => false,
            Attachment::PendingAnnouncement(_) => true,
            Attachment::Attached(_) => {
                self.has_unreported_delivery
                    || self.may_send_event()
                    || self.needs_commit()
                    || self.is_restoring()
                    || self.has_activity_change()
                    || self.may_report_detach()
            }
        }
    }

    /// Takes the most urgent pending frame. The caller must have checked `has_pending_frame`.
    fn next_frame(&mut self, session: &Session) -> ToRouter {
        if let Attachment::PendingAnnouncement(route) = &self.attachment {
            let term = route.term;
            let route = route.clone();
            self.attachment = Attachment::Announced(route);
            return self.announce_frame(session, term);
        }
        if self.has_unreported_delivery {
            self.has_unreported_delivery = false;
            return ToRouter::Delivered {
                session: session.id,
                epoch: session.epoch,
                sequence: self.last_delivered_sequence,
            };
        }
        if let Some((last_sequence, stanzas)) = self.next_restore_chunk() {
            return ToRouter::Restore { session: session.id, epoch: session.epoch, last_sequence, stanzas };
        }
        if self.may_send_event()
            && let Some((sequence, event)) = self.inbound_window.next_unsent()
        {
            return ToRouter::Inbound { session: session.id, epoch: session.epoch, sequence, event };
        }
        if self.needs_commit() {
            self.inbound_window.mark_commit_requested();
            return ToRouter::Commit(session.id.shard);
        }
        if let Some(ActivityChange { state, is_repeated }) = self.take_activity_change() {
            return ToRouter::State {
                session: session.id,
                epoch: session.epoch,
                state,
                is_repeated,
                is_unresponsive: self.is_unresponsive(),
            };
        }
        // Nothing else is pending, so the frame is the report of the lost connection.
        self.phase = Phase::Detached { is_reported: true };
        ToRouter::Detached { session: session.id, epoch: session.epoch }
    }

    /// The frame that tells the leader of `term` about the session, and how far it has got in both directions.
    fn announce_frame(&self, session: &Session, term: Term) -> ToRouter {
        let (received_messages, high_water_marks) = self.received_messages.snapshot();
        ToRouter::Announce {
            term,
            session: session.id,
            epoch: session.epoch,
            jid: session.jid.clone(),
            stream: StreamId(session.stream_id.load(Ordering::Relaxed)),
            last_received: self.last_received_sequence,
            last_delivered: self.last_delivered_sequence,
            last_accepted: self.inbound_window.last_accepted_sequence(),
            last_sent: self.inbound_window.last_sent(),
            received_messages,
            high_water_marks,
        }
    }
}
