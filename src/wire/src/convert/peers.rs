//! Conversions for `peers.proto`: requests and replies about streams to other servers and components.
//!
//! The `.proto` file calls the text of a connection log `steps`. A `queue` is the address of a peer's outbound queue.

use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::{BareJid, Envelope};

use super::{MalformedMessage, parse_bare_jid, required_field};
use crate::attach::{RequestId, ToManager, ToRouter};
use crate::forward::IngressId;
use crate::peers::{ConnectionLog, PeerCall, PeerReply, QueuePoll, QueuedStanza};
use crate::proto::peer_call::{self, Call, submit};
use crate::proto::{self, peer_reply};

pub(super) fn call_to_proto(request: RequestId, queue: &BareJid, call: PeerCall) -> proto::PeerCall {
    let call = match call {
        PeerCall::Poll(poll) => Call::Poll(poll_to_proto(poll)),
        PeerCall::Failed { connection_log: ConnectionLog { text, notices }, is_permanent: permanent } => {
            Call::Failed(peer_call::Failed { steps: text.to_string(), notices: notices.to_string(), permanent })
        }
        PeerCall::Submit { stanzas, authentication_method: authentication } => {
            let stanzas = stanzas.into_iter().map(submitted_stanza_to_proto).collect();
            Call::Submit(peer_call::Submit { stanzas, authentication: authentication.to_string() })
        }
        PeerCall::Key(stream_id) => Call::Key(stream_id),
    };
    proto::PeerCall { request: request.0, queue: queue.to_string(), call: Some(call) }
}

pub(super) fn call_from_proto(frame: proto::PeerCall) -> Result<ToRouter, MalformedMessage> {
    let call = match frame.call.ok_or(MalformedMessage("peer_call.call"))? {
        Call::Poll(poll) => PeerCall::Poll(poll_from_proto(poll)),
        Call::Failed(failed) => {
            let connection_log = ConnectionLog { text: failed.steps.into(), notices: failed.notices.into() };
            PeerCall::Failed { connection_log, is_permanent: failed.permanent }
        }
        Call::Submit(submit) => {
            let stanzas = submit.stanzas.into_iter().map(submitted_stanza_from_proto).collect::<Result<_, _>>()?;
            PeerCall::Submit { stanzas, authentication_method: submit.authentication.into() }
        }
        Call::Key(stream_id) => PeerCall::Key(stream_id),
    };
    Ok(ToRouter::PeerCall {
        request: RequestId(frame.request),
        queue_jid: parse_bare_jid(&frame.queue, "peer_call.queue")?,
        call: Box::new(call),
    })
}

fn poll_to_proto(poll: QueuePoll) -> peer_call::Poll {
    peer_call::Poll {
        stream: poll.stream_id,
        lease: poll.lease,
        received: poll.last_received_batch,
        acknowledged: poll.last_acked_batch,
        authentication: poll.authentication_method.to_string(),
        steps: poll.connection_log.text.to_string(),
        notices: poll.connection_log.notices.to_string(),
        closed: poll.is_closed,
        rejected: poll.is_rejected,
        busy: poll.is_busy,
    }
}

fn poll_from_proto(poll: peer_call::Poll) -> QueuePoll {
    QueuePoll {
        stream_id: poll.stream,
        lease: poll.lease,
        last_received_batch: poll.received,
        last_acked_batch: poll.acknowledged,
        authentication_method: poll.authentication.into(),
        connection_log: ConnectionLog { text: poll.steps.into(), notices: poll.notices.into() },
        is_closed: poll.closed,
        is_rejected: poll.rejected,
        is_busy: poll.busy,
    }
}

fn submitted_stanza_to_proto((ingress, stanza): (IngressId, Arc<Envelope>)) -> submit::Stanza {
    submit::Stanza { ingress: Some(ingress.into()), stanza: Some(stanza.into()) }
}

fn submitted_stanza_from_proto(submitted: submit::Stanza) -> Result<(IngressId, Arc<Envelope>), MalformedMessage> {
    let ingress = required_field(submitted.ingress, "submit.ingress")?;
    let stanza = required_field(submitted.stanza, "submit.stanza")?;
    Ok((ingress, stanza))
}

pub(super) fn reply_to_proto(request: RequestId, reply: PeerReply) -> proto::PeerReply {
    proto::PeerReply {
        request: request.0,
        lease: reply.lease,
        batch: reply.batch_number,
        stanzas: reply.stanzas.into_iter().map(queued_stanza_to_proto).collect(),
        key: reply.authentication_key,
    }
}

pub(super) fn reply_from_proto(frame: proto::PeerReply) -> Result<ToManager, MalformedMessage> {
    let stanzas = frame.stanzas.into_iter().map(queued_stanza_from_proto).collect::<Result<_, _>>()?;
    let reply = PeerReply { lease: frame.lease, batch_number: frame.batch, stanzas, authentication_key: frame.key };
    Ok(ToManager::PeerReply { request: RequestId(frame.request), reply: Box::new(reply) })
}

fn queued_stanza_to_proto(queued: QueuedStanza) -> peer_reply::Queued {
    let id = match queued.id {
        Some(id) => Bytes::copy_from_slice(&id.to_be_bytes()),
        None => Bytes::new(),
    };
    peer_reply::Queued { id, position: queued.position, stanza: Some(queued.stanza.into()) }
}

fn queued_stanza_from_proto(queued: peer_reply::Queued) -> Result<QueuedStanza, MalformedMessage> {
    // A stanza without an id has an empty field, which does not convert to 16 bytes.
    let id_bytes = <[u8; 16]>::try_from(&queued.id[..]).ok();
    Ok(QueuedStanza {
        id: id_bytes.map(u128::from_be_bytes),
        position: queued.position,
        stanza: required_field(queued.stanza, "peer_reply.stanza")?,
    })
}
