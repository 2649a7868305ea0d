//! Conversions for `attach.proto`: frames from a connection manager to a router.
//!
//! The `.proto` file names the record of a session's received messages differently: `logged` fields hold ids in the
//! message store, `unlogged` holds the keys of messages that are not stored, and `heard` the rooms' high-water marks.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use vesta_telemetry::Trace;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::sasl::{CredentialQuery, Hash};
use vesta_xmpp::{BareJid, Envelope, Secret};

use super::{MalformedMessage, parse_bare_jid, parse_full_jid, required_field, trace};
use crate::attach::{
    EndReason, InboundEvent, RequestId, ResumptionDigest, ResumptionParameters, StreamDetails, ToRouter,
};
use crate::high_water::ReceivedMessages;
use crate::pool::PoolSlot;
use crate::proto::to_router;
use crate::{Epoch, ManagerName, Sequence, SessionId, ShardId, StreamId, Term, proto};

impl ToRouter {
    /// Encodes the frame in its wire format, for storage.
    pub fn to_bytes(self) -> Bytes {
        proto::ToRouter::from(self).encode_to_vec().into()
    }

    /// Decodes the output of [`ToRouter::to_bytes`]. Returns `None` if the bytes are malformed.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        proto::ToRouter::decode(bytes).ok()?.try_into().ok()
    }
}

impl From<ToRouter> for proto::ToRouter {
    /// Encodes a frame. Each arm only copies one variant's fields into the protobuf message of the same name.
    fn from(frame: ToRouter) -> Self {
        use to_router::Frame;
        let frame = match frame {
            ToRouter::Hello { manager, version, slot } => Frame::Hello(hello_to_proto(manager, version, slot)),
            ToRouter::Ask { request, question, trace } => Frame::Ask(ask_to_proto(request, question, trace)),
            ToRouter::Login { request, attempt, is_kerberos, trace } => Frame::Login(Box::new(to_router::Login {
                attempt: Some(super::login::attempt_to_proto(request, *attempt, is_kerberos)),
                trace: trace::encode(trace),
            })),
            ToRouter::Bind { request, account, resource, stream, details, trace } => {
                Frame::Bind(bind_to_proto(request, account, resource, stream, details, trace))
            }
            ToRouter::Register { request, account, stanza } => {
                Frame::Register(register_to_proto(request, account, stanza))
            }
            ToRouter::Announce {
                term,
                session,
                epoch,
                jid,
                stream,
                last_received,
                last_delivered,
                last_accepted,
                last_sent,
                received_messages,
                high_water_marks,
            } => Frame::Announce(Box::new(to_router::Announce {
                term: term.0,
                session: Some(session.into()),
                epoch: epoch.0,
                jid: jid.to_string(),
                stream: stream.0,
                received: last_received.0,
                accepted: last_accepted.0,
                sent: last_sent.0,
                delivered: last_delivered.0,
                logged: received_messages.received_up_to(),
                logged_later: received_messages.newer_ids().collect(),
                logged_waited: received_messages.offline_ids().collect(),
                unlogged: Some(received_messages.unstored_dedup_keys().into()),
                heard: high_water_marks.into(),
            })),
            ToRouter::Inbound { session, epoch, sequence, event } => {
                Frame::Inbound(inbound_to_proto(session, epoch, sequence, event))
            }
            ToRouter::Delivered { session, epoch, sequence } => {
                Frame::Delivered(delivered_to_proto(session, epoch, sequence))
            }
            ToRouter::Resume {
                request,
                account,
                session_number: session,
                secret_digest,
                handled_count: handled,
                stream,
                login_description: login,
                credential_generation: generation,
            } => Frame::Resume(to_router::Resume {
                generation,
                login,
                request: request.0,
                account: account.to_string(),
                session,
                digest: Bytes::copy_from_slice(&secret_digest.0),
                handled,
                stream: stream.0,
            }),
            ToRouter::Restore { session, epoch, last_sequence, stanzas } => {
                Frame::Restore(restore_to_proto(session, epoch, last_sequence, stanzas))
            }
            ToRouter::Detached { session, epoch } => {
                Frame::Detached(to_router::Detached { session: Some(session.into()), epoch: epoch.0 })
            }
            ToRouter::State { session, epoch, state, is_repeated, is_unresponsive } => {
                Frame::State(state_to_proto(session, epoch, state, is_repeated, is_unresponsive))
            }
            ToRouter::Taken { last_receipt: receipt, refused_receipts: refused } => {
                Frame::Taken(to_router::Taken { receipt, refused })
            }
            ToRouter::PeerCall { request, queue_jid, call } => {
                Frame::PeerCall(Box::new(super::peers::call_to_proto(request, &queue_jid, *call)))
            }
            ToRouter::Relay(relay) => Frame::Relay(relay.into()),
            ToRouter::Commit(shard) => Frame::Commit(shard.0),
            ToRouter::Ping => Frame::Ping(to_router::Ping {}),
        };
        Self { frame: Some(frame) }
    }
}

fn hello_to_proto(manager: ManagerName, version: u32, slot: PoolSlot) -> to_router::Hello {
    to_router::Hello {
        pool_index: slot.index,
        pool_size: slot.size,
        manager: manager.name.to_string(),
        incarnation: manager.incarnation,
        version,
    }
}

fn ask_to_proto(request: RequestId, question: CredentialQuery, trace: Trace) -> to_router::Ask {
    to_router::Ask {
        trace: trace::encode(trace),
        request: request.0,
        account: question.account().to_string(),
        question: Some(question.into()),
    }
}

fn bind_to_proto(
    request: RequestId,
    account: BareJid,
    resource: Option<String>,
    stream: StreamId,
    details: StreamDetails,
    trace: Trace,
) -> to_router::Bind {
    to_router::Bind {
        login: details.login_description,
        generation: details.credential_generation,
        flags: details.inline_feature_slots.into_iter().map(u32::from).collect(),
        trace: trace::encode(trace),
        request: request.0,
        account: account.to_string(),
        resource,
        stream: stream.0,
    }
}

fn register_to_proto(request: RequestId, account: BareJid, stanza: Arc<Envelope>) -> to_router::Register {
    to_router::Register { request: request.0, account: account.to_string(), stanza: Some(stanza.into()) }
}

fn inbound_to_proto(session: SessionId, epoch: Epoch, sequence: Sequence, event: InboundEvent) -> to_router::Inbound {
    // On the wire, a stanza's trace is a field of the frame and not of the event.
    let trace = match &event {
        InboundEvent::Stanza(_, trace) => trace::encode(*trace),
        _ => None,
    };
    to_router::Inbound {
        session: Some(session.into()),
        epoch: epoch.0,
        sequence: sequence.0,
        trace,
        event: Some(event.into()),
    }
}

fn delivered_to_proto(session: SessionId, epoch: Epoch, sequence: Sequence) -> to_router::Delivered {
    to_router::Delivered { session: Some(session.into()), epoch: epoch.0, sequence: sequence.0 }
}

fn restore_to_proto(
    session: SessionId,
    epoch: Epoch,
    last_sequence: Sequence,
    stanzas: Vec<Arc<Envelope>>,
) -> to_router::Restore {
    to_router::Restore {
        session: Some(session.into()),
        epoch: epoch.0,
        last: last_sequence.0,
        stanzas: stanzas.into_iter().map(Into::into).collect(),
    }
}

fn state_to_proto(
    session: SessionId,
    epoch: Epoch,
    state: ClientState,
    is_repeated: bool,
    is_unresponsive: bool,
) -> to_router::State {
    to_router::State {
        session: Some(session.into()),
        epoch: epoch.0,
        inactive: state == ClientState::Inactive,
        since_before: is_repeated,
        unresponsive: is_unresponsive,
    }
}

impl TryFrom<proto::ToRouter> for ToRouter {
    type Error = MalformedMessage;

    fn try_from(frame: proto::ToRouter) -> Result<Self, MalformedMessage> {
        use to_router::Frame;
        Ok(match frame.frame.ok_or(MalformedMessage("to_router.frame"))? {
            Frame::Hello(hello) => hello_from_proto(hello),
            Frame::Ask(ask) => ask_from_proto(ask)?,
            Frame::Login(login) => login_from_proto(*login)?,
            Frame::Bind(bind) => bind_from_proto(bind)?,
            Frame::Register(register) => register_from_proto(register)?,
            Frame::Announce(announce) => announce_from_proto(*announce)?,
            Frame::Inbound(inbound) => inbound_from_proto(inbound)?,
            Frame::Delivered(delivered) => delivered_from_proto(delivered)?,
            Frame::Resume(resume) => resume_from_proto(resume)?,
            Frame::Restore(restore) => restore_from_proto(restore)?,
            Frame::Detached(detached) => detached_from_proto(detached)?,
            Frame::State(state) => state_from_proto(state)?,
            Frame::Taken(taken) => ToRouter::Taken { last_receipt: taken.receipt, refused_receipts: taken.refused },
            Frame::PeerCall(call) => super::peers::call_from_proto(*call)?,
            Frame::Relay(relay) => ToRouter::Relay(relay.try_into()?),
            Frame::Commit(shard) => ToRouter::Commit(ShardId(shard)),
            Frame::Ping(_) => ToRouter::Ping,
        })
    }
}

fn hello_from_proto(hello: to_router::Hello) -> ToRouter {
    ToRouter::Hello {
        manager: ManagerName { name: hello.manager.into(), incarnation: hello.incarnation },
        version: hello.version,
        slot: PoolSlot { index: hello.pool_index, size: hello.pool_size },
    }
}

fn ask_from_proto(ask: to_router::Ask) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Ask {
        request: RequestId(ask.request),
        question: question_from_proto(parse_bare_jid(&ask.account, "ask.account")?, ask.question)?,
        trace: trace::decode(ask.trace),
    })
}

fn login_from_proto(login: to_router::Login) -> Result<ToRouter, MalformedMessage> {
    let is_kerberos = login.attempt.as_ref().is_some_and(|attempt| attempt.kerberos);
    let (request, attempt) = super::login::attempt_from_proto(login.attempt)?;
    Ok(ToRouter::Login { request, attempt, is_kerberos, trace: trace::decode(login.trace) })
}

fn bind_from_proto(bind: to_router::Bind) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Bind {
        details: StreamDetails {
            login_description: bind.login,
            credential_generation: bind.generation,
            inline_feature_slots: bind.flags.into_iter().filter_map(|flag| flag.try_into().ok()).collect(),
        },
        request: RequestId(bind.request),
        account: parse_bare_jid(&bind.account, "bind.account")?,
        resource: bind.resource,
        stream: StreamId(bind.stream),
        trace: trace::decode(bind.trace),
    })
}

fn register_from_proto(register: to_router::Register) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Register {
        request: RequestId(register.request),
        account: parse_bare_jid(&register.account, "register.account")?,
        stanza: required_field(register.stanza, "register.stanza")?,
    })
}

fn announce_from_proto(announce: to_router::Announce) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Announce {
        term: Term(announce.term),
        session: required_field(announce.session, "announce.session")?,
        epoch: Epoch(announce.epoch),
        jid: parse_full_jid(&announce.jid, "announce.jid")?,
        stream: StreamId(announce.stream),
        last_received: Sequence(announce.received),
        last_delivered: Sequence(announce.delivered),
        last_accepted: Sequence(announce.accepted),
        last_sent: Sequence(announce.sent),
        received_messages: ReceivedMessages::new(announce.logged, announce.logged_later)
            .with_offline_ids(announce.logged_waited)
            .with_unstored_dedup_keys(announce.unlogged.unwrap_or_default().try_into()?),
        high_water_marks: announce.heard.into(),
    })
}

fn inbound_from_proto(inbound: to_router::Inbound) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Inbound {
        session: required_field(inbound.session, "inbound.session")?,
        epoch: Epoch(inbound.epoch),
        sequence: Sequence(inbound.sequence),
        // On the wire, a stanza's trace is a field of the frame and not of the event.
        event: match required_field(inbound.event, "inbound.event")? {
            InboundEvent::Stanza(stanza, _) => InboundEvent::Stanza(stanza, trace::decode(inbound.trace)),
            other => other,
        },
    })
}

fn delivered_from_proto(delivered: to_router::Delivered) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Delivered {
        session: required_field(delivered.session, "delivered.session")?,
        epoch: Epoch(delivered.epoch),
        sequence: Sequence(delivered.sequence),
    })
}

fn resume_from_proto(resume: to_router::Resume) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Resume {
        request: RequestId(resume.request),
        account: parse_bare_jid(&resume.account, "resume.account")?,
        session_number: resume.session,
        secret_digest: digest_from_bytes(&resume.digest, "resume.digest")?,
        handled_count: resume.handled,
        stream: StreamId(resume.stream),
        login_description: resume.login,
        credential_generation: resume.generation,
    })
}

fn restore_from_proto(restore: to_router::Restore) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Restore {
        session: required_field(restore.session, "restore.session")?,
        epoch: Epoch(restore.epoch),
        last_sequence: Sequence(restore.last),
        stanzas: restore.stanzas.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
    })
}

fn detached_from_proto(detached: to_router::Detached) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::Detached {
        session: required_field(detached.session, "detached.session")?,
        epoch: Epoch(detached.epoch),
    })
}

fn state_from_proto(state: to_router::State) -> Result<ToRouter, MalformedMessage> {
    Ok(ToRouter::State {
        session: required_field(state.session, "state.session")?,
        epoch: Epoch(state.epoch),
        state: if state.inactive { ClientState::Inactive } else { ClientState::Active },
        is_repeated: state.since_before,
        is_unresponsive: state.unresponsive,
    })
}

impl From<CredentialQuery> for to_router::ask::Question {
    fn from(question: CredentialQuery) -> Self {
        use to_router::ask;
        match question {
            CredentialQuery::Salt { hash, .. } => ask::Question::Salt(ask::Salt { hash: hash_to_proto(hash).into() }),
            CredentialQuery::Proof { hash, auth_message, proof, .. } => ask::Question::Proof(ask::Proof {
                hash: hash_to_proto(hash).into(),
                auth_message: auth_message.into(),
                proof: Bytes::copy_from_slice(proof.expose()),
            }),
            CredentialQuery::Password { password, .. } => {
                ask::Question::Password(ask::Password { password: Bytes::copy_from_slice(password.expose()) })
            }
        }
    }
}

fn question_from_proto(
    account: BareJid,
    question: Option<to_router::ask::Question>,
) -> Result<CredentialQuery, MalformedMessage> {
    use to_router::ask;
    Ok(match question.ok_or(MalformedMessage("ask.question"))? {
        ask::Question::Salt(salt) => CredentialQuery::Salt { account, hash: hash_from_proto(salt.hash())? },
        ask::Question::Proof(proof) => CredentialQuery::Proof {
            account,
            hash: hash_from_proto(proof.hash())?,
            auth_message: proof.auth_message.into(),
            proof: Secret::new(proof.proof),
        },
        ask::Question::Password(password) => {
            CredentialQuery::Password { account, password: Secret::new(password.password) }
        }
    })
}

fn hash_to_proto(hash: Hash) -> proto::ScramHash {
    match hash {
        Hash::Sha1 => proto::ScramHash::Sha1,
        Hash::Sha256 => proto::ScramHash::Sha256,
        Hash::Sha512 => proto::ScramHash::Sha512,
    }
}

fn hash_from_proto(hash: proto::ScramHash) -> Result<Hash, MalformedMessage> {
    match hash {
        proto::ScramHash::Unspecified => Err(MalformedMessage("ask.hash")),
        proto::ScramHash::Sha1 => Ok(Hash::Sha1),
        proto::ScramHash::Sha256 => Ok(Hash::Sha256),
        proto::ScramHash::Sha512 => Ok(Hash::Sha512),
    }
}

impl From<InboundEvent> for to_router::inbound::Event {
    fn from(event: InboundEvent) -> Self {
        match event {
            InboundEvent::Stanza(stanza, _) => Self::Stanza(stanza.into()),
            InboundEvent::Rejected(answer) => {
                Self::Rejected(to_router::inbound::Rejected { answer: answer.map(Into::into) })
            }
            InboundEvent::Ended(reason) => Self::Ended(end_reason_to_proto(reason).into()),
            InboundEvent::Resumable(ResumptionParameters {
                secret_digest,
                timeout_seconds: seconds,
                sent_before_enable,
            }) => Self::Resumable(to_router::inbound::Resumable {
                digest: Bytes::copy_from_slice(&secret_digest.0),
                seconds,
                sent_before: sent_before_enable.0,
            }),
        }
    }
}

impl TryFrom<to_router::inbound::Event> for InboundEvent {
    type Error = MalformedMessage;

    fn try_from(event: to_router::inbound::Event) -> Result<Self, MalformedMessage> {
        use to_router::inbound::Event;
        match event {
            Event::Stanza(stanza) => Ok(InboundEvent::Stanza(stanza.try_into()?, Trace::NONE)),
            Event::Rejected(rejected) => {
                Ok(InboundEvent::Rejected(rejected.answer.map(TryInto::try_into).transpose()?))
            }
            Event::Ended(reason) => end_reason_from_proto(reason).map(InboundEvent::Ended),
            Event::Resumable(resumable) => Ok(InboundEvent::Resumable(ResumptionParameters {
                secret_digest: digest_from_bytes(&resumable.digest, "resumable.digest")?,
                timeout_seconds: resumable.seconds,
                sent_before_enable: Sequence(resumable.sent_before),
            })),
        }
    }
}

fn digest_from_bytes(bytes: &[u8], field: &'static str) -> Result<ResumptionDigest, MalformedMessage> {
    bytes.try_into().map(ResumptionDigest).map_err(|_| MalformedMessage(field))
}

fn end_reason_to_proto(reason: EndReason) -> proto::EndReason {
    match reason {
        EndReason::Closed => proto::EndReason::Closed,
        EndReason::Lost => proto::EndReason::Lost,
        EndReason::Failed => proto::EndReason::Failed,
        EndReason::Draining => proto::EndReason::Draining,
    }
}

fn end_reason_from_proto(reason: i32) -> Result<EndReason, MalformedMessage> {
    match proto::EndReason::try_from(reason) {
        Ok(proto::EndReason::Closed) => Ok(EndReason::Closed),
        Ok(proto::EndReason::Lost) => Ok(EndReason::Lost),
        Ok(proto::EndReason::Failed) => Ok(EndReason::Failed),
        Ok(proto::EndReason::Draining) => Ok(EndReason::Draining),
        Ok(proto::EndReason::Unspecified) | Err(_) => Err(MalformedMessage("inbound.ended")),
    }
}
