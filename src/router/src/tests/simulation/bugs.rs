//! Bugs that are planted deliberately, to check that the simulation can find them (`VESTA_SIMULATION_BUG=NoFence` with
//! any seeds). Product code is unchanged: the simulated environment misbehaves as if that code had the bug.

use vesta_engine::testing::Bug as StoreBug;

use crate::tests::test_cluster::TestCluster;

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InjectedBug {
    /// Messages are acknowledged before they are durable.
    HastyAcknowledgement,
    /// Deposed leaders keep writing.
    NoFence,
    /// New leaders do not deduplicate retransmissions.
    NoDeduplication,
    /// A session's frames are accepted even from a stream that a resumption has replaced (an old epoch).
    EpochNotChecked,
    /// Votes are answered before they are durable.
    VoteNotSynced,
    /// A router that has lost its disk comes back under the same Raft id.
    IdReused,
}

impl InjectedBug {
    pub(super) const ALL: [InjectedBug; 6] = [
        InjectedBug::HastyAcknowledgement,
        InjectedBug::NoFence,
        InjectedBug::NoDeduplication,
        InjectedBug::EpochNotChecked,
        InjectedBug::VoteNotSynced,
        InjectedBug::IdReused,
    ];

    pub(super) fn from_name(name: &str) -> Self {
        let found = Self::ALL.into_iter().find(|bug| format!("{bug:?}") == name);
        found.unwrap_or_else(|| panic!("{name} is none of {:?}", Self::ALL))
    }

    pub(super) fn inject(self, cluster: &TestCluster) {
        match self {
            InjectedBug::HastyAcknowledgement => cluster.store.plant_bug(StoreBug::Hasty),
            InjectedBug::NoFence => cluster.store.plant_bug(StoreBug::Unfenced),
            InjectedBug::NoDeduplication => cluster.store.plant_bug(StoreBug::Markless),
            InjectedBug::EpochNotChecked => drop(cluster.network.epoch_rewriter.set(Default::default())),
            InjectedBug::VoteNotSynced => {
                cluster.permanent_routers().iter().for_each(|name| cluster.disk(name).forget_votes())
            }
            InjectedBug::IdReused => {
                cluster.permanent_routers().iter().for_each(|name| cluster.disk(name).forget_logs())
            }
        }
    }
}
