//! Keeps each account's writes in order although *lanes*, the write queues for Citus, run concurrently. An account uses
//! one lane at a time, and its writes for another lane are held until the current lane has answered.

use std::collections::{HashMap, VecDeque};

use vesta_xmpp::BareJid;

use crate::database::WorkerId;
use crate::writes::queue::QueuedWrite;

/// Names a lane by the writes that it takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum LaneId {
    /// Writes that need no worker, such as rosters and passwords.
    Coordinator,
    /// Creations of accounts, each of which queries the worker of its new owner number.
    Accounts,
    /// The messages, inboxes, removals and renames of one worker's accounts.
    Worker(WorkerId),
}

/// A write with the lane that should run it.
pub(super) struct RoutedWrite {
    pub(super) lane: LaneId,
    pub(super) write: QueuedWrite,
}

/// A lane's report of an answered batch.
pub(super) struct Finished {
    pub(super) lane: LaneId,
    /// The account of each write.
    pub(super) accounts: Vec<BareJid>,
    pub(super) size_bytes: usize,
}

impl Finished {
    pub(super) fn new(lane: LaneId, batch: &[QueuedWrite]) -> Self {
        let accounts = batch.iter().map(|write| write.account.clone()).collect();
        Self { lane, accounts, size_bytes: batch.iter().map(QueuedWrite::size_bytes).sum() }
    }
}

/// The accounts that have unanswered writes. The store's byte budget bounds the held writes.
#[derive(Default)]
pub(super) struct AccountOrder(HashMap<BareJid, ActiveAccount>);

/// An account with unanswered writes.
struct ActiveAccount {
    /// The lane that the account is using.
    lane: LaneId,
    /// The number of its writes that this lane has not answered yet.
    writes_in_lane: usize,
    /// The writes that wait to enter a lane, oldest first.
    held: VecDeque<RoutedWrite>,
}

impl ActiveAccount {
    /// Takes the oldest held write, if it cannot overtake an earlier one.
    fn release(&mut self) -> Option<RoutedWrite> {
        let next = self.held.front()?;
        // Every lane has a connection to the coordinator, so such a write can follow the earlier ones in their lane.
        let suits_any_lane = !next.write.operation.uses_worker() && !next.write.operation.changes_owner();
        if self.writes_in_lane == 0 {
            self.lane = next.lane;
        } else if next.lane != self.lane && !suits_any_lane {
            return None;
        }
        self.writes_in_lane += 1;
        Some(RoutedWrite { lane: self.lane, write: self.held.pop_front()?.write })
    }
}

impl AccountOrder {
    /// Returns the write if it may enter a lane now, and holds it otherwise.
    pub(super) fn admit(&mut self, routed: RoutedWrite) -> Option<RoutedWrite> {
        let Some(active) = self.0.get_mut(&routed.write.account) else {
            let active = ActiveAccount { lane: routed.lane, writes_in_lane: 1, held: VecDeque::new() };
            self.0.insert(routed.write.account.clone(), active);
            return Some(routed);
        };
        active.held.push_back(routed);
        active.release()
    }

    /// Records that one of an account's writes is answered. Returns the held writes that may enter a lane now.
    pub(super) fn finish(&mut self, account: &BareJid) -> Vec<RoutedWrite> {
        let Some(active) = self.0.get_mut(account) else { return Vec::new() };
        active.writes_in_lane -= 1;
        let released = std::iter::from_fn(|| active.release()).collect();
        if active.writes_in_lane == 0 {
            self.0.remove(account);
        }
        released
    }

    pub(super) fn is_idle(&self) -> bool {
        self.0.is_empty()
    }
}
