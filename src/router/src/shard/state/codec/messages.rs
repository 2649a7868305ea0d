//! The protobuf messages of a shard's log and snapshots.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use vesta_engine::message_store::StoredId;
use vesta_engine::service::RecordChange;
use vesta_engine::session::{AvailablePresence, Slot, Slots};
use vesta_engine::{Session, SessionKey, Timestamp};
use vesta_wire::attach::ResumptionDigest;
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid};

use super::super::{DedupWindowStart, DepartedSession, ReplicatedSession, Resumption};
use super::{CodecError, LEGACY_FLAG_SLOT, missing_field_error};

#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionKeyMessage {
    #[prost(uint64, tag = "1")]
    pub(super) session_number: u64,
    #[prost(uint32, tag = "2")]
    pub(super) epoch: u32,
}

/// Extends [`SessionKeyMessage`], so that either can be read as the other.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ArchiveReadPositionMessage {
    #[prost(uint64, tag = "1")]
    pub(super) session_number: u64,
    #[prost(uint32, tag = "2")]
    pub(super) epoch: u32,
    #[prost(fixed64, tag = "3")]
    pub(super) newest_read_id: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ManagerNameMessage {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(fixed64, tag = "2")]
    pub(super) incarnation: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct AvailablePresenceMessage {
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
    #[prost(
        oneof = "CommandKind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23"
    )]
    pub(super) kind: Option<CommandKind>,
}

/// A `Command`. `Command::Change` has one case for each kind of `SessionChange`.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum CommandKind {
    #[prost(message, tag = "1")]
    Bind(BindMessage),
    #[prost(message, tag = "2")]
    End(SessionKeyMessage),
    #[prost(message, tag = "3")]
    Available(SessionChangeMessage),
    #[prost(message, tag = "4")]
    Unavailable(SessionKeyMessage),
    #[prost(message, tag = "5")]
    Interested(SessionKeyMessage),
    #[prost(message, tag = "6")]
    AddDirected(SessionChangeMessage),
    #[prost(message, tag = "7")]
    RemoveDirected(SessionChangeMessage),
    #[prost(message, tag = "8")]
    ForgetDeparted(SessionKeysMessage),
    #[prost(message, tag = "9")]
    MakeResumable(MakeResumableMessage),
    #[prost(message, tag = "10")]
    Detach(DetachMessage),
    #[prost(message, tag = "11")]
    Resume(ResumeMessage),
    #[prost(message, tag = "12")]
    Flag(LegacyFlagMessage),
    #[prost(message, tag = "13")]
    ChangeRecords(EntityChangesMessage),
    #[prost(message, tag = "14")]
    ReadsArchive(ArchiveReadPositionMessage),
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
    DropUnacked(SessionKeysMessage),
    #[prost(message, tag = "21")]
    Slot(SessionSlotMessage),
    #[prost(bool, tag = "22")]
    Drain(bool),
    #[prost(message, tag = "23")]
    EraseUnacked(EraseUnackedMessage),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct EraseUnackedMessage {
    #[prost(uint64, tag = "1")]
    pub(super) session_number: u64,
    #[prost(fixed64, repeated, tag = "2")]
    pub(super) digests: Vec<u64>,
}

/// A service entity, such as a room, and some or all of its replicated records, such as occupants.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EntityChangesMessage {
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
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) resumption: Option<ResumptionMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DetachMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(uint64, tag = "2")]
    pub(super) detached_at_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResumeMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) manager: Option<ManagerNameMessage>,
    #[prost(uint64, tag = "3")]
    pub(super) stream: u64,
    /// Tag 4 is reserved.
    #[prost(fixed64, repeated, tag = "5")]
    pub(super) pending_redelivery_ids: Vec<u64>,
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) checkpoint: Bytes,
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) login_data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResumptionMessage {
    /// The 32-byte digest of the resumption secret.
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) secret_digest: Bytes,
    #[prost(uint32, tag = "2")]
    pub(super) timeout_seconds: u32,
    #[prost(uint64, tag = "3")]
    pub(super) inbound_sequence_base: u64,
    #[prost(uint64, tag = "4")]
    pub(super) outbound_sequence_base: u64,
    #[prost(uint64, optional, tag = "5")]
    pub(super) detached_at_ms: Option<u64>,
    /// Tag 6 is reserved.
    #[prost(fixed64, repeated, tag = "7")]
    pub(super) pending_redelivery_ids: Vec<u64>,
    #[prost(bytes = "bytes", repeated, tag = "8")]
    pub(super) checkpoint: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "9")]
    pub(super) unacked_messages: Vec<Bytes>,
    #[prost(bytes = "bytes", tag = "10")]
    pub(super) last_resume_checkpoint: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct UnackedListMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) sessions: Vec<SessionUnackedMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionUnackedMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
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
    pub(super) key: Option<SessionKeyMessage>,
    /// The checkpoint, encoded as `to_router` frames.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) frames: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RedeliveryMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    /// Tag 2 is retired. It held the first id of this list.
    #[prost(fixed64, repeated, tag = "3")]
    pub(super) to_add: Vec<u64>,
    #[prost(fixed64, repeated, tag = "4")]
    pub(super) to_remove: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionSlotMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(uint32, tag = "2")]
    pub(super) slot: u32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(super) value: Option<Bytes>,
}

/// Sets or clears `LEGACY_FLAG_SLOT`, in the form that older routers can read.
#[derive(Clone, PartialEq, Message)]
pub(super) struct LegacyFlagMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(bool, tag = "2")]
    pub(super) is_set: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionKeysMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) keys: Vec<SessionKeyMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct BindMessage {
    #[prost(string, tag = "1")]
    pub(super) jid: String,
    #[prost(message, optional, tag = "2")]
    pub(super) manager: Option<ManagerNameMessage>,
    #[prost(uint64, tag = "3")]
    pub(super) stream: u64,
    #[prost(uint64, tag = "4")]
    pub(super) bound_at_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(super) session_number_floor: u64,
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) login_data: Bytes,
    #[prost(uint32, optional, tag = "7")]
    pub(super) sessions_max: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionChangeMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) available: Option<AvailablePresenceMessage>,
    #[prost(string, tag = "3")]
    pub(super) jid: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SessionRecordMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<SessionKeyMessage>,
    #[prost(string, tag = "2")]
    pub(super) jid: String,
    #[prost(uint64, tag = "3")]
    pub(super) bound_at_ms: u64,
    #[prost(message, optional, tag = "4")]
    pub(super) available: Option<AvailablePresenceMessage>,
    #[prost(bool, tag = "5")]
    pub(super) is_roster_interested: bool,
    #[prost(string, repeated, tag = "6")]
    pub(super) directed_presence_recipients: Vec<String>,
    #[prost(message, optional, tag = "7")]
    pub(super) manager: Option<ManagerNameMessage>,
    #[prost(uint64, tag = "8")]
    pub(super) stream: u64,
    #[prost(message, optional, tag = "9")]
    pub(super) resumption: Option<ResumptionMessage>,
    #[prost(bool, tag = "10")]
    pub(super) legacy_flag: bool,
    #[prost(bool, tag = "11")]
    pub(super) reads_archive: bool,
    #[prost(fixed64, tag = "12")]
    pub(super) newest_read_id: u64,
    #[prost(message, repeated, tag = "13")]
    pub(super) slots: Vec<SessionSlotMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct OutcomeMessage {
    #[prost(oneof = "OutcomeKind", tags = "1, 2, 3, 4, 5, 6")]
    pub(super) kind: Option<OutcomeKind>,
}

/// An `Outcome`. A protobuf `oneof` needs a value in each case, so those without data carry a `bool` that is ignored.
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
    Resumed(SessionKeyMessage),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct BoundMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) session: Option<SessionKeyMessage>,
    #[prost(message, optional, tag = "2")]
    pub(super) replaced_session: Option<SessionKeyMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SnapshotMessage {
    #[prost(uint64, tag = "1")]
    pub(super) last_session_number: u64,
    #[prost(message, repeated, tag = "2")]
    pub(super) records: Vec<SessionRecordMessage>,
    #[prost(message, repeated, tag = "3")]
    pub(super) departed_sessions: Vec<DepartedSessionMessage>,
    #[prost(message, repeated, tag = "4")]
    pub(super) entities: Vec<EntityChangesMessage>,
    #[prost(uint64, tag = "5")]
    pub(super) dedup_window_previous_ms: u64,
    #[prost(uint64, tag = "6")]
    pub(super) dedup_window_latest_ms: u64,
    #[prost(bool, tag = "7")]
    pub(super) is_draining: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DepartedSessionMessage {
    #[prost(message, optional, tag = "1")]
    pub(super) record: Option<SessionRecordMessage>,
    #[prost(bool, tag = "2")]
    pub(super) was_replaced: bool,
}

impl EntityChangesMessage {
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
    pub(super) fn dedup_window_start(&self) -> DedupWindowStart {
        DedupWindowStart {
            previous_advance_at: Timestamp(self.dedup_window_previous_ms),
            latest_advance_at: Timestamp(self.dedup_window_latest_ms),
        }
    }
}

impl DepartedSessionMessage {
    pub(super) fn decode(self) -> Result<DepartedSession, CodecError> {
        let record = self.record.ok_or_else(|| missing_field_error("the departed session"))?.decode()?;
        Ok(DepartedSession { record, was_replaced: self.was_replaced })
    }
}

impl From<&DepartedSession> for DepartedSessionMessage {
    fn from(departed: &DepartedSession) -> Self {
        Self { record: Some((&departed.record).into()), was_replaced: departed.was_replaced }
    }
}

impl SessionRecordMessage {
    pub(super) fn decode(self) -> Result<ReplicatedSession, CodecError> {
        let mut slots = Slots::default();
        // The legacy slot is encoded as a flag. If the flag is set, the slot holds an empty value.
        slots.set(LEGACY_FLAG_SLOT, self.legacy_flag.then(Bytes::new));
        for message in self.slots {
            slots.set(Slot(message.slot as u16), message.value);
        }
        let session = Session {
            key: decode_session_key(self.key)?,
            jid: parse_full_jid(&self.jid)?,
            bound_at: Timestamp(self.bound_at_ms),
            available: self.available.map(AvailablePresenceMessage::decode).transpose()?,
            interested: self.is_roster_interested,
            slots,
            reads_archive: self.reads_archive.then_some(StoredId(self.newest_read_id)),
            directed: self.directed_presence_recipients.iter().map(|text| jid(text)).collect::<Result<_, _>>()?,
        };
        Ok(ReplicatedSession {
            session: Arc::new(session),
            manager: self.manager.ok_or_else(|| missing_field_error("the manager"))?.into(),
            stream: StreamId(self.stream),
            resumption: self.resumption.map(ResumptionMessage::decode).transpose()?.map(Box::new),
        })
    }
}

impl ResumptionMessage {
    pub(super) fn decode(self) -> Result<Resumption, CodecError> {
        Ok(Resumption {
            secret_digest: ResumptionDigest(
                self.secret_digest.as_ref().try_into().map_err(|_| missing_field_error("a digest of 32 bytes"))?,
            ),
            timeout_seconds: self.timeout_seconds,
            inbound_sequence_base: self.inbound_sequence_base,
            outbound_sequence_base: self.outbound_sequence_base,
            detached_at: self.detached_at_ms.map(Timestamp),
            pending_redelivery_ids: numbers_to_ids(self.pending_redelivery_ids),
            unacked_messages: self.unacked_messages,
            checkpoint: self.checkpoint,
            last_resume_checkpoint: self.last_resume_checkpoint,
        })
    }
}

impl From<&Resumption> for ResumptionMessage {
    fn from(resumption: &Resumption) -> Self {
        Self {
            secret_digest: Bytes::copy_from_slice(&resumption.secret_digest.0),
            timeout_seconds: resumption.timeout_seconds,
            inbound_sequence_base: resumption.inbound_sequence_base,
            outbound_sequence_base: resumption.outbound_sequence_base,
            detached_at_ms: resumption.detached_at.map(|at| at.0),
            pending_redelivery_ids: ids_to_numbers(&resumption.pending_redelivery_ids),
            unacked_messages: resumption.unacked_messages.clone(),
            checkpoint: resumption.checkpoint.clone(),
            last_resume_checkpoint: resumption.last_resume_checkpoint.clone(),
        }
    }
}

impl AvailablePresenceMessage {
    pub(super) fn decode(self) -> Result<AvailablePresence, CodecError> {
        Ok(AvailablePresence {
            priority: i8::try_from(self.priority).map_err(|_| missing_field_error("a priority in its range"))?,
            stanza: Arc::new(Envelope::read_standalone(&self.stanza).map_err(|error| CodecError(error.to_string()))?),
            since: Timestamp(self.since_ms),
        })
    }
}

impl From<&AvailablePresence> for AvailablePresenceMessage {
    fn from(available: &AvailablePresence) -> Self {
        const TAG_BYTES_ESTIMATE: usize = 128;
        let mut stanza = Vec::with_capacity(available.stanza.content.len() + TAG_BYTES_ESTIMATE);
        available.stanza.write_standalone(&mut stanza);
        Self { priority: available.priority.into(), stanza: stanza.into(), since_ms: available.since.0 }
    }
}

impl From<&ReplicatedSession> for SessionRecordMessage {
    fn from(record: &ReplicatedSession) -> Self {
        let session = &record.session;
        let slots = session.slots.iter().filter(|(slot, _)| *slot != LEGACY_FLAG_SLOT);
        Self {
            key: Some(session.key.into()),
            jid: session.jid.to_string(),
            bound_at_ms: session.bound_at.0,
            available: session.available.as_ref().map(AvailablePresenceMessage::from),
            is_roster_interested: session.interested,
            legacy_flag: session.slots.get(LEGACY_FLAG_SLOT).is_some(),
            slots: slots
                .map(|(slot, value)| SessionSlotMessage { key: None, slot: slot.0.into(), value: Some(value.clone()) })
                .collect(),
            reads_archive: session.reads_archive.is_some(),
            newest_read_id: session.reads_archive.unwrap_or_default().0,
            directed_presence_recipients: session.directed.iter().map(Jid::to_string).collect(),
            manager: Some((&record.manager).into()),
            stream: record.stream.0,
            resumption: record.resumption.as_deref().map(ResumptionMessage::from),
        }
    }
}

impl From<SessionKey> for SessionKeyMessage {
    fn from(key: SessionKey) -> Self {
        Self { session_number: key.number, epoch: key.epoch }
    }
}

impl From<SessionKeyMessage> for SessionKey {
    fn from(message: SessionKeyMessage) -> Self {
        Self { number: message.session_number, epoch: message.epoch }
    }
}

impl From<&ManagerName> for ManagerNameMessage {
    fn from(manager: &ManagerName) -> Self {
        Self { name: manager.name.to_string(), incarnation: manager.incarnation }
    }
}

impl From<ManagerNameMessage> for ManagerName {
    fn from(message: ManagerNameMessage) -> Self {
        Self { name: message.name.into(), incarnation: message.incarnation }
    }
}

pub(super) fn decode_session_key(message: Option<SessionKeyMessage>) -> Result<SessionKey, CodecError> {
    message.map(SessionKey::from).ok_or_else(|| missing_field_error("the session"))
}

pub(super) fn jid(text: &str) -> Result<Jid, CodecError> {
    Jid::parse(text).map_err(|error| CodecError(error.to_string()))
}

pub(super) fn parse_full_jid(text: &str) -> Result<FullJid, CodecError> {
    FullJid::parse(text).map_err(|error| CodecError(error.to_string()))
}

pub(super) fn ids_to_numbers(entries: &[StoredId]) -> Vec<u64> {
    entries.iter().map(|entry| entry.0).collect()
}

pub(super) fn numbers_to_ids(numbers: Vec<u64>) -> Vec<StoredId> {
    numbers.into_iter().map(StoredId).collect()
}
