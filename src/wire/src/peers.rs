//! The frames for streams to other servers and to components. A connection manager holds each stream, and polls the stream's outbound queue
//! at the leader of the queue's shard.
//!
//! A component's queue has the component's domain as its address. A remote server has one queue per local domain, `LOCAL@REMOTE`,
//! because a stream is authenticated for one pair of domains.

use std::sync::Arc;

use vesta_xmpp::Envelope;

use crate::forward::IngressId;
use crate::{Epoch, Sequence, SessionId, ShardId};

#[doc(hidden)]
pub use crate::levels::PEER_CALLS as FIRST_VERSION_WITH_PEER_CALLS;

/// The placeholder shard in the `IngressId` (the id for deduplication) of a stanza from another server or a component.
pub const PEER_SHARD: ShardId = ShardId(u32::MAX);

/// Builds the id that deduplicates a stanza from another server or a component. `source` identifies the stream, or is derived from the
/// message's own id.
pub fn peer_ingress_id(source: u64, sequence: u64) -> IngressId {
    IngressId {
        session: SessionId { shard: PEER_SHARD, number: source },
        epoch: Epoch(0),
        sequence: Sequence(sequence),
        stanza_index: 0,
    }
}

/// A connection manager's request to the router that holds the outbound queue for a peer (a remote server or component).
#[derive(Clone, Debug)]
pub enum PeerCall {
    /// Acknowledges batches of outbound stanzas, and waits for the next batch.
    Poll(QueuePoll),
    /// An attempt to connect has failed.
    Failed {
        /// A diagnostic log of the connection attempt, one step per line.
        connection_log: Arc<str>,
        /// Whether another attempt would fail in the same way.
        is_permanent: bool,
    },
    /// Stanzas from the peer, in order. The reply says that they are stored or delivered.
    Submit {
        /// The stanzas, each with its deduplication key.
        stanzas: Vec<(IngressId, Arc<Envelope>)>,
        /// How the peer was authenticated.
        authentication_method: Arc<str>,
    },
    /// Asks for the dialback key (XEP-0185) or the component's handshake (XEP-0114) for a stream id, so that managers need no secrets.
    Key(String),
}

/// A connection manager's poll of a peer's outbound queue, with the state of the stream that delivers the queue's stanzas.
#[derive(Clone, Debug, Default)]
pub struct QueuePoll {
    /// Identifies the stream.
    pub stream_id: u64,
    /// The stream's lease on the queue, from the last reply, or 0 in the first poll. Batch numbers restart with each lease.
    pub lease: u64,
    /// The last batch that the manager has received.
    pub last_received_batch: u64,
    /// The last batch that the peer has acknowledged.
    pub last_acked_batch: u64,
    /// How the peer was authenticated.
    pub authentication_method: Arc<str>,
    /// A diagnostic log of how the stream was established, one step per line.
    pub connection_log: Arc<str>,
    /// Whether the stream has ended.
    pub is_closed: bool,
    /// Whether the peer has ended the stream because of a policy violation.
    pub is_rejected: bool,
}

/// The reply to a [`PeerCall`].
#[derive(Clone, Debug, Default)]
pub struct PeerReply {
    /// The stream's lease on the queue, or 0 if another stream serves the queue.
    pub lease: u64,
    /// The number of this batch, or of the previous batch if this reply has no stanzas.
    pub batch_number: u64,
    /// Stanzas for the peer, in order.
    pub stanzas: Vec<QueuedStanza>,
    /// The dialback key or component handshake that [`PeerCall::Key`] requested. Empty if the router has none for this peer.
    pub authentication_key: String,
}

/// A stanza from the outbound queue of a remote server or component.
#[derive(Clone, Debug)]
pub struct QueuedStanza {
    /// Identifies a message across retransmissions.
    pub id: Option<u128>,
    /// The position in the durable queue, or 0 if the stanza is not stored.
    pub position: u64,
    /// The stanza.
    pub stanza: Arc<Envelope>,
}
