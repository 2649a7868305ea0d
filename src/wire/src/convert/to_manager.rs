//! Conversions for `attach.proto`: frames from a router to a connection manager.
//!
//! The `.proto` file names the record of a session's received messages differently: `logged` fields hold ids in the
//! message store, `unlogged` holds the keys of messages that are not stored, and `heard` the rooms' high-water marks.

use std::sync::Arc;

use vesta_telemetry::Trace;
use vesta_xmpp::sasl::{CredentialAnswer, SaslCondition};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_management::{HandledCountTooHigh, Refusal};
use vesta_xmpp::{Envelope, StanzaError, StreamError};

use super::{MalformedMessage, parse_bare_jid, parse_full_jid, required_field, trace};
use crate::attach::{AnnounceOutcome, BoundSession, DeliveryTarget, RequestId, ResumedSession, ToManager};
use crate::erasure::ErasedStanzas;
use crate::high_water::ReceivedMessages;
use crate::proto::to_manager;
use crate::{Epoch, NodeId, Sequence, SessionId, ShardId, Term, proto};

impl From<ToManager> for proto::ToManager {
    /// Encodes a frame. Each arm only copies one variant's fields into the protobuf message of the same name.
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
            ToManager::Bound { request, result } => Frame::Bound(bound_to_proto(request, result)),
            ToManager::Resumed { request, result } => Frame::Resumed(Box::new(resumed_to_proto(request, result))),
            ToManager::Registered { request, stanza } => {
                Frame::Registered(to_manager::Registered { request: request.0, stanza: Some(stanza.into()) })
            }
            ToManager::NotLeader { request, leader } => {
                Frame::NotLeader(to_manager::NotLeader { request: request.0, leader: Some(leader.into()) })
            }
            ToManager::Announced { session, epoch, outcome } => {
                Frame::Announced(announced_to_proto(session, epoch, outcome))
            }
            ToManager::Deliver { shard, term, targets, stanza, receipt_number, trace } => {
                Frame::Deliver(deliver_to_proto(shard, term, targets, stanza, receipt_number, trace))
            }
            ToManager::Accepted { session, epoch, sequence, uncommitted_count } => {
                Frame::Accepted(accepted_to_proto(session, epoch, sequence, uncommitted_count))
            }
            ToManager::Close { session, epoch, error } => Frame::Close(close_to_proto(session, epoch, error)),
            ToManager::TraceAccount { account, duration_seconds: seconds } => {
                Frame::TraceAccount(to_manager::TraceAccount { account: account.to_string(), seconds })
            }
            ToManager::PeerReply { request, reply } => Frame::PeerReply(super::peers::reply_to_proto(request, *reply)),
            ToManager::Dial(queue) => Frame::Dial(queue.to_string()),
            ToManager::RequestAcks(shard) => Frame::RequestAcks(shard.0),
            ToManager::EraseUnacked(session, erased) => Frame::EraseUnacked(erase_unacked_to_proto(session, erased)),
            ToManager::Relay(relay) => Frame::Relay(relay.into()),
            ToManager::Pong => Frame::Pong(to_manager::Pong {}),
        };
        Self { frame: Some(frame) }
    }
}

fn bound_to_proto(request: RequestId, result: Result<BoundSession, StanzaError>) -> to_manager::Bound {
    let result = match result {
        Ok(session) => to_manager::bound::Result::Session(session.into()),
        Err(error) => to_manager::bound::Result::Error(error.into()),
    };
    to_manager::Bound { request: request.0, result: Some(result) }
}

fn resumed_to_proto(request: RequestId, result: Result<ResumedSession, Refusal>) -> to_manager::Resumed {
    let result = match result {
        Ok(session) => to_manager::resumed::Result::Session(session.into()),
        Err(refusal) => refusal.into(),
    };
    to_manager::Resumed { request: request.0, result: Some(result) }
}

fn announced_to_proto(session: SessionId, epoch: Epoch, outcome: AnnounceOutcome) -> to_manager::Announced {
    to_manager::Announced { session: Some(session.into()), epoch: epoch.0, outcome: Some(outcome.into()) }
}

fn deliver_to_proto(
    shard: ShardId,
    term: Term,
    targets: Vec<DeliveryTarget>,
    stanza: Arc<Envelope>,
    receipt: u64,
    trace: Trace,
) -> to_manager::Deliver {
    to_manager::Deliver {
        trace: trace::encode(trace),
        receipt,
        shard: shard.0,
        term: term.0,
        targets: targets.into_iter().map(Into::into).collect(),
        stanza: Some(stanza.into()),
        ..Default::default()
    }
}

fn accepted_to_proto(
    session: SessionId,
    epoch: Epoch,
    sequence: Sequence,
    uncommitted_count: u32,
) -> to_manager::Accepted {
    to_manager::Accepted {
        uncommitted: uncommitted_count,
        session: Some(session.into()),
        epoch: epoch.0,
        sequence: sequence.0,
    }
}

fn close_to_proto(session: SessionId, epoch: Epoch, error: StreamError) -> to_manager::Close {
    to_manager::Close { session: Some(session.into()), epoch: epoch.0, error: Some(error.into()) }
}

fn erase_unacked_to_proto(session: SessionId, erased: ErasedStanzas) -> to_manager::EraseUnacked {
    to_manager::EraseUnacked { session: Some(session.into()), digests: Vec::from_iter(erased.0) }
}

impl TryFrom<proto::ToManager> for ToManager {
    type Error = MalformedMessage;

    fn try_from(frame: proto::ToManager) -> Result<Self, MalformedMessage> {
        use to_manager::Frame;
        Ok(match frame.frame.ok_or(MalformedMessage("to_manager.frame"))? {
            Frame::Welcome(welcome) => welcome_from_proto(welcome)?,
            Frame::Leaders(update) => ToManager::Leaders(update.leaders.into_iter().map(Into::into).collect()),
            Frame::Verdict(verdict) => super::login::verdict_from_proto(*verdict)?,
            Frame::Answered(answered) => answered_from_proto(answered)?,
            Frame::Bound(bound) => bound_from_proto(bound)?,
            Frame::Resumed(resumed) => resumed_from_proto(*resumed)?,
            Frame::Registered(registered) => registered_from_proto(registered)?,
            Frame::NotLeader(refused) => not_leader_from_proto(refused)?,
            Frame::Announced(announced) => announced_from_proto(announced)?,
            Frame::Deliver(deliver) => deliver_from_proto(deliver)?,
            Frame::Accepted(accepted) => accepted_from_proto(accepted)?,
            Frame::Close(close) => close_from_proto(close)?,
            Frame::TraceAccount(request) => trace_account_from_proto(request)?,
            Frame::PeerReply(reply) => super::peers::reply_from_proto(reply)?,
            Frame::Dial(queue) => ToManager::Dial(parse_bare_jid(&queue, "dial")?),
            Frame::RequestAcks(shard) => ToManager::RequestAcks(ShardId(shard)),
            Frame::EraseUnacked(erase) => erase_unacked_from_proto(erase)?,
            Frame::Relay(relay) => ToManager::Relay(relay.try_into()?),
            Frame::Pong(_) => ToManager::Pong,
        })
    }
}

fn welcome_from_proto(welcome: to_manager::Welcome) -> Result<ToManager, MalformedMessage> {
    if welcome.shards == 0 {
        return Err(MalformedMessage("welcome.shards"));
    }
    Ok(ToManager::Welcome {
        version: welcome.version,
        pool_size: welcome.pool_size,
        node: NodeId(welcome.node),
        shard_count: welcome.shards,
        generation: welcome.generation,
        routers: welcome.routers.into_iter().map(Into::into).collect(),
        leaders: welcome.leaders.into_iter().map(Into::into).collect(),
    })
}

fn answered_from_proto(answered: to_manager::Answered) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Answered {
        request: RequestId(answered.request),
        answer: answered.answer.map(Into::into).ok_or(MalformedMessage("answered.answer"))?,
        credential_generation: answered.generation,
    })
}

fn bound_from_proto(bound: to_manager::Bound) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Bound {
        request: RequestId(bound.request),
        result: match bound.result.ok_or(MalformedMessage("bound.result"))? {
            to_manager::bound::Result::Session(session) => Ok(session.try_into()?),
            to_manager::bound::Result::Error(error) => Err(error.into()),
        },
    })
}

fn resumed_from_proto(resumed: to_manager::Resumed) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Resumed {
        request: RequestId(resumed.request),
        result: resumption_result_from_proto(resumed.result.ok_or(MalformedMessage("resumed.result"))?)?,
    })
}

fn registered_from_proto(registered: to_manager::Registered) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Registered {
        request: RequestId(registered.request),
        stanza: required_field(registered.stanza, "registered.stanza")?,
    })
}

fn not_leader_from_proto(refused: to_manager::NotLeader) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::NotLeader {
        request: RequestId(refused.request),
        leader: required_field(refused.leader, "not_leader.leader")?,
    })
}

fn announced_from_proto(announced: to_manager::Announced) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Announced {
        session: required_field(announced.session, "announced.session")?,
        epoch: Epoch(announced.epoch),
        outcome: announced.outcome.map(Into::into).ok_or(MalformedMessage("announced.outcome"))?,
    })
}

fn deliver_from_proto(deliver: to_manager::Deliver) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Deliver {
        receipt_number: deliver.receipt,
        trace: trace::decode(deliver.trace),
        shard: ShardId(deliver.shard),
        term: Term(deliver.term),
        targets: deliver.targets.into_iter().map(Into::into).collect(),
        stanza: required_field(deliver.stanza, "deliver.stanza")?,
    })
}

fn accepted_from_proto(accepted: to_manager::Accepted) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Accepted {
        session: required_field(accepted.session, "accepted.session")?,
        epoch: Epoch(accepted.epoch),
        sequence: Sequence(accepted.sequence),
        uncommitted_count: accepted.uncommitted,
    })
}

fn close_from_proto(close: to_manager::Close) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::Close {
        session: required_field(close.session, "close.session")?,
        epoch: Epoch(close.epoch),
        error: required_field(close.error, "close.error")?,
    })
}

fn trace_account_from_proto(request: to_manager::TraceAccount) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::TraceAccount {
        account: parse_bare_jid(&request.account, "trace_account.account")?,
        duration_seconds: request.seconds,
    })
}

fn erase_unacked_from_proto(erase: to_manager::EraseUnacked) -> Result<ToManager, MalformedMessage> {
    Ok(ToManager::EraseUnacked(
        required_field(erase.session, "erase_unacked.session")?,
        ErasedStanzas(erase.digests.into_iter().collect()),
    ))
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

/// Decodes the result of a resumption. The inner error is the router's refusal, and the outer one a malformed frame.
fn resumption_result_from_proto(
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
