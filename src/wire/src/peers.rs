//! The frames for streams to other servers and to components. A connection manager holds each stream, and polls the
//! stream's outbound queue at the leader of the queue's shard.
//!
//! A component's queue has the component's domain as its address. A remote server has one queue per local domain,
//! `LOCAL@REMOTE`, because a stream is authenticated for one pair of domains.

use std::sync::Arc;

use vesta_notice::{Notice, notice};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, IqType, StanzaError, StanzaType};

use crate::forward::IngressId;
use crate::{Epoch, Sequence, SessionId, ShardId};

#[doc(hidden)]
pub use crate::levels::PEER_CALLS as FIRST_VERSION_WITH_PEER_CALLS;

/// The placeholder shard in the `IngressId` (the id for deduplication) of a stanza from another server or a component.
pub const PEER_SHARD: ShardId = ShardId(u32::MAX);

/// Builds the id that deduplicates a stanza from another server or a component. `source` identifies the stream, or is
/// derived from the message's own id.
pub fn peer_ingress_id(source: u64, sequence: u64) -> IngressId {
    IngressId {
        session: SessionId { shard: PEER_SHARD, number: source },
        epoch: Epoch(0),
        sequence: Sequence(sequence),
        stanza_index: 0,
    }
}

/// A connection manager's request to the router that holds the outbound queue for a peer (a remote server or
/// component).
#[derive(Clone, Debug)]
pub enum PeerCall {
    /// Acknowledges batches of outbound stanzas, and waits for the next batch.
    Poll(QueuePoll),
    /// An attempt to connect has failed.
    Failed {
        /// A diagnostic log of the connection attempt.
        connection_log: ConnectionLog,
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
    /// Asks for the dialback key (XEP-0185) or the component's handshake (XEP-0114) for a stream id, so that managers
    /// need no secrets.
    Key(String),
}

/// A connection manager's poll of a peer's outbound queue, with the state of the stream that delivers the queue's
/// stanzas.
#[derive(Clone, Debug, Default)]
pub struct QueuePoll {
    /// Identifies the stream.
    pub stream_id: u64,
    /// The stream's lease on the queue, from the last reply, or 0 in the first poll. Batch numbers restart with each
    /// lease.
    pub lease: u64,
    /// The last batch that the manager has received.
    pub last_received_batch: u64,
    /// The last batch that the peer has acknowledged.
    pub last_acked_batch: u64,
    /// How the peer was authenticated.
    pub authentication_method: Arc<str>,
    /// A diagnostic log of how the stream was established.
    pub connection_log: ConnectionLog,
    /// Whether the stream has ended.
    pub is_closed: bool,
    /// Whether the peer has ended the stream because of a policy violation.
    pub is_rejected: bool,
    /// Whether the stream takes no stanzas yet, and only reports that it is alive.
    pub is_busy: bool,
}

/// The error for a stanza that exceeds the peer's size limit. It is for whoever waits for the outcome: the requester if
/// the stanza is a result, and otherwise its sender.
pub fn size_limit_error(stanza: &Envelope) -> Option<Envelope> {
    let error = StanzaError::new(Condition::PolicyViolation);
    if stanza.kind != StanzaType::Iq(IqType::Result) {
        return stanza.error(&error.with_text("The stanza exceeds the remote server's size limit."));
    }
    // A result cannot be answered with an error, so rebuild the request that it answers.
    let mut request = Envelope::new(StanzaType::Iq(IqType::Get));
    request.id = stanza.id.clone();
    request.from = stanza.to.clone();
    request.to = stanza.from.clone();
    request.error(&error.with_text("The response exceeds your server's size limit. Ask for less at a time."))
}

/// The steps of an attempt to connect. They stay encoded, because every poll carries them.
#[derive(Clone, Debug, Default)]
pub struct ConnectionLog {
    /// One step per line, in English.
    pub text: Arc<str>,
    /// One step per line, as [`Notice::to_json`]. Empty from an earlier release.
    pub notices: Arc<str>,
}

impl ConnectionLog {
    /// Encodes the steps.
    pub fn new(steps: &[Notice]) -> Self {
        let text_lines: Vec<String> = steps.iter().map(Notice::to_string).collect();
        let json_lines: Vec<String> = steps.iter().map(Notice::to_json).collect();
        Self { text: text_lines.join("\n").into(), notices: json_lines.join("\n").into() }
    }

    /// The log of an attempt that has failed after these steps.
    pub fn failed(steps: &[Notice], cause: &Notice) -> Self {
        let mut all_steps = steps.to_vec();
        all_steps.push(failed_step(cause));
        Self::new(&all_steps)
    }

    /// Decodes the steps.
    pub fn steps(&self) -> Vec<Notice> {
        if self.notices.is_empty() {
            return self.text.lines().map(step_from_text).collect();
        }
        self.notices.lines().filter_map(|json| Notice::from_json(json.as_bytes())).collect()
    }
}

/// The last step of a failed attempt. Its argument `rest` is the cause.
fn failed_step(rest: &Notice) -> Notice {
    notice!("peer-failed", "failed: {rest}", rest)
}

/// Decodes a step that came without its notice, as those of release 0.1.2 do.
fn step_from_text(line: &str) -> Notice {
    match line.strip_prefix("failed: ") {
        Some(cause) => failed_step(&cause.into()),
        None => line.into(),
    }
}

/// Tells a successful step of a connection log from the failure that ends it. Returns a successful step unchanged.
///
/// # Errors
/// The cause, if the step has failed.
pub fn step_outcome(step: Notice) -> Result<Notice, Notice> {
    match (step.code(), step.arguments().get("rest")) {
        (Some("peer-failed"), Some(cause)) => Err(cause.clone()),
        _ => Ok(step),
    }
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
    /// The dialback key or component handshake that [`PeerCall::Key`] requested. Empty if the router has none for this
    /// peer.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_step_is_recognized_with_and_without_notices() {
        let step = notice!("a", "connected");
        let cause = notice!("b", "no TLS");
        let log = ConnectionLog::failed(std::slice::from_ref(&step), &cause);
        let outcomes = |log: &ConnectionLog| Vec::from_iter(log.steps().into_iter().map(step_outcome));
        assert_eq!((&*log.text, outcomes(&log)), ("connected\nfailed: no TLS", vec![Ok(step), Err(cause)]));
        let earlier = ConnectionLog { notices: "".into(), ..log };
        assert_eq!(outcomes(&earlier), [Ok("connected".into()), Err("no TLS".into())]);
    }
}
