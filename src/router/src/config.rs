//! What a router is told when it starts.

use std::path::PathBuf;
use std::time::Duration;

/// A router's configuration.
#[derive(Clone, Debug)]
pub struct RouterConfig {
    /// Its name, unique among the routers.
    pub name: String,
    /// Where other nodes reach it: `host:port`. Empty in a cluster of one process.
    pub address: String,
    /// Where the other routers are found: `host:port` of any of them, or a name that stands for all. Empty: this process is the whole
    /// cluster.
    pub join: Vec<String>,
    /// Where it stands: a shard's voters are spread over zones. Empty: anywhere.
    pub zone: String,
    /// How many shards the cluster gets when it is founded; afterwards what it was founded with counts.
    pub shards: u32,
    /// Where Raft keeps its log.
    pub log: LogPlace,
    /// How long a connection manager may be away before its sessions end.
    pub manager_grace: Duration,
    /// How long a session with [`Slot::HIBERNATES`](vesta_engine::Slot::HIBERNATES) may stay detached.
    pub hibernation_timeout: Duration,
    /// How long a shard may be without a leader before it begins anew.
    pub reopen_after: Duration,
}

impl RouterConfig {
    /// Whether this process is the whole cluster.
    pub fn is_alone(&self) -> bool {
        self.join.is_empty()
    }
}

/// Where Raft keeps its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogPlace {
    /// In memory: for a cluster of one process, whose sessions end with it anyway.
    Memory,
    /// In this directory, fsynced.
    Disk(PathBuf),
}
