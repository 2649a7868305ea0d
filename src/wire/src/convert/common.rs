//! Conversions for `common.proto`: sessions, routers, stanza types and errors.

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

/// Generates both conversions from one list of variants, so that neither direction can miss a type. The second rule
/// takes that list, and passes each type to the first rule twice: as a pattern and as a value.
macro_rules! stanza_types {
    ($($here:pat = $value:expr => $there:ident,)*) => {
        pub(super) fn stanza_type_to_proto(kind: StanzaType) -> proto::StanzaType {
            match kind { $($here => proto::StanzaType::$there,)* }
        }

        pub(super) fn stanza_type_from_proto(kind: proto::StanzaType) -> Option<StanzaType> {
            match kind {
                proto::StanzaType::Unspecified => None,
                $(proto::StanzaType::$there => Some($value),)*
            }
        }
    };
    ($($kind:ident($type:ident::$variant:ident) => $there:ident,)*) => {
        stanza_types! { $(StanzaType::$kind($type::$variant) = StanzaType::$kind($type::$variant) => $there,)* }
    };
}

stanza_types! {
    Message(MessageType::Normal) => MessageNormal,
    Message(MessageType::Chat) => MessageChat,
    Message(MessageType::Groupchat) => MessageGroupchat,
    Message(MessageType::Headline) => MessageHeadline,
    Message(MessageType::Error) => MessageError,
    Presence(PresenceType::Available) => PresenceAvailable,
    Presence(PresenceType::Unavailable) => PresenceUnavailable,
    Presence(PresenceType::Subscribe) => PresenceSubscribe,
    Presence(PresenceType::Subscribed) => PresenceSubscribed,
    Presence(PresenceType::Unsubscribe) => PresenceUnsubscribe,
    Presence(PresenceType::Unsubscribed) => PresenceUnsubscribed,
    Presence(PresenceType::Probe) => PresenceProbe,
    Presence(PresenceType::Error) => PresenceError,
    Iq(IqType::Get) => IqGet,
    Iq(IqType::Set) => IqSet,
    Iq(IqType::Result) => IqResult,
    Iq(IqType::Error) => IqError,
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

impl From<&DedupKeys> for proto::Postmarks {
    fn from(DedupKeys { senders, origin_id_hashes }: &DedupKeys) -> Self {
        let convert_window = |&SenderWindow { sender, newest_sequence: newest, received_bitmap }| {
            proto::postmarks::OfSender { sender, newest, come: received_bitmap.into() }
        };
        Self { senders: senders.iter().map(convert_window).collect(), origins: origin_id_hashes.clone().into() }
    }
}

impl TryFrom<proto::Postmarks> for DedupKeys {
    type Error = MalformedMessage;

    fn try_from(proto::Postmarks { senders, origins }: proto::Postmarks) -> Result<Self, MalformedMessage> {
        let convert_window = |proto::postmarks::OfSender { sender, newest, come }| {
            Ok(SenderWindow {
                sender,
                newest_sequence: newest,
                received_bitmap: come.try_into().map_err(|_| MalformedMessage("postmarks.come"))?,
            })
        };
        Ok(Self {
            senders: senders.into_iter().map(convert_window).collect::<Result<_, MalformedMessage>>()?,
            origin_id_hashes: origins.into(),
        })
    }
}

impl From<HighWaterMarks> for Vec<proto::to_router::Heard> {
    fn from(marks: HighWaterMarks) -> Self {
        marks
            .0
            .into_iter()
            .map(|BroadcastEntry { sender_hash: room, stored_id }| proto::to_router::Heard { room, logged: stored_id })
            .collect()
    }
}

impl From<Vec<proto::to_router::Heard>> for HighWaterMarks {
    fn from(rooms: Vec<proto::to_router::Heard>) -> Self {
        Self(rooms.into_iter().map(|it| BroadcastEntry { sender_hash: it.room, stored_id: it.logged }).collect())
    }
}
