//! The harness of the end-to-end tests: real `vesta` processes on loopback, real databases, and transcripts of what
//! clients send and receive.
//!
//! | module | subject |
//! |---|---|
//! | [`deployment`] | servers to test against: one process on SQLite, or a cluster on PostgreSQL with mutual TLS |
//! | [`kubernetes`] | a release of the Helm chart on the test cluster |
//! | [`process`] | a child process that can be watched and signalled, and is killed on drop |
//! | [`postgres`] | databases for clusters |
//! | [`patroni`] | a PostgreSQL cluster that fails over by itself |
//! | [`redis`] | a Redis server that a test can take down |
//! | [`prometheus`] | a Prometheus that scrapes a deployment |
//! | [`otlp`] | an OTLP receiver that records its input |
//! | [`push`] | mock APNs, FCM and Web Push services |
//! | [`pki`] | a CA for servers' and clients' certificates |
//! | [`player`] | a test client that works at any stage of its stream |
//! | [`transcript`] | files that script each client's sent and expected stanzas |
//! | [`network`] | a virtual network with fault injection |
//! | [`sandbox`] | tests in namespaces of their own |
//! | [`ledger`] | many clients under faults, and the check that nothing was lost, duplicated or reordered |
//! | [`manual`] | the manual's examples |
//! | [`raw`] | raw sockets for sending malformed input |
//! | [`http`] | a minimal HTTP client for `/readyz` and `/metrics` |
//!
//! No test sleeps to wait for a result, and none asserts a duration. A test waits for an event inside [`with_timeout`],
//! whose timeout only makes a broken server fail the test instead of hanging it.

pub mod deployment;
pub mod http;
pub mod kubernetes;
pub mod ledger;
pub mod manual;
pub mod network;
pub mod otlp;
pub mod patroni;
pub mod pgbouncer;
pub mod pki;
pub mod player;
pub mod postgres;
pub mod process;
pub mod prometheus;
pub mod push;
pub mod raw;
pub mod redis;
pub mod sandbox;
pub mod transcript;

// These are dependencies only for their features. Cargo.toml says why.
use {str0m as _, vesta_connection_manager as _, vesta_engine as _};

use std::time::Duration;

/// The timeout for any wait in a test. It is far longer than a healthy server needs on a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits for `event`, which is described by `description` ("the answer to a ping").
///
/// # Panics
/// The event does not occur within [`WAIT_TIMEOUT`].
pub async fn with_timeout<T>(description: &str, event: impl Future<Output = T>) -> T {
    match tokio::time::timeout(WAIT_TIMEOUT, event).await {
        Ok(outcome) => outcome,
        Err(_) => panic!("timed out waiting for {description}"),
    }
}

/// Polls `condition` until it returns a value. Use it for conditions that emit no event, such as readiness or process
/// exit.
///
/// # Panics
/// There is no value within [`WAIT_TIMEOUT`].
pub async fn poll_until<T>(description: &str, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    with_timeout(description, async {
        loop {
            if let Some(answer) = condition().await {
                return answer;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
    .await
}

/// Runs an async test to completion.
///
/// # Panics
/// The test panics.
pub fn run_async_test(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(test);
}
