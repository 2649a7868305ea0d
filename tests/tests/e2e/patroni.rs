//! Runs the ledger's load while Patroni moves the primary.

use vesta_tests::deployment::{Cluster, Options};
use vesta_tests::ledger::check::ArchiveMode;
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::patroni::Patroni;
use vesta_tests::{http, poll_until};

use crate::fixtures::start_workload;
use crate::ledger::{MESSAGES_BETWEEN_FAULTS, SEND_INTERVAL, assert_no_violations};

async fn assert_recovered(cluster: &Cluster, clients: &mut WorkloadClients, primary_changes: usize) {
    clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
    println!("the slowest messages of the pairs took {:?}", clients.max_latency_per_pair());
    clients.take_latencies();
    assert_eq!(clients.new_sessions(), 0, "sessions were lost");
    let changes = format!("vesta_database_primary_changes_total {primary_changes}");
    for router in &cluster.routers {
        poll_until("the new primary and both replicas in the metrics", async || {
            let (_, metrics) = http::get(router.http_address, "/metrics").await?;
            (metrics.contains(&changes) && metrics.contains("vesta_database_replicas{state=\"usable\"} 2"))
                .then_some(())
        })
        .await;
        assert!(!router.process.read_log().contains("rolled back"), "a router has taken the move for a rollback");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Patroni: tests/run --full postgres"]
async fn switchover_and_failover_lose_no_message_and_no_session() {
    let mut patroni = Patroni::start().await;
    let settings = format!("storage.retry_timeout = '60 s'\nstorage.replica_url = '{}'", patroni.url());
    let cluster = Cluster::start_on_database(&Options::with_overrides(&settings), &patroni.url()).await;
    let workload = Workload { account_pairs: 8, offline_accounts: 4, message_interval: SEND_INTERVAL };
    let mut clients = start_workload(workload, "p", &cluster.endpoints).await;
    assert_recovered(&cluster, &mut clients, 0).await;
    patroni.switch_over().await;
    assert_recovered(&cluster, &mut clients, 1).await;
    patroni.fail_over().await;
    assert_recovered(&cluster, &mut clients, 2).await;
    clients.stop_and_drain().await;
    assert_no_violations(&clients.into_history(ArchiveMode::Enabled).await);
}
