//! Shows a leader its own changes to a session before they are committed. Commands and snapshots use the committed
//! version meanwhile, so the replicas stay equal.

use std::sync::Arc;

use vesta_engine::{Session, SessionChange, SessionKey};

use super::{Outcome, ShardState};

impl ShardState {
    /// Returns the changed session. Pass it to [`ShardState::settle`] once the change is committed or the leadership
    /// has ended.
    pub fn apply_uncommitted(&mut self, key: SessionKey, change: SessionChange) -> Option<Arc<Session>> {
        let record = self.sessions.get_mut(&key.number).filter(|it| it.session.key == key)?;
        let session = &mut Arc::make_mut(record).session;
        self.committed_sessions.entry(key.number).or_insert_with(|| session.clone());
        Arc::make_mut(session).apply(change);
        Some(session.clone())
    }

    /// Returns to the committed version, unless the session has a later uncommitted change.
    pub fn settle(&mut self, changed: &Arc<Session>) {
        if self.record(changed.key).is_some_and(|it| Arc::ptr_eq(&it.session, changed)) {
            self.discard_uncommitted(changed.key.number);
        }
    }

    pub fn has_uncommitted(&self, key: SessionKey) -> bool {
        self.committed_sessions.contains_key(&key.number)
    }

    pub(super) fn discard_uncommitted(&mut self, number: u64) {
        if let Some((committed, record)) = self.committed_sessions.remove(&number).zip(self.sessions.get_mut(&number)) {
            Arc::make_mut(record).session = committed;
        }
    }

    pub(super) fn apply_committed(&mut self, key: SessionKey, change: SessionChange) -> Outcome {
        let Some(record) = self.sessions.get_mut(&key.number).filter(|it| it.session.key == key) else {
            return Outcome::Unknown;
        };
        // While the session has uncommitted changes, its committed version is in `committed_sessions`.
        let committed =
            self.committed_sessions.get_mut(&key.number).unwrap_or_else(|| &mut Arc::make_mut(record).session);
        Arc::make_mut(committed).apply(change);
        Outcome::Changed
    }
}
