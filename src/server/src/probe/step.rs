//! The steps of an attempt, their durations and their errors.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use vesta_client::{Error, ErrorKind};
use vesta_xmpp::negotiation::initiating::Failure;
use vesta_xmpp::stream_error::StreamCondition;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Reads the password, and fetches an access token if one is needed.
    Credentials,
    Connect,
    Tls,
    /// Authenticates and binds a resource.
    Login,
    Message,
    /// Writes to the database.
    Storage,
}

impl Step {
    pub(super) const ALL: [Step; 6] =
        [Step::Credentials, Step::Connect, Step::Tls, Step::Login, Step::Message, Step::Storage];

    /// The value of the label `step`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Step::Credentials => "credentials",
            Step::Connect => "connect",
            Step::Tls => "tls",
            Step::Login => "login",
            Step::Message => "message",
            Step::Storage => "storage",
        }
    }
}

/// Why a step failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Cause {
    /// The login was rejected. Such failures count towards a ban of the probe's address, or a directory's lockout.
    #[error("the server rejects the account or its credentials: {0}")]
    Rejected(String),
    /// The domain's settings exclude the probe's network, or all of its SASL mechanisms.
    #[error("{0}")]
    Excluded(String),
    #[error("{0}")]
    Other(String),
}

impl From<String> for Cause {
    fn from(reason: String) -> Self {
        Cause::Other(reason)
    }
}

impl From<Error> for Cause {
    fn from(error: Error) -> Self {
        let reason = error.to_string();
        match &error {
            Error::Negotiation(Failure::NoMechanism(_)) => Cause::Excluded(reason),
            Error::Stream(error) | Error::Negotiation(Failure::Stream(error))
                if error.condition == StreamCondition::PolicyViolation =>
            {
                Cause::Excluded(reason)
            }
            _ if error.kind() == ErrorKind::Authentication && !error.is_transient() => Cause::Rejected(reason),
            _ => Cause::Other(reason),
        }
    }
}

/// A failed attempt.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the step {} failed: {cause}", step.name())]
pub(crate) struct StepError {
    pub(super) step: Step,
    pub(super) cause: Cause,
}

/// Times the steps of one attempt, which share a deadline.
pub(super) struct StepTimer {
    deadline: Instant,
    durations: [Duration; Step::ALL.len()],
}

impl StepTimer {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { deadline: Instant::now() + timeout, durations: Default::default() }
    }

    /// Runs `work` until the deadline at most, and adds its duration to that of `step`.
    pub(super) async fn run<T, E: Into<Cause>>(
        &mut self,
        step: Step,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, StepError> {
        let started_at = Instant::now();
        let outcome = timeout_at(self.deadline, work).await;
        self.durations[step as usize] += started_at.elapsed();
        let outcome = outcome.map_err(|_| StepError { step, cause: Cause::Other("timed out".into()) })?;
        outcome.map_err(|error| StepError { step, cause: error.into() })
    }

    pub(super) fn duration_of(&self, step: Step) -> Duration {
        self.durations[step as usize]
    }
}
