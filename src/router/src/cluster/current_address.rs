//! Dials the members of a Raft group at their current addresses. A group stores the address that a router had when it
//! joined the group, while `meta` stores the address from the router's latest start.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use vesta_wire::attach::RouterInfo;
use vesta_wire::levels;
use vesta_wire::raft::{
    AppendReply, AppendRequest, HeartbeatReply, LeadershipTransferRequest, RaftCallError, RaftDialer, SharedHeartbeat,
    SnapshotRequest, Vote, VoteReply, VoteRequest,
};

use crate::router::Router;

/// A Raft dialer that replaces each member's stored address with its current one.
pub struct CurrentAddressDialer {
    dialer: Arc<dyn RaftDialer>,
    router: Weak<Router>,
}

impl CurrentAddressDialer {
    /// Wraps the Raft dialer of `router`.
    pub fn new(router: &Arc<Router>) -> Arc<Self> {
        Arc::new(Self { dialer: router.dialers.raft.clone(), router: Arc::downgrade(router) })
    }

    /// The member with its newest known address: the one it has announced, or else the one in `meta`.
    fn with_current_address(&self, member: &RouterInfo) -> RouterInfo {
        let Some(router) = self.router.upgrade() else { return member.clone() };
        let recorded = router.router_info(member.node).unwrap_or_else(|| member.clone());
        router.announcements.with_announced_address(recorded)
    }
}

#[async_trait]
impl RaftDialer for CurrentAddressDialer {
    async fn append(&self, to: &RouterInfo, request: AppendRequest) -> Result<AppendReply, RaftCallError> {
        self.dialer.append(&self.with_current_address(to), request).await
    }

    /// Until all routers know shared heartbeats, this refuses them itself, so that each group sends its own.
    async fn heartbeat(&self, to: &RouterInfo, heartbeat: SharedHeartbeat) -> Result<HeartbeatReply, RaftCallError> {
        let is_supported = self.router.upgrade().is_some_and(|it| it.feature_level() >= levels::SHARED_HEARTBEATS);
        if !is_supported {
            return Ok(heartbeat.refusal());
        }
        self.dialer.heartbeat(&self.with_current_address(to), heartbeat).await
    }

    async fn vote(&self, to: &RouterInfo, request: VoteRequest) -> Result<VoteReply, RaftCallError> {
        self.dialer.vote(&self.with_current_address(to), request).await
    }

    async fn install_snapshot(&self, to: &RouterInfo, request: SnapshotRequest) -> Result<Vote, RaftCallError> {
        self.dialer.install_snapshot(&self.with_current_address(to), request).await
    }

    async fn transfer_leadership(
        &self,
        to: &RouterInfo,
        request: LeadershipTransferRequest,
    ) -> Result<(), RaftCallError> {
        self.dialer.transfer_leadership(&self.with_current_address(to), request).await
    }

    async fn has_exited(&self, member: &RouterInfo) -> bool {
        self.dialer.has_exited(&self.with_current_address(member)).await
    }
}
