//! The table's dimensions, and what each cell promises.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recipient {
    Connected,
    /// A session that reads more slowly than the sender writes.
    Slow,
    Hibernating,
    /// An account that is logged out while the source sends. It subscribes to the room or node.
    Offline,
    /// A user of another server that supports XEP-0198.
    RemoteWithAcks,
    RemoteWithoutAcks,
    Component,
}

impl Recipient {
    pub(super) const ALL: [Self; 7] = [
        Self::Connected,
        Self::Slow,
        Self::Hibernating,
        Self::Offline,
        Self::RemoteWithAcks,
        Self::RemoteWithoutAcks,
        Self::Component,
    ];

    /// Its number in the ledger. The sender has 0.
    pub(super) fn number(self) -> u32 {
        self as u32 + 1
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Chat { has_archive: bool },
    Room { has_archive: bool },
    Node { has_archive: bool },
    Presence,
}

impl Source {
    const ALL: [Self; 7] = [
        Self::Chat { has_archive: true },
        Self::Chat { has_archive: false },
        Self::Room { has_archive: true },
        Self::Room { has_archive: false },
        Self::Node { has_archive: true },
        Self::Node { has_archive: false },
        Self::Presence,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disturbance {
    /// More stanzas at once than a recipient's window has.
    Burst,
    /// Every recipient reads more slowly than the sender writes.
    SlowLink,
    /// Every recipient is disconnected for three seconds.
    ShortOutage,
    /// Each router is stopped and started again.
    HandOver,
    /// Each router is killed and started again.
    KilledRouter,
    /// Each manager is drained and replaced.
    DrainedManager,
    DatabaseAway,
}

impl Disturbance {
    const ALL: [Self; 7] = [
        Self::Burst,
        Self::SlowLink,
        Self::ShortOutage,
        Self::HandOver,
        Self::KilledRouter,
        Self::DrainedManager,
        Self::DatabaseAway,
    ];
}

/// What a recipient must get of the stanzas that have not bounced. None may arrive out of order, or twice unless it is
/// state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Promise {
    All,
    /// All, unless the room removes the recipient and tells it so.
    AllOrTold,
    /// The newest one, last. A new leader may repeat state.
    Newest,
    /// The room stores nothing, so a subscriber gets its messages only while it is logged in.
    Nothing,
}

/// A source and a disturbance. One run of the simulation has every kind of recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) source: Source,
    pub(super) disturbance: Disturbance,
}

impl Row {
    pub(super) const COUNT: u64 = (Source::ALL.len() * Disturbance::ALL.len()) as u64;

    /// Consecutive seeds go through the table. Any seven of them have every source and, mostly, every disturbance.
    pub(super) fn for_seed(seed: u64) -> Self {
        let index = (seed % Self::COUNT) as usize;
        let source = index % Source::ALL.len();
        let disturbance = (index / Source::ALL.len() + source) % Disturbance::ALL.len();
        Self { source: Source::ALL[source], disturbance: Disturbance::ALL[disturbance] }
    }

    pub(super) fn promise(self, recipient: Recipient) -> Promise {
        match (self.source, recipient) {
            (Source::Presence, _) | (Source::Node { .. }, Recipient::Offline) => Promise::Newest,
            (Source::Room { has_archive: false }, Recipient::Offline) => Promise::Nothing,
            (Source::Room { has_archive: false }, Recipient::Hibernating) => Promise::AllOrTold,
            (Source::Room { has_archive: false }, _) if self.overloads(recipient) || self.changes_leaders() => {
                Promise::AllOrTold
            }
            (Source::Chat { .. } | Source::Room { .. } | Source::Node { .. }, _) => Promise::All,
        }
    }

    fn overloads(self, recipient: Recipient) -> bool {
        recipient == Recipient::Slow || matches!(self.disturbance, Disturbance::Burst | Disturbance::SlowLink)
    }

    fn changes_leaders(self) -> bool {
        matches!(self.disturbance, Disturbance::HandOver | Disturbance::KilledRouter)
    }

    /// The documented limits of the order. Each needs a second fault: the simulation's links are often slow, and some
    /// recipients behind.
    pub(super) fn may_reorder(self, recipient: Recipient) -> bool {
        match self.source {
            Source::Room { has_archive: false } => self.changes_leaders(),
            Source::Node { .. } => {
                self.disturbance == Disturbance::DatabaseAway
                    && matches!(recipient, Recipient::Slow | Recipient::Hibernating)
            }
            Source::Chat { .. } | Source::Room { .. } | Source::Presence => false,
        }
    }

    /// A documented limit: one router's death makes a room remove an occupant, and the next takes the notice with it.
    pub(super) fn may_lose_removal(self) -> bool {
        self.disturbance == Disturbance::KilledRouter
    }

    /// Whether the sender may get errors.
    pub(super) fn may_bounce(self) -> bool {
        self.disturbance == Disturbance::DatabaseAway
    }
}
