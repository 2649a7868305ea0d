//! Repeats the probe's check. A check is one attempt, and a second one if the first fails.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_common::backoff;

use super::attempt::Probe;
use super::step::{Cause, StepError};

const RETRY_DELAY: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// Checks the server until the future is dropped. Logs only changes of the result.
pub(crate) async fn run(mut probe: Probe, interval: Duration) -> Infallible {
    let mut last_outcome = None;
    let mut rejections = 0;
    let mut working_password = None;
    loop {
        let password = probe.read_password();
        let outcome = check(&mut probe, RETRY_DELAY.min(interval)).await;
        if outcome.is_ok() {
            working_password = Some(password.clone());
        }
        // A refusal is no outage until the probe's own account has logged in with this password: the account may not
        // exist yet, or the domain may not admit it at all.
        let expects_access = probe.account.is_some() || working_password.as_ref() == Some(&password);
        let is_refused = matches!(outcome, Err(StepError { cause: Cause::Rejected(_) | Cause::Excluded(_), .. }));
        probe.metrics.set_awaiting_access(is_refused && !expects_access);
        probe.metrics.record_check(outcome.as_ref().err().map(|error| error.step));
        if last_outcome.as_ref() != Some(&outcome) {
            log_outcome(&outcome);
        }
        let is_rejected = matches!(outcome, Err(StepError { cause: Cause::Rejected(_), .. }));
        rejections = if is_rejected { rejections + 1 } else { 0 };
        last_outcome = Some(outcome);

        // A new password ends the back-off early.
        let next_check = Instant::now() + pause(interval, rejections);
        while Instant::now() < next_check {
            sleep(interval).await;
            if probe.read_password() != password {
                rejections = 0;
                break;
            }
        }
    }
}

fn log_outcome(outcome: &Result<(), StepError>) {
    match outcome {
        Ok(()) => tracing::info!("the probe logged in and delivered a message"),
        Err(error) => tracing::warn!(step = error.step.name(), cause = %error.cause, "the probe failed"),
    }
}

/// Retries once, as a client would: an attempt may hit a node that is stopping, or a change of leader.
async fn check(probe: &mut Probe, retry_delay: Duration) -> Result<(), StepError> {
    match probe.attempt().await {
        Err(error @ StepError { cause: Cause::Other(_), .. }) => {
            tracing::debug!(%error, "retrying");
            sleep(retry_delay).await;
            probe.attempt().await
        }
        outcome => outcome,
    }
}

/// The time until the next check. It doubles while logins are rejected, so that they do not get the probe's address
/// banned.
fn pause(interval: Duration, rejections: u32) -> Duration {
    backoff::delay(interval, BACKOFF_MAX, rejections.saturating_sub(1)).max(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_logins_back_off_to_five_minutes() {
        let seconds = [0, 1, 2, 3, 6, u32::MAX].map(|rejections| pause(Duration::from_secs(10), rejections).as_secs());
        assert_eq!(seconds, [10, 10, 20, 40, 300, 300]);
        assert_eq!(pause(Duration::from_secs(600), 3).as_secs(), 600);
    }
}
