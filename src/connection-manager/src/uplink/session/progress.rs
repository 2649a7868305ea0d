//! Lets a connection follow the router's work on its client's events.

use vesta_wire::Sequence;

use super::Session;

/// A session's position in both directions.
pub(crate) struct Progress {
    /// The client's last event that the router has accepted.
    pub(crate) accepted: Sequence,
    /// The last frame received from a router.
    pub(crate) received: Sequence,
}

impl Session {
    /// The current position. The connection's task is woken when the router next accepts an event.
    pub(crate) fn watch_progress(&self) -> Progress {
        let mut state = self.state.lock();
        state.wakes_on_accept = true;
        Progress { accepted: state.window.accepted(), received: state.received }
    }
}
