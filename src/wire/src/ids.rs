//! Identifier types shared by connection managers and routers.

use std::fmt;
use std::sync::Arc;

/// A shard: `hash(bare JID) mod shards`. Each shard has its own Raft group. The only other group is `meta`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ShardId(pub u32);

/// A router's Raft id: the index of the entry that admitted it, in the log of the `meta` Raft group. Never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NodeId(pub u64);

/// The Raft term of a shard's leader. It fences a stale leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Term(pub u64);

/// Identifies a bound session. Its shard assigns the number and never reuses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionId {
    /// The shard of the session's account.
    pub shard: ShardId,
    /// A monotonically increasing number, assigned by the shard's replicated state.
    pub number: u64,
}

/// Numbers the streams that carry a session, and increases with each resumption. Only the newest epoch may write
/// (guarantee P6 in `docs/guarantees.md`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Epoch(pub u32);

/// A frame's sequence number within its session and direction. It starts at 1 and has no gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Sequence(pub u64);

/// A client's stream at its connection manager, unique within one run of that process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StreamId(pub u64);

/// Identifies a connection manager by its configured name and a random number chosen at each start. The sessions of an
/// earlier run with the same name end as soon as that run's link to the router ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ManagerName {
    /// The configured name.
    pub name: Arc<str>,
    /// A random number, chosen each time the process starts.
    pub incarnation: u64,
}

impl fmt::Display for ShardId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0)
    }
}

impl fmt::Display for ManagerName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}#{:016x}", self.name, self.incarnation)
    }
}

/// The shard that owns `bare`, a normalized bare JID. The function must never change: 64-bit FNV-1a over the bytes,
/// folded to 32 bits, modulo the number of shards.
pub fn shard_of(bare: &str, shards: u32) -> ShardId {
    const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const FNV_PRIME: u64 = 0x0000_0100_0000_01b3;
    let mut hash = FNV_OFFSET_BASIS;
    for byte in bare.bytes() {
        hash = (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
    }
    let folded = (hash >> 32) as u32 ^ hash as u32;
    ShardId(folded % shards.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_shard_is_deterministic_and_all_shards_are_used() {
        assert_eq!(shard_of("juliet@example.com", 64), shard_of("juliet@example.com", 64));
        let used_shards: std::collections::HashSet<_> =
            (0..1000).map(|n| shard_of(&format!("user{n}@example.com"), 64)).collect();
        assert_eq!(used_shards.len(), 64);
    }
}
