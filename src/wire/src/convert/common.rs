//! Conversions for `common.proto`: sessions, routers, stanza types, errors, deduplication keys and high-water marks.

use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{IqType, MessageType, PresenceType, StanzaError, StanzaType, StreamError};

use super::MalformedMessage;
use crate::attach::{Leader, RouterInfo};
use crate::dedup_keys::{DedupKeys, SenderWindow};
use crate::high_water::{BroadcastEntry, HighWaterMarks};
use crate::{NodeId, SessionId, ShardId, Term, proto};

impl From<SessionId> for proto::SessionId {
    fn from(session: SessionId) -> Self {
        Self { shard: session.shard.0, number: session.number }
    }
}

impl From<proto::SessionId> for SessionId {
    fn from(session: proto::SessionId) -> Self {
        Self { shard: ShardId(session.shard), number: session.number }
    }
}

impl From<RouterInfo> for proto::Router {
    fn from(router: RouterInfo) -> Self {
        Self { node: router.node.0, name: router.name.to_string(), address: router.address.to_string() }
    }
}

impl From<proto::Router> for RouterInfo {
    fn from(router: proto::Router) -> Self {
        Self { node: NodeId(router.node), name: router.name.into(), address: router.address.into() }
    }
}

impl From<Leader> for proto::Leader {
    fn from(leader: Leader) -> Self {
        Self { shard: leader.shard.0, term: leader.term.0, node: leader.node.map(|node| node.0) }
    }
}

impl From<proto::Leader> for Leader {
    fn from(leader: proto::Leader) -> Self {
        Self { shard: ShardId(leader.shard), term: Term(leader.term), node: leader.node.map(NodeId) }
    }
}

pub(super) fn stanza_type_to_proto(kind: StanzaType) -> proto::StanzaType {
    match kind {
        StanzaType::Message(MessageType::Normal) => proto::StanzaType::MessageNormal,
        StanzaType::Message(MessageType::Chat) => proto::StanzaType::MessageChat,
        StanzaType::Message(MessageType::Groupchat) => proto::StanzaType::MessageGroupchat,
        StanzaType::Message(MessageType::Headline) => proto::StanzaType::MessageHeadline,
        StanzaType::Message(MessageType::Error) => proto::StanzaType::MessageError,
        StanzaType::Presence(PresenceType::Available) => proto::StanzaType::PresenceAvailable,
        StanzaType::Presence(PresenceType::Unavailable) => proto::StanzaType::PresenceUnavailable,
        StanzaType::Presence(PresenceType::Subscribe) => proto::StanzaType::PresenceSubscribe,
        StanzaType::Presence(PresenceType::Subscribed) => proto::StanzaType::PresenceSubscribed,
        StanzaType::Presence(PresenceType::Unsubscribe) => proto::StanzaType::PresenceUnsubscribe,
        StanzaType::Presence(PresenceType::Unsubscribed) => proto::StanzaType::PresenceUnsubscribed,
        StanzaType::Presence(PresenceType::Probe) => proto::StanzaType::PresenceProbe,
        StanzaType::Presence(PresenceType::Error) => proto::StanzaType::PresenceError,
        StanzaType::Iq(IqType::Get) => proto::StanzaType::IqGet,
        StanzaType::Iq(IqType::Set) => proto::StanzaType::IqSet,
        StanzaType::Iq(IqType::Result) => proto::StanzaType::IqResult,
        StanzaType::Iq(IqType::Error) => proto::StanzaType::IqError,
    }
}

/// Returns `None` if the sender has left the type unspecified.
pub(super) fn stanza_type_from_proto(kind: proto::StanzaType) -> Option<StanzaType> {
    Some(match kind {
        proto::StanzaType::Unspecified => return None,
        proto::StanzaType::MessageNormal => StanzaType::Message(MessageType::Normal),
        proto::StanzaType::MessageChat => StanzaType::Message(MessageType::Chat),
        proto::StanzaType::MessageGroupchat => StanzaType::Message(MessageType::Groupchat),
        proto::StanzaType::MessageHeadline => StanzaType::Message(MessageType::Headline),
        proto::StanzaType::MessageError => StanzaType::Message(MessageType::Error),
        proto::StanzaType::PresenceAvailable => StanzaType::Presence(PresenceType::Available),
        proto::StanzaType::PresenceUnavailable => StanzaType::Presence(PresenceType::Unavailable),
        proto::StanzaType::PresenceSubscribe => StanzaType::Presence(PresenceType::Subscribe),
        proto::StanzaType::PresenceSubscribed => StanzaType::Presence(PresenceType::Subscribed),
        proto::StanzaType::PresenceUnsubscribe => StanzaType::Presence(PresenceType::Unsubscribe),
        proto::StanzaType::PresenceUnsubscribed => StanzaType::Presence(PresenceType::Unsubscribed),
        proto::StanzaType::PresenceProbe => StanzaType::Presence(PresenceType::Probe),
        proto::StanzaType::PresenceError => StanzaType::Presence(PresenceType::Error),
        proto::StanzaType::IqGet => StanzaType::Iq(IqType::Get),
        proto::StanzaType::IqSet => StanzaType::Iq(IqType::Set),
        proto::StanzaType::IqResult => StanzaType::Iq(IqType::Result),
        proto::StanzaType::IqError => StanzaType::Iq(IqType::Error),
    })
}

impl From<StanzaError> for proto::StanzaError {
    fn from(error: StanzaError) -> Self {
        Self { kind: error.kind.name().to_owned(), condition: error.condition.name().to_owned(), text: error.text }
    }
}

impl From<proto::StanzaError> for StanzaError {
    fn from(error: proto::StanzaError) -> Self {
        let condition = Condition::from_name(&error.condition).unwrap_or(Condition::UndefinedCondition);
        let kind = ErrorType::from_name(&error.kind).unwrap_or_else(|| condition.recommended_type());
        Self { kind, condition, text: error.text }
    }
}

impl From<StreamError> for proto::StreamError {
    fn from(error: StreamError) -> Self {
        Self { condition: error.condition.name().to_owned(), text: error.text }
    }
}

impl From<proto::StreamError> for StreamError {
    fn from(error: proto::StreamError) -> Self {
        let condition = StreamCondition::from_name(&error.condition).unwrap_or(StreamCondition::UndefinedCondition);
        Self { condition, text: error.text, detail: None }
    }
}

// The wire format calls the deduplication keys `Postmarks`, a sender's window `OfSender`, and its bitmap `come`.
impl From<&DedupKeys> for proto::Postmarks {
    fn from(keys: &DedupKeys) -> Self {
        Self {
            senders: keys.senders.iter().map(window_to_proto).collect(),
            origins: keys.origin_id_hashes.clone().into(),
        }
    }
}

impl TryFrom<proto::Postmarks> for DedupKeys {
    type Error = MalformedMessage;

    fn try_from(keys: proto::Postmarks) -> Result<Self, MalformedMessage> {
        let senders = keys.senders.into_iter().map(window_from_proto).collect::<Result<_, MalformedMessage>>()?;
        Ok(Self { senders, origin_id_hashes: keys.origins.into() })
    }
}

fn window_to_proto(window: &SenderWindow) -> proto::postmarks::OfSender {
    proto::postmarks::OfSender {
        sender: window.sender,
        newest: window.newest_sequence,
        come: window.received_bitmap.into(),
    }
}

fn window_from_proto(window: proto::postmarks::OfSender) -> Result<SenderWindow, MalformedMessage> {
    let received_bitmap = window.come.try_into().map_err(|_| MalformedMessage("postmarks.come"))?;
    Ok(SenderWindow { sender: window.sender, newest_sequence: window.newest, received_bitmap })
}

// The wire format calls a room's high-water mark `Heard`.
impl From<HighWaterMarks> for Vec<proto::to_router::Heard> {
    fn from(HighWaterMarks(marks): HighWaterMarks) -> Self {
        marks.into_iter().map(mark_to_proto).collect()
    }
}

impl From<Vec<proto::to_router::Heard>> for HighWaterMarks {
    fn from(marks: Vec<proto::to_router::Heard>) -> Self {
        Self(marks.into_iter().map(mark_from_proto).collect())
    }
}

fn mark_to_proto(mark: BroadcastEntry) -> proto::to_router::Heard {
    proto::to_router::Heard { room: mark.sender_hash, logged: mark.stored_id }
}

fn mark_from_proto(mark: proto::to_router::Heard) -> BroadcastEntry {
    BroadcastEntry { sender_hash: mark.room, stored_id: mark.logged }
}
