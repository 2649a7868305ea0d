//! Scales the connection managers up behind the Service, with the chart's default rebalancing.

use std::time::Duration;

use vesta_tests::deployment::Certificate;
use vesta_tests::kubernetes::HelmRelease;
use vesta_tests::ledger::clients::Workload;

use crate::fixtures::start_workload;
use crate::rebalancing::assert_nothing_lost;

pub(super) const VALUES: &str = "postgresql.throwaway.enabled=true,postgresql.throwaway.image=localhost/postgres:lab,\
                      postgresql.throwaway.resources.requests.cpu=10m,\
                      tls.mode=existingSecret,tls.existingSecret=clients,config.threads=1,\
                      routers.shards=4,routers.resources.requests.cpu=10m,\
                      managers.replicas=1,managers.autoscaling.enabled=false,managers.resources.requests.cpu=10m";

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL: tests/run --full kubernetes"]
async fn scaling_up_relieves_the_old_manager_without_losing_a_message() {
    let release = HelmRelease::create_namespace("rebalance").await;
    let directory = tempfile::tempdir().unwrap();
    let certificate = Certificate::generate(directory.path());
    release.set_certificate(&certificate.certificate_path, &certificate.key_path).await;
    release.install(VALUES).await;
    release.wait_for_stable_placement(3, 1).await;
    let access = release.endpoints(&certificate).await;
    let plan = Workload { account_pairs: 15, offline_accounts: 0, message_interval: Duration::from_secs(2) };
    let workload = start_workload(plan, "rebalance", &access).await;

    release.kubectl("scale deployment vesta-manager --replicas 3").await;
    // The Service chooses at random, so the test cannot expect 10 sessions each.
    release
        .wait_until("the old connection manager to give up 10 of its 30 sessions", async || {
            let status = release.status().await;
            let managers = status["connection_managers"].as_array().cloned().unwrap_or_default();
            println!("{}", status["connection_managers"]);
            managers.len() == 3 && managers.iter().all(|it| it["sessions"].as_u64().is_some_and(|count| count <= 20))
        })
        .await;
    assert_nothing_lost(workload).await;
    release.kubectl("delete namespace rebalance --wait=false").await;
}
