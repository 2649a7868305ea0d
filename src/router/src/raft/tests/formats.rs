//! Replays the logs and snapshots of each version. A router may start with those of the previous version, or receive
//! them from a leader that is not upgraded yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use vesta_engine::message_store::StoredId;
use vesta_engine::service::RecordChange;
use vesta_engine::session::AvailablePresence;
use vesta_engine::{SessionChange, SessionKey, Timestamp};
use vesta_wire::attach::{ResumptionDigest, RouterInfo};
use vesta_wire::cluster::ClusterId;
use vesta_wire::{ManagerName, NodeId, ShardId, StreamId, formats};
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid, PresenceType, StanzaType};

use super::super::codec;
use super::super::types::{Entry, Member, Membership, Snapshot, SnapshotMeta, StoredMembership, Vote, log_id};
use crate::meta::state::{BOOTSTRAP_NODE, MemberStatus, MetaCommand, MetaState, RouterEntry};
use crate::shard::state::{
    Checkpoint, Command, DedupWindowStart, DepartedSession, Resumption, ShardState, UnackedMessages,
};

const GOLDEN_FILES_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/formats");

/// The commands of a session's lifecycle: bind, presence, resumption elsewhere, replacement, end.
fn shard_commands() -> Vec<Command> {
    let key = SessionKey { number: 1, epoch: 1 };
    let resumed = SessionKey { epoch: 2, ..key };
    let next = SessionKey { number: 2, epoch: 1 };
    let manager = |name: &str| ManagerName { name: name.into(), incarnation: 0x0123_4567_89ab_cdef };
    let bind = |stream| Command::Bind {
        sessions_max: None,
        login_data: Default::default(),
        jid: FullJid::parse("juliet@example.com/balcony").expect("a full JID"),
        manager: manager("cm-1"),
        stream: StreamId(stream),
        bound_at: Timestamp(1_700_000_000_000),
        session_number_floor: 0,
    };
    let romeo = Jid::parse("romeo@example.net/orchard").expect("a JID");
    let mut presence = Envelope::new(StanzaType::Presence(PresenceType::Available));
    presence.from = Some(Jid::parse("juliet@example.com/balcony").expect("a JID"));
    presence.content = Bytes::from_static(b"<show>away</show><priority>-1</priority>");
    let available = AvailablePresence { priority: -1, stanza: Arc::new(presence), since: Timestamp(1_700_000_001_000) };
    let resumption = Resumption {
        secret_digest: ResumptionDigest([7; 32]),
        timeout_seconds: 300,
        inbound_sequence_base: 4,
        outbound_sequence_base: 2,
        detached_at: None,
        pending_redelivery_ids: Vec::new(),
        unacked_messages: Vec::new(),
        last_resume_checkpoint: Default::default(),
        checkpoint: Vec::new(),
    };
    let change = |change| Command::Change { key, change };
    let occupant_change = |value| RecordChange { name: "firstwitch".into(), value };
    let in_room = |changes| Command::ChangeRecords {
        entity: BareJid::parse("coven@rooms.example.com").expect("a bare JID"),
        changes,
    };
    let window_start = DedupWindowStart {
        previous_advance_at: Timestamp(1_700_000_000_000),
        latest_advance_at: Timestamp(1_700_000_300_000),
    };
    let mut earlier = ShardState::default();
    earlier.apply(Command::Inherit {
        last_session_number: 6,
        window_start,
        records: Vec::new(),
        departed_sessions: Vec::new(),
    });
    earlier.apply(bind(5));
    let inherited = earlier.all_records().next().expect("it was bound").clone();
    vec![
        bind(5),
        Command::MakeResumable { key, resumption },
        change(SessionChange::Interested),
        change(SessionChange::Presence(Some(available))),
        change(SessionChange::Slot(crate::shard::state::LEGACY_FLAG_SLOT, Some(Default::default()))),
        change(SessionChange::ReadsArchive(StoredId(6))),
        change(SessionChange::AddDirected(romeo.clone())),
        change(SessionChange::RemoveDirected(romeo.clone())),
        change(SessionChange::AddDirected(romeo)),
        Command::Detach { key, detached_at: Timestamp(1_700_000_002_000) },
        Command::SaveCheckpoints {
            checkpoints: vec![Checkpoint { key, frames: vec![Bytes::from_static(b"frames of a link")] }],
        },
        Command::Resume {
            login_data: Default::default(),
            key,
            manager: manager("cm-2"),
            stream: StreamId(6),
            pending_redelivery_ids: vec![StoredId(7)],
            checkpoint: "where it stood".into(),
        },
        Command::SetUnacked { sessions: vec![UnackedMessages { key, messages: vec!["a message".into()] }] },
        Command::DropUnacked { keys: vec![key] },
        bind(7),
        Command::ForgetDeparted { keys: vec![resumed] },
        Command::Change { key: next, change: SessionChange::Presence(None) },
        Command::End { key: next },
        bind(8),
        in_room(vec![occupant_change(Some(Bytes::from_static(b"<occupant/>")))]),
        in_room(vec![occupant_change(None)]),
        in_room(vec![occupant_change(Some(Bytes::from_static(b"<occupant role='visitor'/>")))]),
        Command::Inherit {
            last_session_number: 9,
            window_start,
            records: vec![inherited.clone()],
            departed_sessions: Vec::new(),
        },
        Command::Inherit {
            last_session_number: 9,
            window_start,
            records: Vec::new(),
            departed_sessions: vec![DepartedSession { record: inherited, was_replaced: false }],
        },
        Command::AdvanceWindow { at: Timestamp(1_700_000_600_000) },
    ]
}

/// The commands of a cluster's lifecycle: bootstrap, join, shard move, quorum recovery, disk loss, router removal.
fn meta_commands() -> Vec<MetaCommand> {
    let router = |name: &str, disk_id| RouterEntry {
        info: RouterInfo { node: NodeId(0), name: name.into(), address: format!("{name}.example:5270").into() },
        disk_id,
        zone: "north".into(),
        status: MemberStatus::Staying,
        protocol_version: 4,
    };
    let shard = ShardId(1);
    let second = NodeId(2);
    vec![
        MetaCommand::Bootstrap {
            cluster: ClusterId(9),
            generation: 6,
            shard_count: 2,
            bootstrap_node: router("sr-0", 1),
        },
        MetaCommand::Admit { entry: router("sr-1", 2), replaces_node: None },
        MetaCommand::Move { shard, target_voters: vec![BOOTSTRAP_NODE, second] },
        MetaCommand::Moved { shard, voters: vec![BOOTSTRAP_NODE, second] },
        MetaCommand::Recover { shard, generation: 7, recovering_node: BOOTSTRAP_NODE },
        MetaCommand::Admit { entry: router("sr-1", 3), replaces_node: Some(second) },
        MetaCommand::Resize(Some(2)),
        MetaCommand::Admit { entry: router("sr-2", 4), replaces_node: None },
        MetaCommand::Remove(second),
        MetaCommand::Leave(BOOTSTRAP_NODE),
    ]
}

fn membership() -> Membership {
    let member = |node| (node, Member { name: format!("sr-{node}").into(), address: "sr.example:5270".into() });
    let sets = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
    Membership::new(sets, BTreeMap::from([1, 2, 3, 4].map(member))).expect("a membership")
}

/// A log with a leader's blank entry, a membership entry, and one entry with all commands.
fn encode_log(commands: &[Bytes]) -> Vec<Vec<u8>> {
    let batch = codec::encode_batch(commands);
    let payloads = [EntryPayload::Blank, EntryPayload::Membership(membership()), EntryPayload::Normal(batch)];
    (1..)
        .zip(payloads)
        .map(|(index, payload)| codec::encode_entry(&Entry { log_id: log_id(3, index), payload }))
        .collect()
}

/// Describes each log entry, with the outcomes of applying its commands.
fn replay(log: &[Vec<u8>], mut apply: impl FnMut(u64, &[u8]) -> String) -> Vec<String> {
    let entries = log.iter().map(|record| codec::decode_entry(record).expect("an entry"));
    entries
        .map(|Entry { log_id, payload }| match payload {
            EntryPayload::Normal(batch) => {
                let commands = codec::decode_batch(&batch).expect("a batch");
                let outcomes: Vec<_> = commands.iter().map(|command| apply(log_id.index(), command)).collect();
                format!("{log_id}: {}", outcomes.join("; "))
            }
            other => format!("{log_id}: {other:?}"),
        })
        .collect()
}

fn snapshot_record(state: Bytes) -> Vec<u8> {
    let last_log_id = Some(log_id(3, 3));
    let last_membership = StoredMembership::new(Some(log_id(3, 2)), membership());
    let meta = SnapshotMeta { last_log_id, last_membership };
    codec::encode_snapshot(&Snapshot { meta, snapshot: state }).expect("a small state")
}

fn read_snapshots(records: &[Vec<u8>], read: impl Fn(&[u8]) -> String) -> Vec<String> {
    let snapshots = records.iter().map(|record| codec::decode_snapshot(record).expect("a snapshot"));
    snapshots.map(|snapshot| format!("{:?}: {}", snapshot.meta, read(&snapshot.snapshot))).collect()
}

#[test]
fn golden_shard_log_replays_to_the_same_state() {
    let commands: Vec<_> = shard_commands().iter().map(Command::encode).collect();
    formats::assert_compatible(GOLDEN_FILES_DIRECTORY, "shard-log", &encode_log(&commands), |records| {
        let mut state = ShardState::default();
        replay(records, |_, command| {
            let command = Command::decode(command).expect("a command");
            format!("{command:?} → {:?}", state.apply(command.clone()))
        })
    });
}

#[test]
fn golden_shard_snapshot_decodes_to_the_same_state() {
    let mut state = ShardState::default();
    // Take one snapshot before the session is replaced, and one after.
    let mut records = Vec::new();
    for commands in [&shard_commands()[..11], &shard_commands()[11..]] {
        for command in commands {
            state.apply(command.clone());
        }
        records.push(snapshot_record(state.encode()));
    }
    formats::assert_compatible(GOLDEN_FILES_DIRECTORY, "shard-snapshot", &records, |records| {
        read_snapshots(records, |state| {
            let state = ShardState::decode(state).expect("a state");
            let sessions = state.all_records().collect::<Vec<_>>();
            let departed = state.all_departed_sessions().collect::<Vec<_>>();
            format!("{} given; {sessions:?}; departed: {departed:?}", state.last_session_number())
        })
    });
}

#[test]
fn golden_meta_log_and_snapshot_yield_the_same_state() {
    let commands: Vec<_> = meta_commands().iter().map(MetaCommand::encode).collect();
    // One entry per command, because ids are derived from the log index.
    let entries = (1..).zip(&commands).map(|(index, command)| {
        let payload = EntryPayload::Normal(codec::encode_batch(std::slice::from_ref(command)));
        codec::encode_entry(&Entry { log_id: log_id(3, index), payload })
    });
    formats::assert_compatible(GOLDEN_FILES_DIRECTORY, "meta-log", &entries.collect::<Vec<_>>(), |records| {
        let mut state = MetaState::default();
        replay(records, |index, command| {
            let command = MetaCommand::decode(command).expect("a command");
            format!("{command:?} → {:?}", state.apply(index, command.clone()))
        })
    });
    let mut state = MetaState::default();
    for (index, command) in (1..).zip(meta_commands()) {
        state.apply(index, command);
    }
    formats::assert_compatible(
        GOLDEN_FILES_DIRECTORY,
        "meta-snapshot",
        &[snapshot_record(state.encode())],
        |records| read_snapshots(records, |state| format!("{:?}", MetaState::decode(state).expect("a state"))),
    );
}

#[test]
fn golden_votes_and_node_identity_decode_to_the_same_values() {
    let votes = [Vote::new(7, 3), Vote::new_committed(8, 1)].map(|vote| codec::encode_vote(&vote));
    formats::assert_compatible(GOLDEN_FILES_DIRECTORY, "votes", &votes, |records| {
        records.iter().map(|record| format!("{:?}", codec::decode_vote(record))).collect()
    });
    let values = [codec::encode_value(b"router-1"), codec::encode_value(b"")];
    formats::assert_compatible(GOLDEN_FILES_DIRECTORY, "values", &values, |records| {
        records.iter().map(|record| format!("{:?}", codec::decode_value(record))).collect()
    });
}
