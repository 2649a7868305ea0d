//! Encodes a shard's commands, outcomes and snapshots as protobuf, so that fields can be added during a rolling
//! upgrade. An older node refuses a command that it cannot read, so a new kind of command is used only once every
//! router supports it.

mod messages;

use bytes::Bytes;
use prost::Message;
use vesta_engine::message_store::StoredId;
use vesta_engine::{SessionChange, SessionKey, Slot, Timestamp};
use vesta_wire::StreamId;
use vesta_wire::erasure::ErasedStanzas;
use vesta_xmpp::Jid;

use messages::{
    ArchiveReadPositionMessage, BindMessage, BoundMessage, CheckpointMessage, CheckpointsMessage, CommandKind,
    CommandMessage, DepartedSessionMessage, DetachMessage, EntityChangesMessage, EraseUnackedMessage,
    LegacyFlagMessage, MakeResumableMessage, OutcomeKind, OutcomeMessage, RedeliveriesMessage, RedeliveryMessage,
    ResumeMessage, SessionChangeMessage, SessionKeyMessage, SessionKeysMessage, SessionRecordMessage,
    SessionSlotMessage, SessionUnackedMessage, SnapshotMessage, UnackedListMessage, decode_session_key, ids_to_numbers,
    jid, numbers_to_ids, parse_full_jid,
};

use super::capture::CapturedState;
use super::{
    Checkpoint, Command, DedupWindowStart, EntityRecords, LEGACY_FLAG_SLOT, Outcome, Redelivery, ShardState,
    UnackedMessages,
};

/// The error for bytes that cannot be decoded, because of a bug or because this node is too old.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a shard's Raft log has an entry that this version cannot read: {0}")]
pub struct CodecError(String);

fn missing_field_error(field: &str) -> CodecError {
    CodecError(format!("{field} is missing"))
}

impl From<prost::DecodeError> for CodecError {
    fn from(error: prost::DecodeError) -> Self {
        Self(error.to_string())
    }
}

impl Command {
    pub fn encode(&self) -> Bytes {
        let kind = match self {
            Command::Bind { jid, manager, stream, bound_at: at, session_number_floor, login_data, sessions_max } => {
                CommandKind::Bind(BindMessage {
                    jid: jid.to_string(),
                    manager: Some(manager.into()),
                    stream: stream.0,
                    bound_at_ms: at.0,
                    session_number_floor: *session_number_floor,
                    sessions_max: *sessions_max,
                    login_data: login_data.clone(),
                })
            }
            Command::MakeResumable { key, resumption } => CommandKind::MakeResumable(MakeResumableMessage {
                key: Some((*key).into()),
                resumption: Some(resumption.into()),
            }),
            Command::Detach { key, detached_at: at } => {
                CommandKind::Detach(DetachMessage { key: Some((*key).into()), detached_at_ms: at.0 })
            }
            Command::TrackRedeliveries { redeliveries } => CommandKind::TrackRedeliveries(RedeliveriesMessage {
                redeliveries: redeliveries.iter().map(encode_redelivery).collect(),
            }),
            Command::Resume { key, manager, stream, pending_redelivery_ids, checkpoint, login_data } => {
                CommandKind::Resume(ResumeMessage {
                    key: Some((*key).into()),
                    manager: Some(manager.into()),
                    stream: stream.0,
                    pending_redelivery_ids: ids_to_numbers(pending_redelivery_ids),
                    checkpoint: checkpoint.clone(),
                    login_data: login_data.clone(),
                })
            }
            Command::End { key } => CommandKind::End((*key).into()),
            Command::DropUnacked { keys } => CommandKind::DropUnacked(encode_keys(keys)),
            Command::ForgetDeparted { keys } => CommandKind::ForgetDeparted(encode_keys(keys)),
            Command::Change { key, change } => encode_change(*key, change),
            Command::ChangeRecords { entity, changes } => {
                CommandKind::ChangeRecords(EntityChangesMessage::new(entity, changes.clone()))
            }
            Command::SetUnacked { sessions } => {
                CommandKind::Unacked(UnackedListMessage { sessions: sessions.iter().map(encode_unacked).collect() })
            }
            Command::SaveCheckpoints { checkpoints } => CommandKind::Checkpoints(CheckpointsMessage {
                checkpoints: checkpoints.iter().map(encode_checkpoint).collect(),
            }),
            Command::AdvanceWindow { at } => CommandKind::AdvanceWindow(at.0),
            Command::EraseUnacked { session_number, erased } => CommandKind::EraseUnacked(EraseUnackedMessage {
                session_number: *session_number,
                digests: erased.0.iter().copied().collect(),
            }),
            Command::Drain => CommandKind::Drain(true),
            Command::Inherit { last_session_number, window_start, records, departed_sessions } => {
                CommandKind::Inherit(SnapshotMessage {
                    last_session_number: *last_session_number,
                    dedup_window_previous_ms: window_start.previous_advance_at.0,
                    dedup_window_latest_ms: window_start.latest_advance_at.0,
                    records: records.iter().map(SessionRecordMessage::from).collect(),
                    departed_sessions: departed_sessions.iter().map(DepartedSessionMessage::from).collect(),
                    entities: Vec::new(),
                    is_draining: false,
                })
            }
        };
        CommandMessage { kind: Some(kind) }.encode_to_vec().into()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let kind =
            CommandMessage::decode(bytes)?.kind.ok_or_else(|| missing_field_error("a command this version knows"))?;
        let change = |key: SessionKey, change| Ok(Command::Change { key, change });
        match kind {
            CommandKind::Bind(bind) => Ok(Command::Bind {
                jid: parse_full_jid(&bind.jid)?,
                manager: bind.manager.ok_or_else(|| missing_field_error("the manager"))?.into(),
                stream: StreamId(bind.stream),
                bound_at: Timestamp(bind.bound_at_ms),
                session_number_floor: bind.session_number_floor,
                sessions_max: bind.sessions_max,
                login_data: bind.login_data,
            }),
            CommandKind::MakeResumable(message) => Ok(Command::MakeResumable {
                key: decode_session_key(message.key)?,
                resumption: message.resumption.ok_or_else(|| missing_field_error("the resumption"))?.decode()?,
            }),
            CommandKind::Detach(message) => Ok(Command::Detach {
                key: decode_session_key(message.key)?,
                detached_at: Timestamp(message.detached_at_ms),
            }),
            CommandKind::TrackRedeliveries(message) => {
                Ok(Command::TrackRedeliveries { redeliveries: decode_all(message.redeliveries, decode_redelivery)? })
            }
            CommandKind::Resume(message) => Ok(Command::Resume {
                key: decode_session_key(message.key)?,
                manager: message.manager.ok_or_else(|| missing_field_error("the manager"))?.into(),
                stream: StreamId(message.stream),
                pending_redelivery_ids: numbers_to_ids(message.pending_redelivery_ids),
                checkpoint: message.checkpoint,
                login_data: message.login_data,
            }),
            CommandKind::End(key) => Ok(Command::End { key: key.into() }),
            CommandKind::DropUnacked(message) => {
                Ok(Command::DropUnacked { keys: message.keys.into_iter().map(SessionKey::from).collect() })
            }
            CommandKind::ForgetDeparted(message) => {
                Ok(Command::ForgetDeparted { keys: message.keys.into_iter().map(SessionKey::from).collect() })
            }
            CommandKind::ChangeRecords(message) => {
                let (entity, changes) = message.decode()?;
                Ok(Command::ChangeRecords { entity, changes })
            }
            CommandKind::Unacked(message) => {
                Ok(Command::SetUnacked { sessions: decode_all(message.sessions, decode_unacked)? })
            }
            CommandKind::Checkpoints(message) => {
                Ok(Command::SaveCheckpoints { checkpoints: decode_all(message.checkpoints, decode_checkpoint)? })
            }
            CommandKind::AdvanceWindow(at) => Ok(Command::AdvanceWindow { at: Timestamp(at) }),
            CommandKind::EraseUnacked(EraseUnackedMessage { session_number, digests }) => {
                Ok(Command::EraseUnacked { session_number, erased: ErasedStanzas(digests.into_iter().collect()) })
            }
            CommandKind::Drain(_) => Ok(Command::Drain),
            CommandKind::Inherit(snapshot) => Ok(Command::Inherit {
                last_session_number: snapshot.last_session_number,
                window_start: snapshot.dedup_window_start(),
                records: decode_all(snapshot.records, SessionRecordMessage::decode)?,
                departed_sessions: decode_all(snapshot.departed_sessions, DepartedSessionMessage::decode)?,
            }),
            CommandKind::Unavailable(key) => change(key.into(), SessionChange::Presence(None)),
            CommandKind::Interested(key) => change(key.into(), SessionChange::Interested),
            CommandKind::ReadsArchive(ArchiveReadPositionMessage { session_number: number, epoch, newest_read_id }) => {
                change(SessionKey { number, epoch }, SessionChange::ReadsArchive(StoredId(newest_read_id)))
            }
            CommandKind::Flag(message) => {
                let key = decode_session_key(message.key)?;
                // A set flag stands for a slot with an empty value.
                let value = message.is_set.then(Bytes::new);
                change(key, SessionChange::Slot(LEGACY_FLAG_SLOT, value))
            }
            CommandKind::Slot(message) => {
                change(decode_session_key(message.key)?, SessionChange::Slot(Slot(message.slot as u16), message.value))
            }
            CommandKind::Available(message) => {
                let available = message.available.ok_or_else(|| missing_field_error("the presence"))?;
                change(decode_session_key(message.key)?, SessionChange::Presence(Some(available.decode()?)))
            }
            CommandKind::AddDirected(message) => {
                change(decode_session_key(message.key)?, SessionChange::AddDirected(jid(&message.jid)?))
            }
            CommandKind::RemoveDirected(message) => {
                change(decode_session_key(message.key)?, SessionChange::RemoveDirected(jid(&message.jid)?))
            }
        }
    }
}

fn decode_all<M, T>(messages: Vec<M>, decode: impl Fn(M) -> Result<T, CodecError>) -> Result<Vec<T>, CodecError> {
    messages.into_iter().map(decode).collect()
}

fn encode_keys(keys: &[SessionKey]) -> SessionKeysMessage {
    SessionKeysMessage { keys: keys.iter().copied().map(SessionKeyMessage::from).collect() }
}

fn encode_redelivery(redelivery: &Redelivery) -> RedeliveryMessage {
    RedeliveryMessage {
        key: Some(redelivery.key.into()),
        to_add: ids_to_numbers(&redelivery.to_add),
        to_remove: ids_to_numbers(&redelivery.to_remove),
    }
}

fn decode_redelivery(message: RedeliveryMessage) -> Result<Redelivery, CodecError> {
    Ok(Redelivery {
        key: decode_session_key(message.key)?,
        to_add: numbers_to_ids(message.to_add),
        to_remove: numbers_to_ids(message.to_remove),
    })
}

fn encode_unacked(unacked: &UnackedMessages) -> SessionUnackedMessage {
    SessionUnackedMessage { key: Some(unacked.key.into()), messages: unacked.messages.clone() }
}

fn decode_unacked(message: SessionUnackedMessage) -> Result<UnackedMessages, CodecError> {
    Ok(UnackedMessages { key: decode_session_key(message.key)?, messages: message.messages })
}

fn encode_checkpoint(checkpoint: &Checkpoint) -> CheckpointMessage {
    CheckpointMessage { key: Some(checkpoint.key.into()), frames: checkpoint.frames.clone() }
}

fn decode_checkpoint(message: CheckpointMessage) -> Result<Checkpoint, CodecError> {
    Ok(Checkpoint { key: decode_session_key(message.key)?, frames: message.frames })
}

/// Encodes a `Command::Change`. Each kind of change is a command of its own in the log.
fn encode_change(session: SessionKey, change: &SessionChange) -> CommandKind {
    let key = || Some(session.into());
    let directed = |to: &Jid| SessionChangeMessage { key: key(), available: None, jid: to.to_string() };
    match change {
        SessionChange::Presence(None) => CommandKind::Unavailable(session.into()),
        SessionChange::Presence(Some(available)) => CommandKind::Available(SessionChangeMessage {
            key: key(),
            available: Some(available.into()),
            jid: String::new(),
        }),
        SessionChange::Interested => CommandKind::Interested(session.into()),
        SessionChange::ReadsArchive(newest) => CommandKind::ReadsArchive(ArchiveReadPositionMessage {
            session_number: session.number,
            epoch: session.epoch,
            newest_read_id: newest.0,
        }),
        SessionChange::Slot(LEGACY_FLAG_SLOT, value) => {
            CommandKind::Flag(LegacyFlagMessage { key: key(), is_set: value.is_some() })
        }
        SessionChange::Slot(slot, value) => {
            CommandKind::Slot(SessionSlotMessage { key: key(), slot: slot.0.into(), value: value.clone() })
        }
        SessionChange::AddDirected(to) => CommandKind::AddDirected(directed(to)),
        SessionChange::RemoveDirected(to) => CommandKind::RemoveDirected(directed(to)),
    }
}

impl Outcome {
    pub fn encode(&self) -> Bytes {
        let kind = match self {
            Outcome::Bound { session, replaced_session } => OutcomeKind::Bound(BoundMessage {
                session: Some((*session).into()),
                replaced_session: replaced_session.map(SessionKeyMessage::from),
            }),
            Outcome::Resumed { session } => OutcomeKind::Resumed((*session).into()),
            Outcome::TooManySessions => OutcomeKind::TooMany(true),
            Outcome::Ended => OutcomeKind::Ended(true),
            Outcome::Changed => OutcomeKind::Changed(true),
            Outcome::Unknown => OutcomeKind::Unknown(true),
        };
        OutcomeMessage { kind: Some(kind) }.encode_to_vec().into()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        match OutcomeMessage::decode(bytes)?.kind.ok_or_else(|| missing_field_error("an outcome this version knows"))? {
            OutcomeKind::Bound(bound) => Ok(Outcome::Bound {
                session: decode_session_key(bound.session)?,
                replaced_session: bound.replaced_session.map(SessionKey::from),
            }),
            OutcomeKind::Resumed(session) => Ok(Outcome::Resumed { session: session.into() }),
            OutcomeKind::TooMany(_) => Ok(Outcome::TooManySessions),
            OutcomeKind::Ended(_) => Ok(Outcome::Ended),
            OutcomeKind::Changed(_) => Ok(Outcome::Changed),
            OutcomeKind::Unknown(_) => Ok(Outcome::Unknown),
        }
    }
}

impl CapturedState {
    pub(super) fn encode(&self) -> Bytes {
        let entities = self.entities.all_as_changes();
        let DedupWindowStart { previous_advance_at, latest_advance_at } = self.dedup_window_start;
        SnapshotMessage {
            last_session_number: self.last_session_number,
            records: self.committed_records().map(|record| SessionRecordMessage::from(&*record)).collect(),
            departed_sessions: self.departed_sessions.iter().map(DepartedSessionMessage::from).collect(),
            entities: entities.map(|(entity, records)| EntityChangesMessage::new(entity, records)).collect(),
            dedup_window_previous_ms: previous_advance_at.0,
            dedup_window_latest_ms: latest_advance_at.0,
            is_draining: self.is_draining,
        }
        .encode_to_vec()
        .into()
    }
}

impl ShardState {
    pub fn encode(&self) -> Bytes {
        self.capture().encode()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let snapshot = SnapshotMessage::decode(bytes)?;
        let window_start = snapshot.dedup_window_start();
        let records = decode_all(snapshot.records, SessionRecordMessage::decode)?;
        let departed = decode_all(snapshot.departed_sessions, DepartedSessionMessage::decode)?;
        let mut entities = EntityRecords::default();
        for message in snapshot.entities {
            let (entity, records) = message.decode()?;
            entities.apply(entity, records);
        }
        let state = Self::from_parts((snapshot.last_session_number, window_start), records, departed, entities);
        Ok(Self { is_draining: snapshot.is_draining, ..state })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vesta_engine::service::RecordChange;
    use vesta_engine::session::AvailablePresence;
    use vesta_wire::ManagerName;
    use vesta_wire::attach::ResumptionDigest;
    use vesta_xmpp::{BareJid, Envelope, FullJid, PresenceType, StanzaType};

    use super::*;
    use crate::shard::state::Resumption;

    fn available_presence() -> AvailablePresence {
        let mut stanza = Envelope::new(StanzaType::Presence(PresenceType::Available));
        stanza.from = Some(Jid::parse("juliet@example.com/balcony").expect("a JID"));
        stanza.content = Bytes::from_static(b"<show>away</show><priority>-1</priority>");
        AvailablePresence { priority: -1, stanza: Arc::new(stanza), since: Timestamp(9) }
    }

    fn commands() -> Vec<Command> {
        let window_start = DedupWindowStart { previous_advance_at: Timestamp(5), latest_advance_at: Timestamp(6) };
        let key = SessionKey { number: 3, epoch: 2 };
        let romeo = Jid::parse("romeo@example.net/orchard").expect("a JID");
        let change = |change| Command::Change { key, change };
        vec![
            Command::Bind {
                login_data: Bytes::from_static(b"PLAIN"),
                jid: FullJid::parse("juliet@example.com/balcony").expect("a full JID"),
                manager: ManagerName { name: "cm-1".into(), incarnation: u64::MAX },
                stream: StreamId(5),
                bound_at: Timestamp(1_700_000_000_000),
                session_number_floor: 1 << 32,
                sessions_max: None,
            },
            Command::MakeResumable {
                key,
                resumption: Resumption {
                    secret_digest: ResumptionDigest([9; 32]),
                    timeout_seconds: 300,
                    inbound_sequence_base: 4,
                    outbound_sequence_base: 2,
                    detached_at: Some(Timestamp(7)),
                    pending_redelivery_ids: vec![StoredId(6), StoredId(8)],
                    unacked_messages: vec![Bytes::from_static(b"a message")],
                    checkpoint: vec![Bytes::from_static(b"an announcement")],
                    last_resume_checkpoint: Bytes::from_static(b"an earlier one"),
                },
            },
            Command::Detach { key, detached_at: Timestamp(8) },
            Command::SetUnacked {
                sessions: vec![UnackedMessages { key, messages: vec![Bytes::from_static(b"another")] }],
            },
            Command::TrackRedeliveries {
                redeliveries: vec![Redelivery {
                    key,
                    to_add: vec![StoredId(9)],
                    to_remove: vec![StoredId(6), StoredId(7)],
                }],
            },
            Command::Resume {
                login_data: Bytes::from_static(b"PLAIN"),
                key,
                manager: ManagerName { name: "cm-2".into(), incarnation: 1 },
                stream: StreamId(u64::MAX),
                pending_redelivery_ids: vec![StoredId(5)],
                checkpoint: Bytes::from_static(b"where it stood"),
            },
            Command::DropUnacked { keys: vec![key] },
            Command::End { key },
            Command::ForgetDeparted { keys: vec![key, SessionKey { number: 4, epoch: 1 }] },
            change(SessionChange::Presence(None)),
            change(SessionChange::Presence(Some(available_presence()))),
            change(SessionChange::Interested),
            change(SessionChange::Slot(LEGACY_FLAG_SLOT, Some(Bytes::new()))),
            change(SessionChange::Slot(Slot(191), Some("value".into()))),
            change(SessionChange::ReadsArchive(StoredId(7))),
            change(SessionChange::AddDirected(romeo.clone())),
            change(SessionChange::RemoveDirected(romeo)),
            Command::ChangeRecords {
                entity: BareJid::parse("coven@rooms.example.com").expect("a bare JID"),
                changes: vec![
                    RecordChange { name: "firstwitch".into(), value: Some("<occupant/>".into()) },
                    RecordChange { name: "secondwitch".into(), value: None },
                ],
            },
            Command::Inherit {
                last_session_number: 1 << 32,
                window_start,
                records: Vec::new(),
                departed_sessions: Vec::new(),
            },
            Command::AdvanceWindow { at: Timestamp(9) },
            Command::SaveCheckpoints {
                checkpoints: vec![Checkpoint { key, frames: vec![Bytes::from_static(b"another one")] }],
            },
        ]
    }

    #[test]
    fn every_command_round_trips_through_the_codec() {
        for command in commands() {
            assert_eq!(Command::decode(&command.encode()).expect("readable"), command);
        }
    }

    #[test]
    fn every_outcome_and_the_shard_state_round_trip_through_the_codec() {
        let mut state = ShardState::default();
        let mut outcomes: Vec<_> = commands().into_iter().map(|command| state.apply(command)).collect();
        let Command::Bind { jid, manager, bound_at, .. } = commands().remove(0) else {
            panic!("the first command is Bind")
        };
        let rebind = Command::Bind {
            login_data: Bytes::new(),
            jid,
            manager,
            stream: StreamId(6),
            bound_at,
            session_number_floor: 0,
            sessions_max: None,
        };
        outcomes.push(state.apply(rebind));
        outcomes.push(state.apply(Command::End { key: SessionKey { number: 2, epoch: 1 } }));
        outcomes.push(Outcome::TooManySessions);
        outcomes.push(Outcome::Resumed { session: SessionKey { number: 2, epoch: 7 } });
        for outcome in outcomes {
            assert_eq!(Outcome::decode(&outcome.encode()).expect("readable"), outcome);
        }
        state.apply(commands().remove(0));
        let key = state.all_records().next().expect("a session").session.key;
        state.apply(Command::Change { key, change: SessionChange::Presence(Some(available_presence())) });
        let Command::MakeResumable { resumption, .. } = commands().remove(1) else {
            panic!("the second command is MakeResumable")
        };
        state.apply(Command::MakeResumable { key, resumption });
        state.apply(Command::Change { key, change: SessionChange::Slot(LEGACY_FLAG_SLOT, Some(Bytes::new())) });
        state.apply(Command::Change { key, change: SessionChange::Slot(Slot(191), Some("value".into())) });
        state.apply(Command::Change { key, change: SessionChange::ReadsArchive(StoredId(8)) });
        let read = ShardState::decode(&state.encode()).expect("readable");
        assert_eq!(read.all_records().collect::<Vec<_>>(), state.all_records().collect::<Vec<_>>());
        assert!(state.all_departed_sessions().count() > 0);
        assert_eq!(read.all_departed_sessions().collect::<Vec<_>>(), state.all_departed_sessions().collect::<Vec<_>>());
        assert_eq!(
            (read.last_session_number(), read.dedup_window_start()),
            (state.last_session_number(), state.dedup_window_start())
        );
        assert_eq!(read.entities().all_as_changes().count(), 1);
        assert_eq!(read.entities(), state.entities());
    }

    #[test]
    fn invalid_command_bytes_fail_to_decode() {
        assert!(Command::decode(b"\xFF\xFF").is_err());
        assert!(Command::decode(b"").is_err());
    }
}
