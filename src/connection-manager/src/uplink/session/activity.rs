//! A client's state (XEP-0352) and its responsiveness. Each change is reported to the router, which holds back an
//! inactive client's unimportant stanzas.

use std::sync::Arc;

use vesta_wire::attach::EndReason;
use vesta_xmpp::StreamError;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::stream_error::StreamCondition;

use super::{Activity, Session, State};

/// A client counts as unresponsive when it has not answered an ack request for this many seconds. That is just below
/// the default interval of the periodic checks, so the second check that finds the request unanswered reports the
/// client.
const UNRESPONSIVE_AFTER_S: u32 = 8;

/// A client state to report to the router.
pub(super) struct ActivityChange {
    pub(super) state: ClientState,
    /// Whether the state is only being resent, because the session was announced to a shard leader.
    pub(super) is_repeated: bool,
}

impl Session {
    /// Called periodically. Reports a client that leaves an ack request unanswered, so that it gets push notifications.
    /// Ends the stream, and returns `true`, if the client has also been silent for `timeout_s`. A `timeout_s` of 0
    /// never ends the stream.
    pub(crate) fn check_responsiveness(self: &Arc<Self>, now_s: u32, timeout_s: u32) -> bool {
        let mut state = self.state.lock();
        let is_being_read = state.is_writable() && state.has_read_capacity();
        let Some(management) = &mut state.stream_management else { return false };
        let delay_s = management.ack_delay_s(now_s, is_being_read);
        let is_lost = timeout_s > 0 && delay_s.min(self.idle_seconds(now_s)) >= timeout_s;
        // With a short timeout, the client is reported early enough to be woken before its stream ends.
        let half_timeout_s = timeout_s / 2;
        let is_past_half_of_timeout = half_timeout_s > 0 && delay_s >= half_timeout_s;
        if is_lost {
            // A resumable client then sees a broken connection instead of the error, so that it resumes.
            management.is_resumption_expected = management.resumption_timeout_s().is_some();
            let error = StreamError::new(StreamCondition::ConnectionTimeout);
            state.end_with(EndReason::Lost, error.with_text("The client did not answer an ack request."));
        } else if delay_s >= UNRESPONSIVE_AFTER_S || is_past_half_of_timeout {
            let is_unresponsive = true;
            state.set_unresponsive(is_unresponsive);
            state.send_pending(self);
        }
        is_lost
    }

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
    pub(super) fn is_unresponsive(&self) -> bool {
        self.stream_management.as_ref().is_some_and(|management| management.is_unresponsive)
    }

    /// Records whether the client leaves an ack request unanswered. For an active client, a change is reported at
    /// once. For an inactive one it is reported with its next state, because it gets push notifications anyway.
    pub(super) fn set_unresponsive(&mut self, is_unresponsive: bool) {
        let Some(management) = &mut self.stream_management else { return };
        let has_changed = management.is_unresponsive != is_unresponsive;
        management.is_unresponsive = is_unresponsive;
        if has_changed && self.activity == Activity::Active {
            // The report of the client state also carries `is_unresponsive`, so this schedules another one.
            self.activity = Activity::BecameActive;
        }
    }

    /// Whether the client's state has yet to be reported to the router.
    pub(super) fn has_activity_change(&self) -> bool {
        matches!(self.activity, Activity::BecameActive | Activity::BecameInactive { .. })
    }

    /// Takes the state change to report to the router, and marks it as reported.
    pub(super) fn take_activity_change(&mut self) -> Option<ActivityChange> {
        match self.activity {
            Activity::Active | Activity::Inactive => None,
            Activity::BecameActive => {
                self.activity = Activity::Active;
                Some(ActivityChange { state: ClientState::Active, is_repeated: false })
            }
            Activity::BecameInactive { is_repeated } => {
                self.activity = Activity::Inactive;
                Some(ActivityChange { state: ClientState::Inactive, is_repeated })
            }
        }
    }
}
