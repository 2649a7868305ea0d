//! Router discovery. The first router that answers under a configured name reports the other routers and later changes.
//!
//! The configured names are tried again when no link is left. A name may resolve to all routers, so a link made through
//! it can lead to any of them. The other routers are dialled at their own addresses ([`super::peer`]).

use std::sync::Arc;

use vesta_common::backoff::Backoff;
use vesta_wire::NodeId;
use vesta_wire::attach::RouterInfo;

use super::Uplink;
use super::peer::{REDIAL_DELAY_MAX, REDIAL_DELAY_MIN};
use crate::random::jitter;

impl Uplink {
    /// Tries the configured names in order whenever no router is linked.
    pub(super) async fn discover_routers(self: Arc<Self>, names: Vec<Arc<str>>) {
        let mut backoff = Backoff::new(REDIAL_DELAY_MIN, REDIAL_DELAY_MAX);
        let mut changes = self.route_changes.subscribe();
        loop {
            for name in &names {
                // Wait until no link is left. The routes are checked again after each change.
                if changes.wait_for(|_| !self.routes.read().has_links()).await.is_err() {
                    return;
                }
                // The router's id and name are placeholders, because they are unknown until it answers.
                let info = RouterInfo { node: NodeId(0), name: "".into(), address: name.clone() };
                match self.connect_and_serve(&info).await {
                    // The link was established, and has now ended.
                    Ok(()) => {
                        backoff.reset();
                        tracing::warn!(router = %info.address, "lost the link to a router; reconnecting");
                        // From now on the router is dialled at its own address.
                        self.dial_unlinked_routers();
                    }
                    Err(error) => {
                        tracing::warn!(%name, %error, "cannot connect to a seed router; retrying. Check cluster.join and DNS")
                    }
                }
            }
            tokio::time::sleep(jitter(backoff.next_delay())).await;
        }
    }

    /// Replaces the list of routers and dials the unlinked ones. A removed router is no longer dialled.
    pub(super) fn set_routers(self: &Arc<Self>, routers: Vec<RouterInfo>) {
        *self.routers.lock() = routers;
        self.route_changes.send_modify(|count| *count += 1);
        self.dial_unlinked_routers();
    }

    fn dial_unlinked_routers(self: &Arc<Self>) {
        let routers = self.routers.lock().clone();
        for router in routers {
            if !self.routes.read().is_linked(router.node) {
                self.ensure_link_task(router);
            }
        }
    }

    /// Waits until no router at `address` is linked, and returns the one to dial there. `None`: no router has that
    /// address any more. Two routers are listed at one address while one of them is down and the other has inherited
    /// its IP address.
    pub(super) async fn next_router_to_dial(&self, address: &str) -> Option<RouterInfo> {
        let routers_at_address =
            || self.routers.lock().iter().filter(|it| *it.address == *address).cloned().collect::<Vec<_>>();
        let is_linked = || routers_at_address().iter().any(|router| self.routes.read().is_linked(router.node));
        self.route_changes.subscribe().wait_for(|_| !is_linked()).await.ok()?;
        // If two routers are listed at the address, either leads to the same endpoint.
        routers_at_address().pop()
    }
}
