//! Conversions for `peers.proto`: requests and replies about streams to other servers and components.

use bytes::Bytes;
use vesta_xmpp::BareJid;

use super::{MalformedMessage, parse_bare_jid, required_field};
use crate::attach::{RequestId, ToManager, ToRouter};
use crate::peers::{ConnectionLog, PeerCall, PeerReply, QueuePoll, QueuedStanza};
use crate::proto::peer_call::{self, Call, submit};
use crate::proto::{self, peer_reply};

pub(super) fn call_to_proto(request: RequestId, queue: &BareJid, call: PeerCall) -> proto::PeerCall {
    let call = match call {
        PeerCall::Poll(poll) => Call::Poll(peer_call::Poll {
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
        }),
        PeerCall::Failed { connection_log: ConnectionLog { text, notices }, is_permanent: permanent } => {
            Call::Failed(peer_call::Failed { steps: text.to_string(), notices: notices.to_string(), permanent })
        }
        PeerCall::Submit { stanzas, authentication_method: authentication } => {
            let stanzas = stanzas
                .into_iter()
                .map(|(ingress, stanza)| submit::Stanza { ingress: Some(ingress.into()), stanza: Some(stanza.into()) });
            Call::Submit(peer_call::Submit { stanzas: stanzas.collect(), authentication: authentication.to_string() })
        }
        PeerCall::Key(stream_id) => Call::Key(stream_id),
    };
    proto::PeerCall { request: request.0, queue: queue.to_string(), call: Some(call) }
}

pub(super) fn call_from_proto(frame: proto::PeerCall) -> Result<ToRouter, MalformedMessage> {
    let call = match frame.call.ok_or(MalformedMessage("peer_call.call"))? {
        Call::Poll(poll) => PeerCall::Poll(QueuePoll {
            stream_id: poll.stream,
            lease: poll.lease,
            last_received_batch: poll.received,
            last_acked_batch: poll.acknowledged,
            authentication_method: poll.authentication.into(),
            connection_log: ConnectionLog { text: poll.steps.into(), notices: poll.notices.into() },
            is_closed: poll.closed,
            is_rejected: poll.rejected,
            is_busy: poll.busy,
        }),
        Call::Failed(failed) => {
            let connection_log = ConnectionLog { text: failed.steps.into(), notices: failed.notices.into() };
            PeerCall::Failed { connection_log, is_permanent: failed.permanent }
        }
        Call::Submit(submit) => {
            let stanza = |it: submit::Stanza| {
                Ok((required_field(it.ingress, "submit.ingress")?, required_field(it.stanza, "submit.stanza")?))
            };
            let stanzas = submit.stanzas.into_iter().map(stanza).collect::<Result<_, MalformedMessage>>()?;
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

pub(super) fn reply_to_proto(
    request: RequestId,
    PeerReply { lease, batch_number: batch, stanzas, authentication_key: key }: PeerReply,
) -> proto::PeerReply {
    let queued = |QueuedStanza { id, position, stanza }| peer_reply::Queued {
        id: id.map(|id| Bytes::copy_from_slice(&id.to_be_bytes())).unwrap_or_default(),
        position,
        stanza: Some(stanza.into()),
    };
    proto::PeerReply { request: request.0, lease, batch, stanzas: stanzas.into_iter().map(queued).collect(), key }
}

pub(super) fn reply_from_proto(
    proto::PeerReply { request, lease, batch, stanzas, key }: proto::PeerReply,
) -> Result<ToManager, MalformedMessage> {
    let queued = |it: peer_reply::Queued| {
        // A stanza without an id has an empty field, which does not convert to 16 bytes.
        let id = it.id.as_ref().try_into().ok().map(u128::from_be_bytes);
        Ok(QueuedStanza { id, position: it.position, stanza: required_field(it.stanza, "peer_reply.stanza")? })
    };
    let stanzas = stanzas.into_iter().map(queued).collect::<Result<_, MalformedMessage>>()?;
    Ok(ToManager::PeerReply {
        request: RequestId(request),
        reply: Box::new(PeerReply { lease, batch_number: batch, stanzas, authentication_key: key }),
    })
}
