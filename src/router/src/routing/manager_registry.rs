//! Tracks which connection managers are linked, and which are lost.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use smallvec::SmallVec;
use vesta_telemetry::QueueLevel;
use vesta_wire::attach::{Relay, RelayKind, ToManager};
use vesta_wire::{ManagerName, ShardId};
use vesta_xmpp::hash::HashMap;

use super::managers::ManagerHandle;

/// Selects the link for traffic that belongs to no shard. Any one shard would select one link of a manager's pool.
const ANY_SHARD: ShardId = ShardId(0);

/// The linked connection managers, and those lost recently.
#[derive(Debug, Default)]
pub struct ManagerRegistry {
    pub(super) by_name: Mutex<HashMap<ManagerName, KnownManager>>,
}

/// One process of a connection manager. A restarted manager has the same name and a new incarnation.
#[derive(Debug)]
pub(super) struct KnownManager {
    /// Whether a process with the same name has attached since this one.
    is_superseded: bool,
    /// The manager's links, newest last. They usually form one pool. A manager that reaches this router under two names
    /// has two pools until it drops one.
    links: SmallVec<[Arc<ManagerHandle>; 1]>,
    /// When the newest link was made, or when the last one was lost.
    links_changed_at: Instant,
}

impl KnownManager {
    /// The newest link that carries the frames of `shard`.
    fn link_for(&self, shard: ShardId) -> Option<Arc<ManagerHandle>> {
        self.links.iter().rfind(|link| link.slot.covers(shard)).cloned()
    }
}

impl ManagerRegistry {
    /// Registers a manager's link. An earlier process with the same name keeps its sessions for as long as it stays
    /// linked.
    pub fn attach(&self, link: Arc<ManagerHandle>, now: Instant) {
        let mut known = self.by_name.lock();
        for (name, other) in known.iter_mut().filter(|(name, _)| name.name == link.name.name) {
            other.is_superseded = *name != link.name;
            if other.is_superseded && !other.links.is_empty() {
                tracing::warn!(manager = %link.name, "two linked connection managers have the same name; give each its own");
            }
        }
        let new = || KnownManager { is_superseded: false, links: SmallVec::new(), links_changed_at: now };
        let manager = known.entry(link.name.clone()).or_insert_with(new);
        manager.links.push(link);
        manager.links_changed_at = now;
    }

    pub fn detach(&self, link: &Arc<ManagerHandle>, now: Instant) {
        if let Some(known) = self.by_name.lock().get_mut(&link.name)
            && let Some(at) = known.links.iter().position(|it| Arc::ptr_eq(it, link))
        {
            known.links.remove(at);
            known.links_changed_at = now;
        }
    }

    /// Forgets the managers that have been gone for longer than `grace` (P7).
    pub fn forget_lost_managers(&self, now: Instant, grace: Duration) {
        self.by_name.lock().retain(|_, known| {
            !known.links.is_empty() || now.saturating_duration_since(known.links_changed_at) <= grace
        });
    }

    pub fn link(&self, name: &ManagerName, shard: ShardId) -> Option<Arc<ManagerHandle>> {
        self.by_name.lock().get(name)?.link_for(shard)
    }

    /// Relays a message to another manager. It is dropped if that manager's link is full, and the requester then times
    /// out.
    pub fn relay(&self, sender: &ManagerHandle, relay: Relay) {
        let recipient = self.link_to_relay_peer(&relay);
        let (link, relay) = match (&recipient, relay.kind) {
            (Some(recipient), RelayKind::Request | RelayKind::Response) => {
                (&**recipient, Relay { peer_incarnation: sender.name.incarnation, ..relay })
            }
            // The recipient is not linked, so tell the sender.
            (None, RelayKind::Request | RelayKind::Probe) => {
                (sender, Relay { kind: RelayKind::Unreachable, payload: Default::default(), ..relay })
            }
            // A probe of a linked manager needs no answer, and a response for an unlinked manager is dropped.
            _ => return,
        };
        if link.sender.try_send(ToManager::Relay(relay)).is_err() {
            tracing::debug!(manager = %link.name, "dropped a relayed message because the link is full or closed");
        }
    }

    /// A link to the manager that `relay` is addressed to, if that manager is linked.
    fn link_to_relay_peer(&self, relay: &Relay) -> Option<Arc<ManagerHandle>> {
        let managers = self.by_name.lock();
        let (_, peer) = managers.iter().find(|(name, _)| name.incarnation == relay.peer_incarnation)?;
        peer.link_for(ANY_SHARD)
    }

    /// Whether `link` is still its manager's newest link for its slot of the pool.
    pub fn is_newest_link(&self, link: &Arc<ManagerHandle>) -> bool {
        let shard_in_slot = ShardId(link.slot.index);
        self.link(&link.name, shard_in_slot).is_some_and(|newest| Arc::ptr_eq(&newest, link))
    }

    /// One link to each manager.
    pub fn links(&self) -> Vec<Arc<ManagerHandle>> {
        self.links_for(ANY_SHARD)
    }

    pub fn links_for(&self, shard: ShardId) -> Vec<Arc<ManagerHandle>> {
        self.by_name.lock().values().filter_map(|known| known.link_for(shard)).collect()
    }

    pub fn queue_level(&self) -> QueueLevel {
        let links = Vec::from_iter(self.by_name.lock().values().flat_map(|known| known.links.clone()));
        links.iter().map(|link| link.queue_level()).collect()
    }

    /// The time since a linked manager's links last changed. `None` if the manager has no link.
    pub fn time_since_attach(&self, name: &ManagerName, now: Instant) -> Option<Duration> {
        let managers = self.by_name.lock();
        let known = managers.get(name).filter(|it| !it.links.is_empty())?;
        Some(now.saturating_duration_since(known.links_changed_at))
    }

    /// Whether a manager process is gone: it has no link, and either `grace` has passed or a process with the same name
    /// has attached. For a manager that never attached, `grace` counts from `since`.
    pub fn is_lost(&self, name: &ManagerName, since: Instant, now: Instant, grace: Duration) -> bool {
        let has_timed_out = |from: Instant| now.saturating_duration_since(from) > grace;
        let all = self.by_name.lock();
        match all.get(name) {
            Some(known) => {
                known.links.is_empty() && (known.is_superseded || has_timed_out(known.links_changed_at.max(since)))
            }
            None => has_timed_out(since) || all.keys().any(|other| other.name == name.name),
        }
    }
}
