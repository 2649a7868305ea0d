//! Tracks the known leader of each shard, and this router's own leaderships.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::RwLock;
use tokio::sync::{oneshot, watch};
use vesta_engine::engine::AdminCommand;
use vesta_wire::administration::{AdministrationError, CommandOutcome};
use vesta_wire::attach::{Leader, RequestId, ToManager};
use vesta_wire::cluster::SessionHandOver;
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::{BareJid, Element};

use super::managers::ManagerHandle;
use super::{ForwardItem, RouterCore};

/// How many shards a cluster may have.
pub const SHARDS_MAX: u32 = 4096;

/// The channel for the outcome of an administrator's command.
pub type AdminReply = oneshot::Sender<Result<Option<Element>, AdministrationError>>;

/// A shard's leadership on this router.
pub trait LocalLeader: Any + Send + Sync {
    /// The leadership's shard and term.
    fn shard_and_term(&self) -> (ShardId, Term);
    /// Submits a stanza or a broadcast. Returns `false` if the leadership has ended, in which case the stanza goes to
    /// the next leader.
    fn submit_forward(self: Arc<Self>, forward: ForwardItem) -> bool;
    /// Queues an administrator's command.
    fn administer(
        self: Arc<Self>,
        account: &BareJid,
        command: AdminCommand,
        reply: AdminReply,
    ) -> Result<(), AdministrationError>;
    /// Takes over sessions from the previous leader. Returns `false` if this leadership is not that leader's successor.
    fn accept_hand_over(&self, sessions: SessionHandOver) -> bool;
}

/// This router's view of one shard's leader.
#[derive(Default)]
struct LeaderSlot {
    local_leader: Option<Arc<dyn LocalLeader>>,
    /// Whether this router's own leader of the shard is currently allowed to act.
    is_active: bool,
    leader_node: Option<NodeId>,
    term: Term,
}

#[derive(Default)]
pub(super) struct LeaderTable {
    slots: RwLock<Vec<LeaderSlot>>,
    /// The number of slots with an active local leader. It changes only under the write lock of `slots`.
    active_count: AtomicI64,
    /// Counts the changes of leaders.
    change_count: watch::Sender<u64>,
}

/// This router's own leaderships.
impl RouterCore {
    /// This router's leadership of a shard. With `active_only`, a suspended or ending leadership is left out.
    pub(crate) fn local_leader(&self, shard: ShardId, active_only: bool) -> Option<Arc<dyn LocalLeader>> {
        let slots = self.leaders.slots.read();
        let slot = slots.get(shard.0 as usize)?;
        if active_only && !slot.is_active {
            return None;
        }
        slot.local_leader.clone()
    }

    /// All of this router's leaderships. With `active_only`, suspended and ending leaderships are left out.
    pub(crate) fn local_leaders(&self, active_only: bool) -> Vec<Arc<dyn LocalLeader>> {
        self.leaders
            .slots
            .read()
            .iter()
            .filter(|slot| slot.is_active || !active_only)
            .filter_map(|slot| slot.local_leader.clone())
            .collect()
    }

    /// Records that this router's leadership of a shard has begun or, with `None`, that it has ended.
    pub(crate) fn set_local_leader(&self, shard: ShardId, local: Option<Arc<dyn LocalLeader>>) {
        self.with_slot(shard, |slot| {
            slot.is_active = local.is_some();
            slot.local_leader = local;
        });
        self.lanes.wake_shard(shard);
    }

    /// Sets whether a shard's leadership may act according to Raft. Returns whether the value changed.
    pub fn set_leader_active(&self, shard: ShardId, is_active: bool) -> bool {
        let was_active = self.with_slot(shard, |slot| std::mem::replace(&mut slot.is_active, is_active));
        let is_change = was_active != is_active;
        if is_active && is_change {
            self.lanes.wake_shard(shard);
        }
        is_change
    }

    /// Passes the sessions that a shard's previous leader has handed over to this router's leader of that shard.
    ///
    /// # Errors
    /// [`AdministrationError::NoLeader`]: this router is not the shard's next leader, or not yet.
    pub(crate) fn accept_hand_over(&self, sessions: SessionHandOver) -> Result<CommandOutcome, AdministrationError> {
        let active_only = false;
        let Some(leader) = self.local_leader(sessions.shard, active_only) else {
            return Err(AdministrationError::NoLeader);
        };
        let is_accepted = leader.accept_hand_over(sessions);
        if is_accepted { Ok(CommandOutcome::Done) } else { Err(AdministrationError::NoLeader) }
    }
}

/// Tracking which router leads each shard.
impl RouterCore {
    /// Clears the known leader of each shard that `node` leads and `is_forgotten` selects.
    pub(crate) fn forget_leaderships_of(&self, node: NodeId, is_forgotten: impl Fn(ShardId) -> bool) {
        let mut is_update = false;
        for (slot, shard) in self.leaders.slots.write().iter_mut().zip(0..) {
            if slot.leader_node == Some(node) && is_forgotten(ShardId(shard)) {
                slot.leader_node = None;
                is_update = true;
            }
        }
        // Notify outside the lock, because listeners take it.
        if is_update {
            self.leaders.change_count.send_modify(|count| *count += 1);
        }
    }

    /// Records a shard's leader as reported by this node's own replica.
    pub fn set_leader(&self, leader: Leader) {
        self.update_leader(leader, |slot| leader.term > slot.term || leader.node != slot.leader_node);
    }

    /// Records a shard's leader as reported by another router. Ignores a report of no leader for a term whose leader is
    /// known, because a leader also reports that while it applies earlier entries or has briefly lost its quorum.
    pub fn learn_leader(&self, leader: Leader) {
        self.update_leader(leader, |slot| {
            leader.term > slot.term || (slot.leader_node.is_none() && leader.node.is_some())
        });
    }

    /// Records `leader` if its term is not older than the known one and `is_update` agrees. Then tells the managers.
    fn update_leader(&self, leader: Leader, is_update: impl FnOnce(&LeaderSlot) -> bool) {
        // Ignore shard numbers that no cluster can have, whichever peer sent them.
        if leader.shard.0 >= SHARDS_MAX {
            return;
        }
        let changed = self.with_slot(leader.shard, |slot| {
            let is_news = leader.term >= slot.term && is_update(slot);
            if is_news {
                slot.term = leader.term;
                slot.leader_node = leader.node;
            }
            is_news
        });
        if changed {
            let known = self.leader(leader.shard);
            for link in &self.managers.links_for(leader.shard) {
                link.send(ToManager::Leaders(vec![known]));
            }
            self.lanes.wake_shard(leader.shard);
            self.leaders.change_count.send_modify(|count| *count += 1);
        }
    }

    /// Watches for changes in the known leaders.
    pub fn watch_leader_changes(&self) -> watch::Receiver<u64> {
        self.leaders.change_count.subscribe()
    }

    /// The leader of a shard, as far as this node knows.
    pub fn leader(&self, shard: ShardId) -> Leader {
        let slots = self.leaders.slots.read();
        match slots.get(shard.0 as usize) {
            Some(slot) => Leader { shard, term: slot.term, node: slot.leader_node },
            None => Leader { shard, term: Term(0), node: None },
        }
    }

    /// Tells a manager to repeat its request at the shard's leader, which may be this router again.
    pub fn redirect_to_leader(&self, shard: ShardId, manager: &ManagerHandle, request: RequestId) {
        manager.send(ToManager::NotLeader { request, leader: self.leader(shard) });
    }

    /// The leaders of all shards, as far as this node knows.
    pub fn leaders(&self) -> Vec<Leader> {
        (0..self.shard_count()).map(|shard| self.leader(ShardId(shard))).collect()
    }

    /// Changes a shard's slot, creating it if needed, and keeps the count of active leaderships and its gauge current.
    fn with_slot<R>(&self, shard: ShardId, update: impl FnOnce(&mut LeaderSlot) -> R) -> R {
        let mut slots = self.leaders.slots.write();
        let at = shard.0 as usize;
        if slots.len() <= at {
            slots.resize_with(at + 1, LeaderSlot::default);
        }
        let active_leaders_in = |slot: &LeaderSlot| i64::from(slot.is_active && slot.local_leader.is_some());
        let before = active_leaders_in(&slots[at]);
        let result = update(&mut slots[at]);
        let change = active_leaders_in(&slots[at]) - before;
        let active_count = self.leaders.active_count.fetch_add(change, Ordering::Relaxed) + change;
        self.metrics.led_shards.set(active_count);
        result
    }
}
