//! Conversions for `attach.proto`: frames between connection managers and routers.

use bytes::Bytes;
use prost::Message;
use vesta_telemetry::Trace;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::management::{HandledCountTooHigh, Refusal};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, Hash, SaslCondition};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Secret};

use super::{MalformedMessage, parse_bare_jid, parse_full_jid, required_field, trace};
use crate::attach::{
    AnnounceOutcome, BoundSession, DeliveryTarget, EndReason, InboundEvent, RequestId, ResumedSession,
    ResumptionDigest, ResumptionParameters, StreamDetails, ToManager, ToRouter,
};
use crate::high_water::ReceivedMessages;
use crate::pool::PoolSlot;
use crate::proto::{to_manager, to_router};
use crate::{Epoch, ManagerName, NodeId, Sequence, ShardId, StreamId, Term, proto};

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
    fn from(frame: ToRouter) -> Self {
        use to_router::Frame;
        let frame = match frame {
            ToRouter::Hello { manager, version, slot } => Frame::Hello(to_router::Hello {
                pool_index: slot.index,
                pool_size: slot.size,
                manager: manager.name.to_string(),
                incarnation: manager.incarnation,
                version,
            }),
            ToRouter::Ask { request, question, trace } => Frame::Ask(to_router::Ask {
                trace: trace::encode(trace),
                request: request.0,
                account: question.account().to_string(),
                question: Some(question.into()),
            }),
            ToRouter::Login { request, attempt, is_kerberos, trace } => Frame::Login(Box::new(to_router::Login {
                attempt: Some(super::login::attempt_to_proto(request, *attempt, is_kerberos)),
                trace: trace::encode(trace),
            })),
            ToRouter::Bind { request, account, resource, stream, details, trace } => Frame::Bind(to_router::Bind {
                login: details.login_description,
                generation: details.credential_generation,
                flags: details.inline_feature_slots.into_iter().map(u32::from).collect(),
                trace: trace::encode(trace),
                request: request.0,
                account: account.to_string(),
                resource,
                stream: stream.0,
            }),
            ToRouter::Register { request, account, stanza } => Frame::Register(to_router::Register {
                request: request.0,
                account: account.to_string(),
                stanza: Some(stanza.into()),
            }),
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
            ToRouter::Inbound { session, epoch, sequence, event } => Frame::Inbound(to_router::Inbound {
                session: Some(session.into()),
                epoch: epoch.0,
                sequence: sequence.0,
                trace: if let InboundEvent::Stanza(_, trace) = event { trace::encode(trace) } else { None },
                event: Some(event.into()),
            }),
            ToRouter::Delivered { session, epoch, sequence } => Frame::Delivered(to_router::Delivered {
                session: Some(session.into()),
                epoch: epoch.0,
                sequence: sequence.0,
            }),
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
            ToRouter::Restore { session, epoch, last_sequence, stanzas } => Frame::Restore(to_router::Restore {
                session: Some(session.into()),
                epoch: epoch.0,
                last: last_sequence.0,
                stanzas: stanzas.into_iter().map(Into::into).collect(),
            }),
            ToRouter::Detached { session, epoch } => {
                Frame::Detached(to_router::Detached { session: Some(session.into()), epoch: epoch.0 })
            }
            ToRouter::State { session, epoch, state, is_repeated, is_unresponsive } => Frame::State(to_router::State {
                session: Some(session.into()),
                epoch: epoch.0,
                inactive: state == ClientState::Inactive,
                since_before: is_repeated,
                unresponsive: is_unresponsive,
            }),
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

impl TryFrom<proto::ToRouter> for ToRouter {
    type Error = MalformedMessage;

    fn try_from(frame: proto::ToRouter) -> Result<Self, MalformedMessage> {
        use to_router::Frame;
        Ok(match frame.frame.ok_or(MalformedMessage("to_router.frame"))? {
            Frame::Hello(hello) => ToRouter::Hello {
                manager: ManagerName { name: hello.manager.into(), incarnation: hello.incarnation },
                version: hello.version,
                slot: PoolSlot { index: hello.pool_index, size: hello.pool_size },
            },
            Frame::Ask(ask) => ToRouter::Ask {
                request: RequestId(ask.request),
                question: question_from_proto(parse_bare_jid(&ask.account, "ask.account")?, ask.question)?,
                trace: trace::decode(ask.trace),
            },
            Frame::Login(login) => {
                let is_kerberos = login.attempt.as_ref().is_some_and(|attempt| attempt.kerberos);
                let (request, attempt) = super::login::attempt_from_proto(login.attempt)?;
                ToRouter::Login { request, attempt, is_kerberos, trace: trace::decode(login.trace) }
            }
            Frame::Bind(bind) => ToRouter::Bind {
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
            },
            Frame::Register(register) => ToRouter::Register {
                request: RequestId(register.request),
                account: parse_bare_jid(&register.account, "register.account")?,
                stanza: required_field(register.stanza, "register.stanza")?,
            },
            Frame::Announce(announce) => ToRouter::Announce {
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
            },
            Frame::Inbound(inbound) => ToRouter::Inbound {
                session: required_field(inbound.session, "inbound.session")?,
                epoch: Epoch(inbound.epoch),
                sequence: Sequence(inbound.sequence),
                event: match required_field(inbound.event, "inbound.event")? {
                    InboundEvent::Stanza(stanza, _) => InboundEvent::Stanza(stanza, trace::decode(inbound.trace)),
                    other => other,
                },
            },
            Frame::Delivered(delivered) => ToRouter::Delivered {
                session: required_field(delivered.session, "delivered.session")?,
                epoch: Epoch(delivered.epoch),
                sequence: Sequence(delivered.sequence),
            },
            Frame::Resume(resume) => ToRouter::Resume {
                request: RequestId(resume.request),
                account: parse_bare_jid(&resume.account, "resume.account")?,
                session_number: resume.session,
                secret_digest: digest_from_bytes(&resume.digest, "resume.digest")?,
                handled_count: resume.handled,
                stream: StreamId(resume.stream),
                login_description: resume.login,
                credential_generation: resume.generation,
            },
            Frame::Restore(restore) => ToRouter::Restore {
                session: required_field(restore.session, "restore.session")?,
                epoch: Epoch(restore.epoch),
                last_sequence: Sequence(restore.last),
                stanzas: restore.stanzas.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            },
            Frame::Detached(detached) => ToRouter::Detached {
                session: required_field(detached.session, "detached.session")?,
                epoch: Epoch(detached.epoch),
            },
            Frame::State(state) => ToRouter::State {
                session: required_field(state.session, "state.session")?,
                epoch: Epoch(state.epoch),
                state: if state.inactive { ClientState::Inactive } else { ClientState::Active },
                is_repeated: state.since_before,
                is_unresponsive: state.unresponsive,
            },
            Frame::Taken(taken) => ToRouter::Taken { last_receipt: taken.receipt, refused_receipts: taken.refused },
            Frame::PeerCall(call) => super::peers::call_from_proto(*call)?,
            Frame::Relay(relay) => ToRouter::Relay(relay.try_into()?),
            Frame::Commit(shard) => ToRouter::Commit(ShardId(shard)),
            Frame::Ping(_) => ToRouter::Ping,
        })
    }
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

impl From<ToManager> for proto::ToManager {
    fn from(frame: ToManager) -> Self {
        use to_manager::Frame;
        let frame = match frame {
            ToManager::Welcome { version, node, shard_count: shards, generation, routers, leaders, pool_size } => {
                Frame::Welcome(to_manager::Welcome {
                    pool_size,
                    version,
                    node: node.0,
                    shards,
                    generation,
                    routers: routers.into_iter().map(Into::into).collect(),
                    leaders: leaders.into_iter().map(Into::into).collect(),
                })
            }
            ToManager::Leaders(leaders) => {
                Frame::Leaders(to_manager::Leaders { leaders: leaders.into_iter().map(Into::into).collect() })
            }
            ToManager::Verdict { request, verdict, credential_generation: generation } => {
                Frame::Verdict(Box::new(super::login::verdict_to_proto(request, *verdict, generation)))
            }
            ToManager::Answered { request, answer, credential_generation: generation } => {
                Frame::Answered(to_manager::Answered { request: request.0, answer: Some(answer.into()), generation })
            }
            ToManager::Bound { request, result } => Frame::Bound(to_manager::Bound {
                request: request.0,
                result: Some(match result {
                    Ok(session) => to_manager::bound::Result::Session(session.into()),
                    Err(error) => to_manager::bound::Result::Error(error.into()),
                }),
            }),
            ToManager::Resumed { request, result } => Frame::Resumed(Box::new(to_manager::Resumed {
                request: request.0,
                result: Some(match result {
                    Ok(session) => to_manager::resumed::Result::Session(session.into()),
                    Err(refusal) => refusal.into(),
                }),
            })),
            ToManager::Registered { request, stanza } => {
                Frame::Registered(to_manager::Registered { request: request.0, stanza: Some(stanza.into()) })
            }
            ToManager::NotLeader { request, leader } => {
                Frame::NotLeader(to_manager::NotLeader { request: request.0, leader: Some(leader.into()) })
            }
            ToManager::Announced { session, epoch, outcome } => Frame::Announced(to_manager::Announced {
                session: Some(session.into()),
                epoch: epoch.0,
                outcome: Some(outcome.into()),
            }),
            ToManager::Deliver { shard, term, targets, stanza, receipt_number: receipt, trace } => {
                Frame::Deliver(to_manager::Deliver {
                    trace: trace::encode(trace),
                    receipt,
                    shard: shard.0,
                    term: term.0,
                    targets: targets.into_iter().map(Into::into).collect(),
                    stanza: Some(stanza.into()),
                    ..Default::default()
                })
            }
            ToManager::Accepted { session, epoch, sequence, uncommitted_count } => {
                Frame::Accepted(to_manager::Accepted {
                    uncommitted: uncommitted_count,
                    session: Some(session.into()),
                    epoch: epoch.0,
                    sequence: sequence.0,
                })
            }
            ToManager::Close { session, epoch, error } => Frame::Close(to_manager::Close {
                session: Some(session.into()),
                epoch: epoch.0,
                error: Some(error.into()),
            }),
            ToManager::TraceAccount { account, duration_seconds: seconds } => {
                Frame::TraceAccount(to_manager::TraceAccount { account: account.to_string(), seconds })
            }
            ToManager::PeerReply { request, reply } => Frame::PeerReply(super::peers::reply_to_proto(request, *reply)),
            ToManager::Dial(queue) => Frame::Dial(queue.to_string()),
            ToManager::RequestAcks(shard) => Frame::RequestAcks(shard.0),
            ToManager::Relay(relay) => Frame::Relay(relay.into()),
            ToManager::Pong => Frame::Pong(to_manager::Pong {}),
        };
        Self { frame: Some(frame) }
    }
}

impl TryFrom<proto::ToManager> for ToManager {
    type Error = MalformedMessage;

    fn try_from(frame: proto::ToManager) -> Result<Self, MalformedMessage> {
        use to_manager::Frame;
        Ok(match frame.frame.ok_or(MalformedMessage("to_manager.frame"))? {
            Frame::Welcome(welcome) => ToManager::Welcome {
                version: welcome.version,
                pool_size: welcome.pool_size,
                node: NodeId(welcome.node),
                shard_count: Some(welcome.shards)
                    .filter(|shards| *shards > 0)
                    .ok_or(MalformedMessage("welcome.shards"))?,
                generation: welcome.generation,
                routers: welcome.routers.into_iter().map(Into::into).collect(),
                leaders: welcome.leaders.into_iter().map(Into::into).collect(),
            },
            Frame::Leaders(update) => ToManager::Leaders(update.leaders.into_iter().map(Into::into).collect()),
            Frame::Verdict(verdict) => super::login::verdict_from_proto(*verdict)?,
            Frame::Answered(answered) => ToManager::Answered {
                request: RequestId(answered.request),
                answer: answered.answer.map(Into::into).ok_or(MalformedMessage("answered.answer"))?,
                credential_generation: answered.generation,
            },
            Frame::Bound(bound) => ToManager::Bound {
                request: RequestId(bound.request),
                result: match bound.result.ok_or(MalformedMessage("bound.result"))? {
                    to_manager::bound::Result::Session(session) => Ok(session.try_into()?),
                    to_manager::bound::Result::Error(error) => Err(error.into()),
                },
            },
            Frame::Resumed(resumed) => ToManager::Resumed {
                request: RequestId(resumed.request),
                result: resumed_from_proto(resumed.result.ok_or(MalformedMessage("resumed.result"))?)?,
            },
            Frame::Registered(registered) => ToManager::Registered {
                request: RequestId(registered.request),
                stanza: required_field(registered.stanza, "registered.stanza")?,
            },
            Frame::NotLeader(refused) => ToManager::NotLeader {
                request: RequestId(refused.request),
                leader: required_field(refused.leader, "not_leader.leader")?,
            },
            Frame::Announced(announced) => ToManager::Announced {
                session: required_field(announced.session, "announced.session")?,
                epoch: Epoch(announced.epoch),
                outcome: announced.outcome.map(Into::into).ok_or(MalformedMessage("announced.outcome"))?,
            },
            Frame::Deliver(deliver) => ToManager::Deliver {
                receipt_number: deliver.receipt,
                trace: trace::decode(deliver.trace),
                shard: ShardId(deliver.shard),
                term: Term(deliver.term),
                targets: deliver.targets.into_iter().map(Into::into).collect(),
                stanza: required_field(deliver.stanza, "deliver.stanza")?,
            },
            Frame::Accepted(accepted) => ToManager::Accepted {
                session: required_field(accepted.session, "accepted.session")?,
                epoch: Epoch(accepted.epoch),
                sequence: Sequence(accepted.sequence),
                uncommitted_count: accepted.uncommitted,
            },
            Frame::Close(close) => ToManager::Close {
                session: required_field(close.session, "close.session")?,
                epoch: Epoch(close.epoch),
                error: required_field(close.error, "close.error")?,
            },
            Frame::TraceAccount(request) => ToManager::TraceAccount {
                account: parse_bare_jid(&request.account, "trace_account.account")?,
                duration_seconds: request.seconds,
            },
            Frame::PeerReply(reply) => super::peers::reply_from_proto(reply)?,
            Frame::Dial(queue) => ToManager::Dial(parse_bare_jid(&queue, "dial")?),
            Frame::RequestAcks(shard) => ToManager::RequestAcks(ShardId(shard)),
            Frame::Relay(relay) => ToManager::Relay(relay.try_into()?),
            Frame::Pong(_) => ToManager::Pong,
        })
    }
}

impl From<CredentialAnswer> for to_manager::answered::Answer {
    fn from(answer: CredentialAnswer) -> Self {
        use to_manager::answered;
        match answer {
            CredentialAnswer::Salt { salt, iterations } => Self::Salt(answered::Salt { salt: salt.into(), iterations }),
            CredentialAnswer::Accepted { server_signature } => {
                Self::Accepted(answered::Accepted { server_signature: server_signature.into() })
            }
            CredentialAnswer::Denied(condition) => {
                Self::Denied(answered::Denied { condition: condition.name().to_owned() })
            }
        }
    }
}

impl From<to_manager::answered::Answer> for CredentialAnswer {
    fn from(answer: to_manager::answered::Answer) -> Self {
        use to_manager::answered::Answer as Proto;
        match answer {
            Proto::Salt(salt) => CredentialAnswer::Salt { salt: salt.salt.into(), iterations: salt.iterations },
            Proto::Accepted(accepted) => {
                CredentialAnswer::Accepted { server_signature: accepted.server_signature.into() }
            }
            Proto::Denied(denied) => CredentialAnswer::Denied(
                SaslCondition::from_name(&denied.condition).unwrap_or(SaslCondition::TemporaryAuthFailure),
            ),
        }
    }
}

impl From<BoundSession> for to_manager::bound::Session {
    fn from(bound: BoundSession) -> Self {
        Self {
            session: Some(bound.session.into()),
            epoch: bound.epoch.0,
            jid: bound.jid.to_string(),
            term: bound.term.0,
        }
    }
}

impl TryFrom<to_manager::bound::Session> for BoundSession {
    type Error = MalformedMessage;

    fn try_from(bound: to_manager::bound::Session) -> Result<Self, MalformedMessage> {
        Ok(Self {
            session: required_field(bound.session, "bound.session")?,
            epoch: Epoch(bound.epoch),
            jid: parse_full_jid(&bound.jid, "bound.jid")?,
            term: Term(bound.term),
        })
    }
}

impl From<ResumedSession> for to_manager::resumed::Session {
    fn from(resumed: ResumedSession) -> Self {
        Self {
            session: Some(resumed.bound_session.session.into()),
            epoch: resumed.bound_session.epoch.0,
            jid: resumed.bound_session.jid.to_string(),
            seconds: resumed.resumption_timeout_seconds,
            accepted: resumed.last_accepted.0,
            received_before: resumed.received_before_enable.0,
            delivered: resumed.last_delivered.0,
            sent_before: resumed.sent_before_enable.0,
            logged: resumed.received_messages.received_up_to(),
            logged_later: resumed.received_messages.newer_ids().collect(),
            logged_waited: resumed.received_messages.offline_ids().collect(),
            unlogged: Some(resumed.received_messages.unstored_dedup_keys().into()),
            heard: resumed.high_water_marks.into(),
            term: resumed.bound_session.term.0,
        }
    }
}

impl TryFrom<to_manager::resumed::Session> for ResumedSession {
    type Error = MalformedMessage;

    fn try_from(resumed: to_manager::resumed::Session) -> Result<Self, MalformedMessage> {
        Ok(Self {
            bound_session: BoundSession {
                session: required_field(resumed.session, "resumed.session")?,
                epoch: Epoch(resumed.epoch),
                jid: parse_full_jid(&resumed.jid, "resumed.jid")?,
                term: Term(resumed.term),
            },
            resumption_timeout_seconds: resumed.seconds,
            last_accepted: Sequence(resumed.accepted),
            received_before_enable: Sequence(resumed.received_before),
            last_delivered: Sequence(resumed.delivered),
            sent_before_enable: Sequence(resumed.sent_before),
            received_messages: ReceivedMessages::new(resumed.logged, resumed.logged_later)
                .with_offline_ids(resumed.logged_waited)
                .with_unstored_dedup_keys(resumed.unlogged.unwrap_or_default().try_into()?),
            high_water_marks: resumed.heard.into(),
        })
    }
}

impl From<Refusal> for to_manager::resumed::Result {
    fn from(refusal: Refusal) -> Self {
        use to_manager::resumed;
        match refusal {
            Refusal::Failed { condition, handled } => {
                Self::Failed(resumed::Failed { condition: condition.name().to_owned(), handled })
            }
            Refusal::TooMany(HandledCountTooHigh { handled, sent }) => {
                Self::TooMany(resumed::TooMany { handled, sent })
            }
        }
    }
}

fn resumed_from_proto(
    result: to_manager::resumed::Result,
) -> Result<Result<ResumedSession, Refusal>, MalformedMessage> {
    use to_manager::resumed::Result as Proto;
    Ok(match result {
        Proto::Session(session) => Ok(session.try_into()?),
        Proto::Failed(failed) => Err(Refusal::Failed {
            condition: Condition::from_name(&failed.condition).unwrap_or(Condition::ItemNotFound),
            handled: failed.handled,
        }),
        Proto::TooMany(counts) => {
            Err(Refusal::TooMany(HandledCountTooHigh { handled: counts.handled, sent: counts.sent }))
        }
    })
}

impl From<AnnounceOutcome> for to_manager::announced::Outcome {
    fn from(outcome: AnnounceOutcome) -> Self {
        use to_manager::announced;
        match outcome {
            AnnounceOutcome::Continues { term, last_accepted, needs_restore } => {
                Self::Continues(announced::Continues { accepted: last_accepted.0, lacks: needs_restore, term: term.0 })
            }
            AnnounceOutcome::Unknown => Self::Unknown(announced::Unknown {}),
            AnnounceOutcome::NotLeader(leader) => Self::NotLeader(leader.into()),
        }
    }
}

impl From<to_manager::announced::Outcome> for AnnounceOutcome {
    fn from(outcome: to_manager::announced::Outcome) -> Self {
        use to_manager::announced::{self, Outcome};
        match outcome {
            Outcome::Continues(announced::Continues { accepted, lacks: needs_restore, term }) => {
                AnnounceOutcome::Continues { term: Term(term), last_accepted: Sequence(accepted), needs_restore }
            }
            Outcome::Unknown(_) => AnnounceOutcome::Unknown,
            Outcome::NotLeader(leader) => AnnounceOutcome::NotLeader(leader.into()),
        }
    }
}

impl From<DeliveryTarget> for to_manager::deliver::Target {
    fn from(target: DeliveryTarget) -> Self {
        Self { session: target.session_number, epoch: target.epoch.0, sequence: target.sequence.0 }
    }
}

impl From<to_manager::deliver::Target> for DeliveryTarget {
    fn from(target: to_manager::deliver::Target) -> Self {
        Self { session_number: target.session, epoch: Epoch(target.epoch), sequence: Sequence(target.sequence) }
    }
}
