//! The ledger test: many accounts exchange messages while faults are injected, and the recorded history is checked
//! afterwards.
//!
//! | module | subject |
//! |---|---|
//! | [`test_message`] | an identifiable message in which any alteration is detected |
//! | [`history`] | the events that all clients recorded |
//! | [`check`](mod@check) | the rules, as functions over a history; no I/O |
//! | [`clients`] | chat clients that send messages and record their events |
//! | [`rooms`] | room occupants that send messages and record their events |
//! | [`visitors`] | clients that log in and leave again, one after the other |
//! | [`relay`] | connections that can be cut |
//! | [`balancer`] | a load balancer |
//! | [`nemesis`] | the faults, each with a check that it took effect |
//! | [`partition`] | the faults of the network between the nodes |
//!
//! A run has one of three results: the history is correct; it breaks a rule ([`check::Violation`]); or the run is
//! *invalid*, because there was too little traffic or a fault did not take effect. An invalid run panics with "the run
//! is invalid".

pub mod balancer;
pub mod check;
pub mod clients;
pub mod history;
pub mod nemesis;
pub mod partition;
pub mod relay;
pub mod rooms;
pub mod test_message;
pub mod visitors;

use std::time::Duration;

/// Reads a number from an environment variable, such as `VESTA_LEDGER_SEED` or `VESTA_LEDGER_ROUNDS`.
///
/// # Panics
/// The variable is set and is not a number.
pub fn number_from_env(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(value) => value.parse().unwrap_or_else(|_| panic!("{name} is not a number: {value}")),
        Err(_) => default,
    }
}

/// Polls `probe` for evidence of something that must happen for the test run to be valid, such as a fault taking
/// effect.
///
/// # Panics
/// The evidence does not appear, so the run is invalid.
pub async fn wait_for_required_event<T>(description: &str, probe: impl AsyncFnMut() -> Option<T>) -> T {
    wait_for_required_event_within(crate::WAIT_TIMEOUT, description, probe).await
}

async fn wait_for_required_event_within<T>(
    limit: Duration,
    description: &str,
    mut probe: impl AsyncFnMut() -> Option<T>,
) -> T {
    let polling = async {
        loop {
            if let Some(proof) = probe().await {
                return proof;
            }
            tokio::time::sleep(crate::POLL_INTERVAL).await;
        }
    };
    match tokio::time::timeout(limit, polling).await {
        Ok(proof) => proof,
        Err(_) => panic!("the run is invalid: {description}"),
    }
}
