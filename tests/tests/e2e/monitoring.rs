//! Tests the dashboards and alerts of `deploy/monitoring` with a real Prometheus on a cluster under load.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rcgen::{CertificateParams, KeyPair};
use serde_json::Value;
use vesta_tests::deployment::{Cluster, DOMAIN, Options, free_address};
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::ledger::rooms::RoomWorkload;
use vesta_tests::otlp::Receiver;
use vesta_tests::process::ProcessOptions;
use vesta_tests::prometheus::{Prometheus, monitoring_path};
use vesta_tests::{http, poll_until, postgres};

use crate::first_events::extension_settings;
use crate::fixtures::{start_program, wait_until};

/// Series that must be positive under this load. The other checks would miss a metric that is registered but never
/// updated.
const EXPECTED_NONZERO_SERIES: [&str; 17] = [
    "xmpp_server_delivery_duration_seconds_sum{kind='direct'}",
    "xmpp_server_delivery_duration_seconds_sum{kind='room'}",
    "xmpp_server_ack_duration_seconds_sum",
    "xmpp_server_login_duration_seconds_sum",
    "xmpp_server_stanzas_total{direction='out',kind='message'}",
    "vesta_raft_commit_duration_seconds_sum",
    "vesta_raft_sync_duration_seconds_sum",
    "vesta_database_operation_duration_seconds_sum{operation='read'}",
    "vesta_database_operation_duration_seconds_sum{operation='write'}",
    "vesta_database_stored_messages_total{kind='archive'}",
    "vesta_router_message_fan_out_recipients_sum",
    "vesta_router_presence_fan_out_recipients_sum",
    "vesta_router_leaderships_total",
    "vesta_service_records",
    "vesta_cluster_members{state='reachable'}",
    "vesta_link_sent_bytes_total",
    "vesta_queue_items",
];

/// The queries of all panels, and of all annotations, with Grafana's variables set to "All".
pub fn dashboard_queries() -> [Vec<String>; 2] {
    let files = std::fs::read_dir(monitoring_path("dashboards")).expect("the dashboards");
    let read =
        |file: std::io::Result<std::fs::DirEntry>| std::fs::read(file.expect("an entry").path()).expect("a file");
    let dashboards: Vec<Value> = files.map(|file| serde_json::from_slice(&read(file)).expect("JSON")).collect();
    let list = |value: &Value| value.as_array().expect("a list").clone();
    let query = |target: Value| {
        let text =
            target["expr"].as_str().expect("a query").replace("$__rate_interval", "1m").replace("$__range", "1h");
        ["$namespace", "$job", "$instance"].iter().fold(text, |text, variable| text.replace(variable, ".*"))
    };
    let panels = dashboards.iter().flat_map(|it| list(&it["panels"])).filter(|panel| panel["type"] != "row");
    let targets = panels.flat_map(|panel| list(&panel["targets"]));
    [
        targets.map(query).collect(),
        dashboards.iter().flat_map(|it| list(&it["annotations"]["list"])).map(query).collect(),
    ]
}

/// Puts the cluster under load, and checks that every query is valid and has data. Counters are exported from zero, so
/// every query must have data, even for events that never happened.
async fn check_queries(cluster: &Cluster, prometheus: &Prometheus) {
    let plan = Workload { account_pairs: 2, offline_accounts: 0, message_interval: Duration::from_millis(100) };
    let mut workload = WorkloadClients::start(plan, "monitoring", &cluster.endpoints, cluster.endpoints.clone()).await;
    for number in 0..3 {
        cluster.endpoints.add_user(&format!("occupant-{number}@{DOMAIN}")).await;
    }
    let mut rooms = RoomWorkload::create_and_join(1, 3, "monitoring", &cluster.endpoints).await;
    workload.start_sending();
    rooms.start_sending(Duration::from_millis(200));
    for series in EXPECTED_NONZERO_SERIES {
        let query = format!("max(max_over_time({series}[5m])) > 0");
        poll_until(&query, async || prometheus.query_values(&query).await.pop()).await;
    }
    let [mut panels, annotations] = dashboard_queries();
    // No probe runs here.
    panels.retain(|query| !query.contains("vesta_probe_"));
    let alerts = prometheus.alert_rules().await;
    assert!(panels.len() > 100 && alerts.len() > 20);
    // An alert's expression has the form `(query) condition`, and has a result only while it fires.
    let measured = alerts.iter().map(|(_, expression)| &expression[..=expression.rfind(')').expect("a query")]);
    // `kubernetes::metrics` checks the queries of bridges.
    for query in panels.iter().map(String::as_str).chain(measured).filter(|it| !it.contains("vesta_bridge_")) {
        poll_until(&format!("data for {query}"), async || prometheus.query_values(query).await.pop()).await;
    }
    for query in annotations.iter().chain(alerts.iter().map(|(_, expression)| expression)) {
        prometheus.query_values(query).await;
    }
    let exemplar = async || {
        let found = prometheus.call_api("query_exemplars", "xmpp_server_delivery_duration_seconds_bucket").await;
        found[0]["exemplars"][0]["labels"]["trace_id"].as_str().map(str::len)
    };
    assert_eq!(poll_until("an exemplar", exemplar).await, 32);
    workload.stop_and_drain().await;
    assert_eq!(rooms.stop_and_check().await, []);
}

/// Waits until an alert's expression is false, causes the fault, and waits until it is true.
async fn assert_alert_fires(prometheus: &Prometheus, alert: &str, fault: impl Future<Output = ()>) {
    let (_, expression) =
        prometheus.alert_rules().await.into_iter().find(|(name, _)| name == alert).expect("the alert");
    // The previous fault can make it true for a moment: a killed router's shards have no leader until their elections
    // end.
    let is_false = async || prometheus.query_values(&expression).await.is_empty().then_some(());
    poll_until(&format!("{alert} to be false before its fault"), is_false).await;
    fault.await;
    poll_until(alert, async || prometheus.query_values(&expression).await.pop()).await;
}

fn assert_passes_promtool(metrics: &str) {
    let mut command = Command::new("promtool");
    let mut promtool = command.args(["check", "metrics"]).stdin(Stdio::piped()).spawn().expect("promtool");
    promtool.stdin.take().expect("piped").write_all(metrics.as_bytes()).expect("promtool reads");
    assert!(promtool.wait().expect("promtool ends").success());
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Prometheus: tests/run --full extended"]
async fn every_query_has_data_and_faults_raise_their_alerts() {
    let receiver = Receiver::start().await;
    let (database, url) = postgres::Server::start().await;
    let settings = format!(
        "[telemetry]\notlp = 'http://{}'\nprotocol = 'http/protobuf'\ntrace_ratio = 0.5\n{}",
        receiver.http_address,
        extension_settings()
    );
    let mut cluster = Cluster::start_on_database(&Options::with_overrides(&settings), &url).await;
    let prometheus = Prometheus::start_scraping(cluster.nodes().map(|node| node.http_address)).await;
    check_queries(&cluster, &prometheus).await;
    for node in cluster.nodes() {
        assert_passes_promtool(&http::get(node.http_address, "/metrics").await.unwrap().1);
        let log = node.process.read_log();
        assert!(!log.contains("fjall") && !log.contains("lsm_tree"), "{log}");
    }

    let files = &cluster.endpoints.certificate;
    assert_alert_fires(&prometheus, "VestaCertificateExpiresSoon", async {
        let key = KeyPair::from_pem(&std::fs::read_to_string(&files.key_path).unwrap()).unwrap();
        let mut expiring = CertificateParams::new([DOMAIN.to_owned()]).unwrap();
        let now = prometheus.query_values("vector(time())").await[0];
        expiring.not_after = rcgen::date_time_ymd(1970, 1, 3) + Duration::from_secs_f64(now);
        std::fs::write(&files.certificate_path, expiring.self_signed(&key).unwrap().pem()).unwrap();
    })
    .await;
    assert_alert_fires(&prometheus, "VestaDatabaseDown", database.kill()).await;
    assert_alert_fires(&prometheus, "VestaQuorumAtRisk", cluster.routers[2].process.kill()).await;
    assert_alert_fires(&prometheus, "VestaShardWithoutLeader", cluster.routers[1].process.kill()).await;
}

#[tokio::test]
#[ignore = "uses the Collector; needs PostgreSQL, Prometheus: tests/run --full collector"]
async fn metrics_keep_their_names_through_the_collector() {
    let receiver = Receiver::start().await;
    let directory = tempfile::tempdir().unwrap();
    let [grpc, http, scraped] = [(); 3].map(|()| free_address(None));
    let arguments = [
        &format!("--config={}", monitoring_path("collector.yaml").display()),
        &format!("--set=receivers.otlp.protocols.grpc.endpoint={grpc}"),
        &format!("--set=receivers.otlp.protocols.http.endpoint={http}"),
        &format!("--set=exporters.prometheus.endpoint={scraped}"),
        &format!("--set=exporters.otlp_grpc.endpoint={}", receiver.grpc_address),
        "--set=exporters.otlp_grpc.compression=none",
        "--set=service.telemetry.metrics.level=none",
    ];
    let program = std::env::var("VESTA_TEST_COLLECTOR").unwrap();
    let log = directory.path().join("log");
    let mut collector = start_program("otelcol", Path::new(&program), &arguments, &log);
    collector.wait_for_log("Everything is ready").await;

    // Routers export over gRPC, and connection managers over HTTP.
    let process_options = |name: &str| {
        let (address, protocol) = if name.starts_with("router") { (grpc, "grpc") } else { (http, "http/protobuf") };
        let variables = [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &*format!("http://{address}")),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
            ("OTEL_METRIC_EXPORT_INTERVAL", "1000"),
            ("OTEL_LOGS_EXPORTER", "none"),
            ("OTEL_TRACES_SAMPLER", "always_on"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
        ProcessOptions { environment: variables.into(), ..ProcessOptions::default() }
    };
    let cluster = Cluster::start_with_process_options(
        3,
        &Options::with_overrides(&extension_settings()),
        &postgres::create_database().await,
        process_options,
    )
    .await;
    let exported = Prometheus::start_scraping([scraped]).await;
    let direct = Prometheus::start_scraping(cluster.nodes().map(|it| it.http_address)).await;
    check_queries(&cluster, &exported).await;

    let names = async |prometheus: &Prometheus| -> BTreeSet<String> {
        let all: BTreeSet<String> =
            serde_json::from_value(prometheus.call_api("label/__name__/values", "").await).unwrap();
        all.into_iter().filter(|name| !name.starts_with("ALERTS") && name != "target_info").collect()
    };
    assert_eq!(names(&exported).await, names(&direct).await);
    wait_until("a forwarded span", async || receiver.received_telemetry().spans.iter().any(|it| it.name == "deliver"))
        .await;
}
