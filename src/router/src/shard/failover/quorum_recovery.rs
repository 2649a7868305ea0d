//! Recovers a shard that has lost the majority of its voters permanently.
//!
//! The shard starts a new Raft group in a newer generation, on a surviving voter if there is one. The group starts with
//! that replica's sessions and entities. Managers announce their sessions as to any new leader, and a session that none
//! announces ends. If the router restarts before the new group has the state, it starts again from its disk.
//!
//! A session that the replica lacks is closed, and its client logs in again. Managers know a session's counts, but not
//! its presence or slots. Its contacts are told that it is offline ([`Failover::lost_session`]).

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::session::Available;
use vesta_engine::{Session, SessionKey};
use vesta_wire::ShardId;
use vesta_wire::raft::GroupId;
use vesta_xmpp::{Envelope, FullJid, PresenceType, StanzaType};

use super::Failover;
use crate::clock;
use crate::raft::{Group, RaftHost};
use crate::shard::state::{Command, Record, ShardMachine, ShardState, WindowStart, in_pieces};

/// Sessions per proposal, which must fit into one message between nodes.
const AT_ONCE: usize = 64;

/// A stopped replica's state, including entries not known to be committed: their proposers may have been answered.
/// `None`: its group had not started.
pub fn left_in(replica: &Group<ShardMachine>) -> Option<ShardState> {
    let state = replica.read(|machine| machine.0.clone());
    Some(with(state, replica.undecided(), replica.id())).filter(has_begun)
}

/// Reads a stopped replica's state from disk. `None` if its group had not started or the state cannot be read.
pub fn left_on_disk(host: &RaftHost, group: GroupId) -> Option<ShardState> {
    let unreadable = |error: &dyn std::fmt::Display| {
        tracing::error!(group = group.0, %error, "cannot read the surviving replica of a lost shard; recovering it without sessions");
    };
    let remains = host.remains(group).inspect_err(|error| unreadable(error)).ok()??;
    let state = match remains.snapshot {
        Some(snapshot) => ShardState::decode(&snapshot).inspect_err(|error| unreadable(error)).ok()?,
        None => ShardState::default(),
    };
    Some(with(state, remains.commands, group)).filter(has_begun)
}

fn with(mut state: ShardState, commands: Vec<Bytes>, group: GroupId) -> ShardState {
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

/// Whether a group has its initial state. Recovery sets the session counter last, and every leader soon sets the
/// window.
fn has_begun(state: &ShardState) -> bool {
    state.last_session() > 0 || state.window_start() != WindowStart::default()
}

/// Gives a new group the recovered state, before anyone leads the shard. `false`: a proposal failed, so call it again.
pub async fn inherit(shard: ShardId, group: &Group<ShardMachine>, left: &ShardState) -> bool {
    if group.read(|machine| has_begun(&machine.0)) {
        return true;
    }
    let (sessions, entities) = (left.len(), left.entities().all().count());
    for command in recovery_commands(left) {
        if let Err(error) = group.propose(command.encode()).await {
            tracing::warn!(%shard, %error, "cannot commit a recovered shard's state; retrying");
            return false;
        }
    }
    tracing::warn!(%shard, sessions, entities, "recovered the shard from this router's replica; its most recent sessions may have to log in again");
    true
}

/// The commands that turn an empty state into this one. The last one marks completion.
fn recovery_commands(left: &ShardState) -> Vec<Command> {
    let inherit = |records, departed| Command::Inherit {
        last_session: 0,
        window_start: WindowStart::default(),
        records,
        departed,
    };
    let records: Vec<Record> = left.all().cloned().collect();
    let departed: Vec<_> = left.all_departed().cloned().collect();
    let mut commands: Vec<_> = records.chunks(AT_ONCE).map(|records| inherit(records.to_vec(), Vec::new())).collect();
    commands.extend(departed.chunks(AT_ONCE).map(|departed| inherit(Vec::new(), departed.to_vec())));
    for (entity, changes) in left.entities().all() {
        let change = |changes| Command::ChangeRecords { entity: entity.clone(), changes };
        commands.extend(in_pieces(changes).into_iter().map(change));
    }
    let (last_session, window_start) = (left.last_session(), left.window_start());
    commands.push(Command::Inherit { last_session, window_start, records: Vec::new(), departed: Vec::new() });
    commands
}

impl Failover {
    /// A stand-in for an announced session that was lost with an earlier generation, so that its contacts can be told.
    /// `None` after a new bootstrap, when the contacts log in again too.
    pub fn lost_session(&self, key: SessionKey, jid: &FullJid) -> Option<Arc<Session>> {
        let is_left = |state: &ShardState| state.of_number(key.number).is_some() || state.departed(key).is_some();
        let is_opened_anew = self.state.fence.generation > self.state.life;
        if !is_opened_anew || key.number > self.state.sessions_before() || self.state.read(|state| is_left(state)) {
            return None;
        }
        let (now, stanza) = (clock::now(), Envelope::new(StanzaType::Presence(PresenceType::Available)));
        let available = Some(Available { priority: 0, stanza: Arc::new(stanza.with_from(jid.clone())), since: now });
        Some(Arc::new(Session { available, ..Session::new(key, jid.clone(), now) }))
    }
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
        let mut left = ShardState::default();
        let mut last = None;
        for stream in 0..2 * AT_ONCE as u64 + 1 {
            let bound = left.apply(Command::Bind {
                login: Default::default(),
                jid: FullJid::parse(&format!("user{stream}@example.com/phone")).expect("a full JID"),
                manager: ManagerName { name: "cm-1".into(), incarnation: 7 },
                stream: StreamId(stream),
                at: Timestamp(1),
                after: 0,
            });
            let Outcome::Bound { session, .. } = bound else { panic!("not bound: {bound:?}") };
            last = Some(session);
        }
        left.apply(Command::End { key: last.expect("one was bound") });
        left.apply(Command::Turn { at: Timestamp(7) });
        let record = |name: usize| RecordChange { name: name.to_string(), value: Some(vec![b'x'; 16 * 1024].into()) };
        let source = BareJid::parse("coven@rooms.example.com").expect("a JID");
        left.apply(Command::ChangeRecords { entity: source, changes: (0..=AT_ONCE).map(record).collect() });

        let mut begun = ShardState::default();
        for command in recovery_commands(&left) {
            assert!(!has_begun(&begun), "an interrupted recovery must restart");
            assert!(command.encode().len() < 1024 * 1024, "each command must fit into one Raft message");
            assert_eq!(begun.apply(command.clone()), begun.apply(command), "recovery commands are idempotent");
        }
        assert!(has_begun(&begun));
        assert_eq!(begun.encode(), left.encode());
        assert_eq!(begun.managers().collect::<Vec<_>>(), left.managers().collect::<Vec<_>>());
    }
}
