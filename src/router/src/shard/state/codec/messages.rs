//! The protobuf messages of a shard's log and snapshots.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use vesta_engine::message_store::StoredId;
use vesta_engine::service::RecordChange;
use vesta_engine::session::{Available, Slot, Slots};
use vesta_engine::{Session, SessionKey, Timestamp};
use vesta_wire::attach::Digest;
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid};

use super::super::{Departed, Record, Resumption, WindowStart};
use super::{CodecError, LEGACY_FLAG_SLOT, missing};

#[derive(Clone, PartialEq, Message)]
pub(super) struct KeyMessage {
    #[prost(uint64, tag = "1")]
    pub(super) number: u64,
    #[prost(uint32, tag = "2")]
    pub(super) epoch: u32,
}

/// Extends [`KeyMessage`], so that either can be read as the other.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ReadsArchiveMessage {
    #[prost(uint64, tag = "1")]
    pub(super) number: u64,
    #[prost(uint32, tag = "2")]
    pub(super) epoch: u32,
    #[prost(fixed64, tag = "3")]
    pub(super) newest: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ManagerMessage {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(fixed64, tag = "2")]
    pub(super) incarnation: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct AvailableMessage {
    #[prost(sint32, tag = "1")]
    pub(super) priority: i32,
    /// The stanza as self-contained XML.
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) stanza: Bytes,
    #[prost(uint64, tag = "3")]
    pub(super) since_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct CommandMessage {
    #[prost(oneof = "CommandKind", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21")]
    pub(super) kind: Option<CommandKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum CommandKind {
    #[prost(message, tag = "1")]
    Bind(BindMessage),
    #[prost(message, tag = "2")]
    End(KeyMessage),
    #[prost(message, tag = "3")]
    Available(ChangeMessage),
    #[prost(message, tag = "4")]
    Unavailable(KeyMessage),
    #[prost(message, tag = "5")]
    Interested(KeyMessage),
    #[prost(message, tag = "6")]
    AddDirected(ChangeMessage),
    #[prost(message, tag = "7")]
    RemoveDirected(ChangeMessage),
    #[prost(message, tag = "8")]
    ForgetDeparted(KeysMessage),
    #[prost(message, tag = "9")]
    MakeResumable(MakeResumableMessage),
    #[prost(message, tag = "10")]
    Detach(DetachMessage),
    #[prost(message, tag = "11")]
    Resume(ResumeMessage),
    #[prost(message, tag = "12")]
    Flag(FlagMessage),
    #[prost(message, tag = "13")]
    ChangeRecords(EntityMessage),
    #[prost(message, tag = "14")]
    ReadsArchive(ReadsArchiveMessage),
    #[prost(message, tag = "15")]
    TrackRedeliveries(RedeliveriesMessage),
    #[prost(message, tag = "16")]
    Inherit(SnapshotMessage),
    /// Milliseconds since the Unix epoch.
    #[prost(uint64, tag = "17")]
    AdvanceWindow(u64),
    #[prost(message, tag = "18")]
    Checkpoints(CheckpointsMessage),
    #[prost(message, tag = "19")]
    Unacked(UnackedListMessage),
    #[prost(message, tag = "20")]
    DropUnacked(KeysMessage),
    #[prost(message, tag = "21")]
    Slot(SlotMessage),
}

/// An entity and some or all of its records.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EntityMessage {
    #[prost(string, tag = "1")]
    pub(super) entity: String,
    #[prost(message, repeated, tag = "2")]
    pub(super) changes: Vec<RecordChangeMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RecordChangeMessage {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    /// Absent for a removed record.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(super) value: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct MakeResumableMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) resumption: Option<ResumptionMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DetachMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(uint64, tag = "2")]
    pub(super) at_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResumeMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) manager: Option<ManagerMessage>,
    #[prost(uint64, tag = "3")]
    pub(super) stream: u64,
    /// Tag 4 is reserved.
    #[prost(fixed64, repeated, tag = "5")]
    pub(super) pending_entries: Vec<u64>,
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) checkpoint: Bytes,
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) login: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResumptionMessage {
    /// The 32-byte digest of the resumption secret.
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) digest: Bytes,
    #[prost(uint32, tag = "2")]
    pub(super) seconds: u32,
    #[prost(uint64, tag = "3")]
    pub(super) received_before: u64,
    #[prost(uint64, tag = "4")]
    pub(super) sent_before: u64,
    #[prost(uint64, optional, tag = "5")]
    pub(super) detached_at_ms: Option<u64>,
    /// Tag 6 is reserved.
    #[prost(fixed64, repeated, tag = "7")]
    pub(super) pending_entries: Vec<u64>,
    #[prost(bytes = "bytes", repeated, tag = "8")]
    pub(super) checkpoint: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "9")]
    pub(super) unacked: Vec<Bytes>,
    #[prost(bytes = "bytes", tag = "10")]
    pub(super) resumed_from: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct UnackedListMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) sessions: Vec<UnackedMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct UnackedMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) messages: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RedeliveriesMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) redeliveries: Vec<RedeliveryMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct CheckpointsMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) checkpoints: Vec<CheckpointMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct CheckpointMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    /// The checkpoint, encoded as `to_router` frames.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) frames: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RedeliveryMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    /// Tag 2 is retired. It held the first id of this list.
    #[prost(fixed64, repeated, tag = "3")]
    pub(super) to_add: Vec<u64>,
    #[prost(fixed64, repeated, tag = "4")]
    pub(super) to_remove: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SlotMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(uint32, tag = "2")]
    pub(super) slot: u32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(super) value: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct FlagMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(bool, tag = "2")]
    pub(super) flag: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct KeysMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) keys: Vec<KeyMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct BindMessage {
    #[prost(string, tag = "1")]
    pub(super) jid: String,
    #[prost(message, optional, tag = "2")]
    pub(super) manager: Option<ManagerMessage>,
    #[prost(uint64, tag = "3")]
    pub(super) stream: u64,
    #[prost(uint64, tag = "4")]
    pub(super) at_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(super) min_session: u64,
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) login: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ChangeMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) available: Option<AvailableMessage>,
    #[prost(string, tag = "3")]
    pub(super) jid: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RecordMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<KeyMessage>,
    #[prost(string, tag = "2")]
    pub(super) jid: String,
    #[prost(uint64, tag = "3")]
    pub(super) bound_at_ms: u64,
    #[prost(message, optional, tag = "4")]
    pub(super) available: Option<AvailableMessage>,
    #[prost(bool, tag = "5")]
    pub(super) interested: bool,
    #[prost(string, repeated, tag = "6")]
    pub(super) directed: Vec<String>,
    #[prost(message, optional, tag = "7")]
    pub(super) manager: Option<ManagerMessage>,
    #[prost(uint64, tag = "8")]
    pub(super) stream: u64,
    #[prost(message, optional, tag = "9")]
    pub(super) resumption: Option<ResumptionMessage>,
    #[prost(bool, tag = "10")]
    pub(super) flag: bool,
    #[prost(bool, tag = "11")]
    pub(super) reads_archive: bool,
    #[prost(fixed64, tag = "12")]
    pub(super) newest_read: u64,
    #[prost(message, repeated, tag = "13")]
    pub(super) slots: Vec<SlotMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct OutcomeMessage {
    #[prost(oneof = "OutcomeKind", tags = "1, 2, 3, 4, 5, 6")]
    pub(super) kind: Option<OutcomeKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum OutcomeKind {
    #[prost(message, tag = "1")]
    Bound(BoundMessage),
    #[prost(bool, tag = "2")]
    TooMany(bool),
    #[prost(bool, tag = "3")]
    Ended(bool),
    #[prost(bool, tag = "4")]
    Changed(bool),
    #[prost(bool, tag = "5")]
    Unknown(bool),
    #[prost(message, tag = "6")]
    Resumed(KeyMessage),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct BoundMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) session: Option<KeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) replaced: Option<KeyMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SnapshotMessage {
    #[prost(uint64, tag = "1")]
    pub(super) last_session: u64,
    #[prost(message, repeated, tag = "2")]
    pub(super) records: Vec<RecordMessage>,
    #[prost(message, repeated, tag = "3")]
    pub(super) departed: Vec<DepartedMessage>,
    #[prost(message, repeated, tag = "4")]
    pub(super) entities: Vec<EntityMessage>,
    #[prost(uint64, tag = "5")]
    pub(super) window_older_ms: u64,
    #[prost(uint64, tag = "6")]
    pub(super) window_newest_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DepartedMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) record: Option<RecordMessage>,
    #[prost(bool, tag = "2")]
    pub(super) replaced: bool,
}

impl EntityMessage {
    pub(super) fn new(entity: &BareJid, changes: Vec<RecordChange>) -> Self {
        let change = |RecordChange { name, value }| RecordChangeMessage { name, value };
        Self { entity: entity.to_string(), changes: changes.into_iter().map(change).collect() }
    }

    pub(super) fn decode(self) -> Result<(BareJid, Vec<RecordChange>), CodecError> {
        let entity = BareJid::parse(&self.entity).map_err(|error| CodecError(error.to_string()))?;
        let change = |RecordChangeMessage { name, value }| RecordChange { name, value };
        Ok((entity, self.changes.into_iter().map(change).collect()))
    }
}

impl SnapshotMessage {
    pub(super) fn window_start(&self) -> WindowStart {
        WindowStart { older: Timestamp(self.window_older_ms), newest: Timestamp(self.window_newest_ms) }
    }
}

impl DepartedMessage {
    pub(super) fn decode(self) -> Result<Departed, CodecError> {
        let record = self.record.ok_or_else(|| missing("the departed session"))?.decode()?;
        Ok(Departed { record, replaced: self.replaced })
    }
}

impl From<&Departed> for DepartedMessage {
    fn from(departed: &Departed) -> Self {
        Self { record: Some((&departed.record).into()), replaced: departed.replaced }
    }
}

impl RecordMessage {
    pub(super) fn decode(self) -> Result<Record, CodecError> {
        let mut slots = Slots::default();
        slots.set(LEGACY_FLAG_SLOT, self.flag.then(Bytes::new));
        self.slots.into_iter().for_each(|it| slots.set(Slot(it.slot as u16), it.value));
        let session = Session {
            key: key(self.key)?,
            jid: full_jid(&self.jid)?,
            bound_at: Timestamp(self.bound_at_ms),
            available: self.available.map(AvailableMessage::decode).transpose()?,
            interested: self.interested,
            slots,
            reads_archive: self.reads_archive.then_some(StoredId(self.newest_read)),
            directed: self.directed.iter().map(|text| jid(text)).collect::<Result<_, _>>()?,
        };
        Ok(Record {
            session: Arc::new(session),
            manager: self.manager.ok_or_else(|| missing("the manager"))?.into(),
            stream: StreamId(self.stream),
            resumption: self.resumption.map(ResumptionMessage::decode).transpose()?.map(Box::new),
        })
    }
}

impl ResumptionMessage {
    pub(super) fn decode(self) -> Result<Resumption, CodecError> {
        Ok(Resumption {
            digest: Digest(self.digest.as_ref().try_into().map_err(|_| missing("a digest of 32 bytes"))?),
            seconds: self.seconds,
            received_before: self.received_before,
            sent_before: self.sent_before,
            detached_at: self.detached_at_ms.map(Timestamp),
            pending_entries: numbers_to_ids(self.pending_entries),
            unacked: self.unacked,
            checkpoint: self.checkpoint,
            resumed_from: self.resumed_from,
        })
    }
}

impl From<&Resumption> for ResumptionMessage {
    fn from(resumption: &Resumption) -> Self {
        Self {
            digest: Bytes::copy_from_slice(&resumption.digest.0),
            seconds: resumption.seconds,
            received_before: resumption.received_before,
            sent_before: resumption.sent_before,
            detached_at_ms: resumption.detached_at.map(|at| at.0),
            pending_entries: ids_to_numbers(&resumption.pending_entries),
            unacked: resumption.unacked.clone(),
            checkpoint: resumption.checkpoint.clone(),
            resumed_from: resumption.resumed_from.clone(),
        }
    }
}

impl AvailableMessage {
    pub(super) fn decode(self) -> Result<Available, CodecError> {
        Ok(Available {
            priority: i8::try_from(self.priority).map_err(|_| missing("a priority in its range"))?,
            stanza: Arc::new(Envelope::read_standalone(&self.stanza).map_err(|error| CodecError(error.to_string()))?),
            since: Timestamp(self.since_ms),
        })
    }
}

impl From<&Available> for AvailableMessage {
    fn from(available: &Available) -> Self {
        let mut stanza = Vec::with_capacity(available.stanza.content.len() + 128);
        available.stanza.write_standalone(&mut stanza);
        Self { priority: available.priority.into(), stanza: stanza.into(), since_ms: available.since.0 }
    }
}

impl From<&Record> for RecordMessage {
    fn from(record: &Record) -> Self {
        let session = &record.session;
        let slots = session.slots.iter().filter(|(slot, _)| *slot != LEGACY_FLAG_SLOT);
        Self {
            key: Some(session.key.into()),
            jid: session.jid.to_string(),
            bound_at_ms: session.bound_at.0,
            available: session.available.as_ref().map(AvailableMessage::from),
            interested: session.interested,
            flag: session.slots.get(LEGACY_FLAG_SLOT).is_some(),
            slots: slots
                .map(|(slot, value)| SlotMessage { key: None, slot: slot.0.into(), value: Some(value.clone()) })
                .collect(),
            reads_archive: session.reads_archive.is_some(),
            newest_read: session.reads_archive.unwrap_or_default().0,
            directed: session.directed.iter().map(Jid::to_string).collect(),
            manager: Some((&record.manager).into()),
            stream: record.stream.0,
            resumption: record.resumption.as_deref().map(ResumptionMessage::from),
        }
    }
}

impl From<SessionKey> for KeyMessage {
    fn from(key: SessionKey) -> Self {
        Self { number: key.number, epoch: key.epoch }
    }
}

impl From<KeyMessage> for SessionKey {
    fn from(message: KeyMessage) -> Self {
        Self { number: message.number, epoch: message.epoch }
    }
}

impl From<&ManagerName> for ManagerMessage {
    fn from(manager: &ManagerName) -> Self {
        Self { name: manager.name.to_string(), incarnation: manager.incarnation }
    }
}

impl From<ManagerMessage> for ManagerName {
    fn from(message: ManagerMessage) -> Self {
        Self { name: message.name.into(), incarnation: message.incarnation }
    }
}

pub(super) fn key(message: Option<KeyMessage>) -> Result<SessionKey, CodecError> {
    message.map(SessionKey::from).ok_or_else(|| missing("the session"))
}

pub(super) fn jid(text: &str) -> Result<Jid, CodecError> {
    Jid::parse(text).map_err(|error| CodecError(error.to_string()))
}

pub(super) fn full_jid(text: &str) -> Result<FullJid, CodecError> {
    FullJid::parse(text).map_err(|error| CodecError(error.to_string()))
}

pub(super) fn ids_to_numbers(entries: &[StoredId]) -> Vec<u64> {
    entries.iter().map(|entry| entry.0).collect()
}

pub(super) fn numbers_to_ids(numbers: Vec<u64>) -> Vec<StoredId> {
    numbers.into_iter().map(StoredId).collect()
}
