//! Counters of the gRPC batches that this process sends to other nodes.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;

#[derive(Default)]
struct SentCounters {
    batches: Counter,
    frames: Counter,
    bytes: Counter,
}

static SENT_COUNTERS: LazyLock<SentCounters> = LazyLock::new(SentCounters::default);

/// Adds the counters to a registry.
pub fn register(registry: &mut Registry) {
    let registry = registry.sub_registry_with_prefix("vesta_link_sent");
    registry.register("batches", "gRPC messages sent to other nodes", SENT_COUNTERS.batches.clone());
    registry.register("frames", "Frames in the gRPC messages sent to other nodes", SENT_COUNTERS.frames.clone());
    registry.register("bytes", "Size of the frames sent to other nodes", SENT_COUNTERS.bytes.clone());
}

pub(crate) fn record_sent_batch(frames: usize, bytes: usize) {
    SENT_COUNTERS.batches.inc();
    SENT_COUNTERS.frames.inc_by(frames as u64);
    SENT_COUNTERS.bytes.inc_by(bytes as u64);
}
