//! Logs why a negotiation has ended without a session: one line for each connection that the server has refused in any
//! way.

use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use super::{AbortReason, Negotiation};

impl Negotiation {
    /// Keeps the `to` of the first stream header, which may not name a virtual host.
    pub(super) fn remember_requested_domain(&mut self, to: &str) {
        const DOMAIN_BYTES_MAX: usize = 255;
        self.requested_domain = Some(to[..to.floor_char_boundary(DOMAIN_BYTES_MAX)].to_owned());
    }

    /// Logs the last refused login and the reason why the stream has ended. Logs nothing if there is neither.
    pub(super) fn log_failure(&self, abort: &AbortReason) {
        let last_refusal = self.state_machine.last_failure().map(|it| it.description.clone());
        let causes: Vec<String> = last_refusal.into_iter().chain(self.describe_abort(abort)).collect();
        let reason = causes.join("; ");
        if reason.is_empty() {
            return;
        }
        let address = self.admission_guard.address;
        let domain = self.state_machine.host().map(|it| it.as_str()).or(self.requested_domain.as_deref());
        let account = self.state_machine.named_account().map(|it| it.as_str());
        let mechanism = Some(self.state_machine.mechanism()).filter(|it| !it.is_empty());
        if abort.stream_error().is_some_and(|error| error.condition == StreamCondition::ResourceConstraint) {
            // An overload refuses many clients at once, so this is logged at the level that is rate limited.
            tracing::warn!(%address, domain, account, mechanism, reason, "login failed");
        } else {
            tracing::info!(%address, domain, account, mechanism, reason, "login failed");
        }
    }

    /// Describes for the log why the stream has ended. `None` if the client has left, or the server is stopping.
    fn describe_abort(&self, abort: &AbortReason) -> Option<String> {
        if let AbortReason::TlsFailed(reason) = abort {
            return Some(reason.clone());
        }
        let error = abort.stream_error()?;
        let was_silent = !self.has_requested_admission && self.received_bytes == 0;
        match error.condition {
            StreamCondition::SystemShutdown => None,
            // A port scanner or a health check.
            StreamCondition::ConnectionTimeout if was_silent => None,
            StreamCondition::ConnectionTimeout => Some(
                "login timed out; the client may have asked its user for a password or about the certificate. \
                 See limits.login_timeout"
                    .into(),
            ),
            _ => Some(describe_stream_error(error)),
        }
    }
}

fn describe_stream_error(error: &StreamError) -> String {
    let detail = error.text.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
    format!("stream error {}{detail}", error.condition.name())
}
