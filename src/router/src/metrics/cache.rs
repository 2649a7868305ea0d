//! The metrics of the shard leaders' caches of offline accounts.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Default)]
pub(crate) struct CacheMetrics {
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
    pub(crate) evictions: Counter,
    pub(crate) used_bytes: Gauge,
    pub(crate) limit_bytes: Gauge,
}

pub(crate) static CACHE_METRICS: LazyLock<CacheMetrics> = LazyLock::new(CacheMetrics::default);

pub(super) fn register(registry: &mut Registry) {
    let registry = registry.sub_registry_with_prefix("vesta_router_cache");
    registry.register("hits", "Times that an event found an offline account in the cache", CACHE_METRICS.hits.clone());
    registry.register(
        "misses",
        "Times that an event loaded an offline account from the database",
        CACHE_METRICS.misses.clone(),
    );
    registry.register(
        "evictions",
        "Offline accounts dropped because the cache was full",
        CACHE_METRICS.evictions.clone(),
    );
    registry.register(
        "size_bytes",
        "Estimated memory use of the cached offline accounts",
        CACHE_METRICS.used_bytes.clone(),
    );
    registry.register("limit_bytes", "The value of storage.cache_size", CACHE_METRICS.limit_bytes.clone());
}
