//! Recovers a shard that has lost the majority of its voters permanently.
//!
//! The shard starts a new Raft group in a newer generation, on a surviving voter if there is one. The group starts with
//! that replica's sessions and service entities, such as rooms. Managers announce their sessions as to any new leader,
//! and a session that none announces ends. If the router restarts before the new group has the state, it starts again
//! from its disk.
//!
//! A session that the surviving replica lacks is closed, and its client logs in again. Managers know a session's stanza
//! counts, but not its presence or the state that modules keep for it. Its contacts are told that it is offline
//! ([`Failover::lost_session_placeholder`]).

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::session::AvailablePresence;
use vesta_engine::{Session, SessionKey};
use vesta_wire::ShardId;
use vesta_wire::raft::GroupId;
use vesta_xmpp::{Envelope, FullJid, PresenceType, StanzaType};

use super::Failover;
use crate::clock;
use crate::raft::{Group, RaftHost};
use crate::shard::state::{Command, DedupWindowStart, ReplicatedSession, ShardMachine, ShardState, split_into_chunks};

/// The most sessions in one Raft proposal, which must fit into one message between nodes.
const SESSIONS_PER_PROPOSAL: usize = 64;

/// A stopped replica's state. It includes the entries not known to be committed, because the lost leader may have
/// committed and answered them. `None` if the replica's group had not started.
pub fn state_from_replica(replica: &Group<ShardMachine>) -> Option<ShardState> {
    let state = replica.read(|machine| machine.0.clone());
    let state = apply_commands(state, replica.uncommitted_commands(), replica.id());
    is_initialised(&state).then_some(state)
}

/// Reads a stopped replica's state from disk. `None` if its group had not started or the state cannot be read.
pub fn state_from_disk(host: &RaftHost, group: GroupId) -> Option<ShardState> {
    let log_unreadable = |error: &dyn std::fmt::Display| {
        tracing::error!(group = group.0, %error, "cannot read the surviving replica of a lost shard; recovering it without sessions");
    };
    let stored = host.read_closed_replica_state(group).inspect_err(|error| log_unreadable(error)).ok()?;
    let surviving = stored?;
    let state = match surviving.snapshot {
        Some(snapshot) => ShardState::decode(&snapshot).inspect_err(|error| log_unreadable(error)).ok()?,
        None => ShardState::default(),
    };
    let state = apply_commands(state, surviving.commands, group);
    is_initialised(&state).then_some(state)
}

/// Applies the encoded commands in order, and stops at the first one that cannot be decoded.
fn apply_commands(mut state: ShardState, commands: Vec<Bytes>, group: GroupId) -> ShardState {
    for command in commands {
        match Command::decode(&command) {
            Ok(command) => drop(state.apply(command)),
            Err(error) => {
                tracing::error!(group = group.0, %error, "cannot decode the last entries of a lost shard's log; recovering it without them");
                break;
            }
        }
    }
    state
}

/// Whether a group has its initial state. Either of two values shows that: the session counter, which a recovery sets
/// last, or the deduplication window, which every leader sets soon after it starts.
fn is_initialised(state: &ShardState) -> bool {
    state.last_session_number() > 0 || state.dedup_window_start() != DedupWindowStart::default()
}

/// Proposes the recovered state to a new group, before the shard has a leader. Returns `false` if a proposal failed;
/// the caller then retries.
pub async fn restore_state(shard: ShardId, group: &Group<ShardMachine>, surviving: &ShardState) -> bool {
    if group.read(|machine| is_initialised(&machine.0)) {
        return true;
    }
    let sessions = surviving.len();
    let entities = surviving.entities().all_as_changes().count();
    for command in recovery_commands(surviving) {
        if let Err(error) = group.propose(command.encode()).await {
            tracing::warn!(%shard, %error, "cannot commit a recovered shard's state; retrying");
            return false;
        }
    }
    // A resharding also calls this function, with a state that has only records. That is no recovery, so it is not
    // logged.
    if is_initialised(surviving) {
        tracing::warn!(%shard, sessions, entities, "recovered the shard from this router's replica; its most recent sessions may have to log in again");
    }
    true
}

/// The commands that turn an empty state into this one. The last one marks completion.
fn recovery_commands(surviving: &ShardState) -> Vec<Command> {
    // These commands leave the session counter and the window unset, so that the group does not yet count as
    // initialised.
    let inherit = |records, departed_sessions| Command::Inherit {
        last_session_number: 0,
        window_start: DedupWindowStart::default(),
        records,
        departed_sessions,
    };
    let records: Vec<ReplicatedSession> = surviving.all_records().cloned().collect();
    let departed_sessions: Vec<_> = surviving.all_departed_sessions().cloned().collect();
    let mut commands = Vec::new();
    for batch in records.chunks(SESSIONS_PER_PROPOSAL) {
        commands.push(inherit(batch.to_vec(), Vec::new()));
    }
    for batch in departed_sessions.chunks(SESSIONS_PER_PROPOSAL) {
        commands.push(inherit(Vec::new(), batch.to_vec()));
    }
    commands.extend(record_commands(surviving));
    let last_session_number = surviving.last_session_number();
    let window_start = surviving.dedup_window_start();
    commands.push(Command::Inherit {
        last_session_number,
        window_start,
        records: Vec::new(),
        departed_sessions: Vec::new(),
    });
    commands
}

/// The commands that recreate a state's records, such as room occupants.
pub fn record_commands(state: &ShardState) -> impl Iterator<Item = Command> {
    state.entities().all_as_changes().flat_map(|(entity, changes)| {
        split_into_chunks(changes)
            .into_iter()
            .map(move |changes| Command::ChangeRecords { entity: entity.clone(), changes })
    })
}

impl Failover {
    /// Builds a placeholder for a session that a manager has announced but quorum recovery has lost, so that its
    /// contacts can get unavailable presence. `None` after a new bootstrap, because the contacts then log in again too.
    pub fn lost_session_placeholder(&self, key: SessionKey, jid: &FullJid) -> Option<Arc<Session>> {
        let has_survived =
            |state: &ShardState| state.record_by_number(key.number).is_some() || state.departed_session(key).is_some();
        let is_recovered = self.state.fence.generation > self.state.bootstrap_generation;
        let is_from_this_generation = key.number > self.state.max_session_of_earlier_generations();
        // Only a recovery loses sessions, and only those that were bound before it and that the surviving replica
        // lacks.
        if !is_recovered || is_from_this_generation || self.state.read(|state| has_survived(state)) {
            return None;
        }
        Some(as_available(Session::new(key, jid.clone(), clock::now())))
    }
}

/// Gives a session a plain available presence if it has none. Its real presence may be lost, and its contacts are told
/// of its end only if it is available.
pub fn as_available(mut session: Session) -> Arc<Session> {
    let stanza = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_from(session.jid.clone());
    session.available.get_or_insert(AvailablePresence {
        priority: 0,
        stanza: Arc::new(stanza),
        since: session.bound_at,
    });
    Arc::new(session)
}

#[cfg(test)]
mod tests {
    use vesta_engine::Timestamp;
    use vesta_engine::service::RecordChange;
    use vesta_wire::{ManagerName, StreamId};
    use vesta_xmpp::BareJid;

    use super::*;
    use crate::shard::state::Outcome;

    #[test]
    fn recovered_raft_group_starts_with_all_surviving_state() {
        let mut surviving = ShardState::default();
        let mut last = None;
        for stream in 0..2 * SESSIONS_PER_PROPOSAL as u64 + 1 {
            let bound = surviving.apply(Command::Bind {
                sessions_max: None,
                login_data: Default::default(),
                jid: FullJid::parse(&format!("user{stream}@example.com/phone")).expect("a full JID"),
                manager: ManagerName { name: "cm-1".into(), incarnation: 7 },
                stream: StreamId(stream),
                bound_at: Timestamp(1),
                session_number_floor: 0,
            });
            let Outcome::Bound { session, .. } = bound else { panic!("not bound: {bound:?}") };
            last = Some(session);
        }
        surviving.apply(Command::End { key: last.expect("a session was bound") });
        surviving.apply(Command::AdvanceWindow { at: Timestamp(7) });
        let record = |name: usize| RecordChange { name: name.to_string(), value: Some(vec![b'x'; 16 * 1024].into()) };
        let source = BareJid::parse("coven@rooms.example.com").expect("a JID");
        surviving.apply(Command::ChangeRecords {
            entity: source,
            changes: (0..=SESSIONS_PER_PROPOSAL).map(record).collect(),
        });

        let mut recovered = ShardState::default();
        for command in recovery_commands(&surviving) {
            assert!(!is_initialised(&recovered), "an interrupted recovery must restart");
            assert!(command.encode().len() < 1024 * 1024, "each command must fit into one Raft message");
            assert_eq!(recovered.apply(command.clone()), recovered.apply(command), "recovery commands are idempotent");
        }
        assert!(is_initialised(&recovered));
        assert_eq!(recovered.encode(), surviving.encode());
        assert_eq!(
            recovered.session_counts_by_manager().collect::<Vec<_>>(),
            surviving.session_counts_by_manager().collect::<Vec<_>>()
        );
    }
}
