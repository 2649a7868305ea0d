//! Installs, scales, upgrades and drains a release under load.

use std::net::SocketAddr;
use std::time::Duration;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::Value;
use tokio::time::Instant;
use vesta_tests::deployment::{Certificate, DOMAIN};
use vesta_tests::http;
use vesta_tests::kubernetes::{HelmRelease, start_postgres};
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::player::TestClient;

use crate::fixtures::{start_workload, stop_and_verify};

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL: tests/run --full kubernetes"]
async fn trial_install_needs_only_a_domain_and_keeps_accounts_across_an_upgrade() {
    let release = HelmRelease::create_namespace("trial").await;
    // With `enableServiceLinks`, Kubernetes sets the environment variable `VESTA_PORT` for the Service named `vesta`.
    // The server must still start.
    release.install("overrides.StatefulSet/vesta-trial.merge.spec.template.spec.enableServiceLinks=true").await;
    assert!(release.helm("test vesta --logs").await.contains("The smoke test passed"));
    release.kubectl(&format!("exec -i vesta-trial-0 -- vesta ctl user add romeo@{DOMAIN} <<<secret")).await;
    release.upgrade("image.tag=second").await;
    assert_eq!(
        release.kubectl(&format!("exec vesta-trial-0 -- vesta ctl user list {DOMAIN}")).await,
        format!("romeo@{DOMAIN}")
    );
    release.helm("uninstall vesta --wait").await;
}

/// Prints each step's duration and slowest message.
struct StepReporter<'a> {
    release: &'a HelmRelease,
    workload: &'a WorkloadClients,
    step_started_at: Instant,
    disconnections: usize,
}

impl StepReporter<'_> {
    async fn finish_step(&mut self, step: &str, routers: usize, managers: usize) {
        self.release.wait_for_stable_placement(routers, managers).await;
        self.workload.wait_for_progress(100).await;
        let moved = self.workload.disconnections()
            - std::mem::replace(&mut self.disconnections, self.workload.disconnections());
        let slowest = self.workload.take_latencies().into_iter().max().unwrap_or_default();
        println!(
            "{step}: {:.0?}, slowest message {slowest:.2?}, {moved} clients moved",
            self.step_started_at.elapsed()
        );
        self.step_started_at = Instant::now();
        assert_eq!(self.workload.new_sessions(), 0, "a client could not resume: {step}");
        assert!(moved == 0 || !step.starts_with("routers"), "a client noticed: {step}");
        for pod in [self.release.pods("router").await, self.release.pods("manager").await].concat() {
            assert_eq!(
                pod["status"]["containerStatuses"][0]["restartCount"], 0,
                "{} crashed: {step}",
                pod["metadata"]["name"]
            );
        }
    }
}

/// A certificate's expiry in each pod of a component.
async fn certificate_expiries(release: &HelmRelease, component: &str, labels: &str) -> Vec<Option<i64>> {
    let mut found = Vec::new();
    for pod in release.pods(component).await {
        let ip = pod["status"]["podIP"].as_str().and_then(|ip| ip.parse().ok()).expect("a pod address");
        found.push(
            http::fetch_metric(
                SocketAddr::new(ip, 5281),
                &format!("vesta_certificate_expiry_timestamp_seconds{{{labels}}}"),
            )
            .await,
        );
    }
    found
}

/// Replaces the clients' and the nodes' certificates, and waits until every pod uses the new ones.
async fn rotate_certificates(release: &HelmRelease, certificate: &Certificate) {
    let host = format!("kind=\"host\",domain=\"{DOMAIN}\"");
    let all = async || {
        let node = "kind=\"node\"";
        [
            certificate_expiries(release, "router", node).await,
            certificate_expiries(release, "manager", node).await,
            certificate_expiries(release, "manager", &host).await,
        ]
        .concat()
    };
    let before = all().await;
    // Reuse the key, so that the clients still trust the renewed certificate.
    let key = KeyPair::from_pem(&std::fs::read_to_string(&certificate.key_path).expect("a key file")).expect("a key");
    let mut renewed = CertificateParams::new([DOMAIN.to_owned()]).expect("a plain name");
    renewed.not_after = date_time_ymd(2200, 1, 1);
    let file = certificate.key_path.with_extension("renewed");
    std::fs::write(&file, renewed.self_signed(&key).expect("a certificate").pem()).expect("a writable directory");
    release.set_certificate(&file, &certificate.key_path).await;
    release.upgrade("internalTls.rotation=1").await;
    release
        .wait_until("the new certificates", async || {
            all().await.iter().zip(&before).all(|(new, old)| new.is_some() && new != old)
        })
        .await;
}

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL: tests/run --full kubernetes"]
async fn cluster_is_scaled_upgraded_and_drained_without_losing_a_message() {
    let release = HelmRelease::create_namespace("cluster").await;
    let directory = tempfile::tempdir().unwrap();
    let certificate = Certificate::generate(directory.path());
    release.set_certificate(&certificate.certificate_path, &certificate.key_path).await;
    release.kubectl(&format!("create secret generic database --from-literal uri={}", start_postgres().await)).await;
    // One thread per pod, because all pods share this machine's cores.
    let values = "postgresql.existingSecret=database,tls.mode=existingSecret,tls.existingSecret=clients,config.threads=1,\
                  routers.zoneAware=true,managers.podDeletionCost=true,managers.autoscaling.maxReplicas=2,tests.deletePod=true";
    let started = Instant::now();
    release.install(values).await;
    release.wait_for_stable_placement(3, 2).await;
    let access = release.endpoints(&certificate).await;
    let plan = Workload { account_pairs: 8, offline_accounts: 0, message_interval: Duration::from_millis(400) };
    let workload = start_workload(plan, "kubernetes", &access).await;
    let mut steps =
        StepReporter { release: &release, workload: &workload, step_started_at: started, disconnections: 0 };
    steps.finish_step("install", 3, 2).await;
    assert!(release.status().await["routers"][0]["zone"].as_str().unwrap().starts_with("zone-"));
    let has_cost =
        |pod: &Value| pod["metadata"]["annotations"]["controller.kubernetes.io/pod-deletion-cost"].is_string();
    assert!(release.pods("manager").await.iter().all(has_cost));

    for routers in [5, 3] {
        release.upgrade(&format!("routers.replicas={routers}")).await;
        steps.finish_step(&format!("routers to {routers} by helm upgrade"), routers, 2).await;
    }
    // The two added routers reuse their volumes from the previous scale-up.
    for routers in [5, 3] {
        release.kubectl(&format!("scale statefulset vesta-router --replicas {routers}")).await;
        steps.finish_step(&format!("routers to {routers} by kubectl scale"), routers, 2).await;
    }
    for managers in [4, 2] {
        release.upgrade(&format!("managers.replicas={managers},managers.autoscaling.maxReplicas={managers}")).await;
        steps.finish_step(&format!("managers to {managers}"), 3, managers).await;
    }
    release.upgrade("image.tag=second").await;
    steps.finish_step("rolling upgrade", 3, 2).await;
    release.helm("rollback vesta").await;
    release.wait_for_rollout().await;
    steps.finish_step("rollback", 3, 2).await;
    assert_eq!(release.pods("router").await[0]["spec"]["containers"][0]["image"], "localhost/vesta:first");

    release.kubectl("drain node2 --ignore-daemonsets --force --timeout 5m").await;
    steps.finish_step("node drain", 3, 2).await;
    release.kubectl("uncordon node2").await;
    release.kubectl("delete pvc/data-vesta-router-1 pod/vesta-router-1").await;
    steps.finish_step("pod and volume deleted", 3, 2).await;
    rotate_certificates(&release, &certificate).await;
    steps.finish_step("certificates rotated", 3, 2).await;
    // `helm test` deletes a connection manager, so the replacement pod and the clients connect with the new
    // certificates.
    let renewed = release.helm("test vesta --logs").await;
    assert!(renewed.contains("The smoke test passed"), "{renewed}");
    steps.finish_step("helm test", 3, 2).await;

    let stats = stop_and_verify(workload).await;
    assert!(stats.resumptions > 0 && (stats.bounced_count, stats.new_sessions) == (0, 0));

    for (step, setting) in [("with the kept volumes", "false"), ("with new volumes", "true")] {
        let started = Instant::now();
        release.helm("uninstall vesta --wait --cascade foreground").await;
        if setting == "true" {
            release.kubectl("delete pvc --all").await;
        }
        release.install(&format!("{values},routers.autoRecover={setting}")).await;
        release.wait_for_stable_placement(3, 2).await;
        let member = release.endpoints(&certificate).await.client_config(&format!("member-0@{DOMAIN}/again"), 0);
        TestClient::new_online("a user of the first installation", member).await.ping().await;
        println!("uninstall and reinstall {step}: {:.0?}", started.elapsed());
    }
}
