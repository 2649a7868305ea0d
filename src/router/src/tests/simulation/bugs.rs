//! Bugs that are planted deliberately, to check that the simulation can find them (`VESTA_SIMULATION_BUG=NoFence` with any seeds). Product
//! code is unchanged: the simulated environment misbehaves as if that code had the bug.

use vesta_engine::testing::Bug as StoreBug;

use crate::tests::world::World;

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// Messages are acknowledged before they are durable.
    HastyAcknowledgement,
    /// Deposed leaders keep writing.
    NoFence,
    /// New leaders do not deduplicate retransmissions.
    NoDeduplication,
    /// A session's frames are accepted whatever their epoch.
    EpochNotChecked,
    /// Votes are answered before they are durable.
    VoteNotSynced,
    /// A router that has lost its disk comes back under the same Raft id.
    IdReused,
}

impl Bug {
    pub(super) const ALL: [Bug; 6] = [
        Bug::HastyAcknowledgement,
        Bug::NoFence,
        Bug::NoDeduplication,
        Bug::EpochNotChecked,
        Bug::VoteNotSynced,
        Bug::IdReused,
    ];

    pub(super) fn from_name(name: &str) -> Self {
        let found = Self::ALL.into_iter().find(|bug| format!("{bug:?}") == name);
        found.unwrap_or_else(|| panic!("{name} is none of {:?}", Self::ALL))
    }

    pub(super) fn plant(self, world: &World) {
        match self {
            Bug::HastyAcknowledgement => world.store.plant_bug(StoreBug::Hasty),
            Bug::NoFence => world.store.plant_bug(StoreBug::Unfenced),
            Bug::NoDeduplication => world.store.plant_bug(StoreBug::Markless),
            Bug::EpochNotChecked => drop(world.network.epochs.set(Default::default())),
            Bug::VoteNotSynced => world.permanent_routers().iter().for_each(|name| world.disk(name).forget_votes()),
            Bug::IdReused => world.permanent_routers().iter().for_each(|name| world.disk(name).forget_logs()),
        }
    }
}
