//! Changes `routers.shards` under load.

use std::time::Duration;

use vesta_tests::deployment::Certificate;
use vesta_tests::kubernetes::HelmRelease;
use vesta_tests::ledger::check::ArchiveMode;
use vesta_tests::ledger::clients::Workload;

use super::rebalance::VALUES;
use crate::fixtures::start_workload;
use crate::resharding::{assert_all_delivered, has_shards};

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL: tests/run --full kubernetes"]
async fn the_value_raises_and_lowers_the_number_of_shards() {
    let release = HelmRelease::create_namespace("reshard").await;
    let directory = tempfile::tempdir().unwrap();
    let certificate = Certificate::generate(directory.path());
    release.set_certificate(&certificate.certificate_path, &certificate.key_path).await;
    release.install(VALUES).await;
    release.wait_for_stable_placement(3, 1).await;
    let access = release.endpoints(&certificate).await;
    let plan = Workload { account_pairs: 5, offline_accounts: 2, message_interval: Duration::from_secs(1) };
    let workload = start_workload(plan, "reshard", &access).await;

    for count in [7, 3] {
        release.upgrade(&format!("routers.shards={count}")).await;
        release.wait_until("the new number of shards", async || has_shards(&release.status().await, count)).await;
        release.wait_for_stable_placement(3, 1).await;
        workload.wait_for_progress(20).await;
    }
    assert!(workload.new_sessions() >= 2 * workload.online_count(), "every client has logged in after each change");
    assert_all_delivered(workload, ArchiveMode::Enabled).await;
    release.kubectl("delete namespace reshard --wait=false").await;
}
