//! The protocol between a connection manager and a router, over a [pool](crate::pool) of links per pair.
//!
//! A manager keeps a pool to every router. A session's frames go to the leader of the session's shard. When the leader
//! changes, the manager [`ToRouter::Announce`]s the shard's sessions to the new leader and retransmits the frames that
//! were not yet accepted. A session's frames carry its epoch and a per-direction sequence number, so that duplicates
//! are detected.
//!
//! ```text
//! manager                                   router (leader of the session's shard)
//!   Hello                            →
//!                                    ←      Welcome (leaders of all shards)
//!   Ask(Salt) … Ask(Proof)           →
//!                                    ←      Answered
//!   Bind                             →
//!                                    ←      Bound (session, epoch, full JID)
//!   Inbound 1, 2, 3 …                →
//!                                    ←      Accepted 3
//!                                    ←      Deliver 1 (one frame for all recipients on this manager)
//!   Delivered 1                      →
//!   Inbound 4 (Ended)                →
//!
//!   Inbound 2 (Resumable)            →
//!   Detached                         →
//! another manager, later:
//!   Resume                           →
//!                                    ←      Resumed (the session in its next epoch)
//! ```

use std::sync::Arc;

use vesta_telemetry::Trace;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::sasl::login::{Attempt, Verdict};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery};
use vesta_xmpp::stream_management::Refusal;
use vesta_xmpp::{BareJid, Envelope, FullJid, StanzaError, StreamError};

use crate::high_water::{HighWaterMarks, ReceivedMessages};
#[doc(hidden)]
pub use crate::levels::{
    FEEDS as FIRST_VERSION_WITH_FEEDS, LOGIN as FIRST_VERSION_WITH_LOGIN, RELAY as FIRST_VERSION_WITH_RELAY,
    RESHARDING as FIRST_VERSION_WITH_RESHARDING,
};
use crate::pool::PoolSlot;
use crate::{Epoch, ManagerName, NodeId, Sequence, SessionId, ShardId, StreamId, Term};

/// The version of the protocol between nodes and of the Raft log format. A node omits whatever a peer's older version
/// does not support. Raft logs and snapshots must be readable by all routers, so they use a version only once the
/// `meta` Raft group records that no router is older (the feature level). [`crate::levels`] lists what each version has
/// added.
pub const PROTOCOL_VERSION: u32 = 11;
/// The oldest supported version, which is that of release 0.1.0. Nodes with an older version are refused.
pub const OLDEST_SUPPORTED_VERSION: u32 = 5;

/// The error text in the [`ToManager::Close`] for a session that was resumed on another stream. Managers recognise a
/// resumption by it.
pub const RESUMED_ELSEWHERE_TEXT: &str = "Another stream has resumed this session.";

/// Details of a stream's login, which are stored in the session that the stream binds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamDetails {
    /// The SASL mechanism, TLS version, key exchange and device id, separated by spaces.
    pub login_description: bytes::Bytes,
    /// The numbers of the session state flags to set, one for each feature that the client has enabled in its Bind 2
    /// request.
    pub inline_feature_slots: Vec<u16>,
    /// The account's credential generation when the stream authenticated. This counter rises to invalidate earlier
    /// logins. Nodes before release 0.1.2 send none.
    pub credential_generation: Option<u64>,
}

/// A request id, chosen by the manager and unique within its link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestId(pub u64);

/// A frame from a connection manager to a router.
#[derive(Clone, Debug)]
pub enum ToRouter {
    /// The first frame of a link.
    Hello {
        /// The manager's name.
        manager: ManagerName,
        /// [`PROTOCOL_VERSION`] of the sender.
        version: u32,
        /// The link's index, and the least number of links that the manager wants.
        slot: PoolSlot,
    },
    /// Requests one step of a password login: a SCRAM salt, or the check of a proof or password. Answered
    /// by [`ToManager::Answered`] or [`ToManager::NotLeader`].
    Ask {
        /// The request id, echoed in the answer.
        request: RequestId,
        /// The SASL step.
        question: CredentialQuery,
        /// The login's trace.
        trace: Trace,
    },
    /// Asks the router to verify a login with any kind of credential. Answered by [`ToManager::Verdict`] or
    /// [`ToManager::NotLeader`].
    Login {
        /// The request id, echoed in the answer.
        request: RequestId,
        /// The login attempt to verify.
        attempt: Box<Attempt>,
        /// Whether the credential that the manager has verified is a Kerberos ticket, not a certificate.
        is_kerberos: bool,
        /// The login's trace.
        trace: Trace,
    },
    /// Binds a resource (RFC 6120 §7) for a stream that has authenticated. Answered by [`ToManager::Bound`] or
    /// [`ToManager::NotLeader`].
    Bind {
        /// The request id, echoed in the answer.
        request: RequestId,
        /// The authenticated account.
        account: BareJid,
        /// The resource that the client requested, normalized.
        resource: Option<String>,
        /// The id of the client's stream, which the router stores with the session.
        stream: StreamId,
        /// The login's details, which the router stores with the session.
        details: StreamDetails,
        /// The login's trace.
        trace: Trace,
    },
    /// Resumes a session over another stream (XEP-0198 §5). Answered by [`ToManager::Resumed`] or
    /// [`ToManager::NotLeader`].
    Resume {
        /// The request id, echoed in the answer.
        request: RequestId,
        /// The authenticated account.
        account: BareJid,
        /// The session's number, taken from the client's resumption id.
        session_number: u64,
        /// The digest of the secret in the resumption id.
        secret_digest: ResumptionDigest,
        /// The number of stanzas that the client reports as handled, modulo 2³².
        handled_count: u32,
        /// The id of the client's new stream, which the router stores with the session.
        stream: StreamId,
        /// The login's description, as in [`StreamDetails::login_description`].
        login_description: bytes::Bytes,
        /// The credential generation, as in [`StreamDetails::credential_generation`].
        credential_generation: Option<u64>,
    },
    /// In-band registration before authentication (XEP-0077), or an IQ that the connection manager itself sends to an
    /// address in a service's domain. Answered by [`ToManager::Registered`].
    Register {
        /// The request id, echoed in the answer.
        request: RequestId,
        /// The account that the request names, or the virtual host if it names none.
        account: BareJid,
        /// The IQ.
        stanza: Arc<Envelope>,
    },
    /// Announces one of this connection manager's sessions to the leader of the session's shard, after a leader change
    /// or after the link to that router was down. Answered by [`ToManager::Announced`].
    Announce {
        /// The term of the addressed leader. The same router must ignore the frame in any other term, because the
        /// session may have received more stanzas since.
        term: Term,
        /// The session.
        session: SessionId,
        /// The session's epoch, which rises with each resumption, as the connection manager knows it.
        epoch: Epoch,
        /// The session's full JID.
        jid: FullJid,
        /// The session's stream.
        stream: StreamId,
        /// The last [`ToManager::Deliver`] that the manager received.
        last_received: Sequence,
        /// The last delivery that reached the client, as in [`ToRouter::Delivered`].
        last_delivered: Sequence,
        /// The last [`ToRouter::Inbound`] that a leader has confirmed as processed.
        last_accepted: Sequence,
        /// The last inbound frame that may have been sent to a leader. Frames after `last_accepted` may be partly
        /// processed.
        last_sent: Sequence,
        /// The messages that the manager has received for the session, for deduplication.
        received_messages: ReceivedMessages,
        /// For each room that the session is in, the id of the newest message received from it.
        high_water_marks: HighWaterMarks,
    },
    /// Confirms that the connection manager has received every [`ToManager::Deliver`] up to `last_receipt`. The router
    /// and the manager then each have a copy of those stanzas, so they survive the failure of either.
    Taken {
        /// The highest receipt number received.
        last_receipt: u64,
        /// The receipt numbers up to `last_receipt` whose frames the manager refused and discarded, because the shard
        /// has a newer leader or the sessions have ended.
        refused_receipts: Vec<u64>,
    },
    /// Sends a session's unacked stanzas to a leader that lacks them ([`AnnounceOutcome::Continues`]). The chunks are
    /// sent newest first, each contiguous with the previous one.
    Restore {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
        /// The sequence number of the last stanza in this chunk. The others precede it without gaps.
        last_sequence: Sequence,
        /// The stanzas, oldest first.
        stanzas: Vec<Arc<Envelope>>,
    },
    /// A resumable session has lost its connection and waits for its client. Sent again after each `Announce` of the
    /// session. All of the client's earlier frames precede this one.
    Detached {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
    },
    /// A session's client has become active or inactive (XEP-0352). The inactive state is sent again after each
    /// `Announce` of the session.
    State {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
        /// The client's state.
        state: ClientState,
        /// Whether this frame only repeats the client's current state. If a repeated state is new to the leader, then
        /// the leader lacks the stanzas that its predecessor buffered for the inactive client.
        is_repeated: bool,
        /// Whether the client leaves an ack request unanswered, as a suspended app does.
        is_unresponsive: bool,
    },
    /// A stanza or stream event from a session's client.
    Inbound {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
        /// The event's sequence number.
        sequence: Sequence,
        /// The stanza or stream event.
        event: InboundEvent,
    },
    /// All stanzas up to `sequence` have reached the client: acked with XEP-0198, otherwise written to its socket.
    Delivered {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
        /// The sequence number of the last stanza that reached the client.
        sequence: Sequence,
    },
    /// A message to forward to another connection manager. Only routers of version [`crate::levels::RELAY`] or later
    /// can read this frame.
    Relay(Relay),
    /// A request about a stream to another server or a component. Answered by [`ToManager::PeerReply`] or
    /// [`ToManager::NotLeader`].
    PeerCall {
        /// The request id, echoed in the answer.
        request: RequestId,
        /// The address of the outbound [queue](crate::peers) for the remote server or component.
        queue_jid: BareJid,
        /// The requested operation.
        call: Box<crate::peers::PeerCall>,
    },
    /// Asks a shard to commit now, because a client waits for the uncommitted frames of a [`ToManager::Accepted`].
    Commit(ShardId),
    /// A keepalive for an idle link. Answered by [`ToManager::Pong`].
    Ping,
}

/// A message between two connection managers, which have no link to each other. Delivery is best effort.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The other connection manager's [`ManagerName::incarnation`]. It names the recipient in a frame to the router,
    /// and the sender in a frame from the router.
    pub peer_incarnation: u64,
    /// The request id, chosen by the requester and repeated in the response.
    pub id: u64,
    /// The kind of message.
    pub kind: RelayKind,
    /// The message's content, which routers do not interpret.
    pub payload: bytes::Bytes,
}

impl Relay {
    /// The value of [`Relay::peer_incarnation`] that addresses the router itself.
    pub const ROUTER_PEER: u64 = 0;
    /// The value of [`Relay::peer_incarnation`] that addresses the router's [account pages](crate::pages).
    pub const PAGES_PEER: u64 = u64::MAX;
}

/// The kinds of [`Relay`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayKind {
    /// A request, which the recipient answers with a response.
    Request,
    /// The response to a request.
    Response,
    /// Asks the router whether the recipient of a pending request is still connected to it. The router does not forward
    /// the probe.
    Probe,
    /// The router's reply if it has no link to the recipient of a request or probe.
    Unreachable,
}

/// A stanza or stream event from a session's client. A session's events are ordered.
#[derive(Clone, Debug)]
pub enum InboundEvent {
    /// A stanza whose `from` the manager has set, and its trace if it is a message.
    Stanza(Arc<Envelope>, Trace),
    /// A stanza with an invalid address or attribute, and its error reply if there is one. It goes through the router
    /// because XEP-0198 counts both the rejected stanza and the reply.
    Rejected(Option<Arc<Envelope>>),
    /// The stream has ended; the session ends with it.
    Ended(EndReason),
    /// The client has enabled stanza counting (XEP-0198 §3) and may resume the session. Counting starts after this
    /// event's own sequence number.
    Resumable(ResumptionParameters),
}

/// The SHA-256 digest of the secret in a resumption id. Only the client and the session's current manager know the
/// secret itself.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ResumptionDigest(pub [u8; 32]);

impl std::fmt::Debug for ResumptionDigest {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Digest(…)")
    }
}

/// The parameters for resuming a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResumptionParameters {
    /// The digest of the secret that authorizes resumption.
    pub secret_digest: ResumptionDigest,
    /// How long the session stays resumable after losing its connection, in seconds.
    pub timeout_seconds: u32,
    /// The sequence number of the last [`ToManager::Deliver`] before the client enabled stream management (XEP-0198).
    pub sent_before_enable: Sequence,
}

/// Why a session ended at its manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndReason {
    /// The client closed its stream.
    Closed,
    /// The connection broke, timed out or was reset.
    Lost,
    /// The manager ended the session because of a stream error or a limit.
    Failed,
    /// The manager is being drained.
    Draining,
}

/// A recipient of [`ToManager::Deliver`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryTarget {
    /// The session's number within the frame's shard.
    pub session_number: u64,
    /// The session's epoch.
    pub epoch: Epoch,
    /// The frame's sequence number for this session.
    pub sequence: Sequence,
}

/// A shard's leader, as far as the sender knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The shard.
    pub shard: ShardId,
    /// The term that this information is from. Receivers ignore information from older terms.
    pub term: Term,
    /// The leader; `None` while there is an election.
    pub node: Option<NodeId>,
}

/// A router's identity and address, as connection managers need them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RouterInfo {
    /// The router's Raft node id.
    pub node: NodeId,
    /// The router's configured name. Empty while only the address is known.
    pub name: Arc<str>,
    /// The `host:port` where the router accepts links. Empty within one process.
    pub address: Arc<str>,
}

/// A frame from a router to a connection manager.
#[derive(Clone, Debug)]
pub enum ToManager {
    /// The answer to [`ToRouter::Hello`].
    Welcome {
        /// [`PROTOCOL_VERSION`] of the sender.
        version: u32,
        /// The sender's Raft node id.
        node: NodeId,
        /// The number of shards.
        shard_count: u32,
        /// Rises whenever the number of shards changes, so that the newer of two numbers is known.
        generation: u64,
        /// All routers.
        routers: Vec<RouterInfo>,
        /// The shard leaders, as far as the sender knows.
        leaders: Vec<Leader>,
        /// The number of links that the manager must open to this router. 0 means 1.
        pool_size: u32,
    },
    /// An update of shard leaders.
    Leaders(Vec<Leader>),
    /// The answer to [`ToRouter::Ask`].
    Answered {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The answer.
        answer: CredentialAnswer,
        /// The account's credential generation ([`StreamDetails::credential_generation`]), if the login is accepted.
        credential_generation: Option<u64>,
    },
    /// The answer to [`ToRouter::Login`].
    Verdict {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The result of verifying the login attempt.
        verdict: Box<Verdict>,
        /// The account's credential generation ([`StreamDetails::credential_generation`]), if the login is granted.
        credential_generation: Option<u64>,
    },
    /// The answer to [`ToRouter::Bind`].
    Bound {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The bound session, or the error.
        result: Result<BoundSession, StanzaError>,
    },
    /// The answer to [`ToRouter::Resume`].
    Resumed {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The resumed session, or the reason for refusal.
        result: Result<ResumedSession, Refusal>,
    },
    /// The answer to [`ToRouter::Register`].
    Registered {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The result or error to send.
        stanza: Arc<Envelope>,
    },
    /// The answer to a request that this router cannot serve. The manager should ask the shard's leader, or retry
    /// later.
    NotLeader {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The shard's leader, as far as the sender knows.
        leader: Leader,
    },
    /// The answer to [`ToRouter::Announce`].
    Announced {
        /// The session.
        session: SessionId,
        /// The epoch that was announced.
        epoch: Epoch,
        /// The result of the announcement.
        outcome: AnnounceOutcome,
    },
    /// A stanza for sessions of this manager. If the stanza has no `to`, the manager fills in each session's full JID.
    Deliver {
        /// The shard of the recipients.
        shard: ShardId,
        /// The term of the shard's leader. The manager must refuse frames from an older term.
        term: Term,
        /// The recipients.
        targets: Vec<DeliveryTarget>,
        /// The stanza.
        stanza: Arc<Envelope>,
        /// The receipt number to confirm with [`ToRouter::Taken`], increasing on each link. 0 requests no confirmation.
        receipt_number: u64,
        /// The trace of the message that caused this delivery.
        trace: Trace,
    },
    /// Every [`ToRouter::Inbound`] of the session up to `sequence` has been processed, and is durable where required.
    Accepted {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
        /// The last processed frame.
        sequence: Sequence,
        /// The number of further frames that are processed, but wait for a Raft commit. The manager keeps them for the
        /// next leader.
        uncommitted_count: u32,
    },
    /// Closes the session's stream with an error. The session has already ended at the router.
    Close {
        /// The session.
        session: SessionId,
        /// The session's epoch.
        epoch: Epoch,
        /// The stream error to send to the client.
        error: StreamError,
    },
    /// A message from another connection manager, or the router's report that it cannot forward a [`ToRouter::Relay`].
    Relay(Relay),
    /// The answer to [`ToRouter::PeerCall`].
    PeerReply {
        /// The id of the request that this frame answers.
        request: RequestId,
        /// The answer.
        reply: Box<crate::peers::PeerReply>,
    },
    /// Asks the manager to connect to the remote server that this [outbound queue](crate::peers) is for.
    Dial(BareJid),
    /// Asks the manager to request acks from this shard's clients, whose sessions are about to end.
    RequestAcks(ShardId),
    /// Erases some of a session's unacked stanzas.
    EraseUnacked(SessionId, crate::erasure::ErasedStanzas),
    /// The answer to [`ToRouter::Ping`].
    Pong,
    /// Samples all traces that involve an account. Only managers of version 6 or later can read this frame.
    TraceAccount {
        /// The account or room.
        account: BareJid,
        /// How long to trace, in seconds. 0 stops the tracing.
        duration_seconds: u32,
    },
}

/// A session that was bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundSession {
    /// The session.
    pub session: SessionId,
    /// The session's epoch.
    pub epoch: Epoch,
    /// The session's full JID.
    pub jid: FullJid,
    /// The term of the answering leader. The session must be announced to any later leader.
    pub term: Term,
}

/// A session that was resumed on a new stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumedSession {
    /// The session with its new epoch, which rises with each resumption. Frames of the old epoch are refused from now
    /// on.
    pub bound_session: BoundSession,
    /// How long the session stays resumable after its next disconnect, in seconds.
    pub resumption_timeout_seconds: u32,
    /// The last [`ToRouter::Inbound`]. All frames up to it have been processed.
    pub last_accepted: Sequence,
    /// The sequence number of the last inbound frame before XEP-0198 stanza counting starts.
    pub received_before_enable: Sequence,
    /// The last [`ToManager::Deliver`] that reached the client. Numbering continues from here.
    pub last_delivered: Sequence,
    /// The sequence number of the last delivery before XEP-0198 stanza counting starts.
    pub sent_before_enable: Sequence,
    /// The messages that have reached the client, for deduplication.
    pub received_messages: ReceivedMessages,
    /// For each room that the session is in, the id of the newest message delivered from it.
    pub high_water_marks: HighWaterMarks,
}

/// The result of announcing an existing session to its shard's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnnounceOutcome {
    /// The session continues. The connection manager must retransmit every inbound frame after `last_accepted`.
    Continues {
        /// The term of the answering leader. The manager must ignore this answer once it knows of a newer term.
        term: Term,
        /// The last inbound frame that has been processed.
        last_accepted: Sequence,
        /// Whether the router lacks the session's unacked stanzas, in which case the manager restores them.
        needs_restore: bool,
    },
    /// The shard does not know the session, or the session has since been resumed on another stream. The connection
    /// manager must close this stream.
    Unknown,
    /// This router does not lead the shard: announce to its leader.
    NotLeader(Leader),
}
