//! Lets a connection track how far the router has processed its client's stanzas.

use vesta_wire::Sequence;

use super::Session;

/// A session's latest sequence numbers, to and from the router.
pub(crate) struct Progress {
    /// The sequence number of the last client input that the router has processed.
    pub(crate) last_processed_sequence: Sequence,
    /// The last frame received from a router.
    pub(crate) last_received_sequence: Sequence,
}

impl Session {
    /// Returns the session's latest sequence numbers. The connection's task is woken when the router next accepts input
    /// from the client.
    pub(crate) fn watch_progress(&self) -> Progress {
        let mut state = self.state.lock();
        state.inbound_window.wakes_on_router_ack = true;
        Progress {
            last_processed_sequence: state.inbound_window.last_processed_sequence(),
            last_received_sequence: state.last_received_sequence,
        }
    }
}
