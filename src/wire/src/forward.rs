//! The forwarding protocol between routers, which carries stanzas from the sender's shard to the recipient's, outside
//! Raft.
//!
//! There is one link per ordered pair of routers. The receiver answers each frame once, in any order, and one answer
//! may cover several frames. Order is preserved within a shard: a receiver that has refused a frame refuses all later
//! frames of that shard until one has [`ToOwner::Stanza::starts_retransmission`] set, even if it leads the shard again
//! in the meantime. The sender waits for all answers before it retransmits the shard's stanzas, to the same router or
//! another.

use std::ops::RangeInclusive;
use std::sync::Arc;

use vesta_telemetry::Trace;
use vesta_xmpp::{Envelope, Jid, StanzaError};

use crate::attach::Leader;
use crate::{Epoch, NodeId, Sequence, SessionId, ShardId, Term};

/// The most requests that one [`FromOwner::Done`] covers.
pub const REQUESTS_PER_DONE_FRAME_MAX: u32 = 65_536;

/// Identifies where a stanza entered the cluster, so that a retransmission can be deduplicated (guarantee P2 in
/// `docs/guarantees.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct IngressId {
    /// The sender's session.
    pub session: SessionId,
    /// The session's epoch.
    pub epoch: Epoch,
    /// The inbound frame's sequence number.
    pub sequence: Sequence,
    /// The index among the stanzas that the frame produced: 0 for the original stanza.
    pub stanza_index: u32,
}

/// A request to the owner of a shard, which is the router that leads it.
#[derive(Clone, Debug)]
pub enum ToOwner {
    /// The first frame of a link.
    Hello {
        /// The sender.
        node: NodeId,
        /// [`crate::attach::PROTOCOL_VERSION`] of the sender.
        version: u32,
        /// The generation of the sender's last resharding, or 0. The receiver closes the link if its own differs.
        layout: u64,
    },
    /// A stanza for an account or a service entity, such as a room, in the shard.
    Stanza {
        /// The request number, which increases within the link.
        request_number: u64,
        /// The recipient's shard.
        shard: ShardId,
        /// Identifies where the stanza entered the cluster, for deduplication. `None` for stanzas that the server
        /// generated.
        ingress: Option<IngressId>,
        /// Whether this is the first frame for the shard after the receiver refused one. All refused stanzas are then
        /// resent in order.
        starts_retransmission: bool,
        /// The stanza.
        stanza: Arc<Envelope>,
        /// The recipients if the stanza has no `to`: full JIDs of the shard's accounts.
        recipients: Vec<Jid>,
        /// For a stanza from a room, the term of the room's leader that sent it, which may have been replaced since.
        /// Otherwise 0.
        term: Term,
        /// The trace of the message that caused this stanza.
        trace: Trace,
        /// The recipients in further shards. Each part is a request of its own, with the next number.
        further_parts: Vec<BroadcastPart>,
    },
}

/// The recipients of a broadcast in one shard.
#[derive(Clone, Debug)]
pub struct BroadcastPart {
    /// The recipients' shard.
    pub shard: ShardId,
    /// As in [`ToOwner::Stanza`].
    pub starts_retransmission: bool,
    /// As in [`ToOwner::Stanza`].
    pub recipients: Vec<Jid>,
}

/// The answer to a [`ToOwner::Stanza`].
#[derive(Clone, Debug)]
pub enum FromOwner {
    /// The stanzas were handled: delivered, stored or answered.
    Done {
        /// The numbers of one or more consecutive requests.
        request_numbers: RangeInclusive<u64>,
    },
    /// The receiver does not lead the shard, or has refused an earlier frame for that shard.
    NotLeader {
        /// The request's number.
        request_number: u64,
        /// The shard's leader, as far as the receiver knows.
        leader: Leader,
    },
    /// The stanza cannot be handled, and its sender must get an error.
    Failed {
        /// The request's number.
        request_number: u64,
        /// The error to return to the sender.
        error: StanzaError,
    },
}
