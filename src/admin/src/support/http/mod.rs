//! Serves the health checks and metrics over HTTP.

mod baselines;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::IncomingStream;
use parking_lot::Mutex;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use vesta_telemetry::Reading;

use super::health::Health;
use crate::types::now;

/// When this process began to serve metrics. An earlier process at the same address has no later sample.
static START_UNIX_MILLIS: LazyLock<u64> = LazyLock::new(now);

/// The last scrape on a connection. Prometheus keeps its connection open, so each of its replicas gets each baseline
/// once.
#[derive(Clone)]
struct LastScrape(Arc<Mutex<Reading>>);

impl Connected<IncomingStream<'_, TcpListener>> for LastScrape {
    fn connect_info(_: IncomingStream<'_, TcpListener>) -> Self {
        Self(Arc::new(Mutex::new(Reading::new(*START_UNIX_MILLIS))))
    }
}

/// State shared by the handlers.
#[derive(Clone)]
struct MonitoringState {
    health: Health,
    registry: Arc<Registry>,
}

/// Serves requests until `shutdown` is cancelled.
///
/// # Errors
/// The listener itself fails.
pub async fn serve(
    listener: TcpListener,
    health: Health,
    registry: Arc<Registry>,
    shutdown: CancellationToken,
) -> std::io::Result<()> {
    LazyLock::force(&START_UNIX_MILLIS);
    let routes = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(serve_readiness))
        .route("/metrics", get(serve_metrics))
        .with_state(MonitoringState { health, registry })
        .into_make_service_with_connect_info::<LastScrape>();
    axum::serve(listener, routes).with_graceful_shutdown(shutdown.cancelled_owned()).await
}

async fn serve_readiness(
    State(shared): State<MonitoringState>,
    Query(query): Query<Vec<(String, String)>>,
) -> (StatusCode, String) {
    let checks =
        |key: &str| Vec::from_iter(query.iter().filter(|(name, _)| name == key).map(|(_, check)| check.as_str()));
    let (ready, text) = shared.health.report_requiring(&checks("require"), &checks("exclude"));
    (if ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, text)
}

/// Serves OpenMetrics, which has exemplars, to scrapers that ask for it, and Prometheus' text format to all others.
async fn serve_metrics(
    State(shared): State<MonitoringState>,
    ConnectInfo(last_scrape): ConnectInfo<LastScrape>,
    headers: HeaderMap,
) -> Response {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let mut text = String::new();
    // Formatting into a string fails only if a metric's own encoder does.
    if let Err(error) = encode(&mut text, &shared.registry) {
        tracing::error!(%error, "cannot encode the metrics; report this bug");
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    }
    if !accepted.contains("application/openmetrics-text") {
        return ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], to_text_format(&text))
            .into_response();
    }
    // Only Prometheus gets baselines. Other scrapers may ignore timestamps, or refuse a series that occurs twice.
    let is_prometheus =
        headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Prometheus/"));
    if is_prometheus {
        text = baselines::add_baselines(&text, &mut last_scrape.0.lock(), now());
    }
    ([(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text).into_response()
}

/// Converts OpenMetrics to the text format, which has no exemplars, and names a counter's metadata with its `_total`
/// suffix.
fn to_text_format(open_metrics: &str) -> String {
    let mut text = String::with_capacity(open_metrics.len());
    let mut lines = open_metrics.lines().peekable();
    while let Some(line) = lines.next() {
        // A family begins with `# HELP NAME TEXT`, which its `# TYPE` line follows.
        let counter = lines.peek().and_then(|next| next.strip_prefix("# TYPE ")?.strip_suffix(" counter"));
        match counter {
            Some(name) => {
                let help = line.splitn(4, ' ').nth(3).unwrap_or_default();
                text += &format!("# HELP {name}_total {help}\n# TYPE {name}_total counter");
                lines.next();
            }
            None => text += without_exemplar(line),
        }
        text.push('\n');
    }
    text
}

fn without_exemplar(line: &str) -> &str {
    line.split(" # {").next().unwrap_or(line)
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::counter::Counter;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    async fn get(path: &str, ready: bool) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let mut registry = Registry::default();
        registry.register("stanzas", "Stanzas routed", Counter::<u64>::default());
        let health = Health::default();
        health.set("listeners", move || (!ready).then(|| "closed".into()));
        let stop = CancellationToken::new();
        let client = async {
            let mut stream = TcpStream::connect(address).await.expect("connected");
            let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.expect("sent");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.expect("answered");
            stop.cancel();
            answer
        };
        let (served, answer) = tokio::join!(serve(listener, health, Arc::new(registry), stop.clone()), client);
        served.expect("served");
        answer
    }

    #[tokio::test]
    async fn readyz_returns_a_status_code_and_a_reason() {
        assert!(get("/readyz", true).await.starts_with("HTTP/1.1 200"));
        let answer = get("/readyz", false).await;
        assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("[not yet] listeners"), "{answer}");
        assert!(get("/readyz?verbose&exclude=listeners", false).await.starts_with("HTTP/1.1 200"));
    }

    #[tokio::test]
    async fn liveness_probes_succeed_while_not_ready() {
        assert!(get("/healthz", false).await.starts_with("HTTP/1.1 200"));
        assert!(get("/livez", false).await.starts_with("HTTP/1.1 200"));
    }

    #[tokio::test]
    async fn metrics_default_to_the_text_format() {
        let answer = get("/metrics", true).await;
        assert!(
            answer.contains("# HELP stanzas_total Stanzas routed.\n# TYPE stanzas_total counter\nstanzas_total 0\n"),
            "{answer}"
        );
        assert_eq!(to_text_format("t_bucket{le=\"1.0\"} 2 # {trace_id=\"ab\"} 0.5\n"), "t_bucket{le=\"1.0\"} 2\n");
    }
}
