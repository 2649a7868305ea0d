//! Periodically exports the metrics of `/metrics` as OTLP data points.
//!
//! The registry is read through prometheus-client's own data model, so names, labels and values match `/metrics` by construction. Counters
//! and histograms are cumulative since the exporter started, so the next export makes up for a missed one.

use std::sync::Arc;
use std::time::Duration;

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Exemplar, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, ResourceMetrics,
    ScopeMetrics, Sum, exemplar, number_data_point,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use prometheus_client::encoding::prometheus_protobuf::encode;
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model as prometheus;
use prometheus_client::registry::Registry;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::signal::SignalExportState;
use super::transport::Connection;
use crate::clock;

/// The OTLP metrics exporter.
pub(super) struct MetricsExporter {
    connection: Connection,
    resource: ResourceAttributesWithSchema,
    registry: Arc<Registry>,
    signal: Arc<SignalExportState>,
    /// The start time of cumulative counts, in nanoseconds since the Unix epoch.
    start_unix_nanos: u64,
}

/// The start and end time of all points in one export, in nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
struct Interval {
    start_unix_nanos: u64,
    end_unix_nanos: u64,
}

impl MetricsExporter {
    pub(super) fn new(
        connection: Connection,
        resource: &opentelemetry_sdk::Resource,
        registry: Arc<Registry>,
        signal: Arc<SignalExportState>,
    ) -> Self {
        Self { connection, resource: resource.into(), registry, signal, start_unix_nanos: now_unix_nanos() }
    }

    /// Exports immediately, then every `interval`, and once more when `stop` is cancelled.
    pub(super) async fn run(self, interval: Duration, stop: CancellationToken) {
        let mut timer = tokio::time::interval(interval);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_last = tokio::select! {
                _ = timer.tick() => false,
                () = stop.cancelled() => true,
            };
            self.send().await;
            if is_last {
                return;
            }
        }
    }

    async fn send(&self) {
        // Only a metric's own encoder can fail, in which case `/metrics` fails too.
        let Ok(families) = encode(&self.registry) else {
            return self.signal.record_outcome(0, Some("cannot encode the metrics"));
        };
        let points = families.iter().map(|family| family.metric.len()).sum();
        let interval = Interval { start_unix_nanos: self.start_unix_nanos, end_unix_nanos: now_unix_nanos() };
        let metrics = families.into_iter().map(|family| convert_family(family, interval)).collect();
        let sent = self.connection.export_metrics(self.build_request(metrics)).await;
        self.signal.record_outcome(points, sent.err());
    }

    fn build_request(&self, metrics: Vec<Metric>) -> ExportMetricsServiceRequest {
        let scope = InstrumentationScope {
            name: "vesta".into(),
            version: env!("CARGO_PKG_VERSION").into(),
            ..InstrumentationScope::default()
        };
        let resource = Resource { attributes: self.resource.attributes.0.clone(), ..Resource::default() };
        let scope_metrics = vec![ScopeMetrics { scope: Some(scope), metrics, schema_url: String::new() }];
        let schema_url = self.resource.schema_url.clone().unwrap_or_default();
        let resource_metrics = vec![ResourceMetrics { resource: Some(resource), scope_metrics, schema_url }];
        ExportMetricsServiceRequest { resource_metrics }
    }
}

/// Converts a metric with all its label sets. Counters become monotonic sums, and types without an OTLP equivalent become gauges.
fn convert_family(family: prometheus::MetricFamily, interval: Interval) -> Metric {
    let temporality = AggregationTemporality::Cumulative.into();
    let kind = family.r#type();
    let metrics = family.metric.into_iter();
    let data = match kind {
        prometheus::MetricType::Histogram => Data::Histogram(Histogram {
            data_points: metrics.filter_map(|metric| histogram_point(metric, interval)).collect(),
            aggregation_temporality: temporality,
        }),
        prometheus::MetricType::Counter => Data::Sum(Sum {
            data_points: metrics.filter_map(|metric| number_point(metric, interval)).collect(),
            aggregation_temporality: temporality,
            is_monotonic: true,
        }),
        _ => Data::Gauge(Gauge { data_points: metrics.filter_map(|metric| number_point(metric, interval)).collect() }),
    };
    Metric {
        unit: unit_of(&family.name).into(),
        name: family.name,
        description: family.help,
        metadata: Vec::new(),
        data: Some(data),
    }
}

fn number_point(metric: prometheus::Metric, interval: Interval) -> Option<NumberDataPoint> {
    let counter = metric.counter.map(|counter| counter.value);
    let gauge = metric.gauge.map(|gauge| gauge.value);
    let value = counter.or(gauge).or(metric.untyped.map(|untyped| untyped.value))?;
    Some(NumberDataPoint {
        attributes: labels_to_attributes(metric.label),
        start_time_unix_nano: interval.start_unix_nanos,
        time_unix_nano: interval.end_unix_nanos,
        value: Some(number_data_point::Value::AsDouble(value)),
        ..NumberDataPoint::default()
    })
}

/// Converts a histogram. Prometheus buckets are cumulative and may end with an unbounded one. OTLP buckets are not cumulative, and the
/// unbounded one is implied.
fn histogram_point(metric: prometheus::Metric, interval: Interval) -> Option<HistogramDataPoint> {
    let histogram = metric.histogram?;
    let (mut explicit_bounds, mut bucket_counts, mut previous_count) = (Vec::new(), Vec::new(), 0);
    for bucket in histogram.bucket.iter().filter(|bucket| bucket.upper_bound < f64::MAX) {
        explicit_bounds.push(bucket.upper_bound);
        bucket_counts.push(bucket.cumulative_count.saturating_sub(previous_count));
        previous_count = bucket.cumulative_count;
    }
    bucket_counts.push(histogram.sample_count.saturating_sub(previous_count));
    Some(HistogramDataPoint {
        attributes: labels_to_attributes(metric.label),
        start_time_unix_nano: interval.start_unix_nanos,
        time_unix_nano: interval.end_unix_nanos,
        count: histogram.sample_count,
        sum: Some(histogram.sample_sum),
        bucket_counts,
        explicit_bounds,
        exemplars: histogram.bucket.iter().filter_map(|bucket| convert_exemplar(bucket.exemplar.as_ref()?)).collect(),
        ..HistogramDataPoint::default()
    })
}

fn labels_to_attributes(labels: Vec<prometheus::LabelPair>) -> Vec<KeyValue> {
    let attribute = |label: prometheus::LabelPair| KeyValue {
        key: label.name,
        value: Some(AnyValue { value: Some(any_value::Value::StringValue(label.value)) }),
        ..KeyValue::default()
    };
    labels.into_iter().map(attribute).collect()
}

/// The UCUM unit that a metric's name ends with.
fn unit_of(name: &str) -> &'static str {
    match name.trim_end_matches("_total").rsplit('_').next() {
        Some("seconds") => "s",
        Some("bytes") => "By",
        Some("ratio") => "1",
        _ => "",
    }
}

fn convert_exemplar(exemplar: &prometheus::Exemplar) -> Option<Exemplar> {
    let trace_id = exemplar.label.iter().find(|label| label.name == "trace_id")?;
    let time = exemplar.timestamp?;
    Some(Exemplar {
        trace_id: u128::from_str_radix(&trace_id.value, 16).ok()?.to_be_bytes().into(),
        time_unix_nano: time.seconds as u64 * 1_000_000_000 + time.nanos as u64,
        value: Some(exemplar::Value::AsDouble(exemplar.value)),
        ..Exemplar::default()
    })
}

fn now_unix_nanos() -> u64 {
    clock::now().0 * 1_000_000
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::{EncodeLabelSet, text};
    use prometheus_client::metrics::counter::Counter;
    use prometheus_client::metrics::family::Family;
    use prometheus_client::metrics::gauge;
    use prometheus_client::metrics::histogram;
    use prometheus_client::registry::Unit;

    use super::*;

    const INTERVAL: Interval = Interval { start_unix_nanos: 1, end_unix_nanos: 2 };

    #[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
    struct ReasonLabel {
        reason: &'static str,
    }

    fn registry() -> Registry {
        let mut registry = Registry::with_prefix("vesta");
        let refused = Family::<ReasonLabel, Counter>::default();
        refused.get_or_create(&ReasonLabel { reason: "a \"full\" queue\n" }).inc_by(3);
        registry.register("refused", "Events refused", refused);
        let sessions: gauge::Gauge = gauge::Gauge::default();
        sessions.set(-2);
        registry.register("sessions", "Sessions", sessions);
        let durations = histogram::Histogram::new([0.5, 1.0]);
        [0.1, 0.2, 0.7, 9.0].into_iter().for_each(|seconds| durations.observe(seconds));
        registry.register_with_unit("took", "Time taken", Unit::Seconds, durations);
        registry
    }

    fn metrics() -> Vec<Metric> {
        encode(&registry()).expect("encoded").into_iter().map(|family| convert_family(family, INTERVAL)).collect()
    }

    fn number_data_point_with(attributes: Vec<KeyValue>, value: f64) -> NumberDataPoint {
        NumberDataPoint {
            attributes,
            start_time_unix_nano: 1,
            time_unix_nano: 2,
            value: Some(number_data_point::Value::AsDouble(value)),
            ..NumberDataPoint::default()
        }
    }

    #[test]
    fn exported_metric_names_match_the_prometheus_scrape() {
        let mut scraped = String::new();
        text::encode(&mut scraped, &registry()).expect("encoded");
        let names: Vec<_> = metrics().into_iter().map(|metric| metric.name).collect();
        assert_eq!(names, ["vesta_refused_total", "vesta_sessions", "vesta_took_seconds"]);
        for name in names {
            assert!(scraped.lines().any(|line| line.starts_with(&name)), "{name} in {scraped}");
        }
    }

    #[test]
    fn a_counter_is_a_cumulative_sum_with_its_labels() {
        let value = AnyValue { value: Some(any_value::Value::StringValue("a \"full\" queue\n".into())) };
        let label = KeyValue { key: "reason".into(), value: Some(value), ..KeyValue::default() };
        let expected = Sum {
            data_points: vec![number_data_point_with(vec![label], 3.0)],
            aggregation_temporality: AggregationTemporality::Cumulative.into(),
            is_monotonic: true,
        };
        assert_eq!(metrics()[0].data, Some(Data::Sum(expected)));
    }

    #[test]
    fn a_gauge_stays_a_gauge() {
        let expected = Gauge { data_points: vec![number_data_point_with(Vec::new(), -2.0)] };
        assert_eq!(metrics()[1].data, Some(Data::Gauge(expected)));
    }

    #[test]
    fn exported_histogram_buckets_are_not_cumulative() {
        let point = HistogramDataPoint {
            start_time_unix_nano: 1,
            time_unix_nano: 2,
            count: 4,
            sum: Some(10.0),
            bucket_counts: vec![2, 1, 1],
            explicit_bounds: vec![0.5, 1.0],
            ..HistogramDataPoint::default()
        };
        let expected =
            Histogram { data_points: vec![point], aggregation_temporality: AggregationTemporality::Cumulative.into() };
        let metric = &metrics()[2];
        assert_eq!((metric.unit.as_str(), &metric.data), ("s", &Some(Data::Histogram(expected))));
    }
}
