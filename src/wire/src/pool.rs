//! Divides the shards among several links between two nodes. Each link has its own connection and tasks, so a node with
//! many threads can use them all. A shard keeps to one link, which keeps its frames in order.

use crate::ShardId;

/// The most links of one kind between two nodes.
pub const POOL_SIZE_MAX: u32 = 16;

#[cfg(feature = "testing")]
thread_local! {
    /// Replaces [`pool_size`] in a test with one thread.
    pub static TEST_POOL_SIZE: std::cell::Cell<Option<u32>> = const { std::cell::Cell::new(None) };
}

/// The number of links that this node needs: one for every two threads. More links would only make a small node's
/// batches smaller.
pub fn pool_size() -> u32 {
    #[cfg(feature = "testing")]
    if let Some(size) = TEST_POOL_SIZE.get() {
        return size;
    }
    let threads = tokio::runtime::Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
    (threads as u32 / 2).clamp(1, POOL_SIZE_MAX)
}

/// A link's place in its pool. The size 0 stands for the only link of a node before version 10.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolSlot {
    /// Link 0 also carries the frames that belong to no shard.
    pub index: u32,
    /// The number of links.
    pub size: u32,
}

impl PoolSlot {
    /// The link for a shard.
    pub fn of(shard: ShardId, size: u32) -> Self {
        Self { index: shard.0 % size.max(1), size }
    }

    /// Whether this link carries the shard's frames.
    pub fn covers(self, shard: ShardId) -> bool {
        self == Self::of(shard, self.size)
    }
}
