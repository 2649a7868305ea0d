//! Ends the sessions that are older than a rollback of the database, because their accounts may be gone.
//!
//! Such a session can neither send nor be resumed. It ends once this leader has its unacked messages, which then become
//! offline messages.

use std::sync::atomic::{AtomicU64, Ordering};

use vesta_engine::SessionKey;
use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use super::Failover;
use super::detached::SESSIONS_PER_SWEEP;
use crate::shard::state::max_session_before;

/// The sessions that a rollback has invalidated.
#[derive(Debug, Default)]
pub(super) struct InvalidatedSessions {
    /// All sessions up to this number are invalid. 0 if none is.
    max_number: AtomicU64,
}

impl Failover {
    /// Invalidates the sessions that were bound before this generation. Call it before the leader processes their
    /// frames.
    pub fn invalidate_sessions_before(&self, generation: u64) {
        self.invalidated_sessions.max_number.store(max_session_before(generation), Ordering::Relaxed);
    }

    pub fn is_invalidated(&self, key: SessionKey) -> bool {
        key.number <= self.invalidated_sessions.max_number.load(Ordering::Relaxed)
    }

    /// Ends up to `SESSIONS_PER_SWEEP` invalidated sessions. A session whose manager may still supply unacked stanzas
    /// is left for a later sweep.
    pub(super) fn end_invalidated_sessions(&self) {
        // The records are ordered by session number, so the invalidated ones come first.
        let keys: Vec<_> = self.state.read(|state| {
            state.all_records().map(|record| record.session.key).take_while(|key| self.is_invalidated(*key)).collect()
        });
        let mut ended_count = 0;
        for key in keys {
            if ended_count == SESSIONS_PER_SWEEP {
                break;
            }
            let has_all_unacked = self.gather_unacked(key);
            if !has_all_unacked {
                continue;
            }
            ended_count += 1;
            let error = StreamError::new(StreamCondition::Reset).with_text("The server's data was restored.");
            if let Some(account) = self.state.account_of(key) {
                self.end_session(&account, key, Some(error));
            }
        }
    }
}
