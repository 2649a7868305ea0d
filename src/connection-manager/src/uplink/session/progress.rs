//! Lets a connection follow the router's work on its client's events.

use vesta_wire::Sequence;

use super::Session;

/// A session's position in both directions.
pub(crate) struct Progress {
    /// The client's last event that the router has accepted.
    pub(crate) last_accepted_sequence: Sequence,
    /// The last frame received from a router.
    pub(crate) last_received_sequence: Sequence,
}

impl Session {
    /// The current position. The connection's task is woken when the router next accepts an event.
    pub(crate) fn watch_progress(&self) -> Progress {
        let mut state = self.state.lock();
        state.wakes_on_router_ack = true;
        Progress {
            last_accepted_sequence: state.inbound_window.last_accepted_sequence(),
            last_received_sequence: state.last_received_sequence,
        }
    }
}
