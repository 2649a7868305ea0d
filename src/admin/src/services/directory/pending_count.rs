//! Sums the hosts' removals that wait for confirmation into one metric.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use vesta_identity::metrics::set_pending_removals;

use super::state::Report;

/// Only hosts with a pending removal have an entry.
static COUNTS_BY_HOST: Mutex<BTreeMap<String, usize>> = Mutex::new(BTreeMap::new());

/// Replaces a host's count with that of its latest report.
pub(super) fn record(host: &str, report: &Report) {
    let mut counts = COUNTS_BY_HOST.lock();
    match &report.pending_removal {
        Some(removal) => counts.insert(host.to_owned(), removal.count()),
        None => counts.remove(host),
    };
    set_pending_removals(counts.values().sum());
}

/// Forgets all hosts but these.
pub(super) fn retain(hosts: &[String]) {
    let mut counts = COUNTS_BY_HOST.lock();
    counts.retain(|host, _| hosts.contains(host));
    set_pending_removals(counts.values().sum());
}
