//! Throttles a client whose requests would cause more responses than the router can queue for it.
//!
//! While the client has a backlog of unwritten or unacked output, a burst of its stanzas stays in the
//! [window](crate::uplink::window). With stream management the manager keeps reading the socket, because the acks that
//! clear the backlog come after that burst.

use super::{Phase, State};
use crate::uplink::stream_management::BACKLOG_THRESHOLD_BYTES;

/// Up to this many client stanzas awaiting the router's ack do not count as a burst. They are forwarded even if the
/// client has a backlog of output, which other senders may have caused.
const BURST_THRESHOLD_EVENTS: usize = 2;

impl State {
    /// Whether the client's next queued event, such as a stanza, may be sent to the router.
    pub(super) fn may_send_event(&self) -> bool {
        // Once the router has been told that the connection is lost, it expects no new stanzas. The client retransmits
        // the unsent ones when it resumes.
        let is_detach_reported = self.phase == (Phase::Detached { is_reported: true });
        self.inbound_window.has_retransmission()
            || (self.inbound_window.may_send_next() && !self.is_throttled() && !is_detach_reported)
    }

    /// Whether to report the lost connection to the router now. The report follows the client's remaining stanzas,
    /// unless those are throttled: they would wait for an ack that the disconnected client cannot send.
    pub(super) fn may_report_detach(&self) -> bool {
        self.phase == (Phase::Detached { is_reported: false })
            && (!self.inbound_window.has_unsent() || self.is_throttled())
    }

    /// Whether the queue of input for the router has room for another stanza from the socket.
    pub(super) fn has_read_capacity(&self) -> bool {
        let waits_for_ack = || self.stream_management.as_ref().is_some_and(|management| management.has_backlog());
        self.inbound_window.has_capacity() || (waits_for_ack() && self.inbound_window.has_read_ahead_capacity())
    }

    /// Whether the client's stanzas are held back, because it sends a burst while it has a backlog of output.
    fn is_throttled(&self) -> bool {
        let is_burst = self.inbound_window.unprocessed_count() > BURST_THRESHOLD_EVENTS;
        if !is_burst {
            return false;
        }
        let has_unwritten_backlog = self.outgoing.byte_count() >= BACKLOG_THRESHOLD_BYTES;
        match &self.stream_management {
            // While `<enabled/>` is pending, all output is held back, so the client cannot clear its backlog.
            Some(management) => !management.is_enabling() && (management.has_backlog() || has_unwritten_backlog),
            None => has_unwritten_backlog,
        }
    }
}
