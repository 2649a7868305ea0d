//! The use of each limited resource, as a share of its limit. The metrics and the console show the same values.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::Family;

const RESOURCES: [&str; 9] = [
    "cpu",
    "memory",
    "files",
    "connections",
    "autoscaler_cpu",
    "autoscaler_connections",
    "database_connections",
    "database_reads",
    "database_writes",
];
/// The weight of a new sample in the moving average.
const SAMPLE_WEIGHT: f64 = 0.2;

crate::label_set! {
    struct ResourceLabel { resource: &'static str = RESOURCES }
}

static GAUGES: LazyLock<Family<ResourceLabel, Gauge<f64, AtomicU64>>> = LazyLock::new(Family::default);
static AVERAGES: Mutex<BTreeMap<&'static str, f64>> = Mutex::new(BTreeMap::new());

/// Adds a sample to a resource's moving average. A limit of 0 means that the resource does not apply.
pub fn record(resource: &'static str, used: f64, limit: f64) {
    debug_assert!(RESOURCES.contains(&resource));
    let share = used / limit;
    let mut averages = AVERAGES.lock();
    if share.is_finite() {
        let average = averages.entry(resource).or_insert(share);
        *average += (share - *average) * SAMPLE_WEIGHT;
        GAUGES.get_or_create(&ResourceLabel { resource }).set(*average);
    } else if averages.remove(resource).is_some() {
        GAUGES.get_or_create(&ResourceLabel { resource }).set(0.0);
    }
}

/// The use of each resource that has samples, in percent.
pub fn percentages() -> BTreeMap<String, u32> {
    AVERAGES.lock().iter().map(|(resource, share)| (resource.to_string(), (share * 100.0).round() as u32)).collect()
}

/// Adds the metric to a registry.
pub fn register(registry: &mut Registry) {
    let help = "Use of a resource as a share of its limit, or 0 if it does not apply to this process. \
        The limit of autoscaler_cpu and autoscaler_connections is the target of the autoscaler";
    registry.register("vesta_capacity_utilization_ratio", help, GAUGES.clone());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_averaged_and_need_a_limit() {
        record("cpu", 1.0, 2.0);
        record("cpu", 2.0, 2.0);
        record("autoscaler_cpu", 1.0, 0.0);
        record("autoscaler_connections", 1.0, 2.0);
        record("autoscaler_connections", 1.0, 0.0);
        assert_eq!(percentages(), BTreeMap::from([("cpu".to_owned(), 60)]));
    }
}
