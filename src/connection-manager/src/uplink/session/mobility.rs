//! Whether a session can move to another connection manager, and whether it has.

use vesta_wire::Epoch;
use vesta_xmpp::sasl::{bearer, gssapi};

use super::{Activity, Attachment, Session};

/// A second login with these mechanisms may fail: tokens and tickets expire, and a guest gets another account.
const UNREPEATABLE_MECHANISMS: [&str; 3] = [bearer::NAME, gssapi::NAME, "ANONYMOUS"];
/// A session with a shorter resumption timeout could end before its client has reconnected.
const RESUMPTION_SECONDS_MIN: u32 = 30;
/// A client that has sent nothing for this long counts as idle.
const IDLE_SECONDS_MIN: u32 = 10;
/// The epoch of the stream that has bound a session. Each resumption raises the epoch.
const FIRST_EPOCH: Epoch = Epoch(1);

/// How much a reconnection disturbs a client, least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disruption {
    /// The client is awake and has been silent for a while.
    Idle,
    /// Its user may notice the delay.
    Busy,
    /// The client is inactive (XEP-0352). A phone must wake up, and may do so late.
    Asleep,
}

/// A session that could resume.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    /// The age of its current stream.
    pub stream_seconds: u32,
    /// Whether that stream began with a resumption.
    pub was_resumed: bool,
    pub disruption: Disruption,
}

impl Session {
    /// Records the SASL mechanism with which the stream has authenticated.
    pub(crate) fn record_mechanism(&self, mechanism: &str) {
        self.state.lock().has_reusable_credential = !UNREPEATABLE_MECHANISMS.contains(&mechanism);
    }

    /// Describes the session as a candidate for a move. `None` if it might not survive a reconnection now.
    pub(crate) fn as_candidate(&self, now_s: u32) -> Option<Candidate> {
        let state = self.state.lock();
        let management = state.stream_management.as_ref()?;
        let can_resume = state.has_reusable_credential && management.resumption_timeout_s()? >= RESUMPTION_SECONDS_MIN;
        let is_connected = state.is_writable() && matches!(state.attachment, Attachment::Attached(_));
        // A backlog could overflow the outbox while the client is disconnected.
        if !can_resume || !is_connected || management.has_backlog() {
            return None;
        }
        let is_inactive = matches!(state.activity, Activity::Inactive | Activity::BecameInactive { .. });
        let disruption = if is_inactive {
            Disruption::Asleep
        } else if self.idle_seconds(now_s) < IDLE_SECONDS_MIN {
            Disruption::Busy
        } else {
            Disruption::Idle
        };
        let stream_seconds = now_s.saturating_sub(management.resumable_since_s);
        Some(Candidate { stream_seconds, was_resumed: self.epoch > FIRST_EPOCH, disruption })
    }

    /// Records that this manager is about to end the stream so that the client resumes elsewhere. A TCP connection then
    /// ends like a broken one, because the Smack client library discards its session after any stream error. Does
    /// nothing unless the stream is open and resumable.
    pub(crate) fn expect_resumption(&self) {
        let mut state = self.state.lock();
        if state.is_writable()
            && let Some(management) = &mut state.stream_management
        {
            management.is_resumption_expected = management.resumption_timeout_s().is_some();
        }
    }

    /// Whether this manager ends the stream and expects the client to resume the session.
    pub(crate) fn is_resumption_expected(&self) -> bool {
        self.state.lock().stream_management.as_ref().is_some_and(|management| management.is_resumption_expected)
    }

    /// Whether another stream has resumed the session.
    pub(crate) fn was_resumed_elsewhere(&self) -> bool {
        self.state.lock().stream_management.as_ref().is_some_and(|management| management.was_resumed_elsewhere)
    }
}
