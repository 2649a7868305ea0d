//! Tests the OTLP export end to end, against an in-process receiver and against an unavailable one.

use std::io::Write;
use std::sync::{Arc, Mutex, MutexGuard};

use opentelemetry_proto::tonic::collector::logs::v1::logs_service_server::{LogsService, LogsServiceServer};
use opentelemetry_proto::tonic::collector::logs::v1::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use opentelemetry_proto::tonic::collector::metrics::v1::metrics_service_server::{
    MetricsService, MetricsServiceServer,
};
use opentelemetry_proto::tonic::collector::metrics::v1::{ExportMetricsServiceRequest, ExportMetricsServiceResponse};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::logs::v1::LogRecord;
use opentelemetry_proto::tonic::metrics::v1::Metric;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::Span;
use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use tokio::net::TcpSocket;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

use super::*;

/// A log writer that captures the output for a test to inspect.
#[derive(Clone, Default)]
pub(super) struct CapturedLog(Arc<Mutex<Vec<u8>>>);

impl CapturedLog {
    /// Returns the captured log output.
    pub(super) fn text(&self) -> String {
        String::from_utf8(self.0.lock().expect("no writer has panicked").clone()).expect("text")
    }
}

impl Write for CapturedLog {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("no writer has panicked").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for CapturedLog {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

/// An OTLP receiver that records the data it receives.
#[derive(Clone, Default)]
pub(super) struct TestReceiver(Arc<Mutex<ReceivedTelemetry>>);

/// The data that a [`TestReceiver`] has received.
#[derive(Default)]
pub(super) struct ReceivedTelemetry {
    pub(super) resources: Vec<Resource>,
    pub(super) logs: Vec<LogRecord>,
    pub(super) spans: Vec<Span>,
    pub(super) metrics: Vec<Metric>,
    /// The header `x-api-key` of each request.
    api_keys: Vec<Option<String>>,
}

impl ReceivedTelemetry {
    fn record_api_key<T>(&mut self, request: &Request<T>) {
        let key = request.metadata().get("x-api-key").and_then(|key| key.to_str().ok());
        self.api_keys.push(key.map(str::to_owned));
    }
}

impl TestReceiver {
    /// Starts a receiver that stops when the guard is dropped.
    pub(super) fn start(port: ReservedPort) -> (Self, DropGuard) {
        let listener = port.0.listen(16).expect("listening");
        let sink = Self::default();
        let stop = CancellationToken::new();
        let serving = Server::builder()
            .add_service(LogsServiceServer::new(sink.clone()))
            .add_service(TraceServiceServer::new(sink.clone()))
            .add_service(MetricsServiceServer::new(sink.clone()))
            .serve_with_incoming_shutdown(TcpIncoming::from(listener), stop.clone().cancelled_owned());
        TaskTracker::new().spawn(serving);
        (sink, stop.drop_guard())
    }

    pub(super) fn received(&self) -> MutexGuard<'_, ReceivedTelemetry> {
        self.0.lock().expect("no receiver has panicked")
    }
}

/// A reserved port that refuses connections until the test listens on it.
pub(super) struct ReservedPort(TcpSocket);

impl ReservedPort {
    pub(super) fn new() -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
        Self(socket)
    }

    /// The address in the form that `telemetry.otlp` takes.
    pub(super) fn address(&self) -> String {
        format!("http://{}", self.0.local_addr().expect("bound"))
    }
}

#[tonic::async_trait]
impl LogsService for TestReceiver {
    async fn export(
        &self,
        request: Request<ExportLogsServiceRequest>,
    ) -> Result<Response<ExportLogsServiceResponse>, Status> {
        let mut received = self.received();
        received.record_api_key(&request);
        for batch in request.into_inner().resource_logs {
            received.resources.extend(batch.resource);
            received.logs.extend(batch.scope_logs.into_iter().flat_map(|scope| scope.log_records));
        }
        Ok(Response::new(Default::default()))
    }
}

#[tonic::async_trait]
impl TraceService for TestReceiver {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut received = self.received();
        received.record_api_key(&request);
        for batch in request.into_inner().resource_spans {
            received.resources.extend(batch.resource);
            received.spans.extend(batch.scope_spans.into_iter().flat_map(|scope| scope.spans));
        }
        Ok(Response::new(Default::default()))
    }
}

#[tonic::async_trait]
impl MetricsService for TestReceiver {
    async fn export(
        &self,
        request: Request<ExportMetricsServiceRequest>,
    ) -> Result<Response<ExportMetricsServiceResponse>, Status> {
        let mut received = self.received();
        received.record_api_key(&request);
        for batch in request.into_inner().resource_metrics {
            received.resources.extend(batch.resource);
            received.metrics.extend(batch.scope_metrics.into_iter().flat_map(|scope| scope.metrics));
        }
        Ok(Response::new(Default::default()))
    }
}

/// The default settings, plus a receiver and its API key.
pub(super) fn settings(receiver: &str) -> Settings {
    let mut settings = Settings { name: Some("router-7".into()), ..Settings::default() };
    settings.telemetry.otlp = Some(receiver.into());
    settings.telemetry.headers = toml::from_str("x-api-key = 's3cret'").expect("headers");
    settings.telemetry.log = "info".into();
    settings
}

/// Builds telemetry that writes nothing to stderr, and records a span and some events from the server and its
/// libraries.
fn telemetry_with_sample_events(receiver: &str, metrics: &ExportMetrics) -> Telemetry {
    let settings = settings(receiver);
    let export = ExportSettings::resolve(&settings.telemetry, []).expect("a valid address");
    let (dispatch, telemetry) =
        build(&settings, &export, Roles::SessionRouter, std::io::sink, false, metrics).expect("telemetry");
    tracing::dispatcher::with_default(&dispatch, || {
        let _span_guard = tracing::info_span!("take over a shard", shard = 3).entered();
        tracing::info!(shard = 3, "leads");
        tracing::info!(target: "h2::client", "an event from the exporter's connection");
        let _library = tracing::info_span!(target: "openraft::core", "a library's span").entered();
    });
    telemetry
}

fn attribute<'a>(attributes: &'a [KeyValue], key: &str) -> Option<&'a any_value::Value> {
    let found = attributes.iter().find(|attribute| attribute.key == key)?;
    found.value.as_ref()?.value.as_ref()
}

/// The export metrics as a scrape returns them.
pub(super) fn scrape(metrics: &ExportMetrics) -> String {
    let mut registry = Registry::default();
    let mut scraped = String::new();
    metrics.register(&mut registry);
    text::encode(&mut scraped, &registry).expect("encoded");
    scraped
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_gets_logs_spans_and_metrics() {
    let port = ReservedPort::new();
    let address = port.address();
    let (sink, _running) = TestReceiver::start(port);
    let metrics = ExportMetrics::default();
    let mut registry = Registry::default();
    let bound: Counter = Counter::default();
    bound.inc_by(5);
    registry.register("sessions_bound", "Sessions bound", bound);

    telemetry_with_sample_events(&address, &metrics).with_metrics(Arc::new(registry)).end().await;

    let received = sink.received();
    assert!(received.api_keys.len() >= 3 && received.api_keys.iter().all(|key| key.as_deref() == Some("s3cret")));
    let string = |text: &str| any_value::Value::StringValue(text.into());
    for resource in &received.resources {
        assert_eq!(attribute(&resource.attributes, "service.name"), Some(&string("vesta-session-router")));
        assert_eq!(attribute(&resource.attributes, "service.version"), Some(&string(env!("CARGO_PKG_VERSION"))));
        assert_eq!(attribute(&resource.attributes, "service.instance.id"), Some(&string("router-7")));
    }
    let [span] = &received.spans[..] else { panic!("{:?}", received.spans) };
    assert_eq!(span.name, "take over a shard");
    assert_eq!(attribute(&span.attributes, "shard"), Some(&any_value::Value::IntValue(3)));
    let [log] = &received.logs[..] else { panic!("{:?}", received.logs) };
    assert_eq!(log.body.as_ref().and_then(|body| body.value.as_ref()), Some(&string("leads")));
    assert_eq!(log.severity_text, "INFO");
    assert_eq!(attribute(&log.attributes, "shard"), Some(&any_value::Value::IntValue(3)));
    assert_eq!((&log.trace_id, &log.span_id), (&span.trace_id, &span.span_id));
    let last = received.metrics.last().expect("metrics were sent");
    assert_eq!(last.name, "sessions_bound_total");
    let counts = scrape(&metrics);
    assert!(counts.contains("vesta_telemetry_exported_total{signal=\"traces\"} 1"), "{counts}");
    assert!(counts.contains("vesta_telemetry_exported_total{signal=\"logs\"} 1"), "{counts}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_collector_does_not_block_shutdown() {
    let port = ReservedPort::new();
    let metrics = ExportMetrics::default();
    telemetry_with_sample_events(&port.address(), &metrics).with_metrics(Arc::new(Registry::default())).end().await;
    let counts = scrape(&metrics);
    assert!(counts.contains("vesta_telemetry_dropped_total{signal=\"logs\"} 1"), "{counts}");
    assert!(counts.contains("vesta_telemetry_dropped_total{signal=\"traces\"} 1"), "{counts}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unresponsive_collector_does_not_block_shutdown() {
    let port = ReservedPort::new();
    let address = port.address();
    // The kernel accepts connections, but nothing answers.
    let _unresponsive_listener = port.0.listen(16).expect("listening");
    let telemetry = telemetry_with_sample_events(&address, &ExportMetrics::default());
    let otlp = telemetry.with_metrics(Arc::new(Registry::default())).otlp.expect("a receiver is set");
    otlp.shutdown(Duration::from_millis(50)).await;
}

#[test]
fn spans_are_disabled_without_a_receiver() {
    let settings = Settings::default();
    let export = ExportSettings::resolve(&settings.telemetry, []).unwrap();
    let (dispatch, _) = build(&settings, &export, Roles::All, std::io::sink, false, &ExportMetrics::default()).unwrap();
    let span = tracing::info_span!("a span");
    assert!(dispatch.register_callsite(span.metadata().unwrap()).is_never());
}
