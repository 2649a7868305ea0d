//! Idle domains add no SQL statements, bytes on links or metric series.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::Value;
use vesta_tests::deployment::{Cluster, Endpoints, Options, SingleServer};
use vesta_tests::http;

use crate::fixtures::{ctl_json, run_ctl, wait_until};

/// More than the 100 that have series of their own.
const MANY_HOSTS: usize = 150;
/// No other host's certificate covers it, so it gets its own.
const TENANT: &str = "tenant.example";

fn options(host_count: usize) -> Options {
    let mut options = Options::with_hosts((1..host_count).map(|number| format!("t{number}.vesta.example")));
    options.base_config = "web.http = ['127.0.0.1:0']
        web.public_url = 'https://chat.vesta.example'
        [modules]
        back_end.enabled = true
        invitations.accounts = 'administrators'
        mucsub.enabled = true"
        .into();
    options
}

/// The values of the series whose lines begin with `prefix`.
async fn series(address: SocketAddr, prefix: &str) -> Vec<f64> {
    let (_, text) = http::get(address, "/metrics").await.expect("the metrics");
    let lines = text.lines().filter(|line| line.starts_with(prefix));
    lines.map(|line| line.rsplit(' ').next().and_then(|it| it.parse().ok()).expect("a number")).collect()
}

async fn total(address: SocketAddr, prefix: &str) -> f64 {
    series(address, prefix).await.iter().sum()
}

async fn items(endpoints: &Endpoints, command: &str) -> Vec<Value> {
    ctl_json(endpoints, command).await["items"].as_array().expect("a list").clone()
}

/// The statements of one run of each job.
async fn statements_by_job(server: &SingleServer) -> BTreeMap<String, f64> {
    let endpoints = &server.endpoints;
    let jobs = items(endpoints, "cluster jobs").await;
    let mut counts = BTreeMap::new();
    for name in jobs.iter().map(|job| job["name"].as_str().expect("a name")) {
        run_ctl(endpoints, &format!("cluster postpone-job {name} 60")).await;
        counts.insert(name.to_owned(), 0.0);
    }
    for (name, count) in &mut counts {
        let before = total(server.http_address, "vesta_database_statements_total").await;
        run_ctl(endpoints, &format!("cluster run-job {name}")).await;
        let has_ended = async || items(endpoints, "cluster jobs").await.iter().all(|job| job["running"] == false);
        wait_until("the job's end", has_ended).await;
        *count = total(server.http_address, "vesta_database_statements_total").await - before;
    }
    counts
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn no_job_sends_statements_for_each_domain() {
    let few = statements_by_job(&SingleServer::start_with(&options(2)).await).await;
    let mut many = statements_by_job(&SingleServer::start_with(&options(MANY_HOSTS)).await).await;

    many.retain(|name, count| *count - few[name] > MANY_HOSTS as f64 / 2.0);
    assert!(many.is_empty(), "{many:?} with many domains, and {few:?} with few");
}

#[tokio::test]
async fn series_of_domains_are_bounded_beyond_one_hundred() {
    const CERTIFICATES: &str = "vesta_certificate_expiry_timestamp_seconds{kind=\"host\"";
    let server = SingleServer::start_with(&options(100)).await;
    let address = server.http_address;
    let room_services = async || series(address, "vesta_service_records{service=\"rooms.").await.len();
    wait_until("a series for each room service", async || room_services().await == 100).await;
    assert_eq!(series(address, CERTIFICATES).await.len(), 100);

    run_ctl(&server.endpoints, &format!("domain add {TENANT}")).await;
    wait_until("no series for empty services", async || room_services().await == 0).await;
    assert_eq!(series(address, "vesta_service_records{service=\"(other)\"").await, [0.0]);
    wait_until("the new certificate", async || certificate_count(&server.endpoints).await == 101).await;
    assert_eq!(series(address, CERTIFICATES).await.len(), 100);
}

/// The number of certificates that the first router knows of, counting each manager's.
async fn certificate_count(endpoints: &Endpoints) -> usize {
    items(endpoints, "cluster certificates --limit 1000").await.len()
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn reports_carry_changes_and_a_restarted_router_gets_everything() {
    let mut cluster = Cluster::start_with(&options(MANY_HOSTS)).await;
    let endpoints = cluster.endpoints.clone();
    let manager_count = cluster.managers.len();
    let wait_for_hosts = async |host_count: usize| {
        let are_known = async || certificate_count(&endpoints).await == host_count * manager_count;
        wait_until("every manager's certificates", are_known).await;
    };
    wait_for_hosts(MANY_HOSTS).await;

    // One whole report has more than 400 bytes for each host, and would go to each of three routers.
    let sent_bytes = async || total(cluster.managers[0].http_address, "vesta_link_sent_bytes_total").await;
    let before = sent_bytes().await;
    run_ctl(&endpoints, &format!("domain add {TENANT}")).await;
    wait_for_hosts(MANY_HOSTS + 1).await;
    let sent = sent_bytes().await - before;
    assert!(sent < (3 * 400 * MANY_HOSTS) as f64, "{sent} bytes");

    cluster.routers[0].process.kill().await;
    cluster.routers[0].restart();
    cluster.routers[0].wait_until_ready().await;
    wait_for_hosts(MANY_HOSTS + 1).await;
    run_ctl(&endpoints, &format!("domain remove {TENANT}")).await;
    wait_for_hosts(MANY_HOSTS).await;
}
