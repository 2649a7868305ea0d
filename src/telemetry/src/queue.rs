//! The depth, utilization and drops of bounded queues, as three metrics with a `queue` label.
//!
//! Depths are sampled on a timer, so that adding to a queue costs nothing extra.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// The metrics of one kind of queue. A process may have many queues of a kind, such as one per session.
#[derive(Debug)]
pub struct Queue {
    name: &'static str,
    description: &'static str,
    item_count: AtomicU64,
    /// The last reported utilization, stored as the bits of an `f64`.
    utilization: AtomicU64,
    dropped_count: AtomicU64,
}

/// A sample of all queues of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct QueueLevel {
    /// The total number of items in the sampled queues.
    pub item_count: usize,
    /// The utilization of the fullest queue, from 0 to 1.
    pub utilization: f64,
}

impl QueueLevel {
    /// The level of a single queue that holds `items` and has the capacity `limit`.
    pub fn new(items: usize, limit: usize) -> Self {
        Self { item_count: items, utilization: items as f64 / limit.max(1) as f64 }
    }

    /// Combines two samples: adds their items, and keeps the higher utilization.
    pub fn merge(self, other: Self) -> Self {
        Self { item_count: self.item_count + other.item_count, utilization: self.utilization.max(other.utilization) }
    }
}

impl FromIterator<QueueLevel> for QueueLevel {
    fn from_iter<I: IntoIterator<Item = QueueLevel>>(levels: I) -> Self {
        levels.into_iter().fold(Self::default(), Self::merge)
    }
}

impl Queue {
    /// Declares a kind of queue. `description` appears in the manual, and says what the queue holds and what happens
    /// when it is full.
    pub const fn new(name: &'static str, description: &'static str) -> Self {
        Self {
            name,
            description,
            item_count: AtomicU64::new(0),
            utilization: AtomicU64::new(0),
            dropped_count: AtomicU64::new(0),
        }
    }

    /// The value of the `queue` label.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The queue's description for the manual.
    pub fn description(&self) -> &'static str {
        self.description
    }

    /// Sets the depth and utilization gauges from a sample.
    pub fn report_level(&self, level: QueueLevel) {
        self.item_count.store(level.item_count as u64, Ordering::Relaxed);
        self.utilization.store(level.utilization.to_bits(), Ordering::Relaxed);
    }

    /// Counts an item that was refused or dropped because the queue was full.
    pub fn record_overflow(&self) {
        self.dropped_count.fetch_add(1, Ordering::Relaxed);
    }
}

/// The queues of a process, as a collector for its registry.
#[derive(Debug)]
pub struct QueueCollector(pub Vec<&'static Queue>);

/// The name, type and help text of a metric.
struct MetricDescriptor {
    name: &'static str,
    kind: MetricType,
    help: &'static str,
}

const ITEMS: MetricDescriptor =
    MetricDescriptor { name: "vesta_queue_items", kind: MetricType::Gauge, help: "Items in all queues of a kind." };
const UTILIZATION: MetricDescriptor = MetricDescriptor {
    name: "vesta_queue_utilization_ratio",
    kind: MetricType::Gauge,
    help: "Fill level of the fullest queue of a kind, from 0 to 1.",
};
const DROPPED: MetricDescriptor = MetricDescriptor {
    name: "vesta_queue_dropped",
    kind: MetricType::Counter,
    help: "Items refused or dropped by a full queue.",
};

impl QueueCollector {
    /// Encodes one metric, with a series for each queue. `read_value` returns the value of a queue's series.
    fn encode_metric<M: EncodeMetric>(
        &self,
        encoder: &mut DescriptorEncoder<'_>,
        metric: MetricDescriptor,
        read_value: impl Fn(&Queue) -> M,
    ) -> fmt::Result {
        let mut family = encoder.encode_descriptor(metric.name, metric.help, None, metric.kind)?;
        for &queue in &self.0 {
            let labels = [("queue", queue.name)];
            read_value(queue).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

impl Collector for QueueCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let load = |value: &AtomicU64| value.load(Ordering::Relaxed);
        self.encode_metric(&mut encoder, ITEMS, |queue| ConstGauge::new(load(&queue.item_count)))?;
        self.encode_metric(&mut encoder, UTILIZATION, |queue| {
            ConstGauge::new(f64::from_bits(load(&queue.utilization)))
        })?;
        self.encode_metric(&mut encoder, DROPPED, |queue| ConstCounter::new(load(&queue.dropped_count)))
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn items_are_summed_and_utilization_is_that_of_the_fullest_queue() {
        static OUTBOX: Queue = Queue::new("outbox", "");
        OUTBOX.report_level(
            [QueueLevel::new(1, 100), QueueLevel::new(50, 100), QueueLevel::new(4, 100)].into_iter().collect(),
        );
        OUTBOX.record_overflow();
        let mut registry = Registry::default();
        let mut text = String::new();
        registry.register_collector(Box::new(QueueCollector(vec![&OUTBOX])));
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let samples: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        let expected = [
            "vesta_queue_items{queue=\"outbox\"} 55",
            "vesta_queue_utilization_ratio{queue=\"outbox\"} 0.5",
            "vesta_queue_dropped_total{queue=\"outbox\"} 1",
        ];
        assert_eq!(samples, expected);
    }
}
