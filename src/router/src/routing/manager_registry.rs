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

/// The linked connection managers, and those lost recently.
#[derive(Debug, Default)]
pub struct ManagerRegistry {
    pub(super) by_name: Mutex<HashMap<ManagerName, KnownManager>>,
}

#[derive(Debug)]
pub(super) struct KnownManager {
    /// Whether a process with the same name has attached since this one.
    is_superseded: bool,
    /// The manager's links, newest last. There is usually one pool. A manager that reaches this router under two names
    /// drops one.
    links: SmallVec<[Arc<ManagerHandle>; 1]>,
    /// When the newest link was made, or when the last one was lost.
    links_changed_at: Instant,
}

impl KnownManager {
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
        let known = known.entry(link.name.clone()).or_insert_with(new);
        known.links.push(link);
        known.links_changed_at = now;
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
        let recipient = {
            let known = self.by_name.lock();
            known
                .iter()
                .find(|(name, _)| name.incarnation == relay.peer_incarnation)
                .and_then(|(_, it)| it.link_for(ShardId(0)))
        };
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

    pub fn is_newest_link(&self, link: &Arc<ManagerHandle>) -> bool {
        self.link(&link.name, ShardId(link.slot.index)).is_some_and(|newest| Arc::ptr_eq(&newest, link))
    }

    /// One link to each manager.
    pub fn links(&self) -> Vec<Arc<ManagerHandle>> {
        self.links_for(ShardId(0))
    }

    pub fn links_for(&self, shard: ShardId) -> Vec<Arc<ManagerHandle>> {
        self.by_name.lock().values().filter_map(|known| known.link_for(shard)).collect()
    }

    pub fn queue_level(&self) -> QueueLevel {
        let links = Vec::from_iter(self.by_name.lock().values().flat_map(|known| known.links.clone()));
        links.iter().map(|link| link.queue_level()).collect()
    }

    pub fn time_since_attach(&self, name: &ManagerName, now: Instant) -> Option<Duration> {
        let known = self.by_name.lock();
        let known = known.get(name).filter(|it| !it.links.is_empty())?;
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
