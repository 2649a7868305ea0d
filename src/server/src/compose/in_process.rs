//! In-process links, which carry the same frames as network links over channels.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_wire::administration::{AccountCommand, AdministrationError, ClusterCommand, CommandOutcome, SessionRecord};
use vesta_wire::attach::{Leader, RouterInfo};
use vesta_wire::cluster::{Admission, AdmitRequest, ClusterDialer, RouterIdentity, ShardChange};
use vesta_wire::link::{self, AttachAcceptor, AttachDialer, ForwardDialer, ForwardLink, LinkError, ManagerLink};
use vesta_wire::raft::{
    AppendReply, AppendRequest, HeartbeatReply, LeadershipTransferRequest, RaftCallError, RaftDialer, SharedHeartbeat,
    SnapshotRequest, Vote, VoteReply, VoteRequest,
};

/// Attaches connection managers to the router of the same process.
pub struct LocalDialer(pub Arc<dyn AttachAcceptor>);

#[async_trait]
impl AttachDialer for LocalDialer {
    async fn attach(&self, _: &RouterInfo) -> Result<ManagerLink, LinkError> {
        let (manager, router) = link::pair();
        self.0.accept(router, None);
        Ok(manager)
    }
}

/// The dialer of a router that has no peers. It cannot reach any node, and never needs to.
pub struct NoPeersDialer;

fn unreachable_error(address: &str) -> LinkError {
    LinkError::Unreachable { address: address.to_owned(), reason: "this process is the whole cluster".into() }
}

#[async_trait]
impl ForwardDialer for NoPeersDialer {
    async fn forward(&self, router: &RouterInfo) -> Result<ForwardLink, LinkError> {
        Err(unreachable_error(&router.address))
    }
}

#[async_trait]
impl RaftDialer for NoPeersDialer {
    async fn append(&self, to: &RouterInfo, _: AppendRequest) -> Result<AppendReply, RaftCallError> {
        Err(unreachable_error(&to.address).into())
    }
    async fn heartbeat(&self, to: &RouterInfo, _: SharedHeartbeat) -> Result<HeartbeatReply, RaftCallError> {
        Err(unreachable_error(&to.address).into())
    }
    async fn vote(&self, to: &RouterInfo, _: VoteRequest) -> Result<VoteReply, RaftCallError> {
        Err(unreachable_error(&to.address).into())
    }
    async fn install_snapshot(&self, to: &RouterInfo, _: SnapshotRequest) -> Result<Vote, RaftCallError> {
        Err(unreachable_error(&to.address).into())
    }
    async fn transfer_leadership(&self, to: &RouterInfo, _: LeadershipTransferRequest) -> Result<(), RaftCallError> {
        Err(unreachable_error(&to.address).into())
    }
}

#[async_trait]
impl ClusterDialer for NoPeersDialer {
    async fn resolve(&self, name: &str) -> Result<Vec<String>, LinkError> {
        Err(unreachable_error(name))
    }
    async fn exchange_leaders(&self, address: &str, _: Vec<Leader>) -> Result<Vec<Leader>, LinkError> {
        Err(unreachable_error(address))
    }
    async fn change_shard(
        &self,
        address: &str,
        _: ShardChange,
    ) -> Result<Result<CommandOutcome, AdministrationError>, LinkError> {
        Err(unreachable_error(address))
    }
    async fn run_cluster_command(
        &self,
        address: &str,
        _: ClusterCommand,
    ) -> Result<Result<CommandOutcome, AdministrationError>, LinkError> {
        Err(unreachable_error(address))
    }
    async fn identify(&self, address: &str) -> Result<RouterIdentity, LinkError> {
        Err(unreachable_error(address))
    }
    async fn admit(&self, address: &str, _: AdmitRequest) -> Result<Admission, LinkError> {
        Err(unreachable_error(address))
    }
    async fn run_account_command(
        &self,
        address: &str,
        _: AccountCommand,
    ) -> Result<Result<CommandOutcome, AdministrationError>, LinkError> {
        Err(unreachable_error(address))
    }
    async fn sessions(&self, address: &str, _: Option<&str>, _: u32) -> Result<Vec<SessionRecord>, LinkError> {
        Err(unreachable_error(address))
    }
}
