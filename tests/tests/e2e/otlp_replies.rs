//! Tests the export of deltas, and what the exporter does when a receiver refuses a batch.

use std::time::{Duration, Instant};

use vesta_tests::deployment::SingleServer;
use vesta_tests::otlp::Receiver;
use vesta_tests::process::{Process, ProcessOptions};

use crate::fixtures::{new_user, start_server, wait_until};

const SESSIONS: &str = "vesta_router_sessions_bound_total{}";

/// Starts a server that exports only metrics, as deltas, five times a second.
async fn start_exporting_deltas(receiver: &Receiver) -> SingleServer {
    let mut server = start_server("").await;
    server.process.terminate().await;
    let variables = [
        ("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", &*format!("http://{}/v1/metrics", receiver.http_address)),
        ("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", "delta"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "1000"),
        ("OTEL_METRIC_EXPORT_INTERVAL", "200"),
    ];
    let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let config = server.directory().join("vesta.toml");
    let data = &server.endpoints.admin_data_directory;
    let arguments = ["serve", "--config", config.to_str().unwrap(), "--data", data.to_str().unwrap()];
    let options = ProcessOptions { environment, ..ProcessOptions::default() };
    server.process = Process::start("vesta", &arguments, &server.directory().join("deltas.log"), &options);
    server.process.wait_for_log("clients can connect").await;
    server
}

fn exported_sessions(receiver: &Receiver) -> f64 {
    receiver.received_telemetry().counts_by_series.get(SESSIONS).map_or(0.0, |deltas| deltas.iter().sum())
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn deltas_add_up_to_the_total_across_an_outage() {
    let receiver = Receiver::start().await;
    let mut server = start_exporting_deltas(&receiver).await;
    new_user(&server.endpoints, "ann", 0).await;
    wait_until("the first session", async || exported_sessions(&receiver) == 1.0).await;

    receiver.refuse_http(503, None);
    new_user(&server.endpoints, "ben", 0).await;
    let refused_before = receiver.received_telemetry().refusal_times.len();
    // By then the exporter has given up a batch with the second session.
    wait_until("retries", async || receiver.received_telemetry().refusal_times.len() > refused_before + 8).await;
    receiver.accept_http();
    server.process.wait_for_log("telemetry export has recovered").await;
    server.process.terminate().await;
    assert_eq!(exported_sessions(&receiver), 2.0);
}

#[tokio::test]
async fn exporter_waits_as_long_as_the_receiver_asks() {
    let receiver = Receiver::start().await;
    receiver.refuse_http(429, Some(2));
    let server = start_exporting_deltas(&receiver).await;
    wait_until("three attempts", async || receiver.received_telemetry().refusal_times.len() >= 3).await;
    let times: Vec<Instant> = receiver.received_telemetry().refusal_times.clone();
    assert!(times.array_windows().all(|[earlier, later]| *later - *earlier >= Duration::from_secs(2)), "{times:?}");
    assert!(server.process.read_log().contains("the receiver answered 429"));
}
