//! What routers say to each other about the cluster itself: who is there, who is to be admitted, and commands that only another
//! node can carry out.

use async_trait::async_trait;

use vesta_xmpp::Secret;

use crate::administration::{AccountCommand, AdministrationError, ClusterCommand, Outcome};
use crate::attach::{Leader, RouterInfo};
use crate::link::LinkError;
use crate::{NodeId, ShardId, Term};

/// A cluster, drawn at random when it was founded. Keeps nodes of different clusters apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClusterId(pub u64);

/// A router, by its own account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its configured name.
    pub name: String,
    /// The cluster it belongs to and its Raft id there; `None` while its disk is empty.
    pub member: Option<(ClusterId, NodeId)>,
    /// Whether it is about to stop: it should not be given anything to lead.
    pub stops: bool,
    /// Why the router is not ready, if it is not.
    pub problem: Option<String>,
}

/// A router with an empty disk asks to be admitted, or one that was before says where it is.
#[derive(Clone, Debug)]
pub struct AdmitRequest {
    /// Its configured name.
    pub name: String,
    /// Where the other routers reach it.
    pub address: String,
    /// Drawn once per empty disk, so that a request repeated is recognised.
    pub disk: u64,
    /// What shows that the router uses the cluster's database: the join token that stands there.
    pub token: Secret,
    /// Where it stands, for placement; empty where it does not say.
    pub zone: String,
    /// The cluster it belongs to and its Raft id there; `None` while its disk is empty.
    pub member: Option<(ClusterId, NodeId)>,
    /// [`crate::attach::VERSION`] of its release.
    pub version: u32,
}

/// The answer to an [`AdmitRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Admitted under a Raft id that nobody had before.
    Admitted {
        /// The cluster.
        cluster: ClusterId,
        /// The id.
        node: NodeId,
    },
    /// Ask this address: the receiver does not lead `meta`, or does not know who does (`None`: ask again later).
    Elsewhere(Option<String>),
    /// Refused, for this reason.
    Refused(String),
    /// The Raft id of the request was let go: its disk is of no use any more.
    LetGo,
    /// Not now, for this reason: ask again.
    Later(String),
}

/// What a shard is to become.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardChange {
    /// The shard.
    pub shard: ShardId,
    /// All its voters.
    pub voters: Vec<RouterInfo>,
    /// Who is to lead it, where that matters.
    pub leader: Option<NodeId>,
}

/// Some of the resumable sessions of a leadership that has ended with a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionHandOver {
    /// The shard.
    pub shard: ShardId,
    /// The term that has ended. Only the leader of the next term may use the sessions.
    pub term: Term,
    /// The sessions.
    pub sessions: Vec<HandedOverSession>,
}

/// What a leader held of one session in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandedOverSession {
    /// The session's number.
    pub number: u64,
    /// Its announcement, its unacked stanzas and its client's unfinished frames, as [`ToRouter::to_bytes`] writes them.
    ///
    /// [`ToRouter::to_bytes`]: crate::attach::ToRouter::to_bytes
    pub frames: Vec<bytes::Bytes>,
    /// How many of the unacked stanzas, counted from the newest, were never sent to a connection manager.
    pub unsent: u32,
}

/// Calls another router.
#[async_trait]
pub trait ClusterDialer: Send + Sync + 'static {
    /// The addresses that a name (`host:port`) stands for: one, or those of all routers.
    async fn resolve(&self, name: &str) -> Result<Vec<String>, LinkError>;
    /// Asks who is there.
    async fn identify(&self, address: &str) -> Result<Identity, LinkError>;
    /// Asks for admission.
    async fn admit(&self, address: &str, request: AdmitRequest) -> Result<Admission, LinkError>;
    /// Tells which shards the caller leads; returns those that the other one leads.
    async fn tell(&self, address: &str, leaders: Vec<Leader>) -> Result<Vec<Leader>, LinkError>;
    /// Has a shard get other voters or another leader. To be repeated until it succeeds.
    async fn change_shard(
        &self,
        address: &str,
        change: ShardChange,
    ) -> Result<Result<Outcome, AdministrationError>, LinkError>;
    /// Has an administrator's command to the cluster carried out by the leader of `meta`.
    async fn order(
        &self,
        address: &str,
        command: ClusterCommand,
    ) -> Result<Result<Outcome, AdministrationError>, LinkError>;
    /// Has an account's command carried out by the leader of its shard.
    async fn administer(
        &self,
        address: &str,
        command: AccountCommand,
    ) -> Result<Result<Outcome, AdministrationError>, LinkError>;
    /// Asks for the sessions in the shards that a router leads: as [`crate::administration::SessionRecord`]s.
    async fn sessions(
        &self,
        address: &str,
        host: Option<&str>,
        limit: u32,
    ) -> Result<Vec<crate::administration::SessionRecord>, LinkError>;

    /// Gives sessions to their shard's next leader.
    async fn hand_over(
        &self,
        address: &str,
        _sessions: SessionHandOver,
    ) -> Result<Result<Outcome, AdministrationError>, LinkError> {
        Err(LinkError::Refused { address: address.to_owned(), reason: "this transport has no hand-over".into() })
    }

    /// Asks another router for its part of an administrative command.
    async fn call_peer(&self, address: &str, _request: bytes::Bytes) -> Result<bytes::Bytes, LinkError> {
        Err(LinkError::Refused { address: address.to_owned(), reason: "this transport has no calls".into() })
    }
}

/// Serves the calls of other routers.
#[async_trait]
pub trait ClusterAcceptor: Send + Sync + 'static {
    /// Says who is here.
    async fn identify(&self) -> Identity;
    /// Admits a router, if this node leads `meta`.
    async fn admit(&self, request: AdmitRequest) -> Admission;
    /// Takes note of the shards that another router leads; returns those that this node leads.
    async fn tell(&self, leaders: Vec<Leader>) -> Vec<Leader>;
    /// Gives a shard other voters or another leader, if this node leads it.
    async fn change_shard(&self, change: ShardChange) -> Result<Outcome, AdministrationError>;
    /// Carries a command to the cluster out, if this node leads `meta`.
    async fn order(&self, command: ClusterCommand) -> Result<Outcome, AdministrationError>;
    /// Carries an account's command out, if this node leads its shard.
    async fn administer(&self, command: AccountCommand) -> Result<Outcome, AdministrationError>;
    /// The sessions in the shards that this node leads.
    async fn sessions(&self, host: Option<&str>, limit: u32) -> Vec<crate::administration::SessionRecord>;

    /// Takes sessions from their shard's previous leader, if this node leads it.
    async fn hand_over(&self, _sessions: SessionHandOver) -> Result<Outcome, AdministrationError> {
        Err(AdministrationError::NoLeader)
    }

    /// Answers [`ClusterDialer::call_peer`].
    async fn call(&self, _request: bytes::Bytes) -> Result<bytes::Bytes, AdministrationError> {
        Err(AdministrationError::Unavailable("this router has no command registry".into()))
    }
}
