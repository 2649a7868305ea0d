//! Tests the frame formats of each version with one sample conversation. Juliet logs in, gets a message from Romeo,
//! loses her connection, and resumes on another manager.

use std::fmt::Debug;
use std::sync::Arc;
use vesta_telemetry::Trace;

use prost::Message;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::envelope::Name;
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, Hash, SaslCondition};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::{HandledCountTooHigh, Refusal};
use vesta_xmpp::{
    BareJid, DedupKey, Envelope, Flags, FullJid, IqType, Jid, MessageType, Secret, StanzaError, StanzaType, StreamError,
};

use super::MalformedMessage;
use crate::attach::{
    AnnounceOutcome, BoundSession, DeliveryTarget, EndReason, InboundEvent, Leader, PROTOCOL_VERSION, RequestId,
    ResumedSession, ResumptionDigest, ResumptionParameters, RouterInfo, ToManager, ToRouter,
};
use crate::forward::{BroadcastPart, FromOwner, IngressId, ToOwner};
use crate::high_water::{BroadcastEntry, HighWaterMarks, ReceivedMessages};
use crate::raft::{AppendRequest, Entry, GroupId, LogId, Membership, Payload, TargetReplica, Vote};
use crate::{Epoch, ManagerName, NodeId, Sequence, SessionId, ShardId, StreamId, Term, formats, proto};

const SHARD: ShardId = ShardId(5);
const SESSION: SessionId = SessionId { shard: SHARD, number: 17 };
const REQUEST: RequestId = RequestId(1);
const STREAM: StreamId = StreamId(4);
const EPOCH: Epoch = Epoch(1);
const DIGEST: ResumptionDigest = ResumptionDigest([7; 32]);

/// Encodes `frames` as the protobuf type `P`, and checks them against each version's recorded file called `name`.
fn check_format<T, P>(name: &str, frames: Vec<T>)
where
    T: Debug + Into<P> + TryFrom<P, Error = MalformedMessage>,
    P: Message + Default,
{
    let written: Vec<_> = frames.into_iter().map(|frame| frame.into().encode_to_vec()).collect();
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/formats");
    formats::assert_compatible(folder, name, &written, |records| {
        records.iter().map(|record| describe::<T, P>(record)).collect()
    });
}

/// Decodes a record as the protobuf type `P`, and returns the `Debug` output of its frame.
fn describe<T, P>(record: &[u8]) -> String
where
    T: Debug + TryFrom<P, Error = MalformedMessage>,
    P: Message + Default,
{
    let decoded = P::decode(record).expect("protobuf");
    let frame = T::try_from(decoded).expect("a frame");
    format!("{frame:?}")
}

fn account() -> BareJid {
    BareJid::parse("juliet@example.com").expect("a bare JID")
}

fn jid() -> FullJid {
    FullJid::parse("juliet@example.com/balcony").expect("a full JID")
}

fn message() -> Envelope {
    Envelope {
        from: Some(jid().into()),
        to: Some(Jid::parse("romeo@example.net").expect("a JID")),
        id: Some("m1".into()),
        lang: Some("en".into()),
        payload: Some(Name { namespace: "jabber:client".into(), name: "body".into() }),
        flags: Flags(1),
        logged: 9,
        postmark: DedupKey { sender: 3, sequence: 4, origin: 5 },
        attributes: " xmlns:x='urn:x'".into(),
        content: "<body>Art thou not Romeo?</body>".into(),
        ..Envelope::new(StanzaType::Message(MessageType::Chat))
    }
}

fn leader() -> Leader {
    Leader { shard: SHARD, term: Term(3), node: Some(NodeId(2)) }
}

fn router() -> RouterInfo {
    RouterInfo { node: NodeId(2), name: "sr-2".into(), address: "sr-2.example:5270".into() }
}

fn received_messages() -> ReceivedMessages {
    let unstored_key = DedupKey { sender: 3, sequence: 4, origin: 5 };
    ReceivedMessages::new(9, [12]).with_offline_ids([5]).with_unstored_dedup_keys([unstored_key].into_iter().collect())
}

fn high_water_marks() -> HighWaterMarks {
    HighWaterMarks(vec![BroadcastEntry { sender_hash: 0x0123_4567, stored_id: 10 }])
}

#[test]
fn manager_to_router_wire_format_stays_compatible() {
    let mut frames = vec![ToRouter::Hello {
        slot: crate::pool::PoolSlot { index: 1, size: 4 },
        manager: ManagerName { name: "cm-1".into(), incarnation: 0x0123_4567_89ab_cdef },
        version: PROTOCOL_VERSION,
    }];
    frames.extend(login_requests());
    frames.extend(inbound_frames());
    frames.extend(session_reports());
    frames.extend(recovery_requests());
    frames.push(ToRouter::Ping);
    check_format::<_, proto::ToRouter>("to-router", frames);
}

/// The requests that a manager makes before Juliet has a session.
fn login_requests() -> Vec<ToRouter> {
    let salt = CredentialQuery::Salt { account: account(), hash: Hash::Sha256 };
    let proof = CredentialQuery::Proof {
        account: account(),
        hash: Hash::Sha512,
        auth_message: b"n=juliet,r=fyko".to_vec(),
        proof: Secret::new("proof"),
    };
    let password = CredentialQuery::Password { account: account(), password: Secret::new("r0m30") };
    let mut frames = Vec::new();
    frames.extend([salt, proof, password].map(|question| ToRouter::Ask {
        request: REQUEST,
        question,
        trace: Trace::NONE,
    }));
    let stanza = Arc::new(Envelope::new(StanzaType::Iq(IqType::Set)));
    frames.push(ToRouter::Register { request: REQUEST, account: account(), stanza });
    frames.push(ToRouter::Bind {
        details: Default::default(),
        request: REQUEST,
        account: account(),
        resource: Some("balcony".into()),
        stream: STREAM,
        trace: Trace::NONE,
    });
    frames.push(ToRouter::Bind {
        details: crate::attach::StreamDetails { credential_generation: Some(7), ..Default::default() },
        request: REQUEST,
        account: account(),
        resource: None,
        stream: STREAM,
        trace: Trace::NONE,
    });
    frames
}

/// One frame for each kind of event from Juliet's client, numbered from 1.
fn inbound_frames() -> Vec<ToRouter> {
    let resumable =
        ResumptionParameters { secret_digest: DIGEST, timeout_seconds: 300, sent_before_enable: Sequence(1) };
    let events = [
        InboundEvent::Resumable(resumable),
        InboundEvent::Stanza(Arc::new(message()), Trace::NONE),
        InboundEvent::Rejected(Some(Arc::new(Envelope::new(StanzaType::Iq(IqType::Error))))),
        InboundEvent::Rejected(None),
        InboundEvent::Ended(EndReason::Closed),
        InboundEvent::Ended(EndReason::Lost),
        InboundEvent::Ended(EndReason::Failed),
        InboundEvent::Ended(EndReason::Draining),
    ];
    let mut frames = Vec::new();
    for (number, event) in (1..).zip(events) {
        frames.push(ToRouter::Inbound { session: SESSION, epoch: EPOCH, sequence: Sequence(number), event });
    }
    frames
}

/// A manager's reports of deliveries, of the client's state, and of the lost connection.
fn session_reports() -> Vec<ToRouter> {
    vec![
        ToRouter::Delivered { session: SESSION, epoch: EPOCH, sequence: Sequence(6) },
        ToRouter::Taken { last_receipt: 12, refused_receipts: vec![10, 11] },
        ToRouter::State {
            session: SESSION,
            epoch: EPOCH,
            state: ClientState::Inactive,
            is_repeated: true,
            is_unresponsive: false,
        },
        ToRouter::State {
            session: SESSION,
            epoch: EPOCH,
            state: ClientState::Active,
            is_repeated: false,
            is_unresponsive: true,
        },
        ToRouter::Detached { session: SESSION, epoch: EPOCH },
    ]
}

/// The frames that continue Juliet's session at a new leader, and on a new stream.
fn recovery_requests() -> Vec<ToRouter> {
    vec![
        ToRouter::Announce {
            term: Term(3),
            session: SESSION,
            epoch: EPOCH,
            jid: jid(),
            stream: STREAM,
            last_received: Sequence(7),
            last_delivered: Sequence(6),
            last_accepted: Sequence(8),
            last_sent: Sequence(11),
            received_messages: received_messages(),
            high_water_marks: high_water_marks(),
        },
        ToRouter::Restore {
            session: SESSION,
            epoch: EPOCH,
            last_sequence: Sequence(7),
            stanzas: vec![Arc::new(message())],
        },
        ToRouter::Resume {
            credential_generation: Some(7),
            login_description: Default::default(),
            request: REQUEST,
            account: account(),
            session_number: SESSION.number,
            secret_digest: DIGEST,
            handled_count: 5,
            stream: STREAM,
        },
    ]
}

#[test]
fn router_to_manager_wire_format_stays_compatible() {
    let mut frames = vec![
        ToManager::Welcome {
            pool_size: 4,
            version: PROTOCOL_VERSION,
            node: NodeId(2),
            shard_count: 64,
            generation: 0,
            routers: vec![router()],
            leaders: vec![leader()],
        },
        ToManager::Leaders(vec![leader(), Leader { node: None, ..leader() }]),
    ];
    frames.extend(login_answers());
    frames.extend(resumption_answers());
    frames.extend(announcement_answers());
    frames.extend(session_frames());
    frames.push(ToManager::Pong);
    check_format::<_, proto::ToManager>("to-manager", frames);
}

fn bound_session() -> BoundSession {
    BoundSession { session: SESSION, epoch: EPOCH, jid: jid(), term: Term(3) }
}

/// A router's answers to registration, binding and authentication.
fn login_answers() -> Vec<ToManager> {
    let refused = StanzaError::new(Condition::ResourceConstraint).with_text("too many");
    let answers = [
        CredentialAnswer::Salt { salt: b"salt".to_vec(), iterations: 10_000 },
        CredentialAnswer::Accepted { server_signature: b"signature".to_vec() },
        CredentialAnswer::Denied(SaslCondition::NotAuthorized),
    ];
    let mut frames = vec![
        ToManager::Registered { request: REQUEST, stanza: Arc::new(Envelope::new(StanzaType::Iq(IqType::Result))) },
        ToManager::NotLeader { request: REQUEST, leader: leader() },
        ToManager::Bound { request: REQUEST, result: Ok(bound_session()) },
        ToManager::Bound { request: REQUEST, result: Err(refused) },
    ];
    frames.extend(answers.map(|answer| ToManager::Answered {
        request: REQUEST,
        answer,
        credential_generation: Some(7),
    }));
    frames
}

/// One frame for each result of a resumption.
fn resumption_answers() -> [ToManager; 3] {
    let resumed = ResumedSession {
        bound_session: bound_session(),
        resumption_timeout_seconds: 300,
        last_accepted: Sequence(8),
        received_before_enable: Sequence(1),
        last_delivered: Sequence(6),
        sent_before_enable: Sequence(1),
        high_water_marks: high_water_marks(),
        received_messages: received_messages(),
    };
    let resumptions = [
        Ok(resumed),
        Err(Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(4) }),
        Err(Refusal::TooMany(HandledCountTooHigh { handled: 5, sent: 4 })),
    ];
    resumptions.map(|result| ToManager::Resumed { request: REQUEST, result })
}

/// One frame for each outcome of an announcement.
fn announcement_answers() -> [ToManager; 3] {
    let outcomes = [
        AnnounceOutcome::Continues { term: Term(3), last_accepted: Sequence(8), needs_restore: true },
        AnnounceOutcome::Unknown,
        AnnounceOutcome::NotLeader(leader()),
    ];
    outcomes.map(|outcome| ToManager::Announced { session: SESSION, epoch: EPOCH, outcome })
}

/// The frames that a router sends for Juliet's established session.
fn session_frames() -> Vec<ToManager> {
    vec![
        ToManager::Deliver {
            shard: SHARD,
            term: Term(3),
            targets: vec![DeliveryTarget { session_number: SESSION.number, epoch: EPOCH, sequence: Sequence(7) }],
            stanza: Arc::new(message()),
            receipt_number: 12,
            trace: Trace::NONE,
        },
        ToManager::Accepted { session: SESSION, epoch: EPOCH, sequence: Sequence(8), uncommitted_count: 2 },
        ToManager::Close {
            session: SESSION,
            epoch: EPOCH,
            error: StreamError::new(StreamCondition::Conflict).with_text("elsewhere"),
        },
    ]
}

/// A forwarded message for a single recipient.
fn forwarded_message(ingress: Option<IngressId>, starts_retransmission: bool) -> ToOwner {
    ToOwner::Stanza {
        request_number: 40,
        shard: SHARD,
        ingress,
        starts_retransmission,
        stanza: Arc::new(message()),
        recipients: Vec::new(),
        term: Term(0),
        trace: Trace::NONE,
        further_parts: Vec::new(),
    }
}

/// A forwarded message for recipients in two shards.
fn forwarded_broadcast() -> ToOwner {
    ToOwner::Stanza {
        request_number: 41,
        shard: SHARD,
        ingress: None,
        starts_retransmission: false,
        stanza: Arc::new(Envelope { to: None, ..message() }),
        recipients: vec![jid().into()],
        term: Term(3),
        trace: Trace::NONE,
        further_parts: vec![BroadcastPart {
            shard: ShardId(9),
            starts_retransmission: true,
            recipients: vec![jid().into()],
        }],
    }
}

#[test]
fn router_to_router_wire_format_stays_compatible() {
    let ingress = IngressId { session: SESSION, epoch: EPOCH, sequence: Sequence(3), stanza_index: 2 };
    let hello = ToOwner::Hello { node: NodeId(2), version: PROTOCOL_VERSION, layout: 0 };
    let from_client = forwarded_message(Some(ingress), false);
    let retransmitted = forwarded_message(None, true);
    check_format::<_, proto::ToOwner>("to-owner", vec![hello, from_client, retransmitted, forwarded_broadcast()]);
    let answers = vec![
        FromOwner::Done { request_numbers: 40..=42 },
        FromOwner::NotLeader { request_number: 43, leader: leader() },
        FromOwner::Failed { request_number: 44, error: StanzaError::new(Condition::ServiceUnavailable) },
    ];
    check_format::<_, proto::FromOwner>("from-owner", answers);
}

#[test]
fn raft_entry_wire_format_stays_compatible() {
    let id = |index| LogId { term: 3, index };
    let membership = Membership { voters: vec![vec![NodeId(1), NodeId(2)], vec![NodeId(2)]], members: vec![router()] };
    let payloads = [Payload::Blank, Payload::Command("command".into()), Payload::Membership(membership)];
    let request = AppendRequest {
        receiver: TargetReplica { group: GroupId(6), node: NodeId(2) },
        vote: Vote { term: 3, node: NodeId(1), committed: true },
        prev_log_id: Some(id(7)),
        entries: (8..).zip(payloads).map(|(index, payload)| Entry { id: id(index), payload }).collect(),
        leader_commit: Some(id(6)),
        is_prev_acknowledged: true,
    };
    check_format::<_, proto::AppendRequest>("append", vec![request]);
}
