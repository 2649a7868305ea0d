//! The labels that Prometheus adds when it scrapes a pod. Pushed metrics get them too, so that the same alerts and
//! dashboards select both.

use opentelemetry::Key;
use opentelemetry_sdk::Resource;
use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::{LabelPair, MetricFamily};

/// Each label, and the resource attributes that provide its value, in order of preference.
const SOURCES: [(&str, &[&str]); 2] =
    [("namespace", &["k8s.namespace.name", "service.namespace"]), ("pod", &["k8s.pod.name"])];

pub(super) struct TargetLabels(Vec<LabelPair>);

impl TargetLabels {
    pub(super) fn of(resource: &Resource) -> Self {
        let labels = SOURCES.into_iter().filter_map(|(name, attributes)| {
            let value = attributes.iter().find_map(|attribute| resource.get(&Key::new(*attribute)))?;
            Some(LabelPair { name: name.to_owned(), value: value.to_string() })
        });
        Self(labels.collect())
    }

    /// Adds the labels to every series. A series' own label of the same name stays.
    pub(super) fn add_to(&self, families: &mut [MetricFamily]) {
        for series in families.iter_mut().flat_map(|family| &mut family.metric) {
            for label in &self.0 {
                if series.label.iter().all(|own| own.name != label.name) {
                    series.label.push(label.clone());
                }
            }
        }
    }
}
