//! The metrics of the shard leaders' caches of offline accounts.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::set::metric_set;

metric_set! {
    pub(crate) struct CacheMetrics {
        /// Times that an event found an offline account in the cache.
        pub(crate) hits: Counter = "hits",
        /// Times that an event loaded an offline account from the database.
        pub(crate) misses: Counter = "misses",
        /// Offline accounts dropped because the cache was full.
        pub(crate) evictions: Counter = "evictions",
        /// Estimated memory use of the cached offline accounts.
        pub(crate) used_bytes: Gauge = "size_bytes",
        /// The value of storage.cache_size.
        pub(crate) limit_bytes: Gauge = "limit_bytes",
    }
}

pub(crate) static CACHE_METRICS: LazyLock<CacheMetrics> = LazyLock::new(CacheMetrics::default);
