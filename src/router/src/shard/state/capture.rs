//! A copy of a shard's state for a snapshot. It shares the sessions and the entities' records with the state, so taking
//! it costs one reference count each.

use std::collections::BTreeMap;
use std::sync::Arc;

use vesta_engine::Session;

use super::{DedupWindowStart, DepartedSession, EntityRecords, ReplicatedSession, ShardState};

pub(super) struct CapturedState {
    pub(super) last_session_number: u64,
    sessions: Vec<Arc<ReplicatedSession>>,
    committed_sessions: BTreeMap<u64, Arc<Session>>,
    pub(super) departed_sessions: Vec<DepartedSession>,
    pub(super) entities: EntityRecords,
    pub(super) dedup_window_start: DedupWindowStart,
    pub(super) is_draining: bool,
}

impl ShardState {
    pub(super) fn capture(&self) -> CapturedState {
        CapturedState {
            last_session_number: self.last_session_number,
            sessions: self.sessions.values().cloned().collect(),
            committed_sessions: self.committed_sessions.clone(),
            departed_sessions: self.departed_sessions.values().cloned().collect(),
            entities: self.entities.clone(),
            dedup_window_start: self.dedup_window_start,
            is_draining: self.is_draining,
        }
    }
}

impl CapturedState {
    /// The sessions' records without a leader's uncommitted changes, which a snapshot must not hold.
    pub(super) fn committed_records(&self) -> impl Iterator<Item = Arc<ReplicatedSession>> {
        self.sessions.iter().map(|record| match self.committed_sessions.get(&record.session.key.number) {
            Some(session) => {
                Arc::new(ReplicatedSession { session: session.clone(), ..ReplicatedSession::clone(record) })
            }
            None => record.clone(),
        })
    }
}
