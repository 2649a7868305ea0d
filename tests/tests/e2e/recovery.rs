//! Benchmarks of how quickly a cluster recovers from a failure. They are not tests, because timings differ between
//! machines. Each failure is repeated five times, and the median is compared with the target.
//!
//! `tests/run --full large` runs these benchmarks.

use std::time::Duration;

use vesta_tests::deployment::{Cluster, Options};
use vesta_tests::{postgres, sandbox};

use crate::faults::partition_minority;
use crate::ledger::{MESSAGES_BETWEEN_FAULTS, SEND_INTERVAL, start_testbed};

/// The number of repetitions of each failure.
const REPETITIONS: usize = 5;

/// Prints the measured durations, and whether their median meets `target`.
pub fn report_durations(label: &str, mut times: Vec<Duration>, target: Duration) {
    times.sort_unstable();
    let median = times[times.len() / 2];
    let result_text = if median <= target { "met" } else { "MISSED" };
    println!("{label}: {times:?}, median {median:?}; target {target:?}: {result_text}");
}

/// Kills the router that leads a third of the shards. All clients send continuously, so the slowest message measures
/// the outage.
#[tokio::test]
#[ignore = "a benchmark; needs PostgreSQL: tests/run --full large"]
async fn messages_flow_again_after_a_leader_was_killed() {
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on_database(&Options::default(), &url).await;
    let mut testbed = start_testbed(cluster, database, url, SEND_INTERVAL).await;
    testbed.clients.start_sending();
    testbed.clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
    let mut times = Vec::new();
    for _ in 0..REPETITIONS {
        let router = testbed.busiest_router().await;
        testbed.clients.take_latencies();
        testbed.cluster.routers[router].process.kill().await;
        testbed.wait_for_leader_failover(router).await;
        testbed.clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
        times.extend(testbed.clients.max_latency_per_pair().pop());
        testbed.cluster.routers[router].restart();
        testbed.cluster.wait_until_ready().await;
        testbed.cluster.wait_for_stable_placement().await;
    }
    report_durations("messages flowed again after a leader was killed", times, Duration::from_secs(3));
}

#[test]
#[ignore = "a benchmark; needs PostgreSQL, root: tests/run --full large"]
fn partitioned_minority_stops_answering_clients() {
    sandbox::run(partition_minority(REPETITIONS));
}
