//! Slows a client whose own stanzas would overflow its outbox with their answers.
//!
//! While much is unwritten or unacked, a burst from the client stays in the [window](crate::uplink::window). With stream management the
//! socket is read on meanwhile, because the acks that end the backlog are behind that burst.

use super::{Phase, State};
use crate::uplink::management::BACKLOG_BYTES;

/// So few unaccepted events are no burst. They pass in spite of a backlog, which others may have caused.
const NO_BURST: usize = 2;

impl State {
    /// Whether the next event of the window may be sent to the router.
    pub(super) fn may_send_event(&self) -> bool {
        // After `Detached` the router expects nothing new. The client retransmits the rest when it resumes.
        let is_parked = self.phase == (Phase::Detached { is_told: true });
        self.window.has_retransmission() || (self.window.may_release() && !self.holds_burst() && !is_parked)
    }

    /// Whether the router is to be told that the connection is lost. That follows the client's events, except those that wait for
    /// an ack that can no longer come.
    pub(super) fn may_send_detached(&self) -> bool {
        self.phase == (Phase::Detached { is_told: false }) && (!self.window.has_unsent() || self.holds_burst())
    }

    /// Whether the window has room for another stanza from the socket.
    pub(super) fn has_room_to_read(&self) -> bool {
        let waits_for_ack = || self.management.as_ref().is_some_and(|management| management.has_backlog());
        self.window.has_room() || (waits_for_ack() && self.window.has_room_to_read_ahead())
    }

    fn holds_burst(&self) -> bool {
        let has_unwritten = self.outgoing.bytes() >= BACKLOG_BYTES;
        self.window.len() > NO_BURST
            && match &self.management {
                Some(management) => !management.is_enabling() && (management.has_backlog() || has_unwritten),
                None => has_unwritten,
            }
    }
}
