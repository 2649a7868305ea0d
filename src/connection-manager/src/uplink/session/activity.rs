//! XEP-0352 on a session. Each change of client state is reported to the router, which holds the CSI buffer.

use std::sync::Arc;

use vesta_xmpp::client_state::ClientState;

use super::{Activity, Session, State};

impl Session {
    /// Records that the client became active or inactive.
    pub(crate) fn set_client_state(self: &Arc<Self>, client: ClientState) {
        let mut state = self.state.lock();
        state.activity = match (client, state.activity) {
            (ClientState::Active, Activity::Active) => Activity::Active,
            (ClientState::Active, _) => Activity::BecameActive,
            (ClientState::Inactive, Activity::Active | Activity::BecameActive) => {
                Activity::BecameInactive { is_repeated: false }
            }
            (ClientState::Inactive, unchanged) => unchanged,
        };
        state.send_pending(self);
    }
}

impl State {
    pub(super) fn has_activity_change(&self) -> bool {
        matches!(self.activity, Activity::BecameActive | Activity::BecameInactive { .. })
    }

    /// Takes the state change to report to the router, and marks it as reported.
    pub(super) fn take_activity_change(&mut self) -> Option<(ClientState, bool)> {
        match self.activity {
            Activity::Active | Activity::Inactive => None,
            Activity::BecameActive => {
                self.activity = Activity::Active;
                Some((ClientState::Active, false))
            }
            Activity::BecameInactive { is_repeated } => {
                self.activity = Activity::Inactive;
                Some((ClientState::Inactive, is_repeated))
            }
        }
    }
}
