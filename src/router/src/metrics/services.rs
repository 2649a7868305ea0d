//! The gauges of each service's entities and records, whose number of series is bounded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::{DomainKind, RouteTable};

use super::RouterMetrics;

/// With up to this many virtual hosts, a metric has a series for each domain. With more, it has series for this many of
/// the domains.
pub const LABELLED_DOMAINS_MAX: usize = 100;
/// The label of the sum of all services that have no series of their own. No domain has this name.
const OTHER_SERVICES: &str = "(other)";

/// A service's entities that have records, and those records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServiceCounts {
    pub(crate) entities: usize,
    pub(crate) records: usize,
}

pub(crate) type CountsByService = BTreeMap<String, ServiceCounts>;

/// The labels of the current series.
#[derive(Default)]
pub(crate) struct ServiceSeries(BTreeSet<String>);

impl ServiceSeries {
    /// Replaces all series. `counts` lacks the services without records.
    pub(crate) fn publish(&mut self, metrics: &RouterMetrics, routes: &RouteTable, mut counts: CountsByService) {
        counts.retain(|service, _| routes.is_local(service));
        let has_many_hosts = routes.domains(DomainKind::Host).nth(LABELLED_DOMAINS_MAX).is_some();
        if has_many_hosts {
            counts = keep_largest(counts);
        } else {
            for service in routes.domains(DomainKind::Service) {
                counts.entry(service.to_owned()).or_default();
            }
        }
        for (service, counts) in &counts {
            metrics.set_service_counts(service, counts.entities, counts.records);
        }
        let previous = std::mem::replace(&mut self.0, counts.into_keys().collect());
        for service in previous.difference(&self.0) {
            let label = [("service", service.clone())];
            metrics.health_gauges.entities.remove(&label);
            metrics.health_gauges.records.remove(&label);
        }
    }
}

/// Keeps the services with the most records, and sums the others.
fn keep_largest(counts: CountsByService) -> CountsByService {
    let mut services = Vec::from_iter(counts);
    services.sort_by_key(|(_, counts)| Reverse(counts.records));
    let mut others = ServiceCounts::default();
    for (_, counts) in services.drain(LABELLED_DOMAINS_MAX.min(services.len())..) {
        others.entities += counts.entities;
        others.records += counts.records;
    }
    services.push((OTHER_SERVICES.to_owned(), others));
    services.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smallest_services_are_summed() {
        let service = |records: usize| (format!("rooms.{records}.example"), ServiceCounts { entities: 1, records });
        let kept = keep_largest((1..=LABELLED_DOMAINS_MAX + 3).map(service).collect());
        assert_eq!(kept.len(), LABELLED_DOMAINS_MAX + 1);
        assert_eq!(kept[OTHER_SERVICES], ServiceCounts { entities: 3, records: 6 });
    }
}
