//! Throttles a client whose requests would overflow its outbox with their responses.
//!
//! While the client has a backlog of unwritten or unacked output, a burst of its stanzas stays in the [window](crate::uplink::window).
//! With stream management the manager keeps reading the socket, because the acks that clear the backlog come after that burst.

use super::{Phase, State};
use crate::uplink::management::BACKLOG_THRESHOLD_BYTES;

/// Up to this many unaccepted events do not count as a burst. They are sent despite a backlog, which other senders may have caused.
const BURST_THRESHOLD_EVENTS: usize = 2;

impl State {
    /// Whether the next event of the window may be sent to the router.
    pub(super) fn may_send_event(&self) -> bool {
        // After `Detached` the router expects nothing new. The client retransmits the rest when it resumes.
        let is_detach_reported = self.phase == (Phase::Detached { is_reported: true });
        self.inbound_window.has_retransmission()
            || (self.inbound_window.may_send_next() && !self.is_throttled() && !is_detach_reported)
    }

    /// Whether to send `Detached` to the router now. It is sent after the client's remaining events, unless those are throttled:
    /// they would wait for an ack that the disconnected client cannot send.
    pub(super) fn may_report_detach(&self) -> bool {
        self.phase == (Phase::Detached { is_reported: false })
            && (!self.inbound_window.has_unsent() || self.is_throttled())
    }

    /// Whether the window has room for another stanza from the socket.
    pub(super) fn has_read_capacity(&self) -> bool {
        let waits_for_ack = || self.stream_management.as_ref().is_some_and(|management| management.has_backlog());
        self.inbound_window.has_capacity() || (waits_for_ack() && self.inbound_window.has_read_ahead_capacity())
    }

    fn is_throttled(&self) -> bool {
        let has_unwritten = self.outgoing.byte_count() >= BACKLOG_THRESHOLD_BYTES;
        self.inbound_window.len() > BURST_THRESHOLD_EVENTS
            && match &self.stream_management {
                Some(management) => !management.is_enabling() && (management.has_backlog() || has_unwritten),
                None => has_unwritten,
            }
    }
}
