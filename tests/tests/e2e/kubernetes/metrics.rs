//! Tests that a real Prometheus counts the first events of each pod, and gets the metrics of a bridge.

use std::net::SocketAddr;
use std::path::PathBuf;

use vesta_tests::deployment::{Certificate, DOMAIN, Endpoints, PASSWORD};
use vesta_tests::kubernetes::HelmRelease;
use vesta_tests::poll_until;
use vesta_tests::prometheus::Prometheus;

use crate::first_events::{assert_events_counted, cause_events, wait_for_failed_scrape};
use crate::monitoring::dashboard_queries;

/// Installs the trial with an IRC bridge whose server does not exist.
async fn install(release: &HelmRelease, certificate: &Certificate) {
    release.set_certificate(&certificate.certificate_path, &certificate.key_path).await;
    release.kubectl("create secret generic irc --from-literal secret=0123456789abcdef0123456789abcdef").await;
    let bridge = serde_json::json!({
        "name": "irc", "protocol": "irc", "domain": format!("irc.{DOMAIN}"), "existingSecret": "irc",
        "config": {
            "url": "irc://127.0.0.1:6667", "nick": "relay",
            "links": [{"room": format!("garden@rooms.{DOMAIN}"), "channel": "#garden"}],
        },
    });
    release
        .install(&format!("tls.mode=existingSecret,tls.existingSecret=clients --set-json 'bridges=[{bridge}]'"))
        .await;
    release.kubectl(&format!("exec -i vesta-trial-0 -- vesta ctl user add romeo@{DOMAIN} <<<'{PASSWORD}'")).await;
}

async fn pod_address(release: &HelmRelease, component: &str, port: u16) -> SocketAddr {
    let pods = release.pods(component).await;
    SocketAddr::new(pods[0]["status"]["podIP"].as_str().and_then(|it| it.parse().ok()).expect("an address"), port)
}

async fn trial_endpoints(release: &HelmRelease, certificate: &Certificate) -> Endpoints {
    Endpoints {
        starttls_addresses: vec![pod_address(release, "trial", 5222).await],
        direct_tls_addresses: vec![pod_address(release, "trial", 5223).await],
        certificate: certificate.clone(),
        admin_data_directory: PathBuf::new(),
    }
}

async fn assert_bridge_is_monitored(prometheus: &Prometheus) {
    let [panels, _] = dashboard_queries();
    let mut queries = Vec::from_iter(panels.into_iter().filter(|it| it.contains("vesta_bridge_")));
    let alert = prometheus.alert_rules().await.into_iter().find(|(name, _)| name == "VestaBridgeDisconnected");
    queries.extend([alert.expect("the alert").1, "vesta_build_info{role='bridge'}".to_owned()]);
    for query in queries {
        poll_until(&format!("data for {query}"), async || prometheus.query_values(&query).await.pop()).await;
    }
}

#[tokio::test]
#[ignore = "runs in the Kubernetes lab; needs PostgreSQL, Prometheus: tests/run --full kubernetes"]
async fn first_events_of_each_pod_are_counted_and_bridges_are_monitored() {
    let directory = tempfile::tempdir().unwrap();
    let certificate = Certificate::generate(directory.path());
    let release = HelmRelease::create_namespace("metrics").await;
    install(&release, &certificate).await;
    // This Service keeps its address when the pod is replaced.
    let expose = "expose service vesta --name scraped --type ClusterIP --port 5281 -o jsonpath={.spec.clusterIP}";
    let trial = SocketAddr::new(release.kubectl(expose).await.parse().unwrap(), 5281);

    cause_events(&trial_endpoints(&release, &certificate).await).await;
    let prometheus = Prometheus::start_scraping([trial, pod_address(&release, "bridge-irc", 5281).await]).await;
    assert_events_counted(&prometheus, 1.0).await;
    assert_bridge_is_monitored(&prometheus).await;

    release.kubectl("scale statefulset vesta-trial --replicas 0").await;
    release.wait_until("the pod to end", async || release.pods("trial").await.is_empty()).await;
    wait_for_failed_scrape(&prometheus).await;
    prometheus.process.signal("STOP").await;
    release.kubectl("scale statefulset vesta-trial --replicas 1").await;
    release.wait_for_rollout().await;
    cause_events(&trial_endpoints(&release, &certificate).await).await;
    prometheus.process.signal("CONT").await;
    assert_events_counted(&prometheus, 2.0).await;
    release.kubectl("delete namespace metrics --wait=false").await;
}
