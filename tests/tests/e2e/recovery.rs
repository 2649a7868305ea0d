//! Benchmarks how quickly a cluster recovers from a failure. They are not tests, because timings differ between machines. Each failure is
//! repeated five times, and the median is compared with the target.
//!
//! `tests/run --full large` runs them.

use std::time::Duration;

use vesta_tests::deployment::{Cluster, Options};
use vesta_tests::{postgres, run, sandbox};

use crate::faults::cut_minority_off;
use crate::ledger::{BETWEEN, PACE, scene};

/// The number of repetitions of each failure.
const TIMES: usize = 5;

/// Prints the measured durations, and whether their median meets `target`.
pub fn report(what: &str, mut times: Vec<Duration>, asked: Duration) {
    times.sort_unstable();
    let median = times[times.len() / 2];
    let verdict = if median <= asked { "met" } else { "MISSED" };
    println!("{what}: {times:?}, median {median:?}; at most {asked:?} are asked for: {verdict}");
}

/// Kills the router that leads a third of the shards. All clients send continuously, so the slowest message measures the outage.
#[test]
#[ignore = "a benchmark: tests/run --full large"]
fn messages_flow_again_after_a_leader_was_killed() {
    run(async {
        let (database, url) = postgres::Server::start().await;
        let cluster = Cluster::start_on(&Options::default(), &url).await;
        let mut scene = scene(cluster, database, url, PACE).await;
        scene.crew.write();
        scene.crew.goes_on(BETWEEN).await;
        let mut times = Vec::new();
        for _ in 0..TIMES {
            let router = scene.busiest_router().await;
            scene.crew.times();
            scene.cluster.routers[router].process.kill().await;
            scene.others_lead(router).await;
            scene.crew.goes_on(BETWEEN).await;
            times.extend(scene.crew.slowest_of_pairs().pop());
            scene.cluster.routers[router].restart();
            scene.cluster.ready().await;
            scene.cluster.settled().await;
        }
        report("messages flowed again after a leader was killed", times, Duration::from_secs(3));
    });
}

#[test]
#[ignore = "a benchmark: tests/run --full large"]
fn partitioned_minority_stops_answering_clients() {
    sandbox::run(cut_minority_off(TIMES));
}
