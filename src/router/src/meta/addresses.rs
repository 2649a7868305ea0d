//! Addresses that restarted routers have announced and that `meta` has not committed yet.
//!
//! `meta` can commit a new address only with a quorum. If most routers change their addresses at once, they need the
//! announced addresses to form that quorum.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use vesta_wire::NodeId;
use vesta_wire::attach::RouterInfo;

use crate::clock;

/// How long an announcement stays valid. A router repeats its announcement until `meta` has committed the address.
const ANNOUNCEMENT_TTL: Duration = Duration::from_secs(15);

struct Announcement {
    address: Arc<str>,
    expires_at: Instant,
}

/// The latest announcement of each router.
#[derive(Default)]
pub struct AnnouncedAddresses(Mutex<BTreeMap<NodeId, Announcement>>);

impl AnnouncedAddresses {
    /// Records that `node` is now at `address`.
    pub fn record(&self, node: NodeId, address: &str) {
        let mut announced = self.0.lock();
        let now = clock::monotonic_now();
        announced.retain(|_, announcement| announcement.expires_at > now);
        announced.insert(node, Announcement { address: address.into(), expires_at: now + ANNOUNCEMENT_TTL });
    }

    /// `router` with its announced address, if there is a current one.
    pub fn with_announced_address(&self, mut router: RouterInfo) -> RouterInfo {
        if let Some(announcement) = self.0.lock().get(&router.node)
            && announcement.expires_at > clock::monotonic_now()
        {
            router.address = announcement.address.clone();
        }
        router
    }

    /// Drops the announcements that `meta` has committed, so that they cannot hide a later address.
    pub fn forget_committed(&self, routers: &[RouterInfo]) {
        let is_committed =
            |node: NodeId, address: &str| routers.iter().any(|it| it.node == node && *it.address == *address);
        self.0.lock().retain(|node, announcement| !is_committed(*node, &announcement.address));
    }
}
