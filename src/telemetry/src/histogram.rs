//! Histograms whose exemplars link to traces.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::exemplar::HistogramWithExemplars;
use prometheus_client::metrics::{MetricType, TypedMetric};

use crate::{Trace, now_unix_micros, tracer};

const DURATION_BUCKETS: [f64; 16] =
    [0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];
const COUNT_BUCKETS: [f64; 10] = [1.0, 2.0, 5.0, 10.0, 25.0, 100.0, 250.0, 1_000.0, 2_500.0, 10_000.0];

/// A histogram, by default of durations in seconds. Clones share its buckets.
#[derive(Clone, Debug)]
pub struct Histogram(HistogramWithExemplars<[(&'static str, String); 1]>);

impl Default for Histogram {
    fn default() -> Self {
        Self(HistogramWithExemplars::new(DURATION_BUCKETS.into_iter()))
    }
}

impl Histogram {
    /// A histogram of counts, such as the recipients of a stanza.
    pub fn with_count_buckets() -> Self {
        Self(HistogramWithExemplars::new(COUNT_BUCKETS.into_iter()))
    }

    /// Records a count.
    pub fn observe_count(&self, count: usize) {
        self.0.observe(count as f64, None, None);
    }

    /// Records a duration.
    pub fn observe(&self, duration: Duration) {
        self.0.observe(duration.as_secs_f64(), None, None);
    }

    /// Records `age`, the time since `trace` began. If the trace is exported, it becomes its bucket's exemplar.
    pub fn observe_trace(&self, age: Duration, trace: Trace) {
        let is_exemplar = tracer().is_some_and(|tracer| tracer.is_exemplar(trace, age));
        if !is_exemplar {
            return self.observe(age);
        }
        let label = [("trace_id", format!("{:032x}", trace.trace_id()))];
        let now = UNIX_EPOCH + Duration::from_micros(now_unix_micros());
        self.0.observe(age.as_secs_f64(), Some(label), Some(now));
    }
}

impl TypedMetric for Histogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for Histogram {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        self.0.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}
