//! Starts a router's background tasks, and a task for each incoming link.

use std::sync::Arc;

use vesta_wire::link::{AttachAcceptor, ForwardAcceptor, OwnerLink, RouterLink};

use crate::links::{attach, forward, owner};
use crate::router::Router;
use crate::routing::RouterParts;

impl Router {
    /// Creates a router and starts its background tasks. It is in no cluster until [`crate::cluster::join`] adds it to
    /// one.
    pub fn new(parts: RouterParts) -> Arc<Self> {
        let router = Arc::new(Self::without_tasks(parts));
        router
            .lanes
            .pool_slots()
            .for_each(|slot| router.spawn(forward::run(router.clone(), router.lanes.clone(), slot)));
        router.spawn(crate::sweep::run(router.clone()));
        router.spawn(crate::retention::run(router.clone()));
        router.spawn(crate::empty_entities::run(router.clone()));
        router.spawn(crate::removals::run(router.clone()));
        router.spawn(crate::stored_queues::run(router.clone()));
        router
    }
}

/// Accepts a router's incoming links.
pub struct LinkAcceptor(pub Arc<Router>);

impl AttachAcceptor for LinkAcceptor {
    fn accept(&self, link: RouterLink, peer: Option<String>) {
        self.0.spawn(attach::serve(self.0.clone(), link, peer));
    }
}

impl ForwardAcceptor for LinkAcceptor {
    fn accept(&self, link: OwnerLink, peer: Option<String>) {
        self.0.spawn(owner::serve(self.0.clone(), link, peer));
    }
}
