//! Tests the chart's alerts and its probe with a real Prometheus.

use serde_json::{Value, json};
use tempfile::TempDir;
use vesta_tests::kubernetes::{HelmRelease, start_postgres};
use vesta_tests::process::run_program;
use vesta_tests::prometheus::{Prometheus, monitoring_path};

const NAMESPACE: &str = "alerts";
const VALUES: &str = "postgresql.existingSecret=database,routers.shards=4,routers.minReadySeconds=0,config.threads=1,\
    routers.resources.requests.cpu=10m,managers.resources.requests.cpu=10m,managers.autoscaling.enabled=false,\
    managers.drain.delaySeconds=2,probe.enabled=true,probe.intervalSeconds=2";
const OUTAGE_ALERTS: &str = "ALERTS{alertstate='firing',namespace='alerts',release='vesta'}";

/// Stands in for the Prometheus Operator: loads the release's rules, and lists its pods as targets.
struct Monitor<'a> {
    release: &'a HelmRelease,
    prometheus: Prometheus,
    directory: TempDir,
}

impl<'a> Monitor<'a> {
    async fn start(release: &'a HelmRelease) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let rules = directory.path().join("rules.yaml");
        std::fs::write(&rules, render_rules(release).await).expect("a writable directory");
        let config = json!({
            "global": {"scrape_interval": "3s"},
            "rule_files": [rules],
            "scrape_configs": [{"job_name": "vesta", "file_sd_configs": [{"files": [directory.path().join("targets.json")]}]}],
        });
        Self { release, prometheus: Prometheus::start(&config).await, directory }
    }

    async fn update_targets(&self) {
        let pods = self.release.kubectl("get pods -o json --field-selector status.phase=Running").await;
        let pods: Value = serde_json::from_str(&pods).expect("JSON");
        let targets = pods["items"].as_array().expect("a list").iter().filter_map(|pod| {
            let address = format!("{}:5281", pod["status"]["podIP"].as_str()?);
            Some(json!({"targets": [address], "labels": {"namespace": NAMESPACE, "pod": pod["metadata"]["name"]}}))
        });
        std::fs::write(self.directory.path().join("targets.json"), Value::from_iter(targets).to_string())
            .expect("a writable directory");
    }

    async fn has_result(&self, query: &str) -> bool {
        self.update_targets().await;
        !self.prometheus.query_values(query).await.is_empty()
    }

    async fn wait_for(&self, query: &str) {
        self.release.wait_until(query, async || self.has_result(query).await).await;
    }

    async fn wait_until_healthy(&self) {
        self.wait_for("vesta_probe_success == 1 unless on () ALERTS{release='vesta'}").await;
    }
}

/// The `spec` of the PrometheusRule, which this cluster cannot store.
async fn render_rules(release: &HelmRelease) -> String {
    let chart = monitoring_path("../../helm/vesta");
    let rules = "telemetry.prometheus.rules.enabled=true,telemetry.prometheus.rules.absentAfter=15s";
    let objects = release.helm(&format!("template vesta {} --set domain=any,{VALUES},{rules}", chart.display())).await;
    let object =
        objects.split("\n---\n").find(|object| object.contains("\nkind: PrometheusRule\n")).expect("a PrometheusRule");
    object.split_once("\nspec:\n").expect("a spec").1.to_owned()
}

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL, Prometheus: tests/run --full kubernetes"]
async fn alerts_are_silent_in_an_upgrade_and_fire_without_connection_managers() {
    let release = HelmRelease::create_namespace(NAMESPACE).await;
    let mut database = url::Url::parse(&start_postgres().await).unwrap();
    run_program("psql", &[database.as_str(), "-c", "DROP DATABASE IF EXISTS alerts", "-c", "CREATE DATABASE alerts"])
        .await;
    database.set_path("alerts");
    release.kubectl(&format!("create secret generic database --from-literal 'uri={database}'")).await;
    release.install(VALUES).await;
    let monitor = Monitor::start(&release).await;
    monitor.wait_until_healthy().await;

    tokio::select! {
        () = release.upgrade("image.tag=second") => {}
        () = monitor.wait_for(OUTAGE_ALERTS) => panic!("{}", monitor.prometheus.call_api("alerts", "").await),
    }

    release.kubectl("scale deployment vesta-manager --replicas 0").await;
    for alert in ["VestaNoConnectionManager", "VestaProbeFailing"] {
        monitor.wait_for(&format!("{OUTAGE_ALERTS} and ALERTS{{alertname='{alert}'}}")).await;
    }
    monitor
        .wait_for(&format!("count({OUTAGE_ALERTS}) == 2 and on () vesta_probe_failing{{step='connect'}} == 1"))
        .await;

    release.kubectl("scale deployment vesta-manager --replicas 2").await;
    monitor.wait_until_healthy().await;
    release.kubectl(&format!("delete namespace {NAMESPACE} --wait=false")).await;
}
