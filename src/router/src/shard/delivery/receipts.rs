//! Confirms that stanzas have reached their sessions' managers.

use std::sync::Arc;

use futures_util::stream::{FuturesUnordered, StreamExt};
use vesta_engine::SessionKey;
use vesta_wire::Sequence;

use super::{Delivery, outlives_session};
use crate::routing::managers::ManagerHandle;

impl Delivery {
    /// Whether each message has reached the manager of at least one of its `recipients`. If all those sessions are abandoned, one of the
    /// `eligible` sessions must be connected instead.
    pub async fn have_taken(&self, takers: &[SessionKey], handed: &[Vec<SessionKey>]) -> bool {
        let mut open: Vec<_> = handed.iter().map(|sessions| self.present_of(sessions, takers)).collect();
        let mut asked = open.concat();
        asked.sort_unstable();
        asked.dedup();
        let mut answers: FuturesUnordered<_> = asked.into_iter().map(|key| self.has_taken(key)).collect();
        while !open.is_empty() {
            match answers.next().await {
                Some((key, true)) => open.retain(|sessions| !sessions.contains(&key)),
                Some((_, false)) => {}
                None => return false,
            }
        }
        true
    }

    fn present_of(&self, sessions: &[SessionKey], takers: &[SessionKey]) -> Vec<SessionKey> {
        let present: Vec<_> = sessions.iter().copied().filter(|key| !self.is_away(*key)).collect();
        if present.is_empty() { takers.to_vec() } else { present }
    }

    /// Whether a session is detached and has no manager.
    fn is_away(&self, key: SessionKey) -> bool {
        !self.read(key, |mailbox| mailbox.link.is_some() || !mailbox.is_away)
    }

    /// Waits until a session's manager has all its stanzas. Returns `false` if some exist only on this leader.
    pub async fn has_taken(&self, key: SessionKey) -> (SessionKey, bool) {
        let is_taken = match self.link_of(key) {
            // A manager reports a session's end before it refuses the session's stanzas.
            Some(link) => link.all_taken().await && self.link_of(key).is_some(),
            None => false,
        };
        (key, is_taken || self.has_left_with_all(key))
    }

    /// Whether a session's client has confirmed all messages, and has closed its stream since.
    fn has_left_with_all(&self, key: SessionKey) -> bool {
        self.read(key, |mailbox| {
            let is_known = mailbox.inbox.is_some() && !mailbox.is_away && !mailbox.outbox.lacks();
            is_known
                && mailbox.link.is_none()
                && !mailbox.outbox.behind(Sequence(0)).any(|stanza| outlives_session(stanza))
        })
    }

    /// A session's link, if the outbox has been sent completely.
    fn link_of(&self, key: SessionKey) -> Option<Arc<ManagerHandle>> {
        self.read(key, |mailbox| mailbox.link.clone().filter(|_| !mailbox.outbox.has_unsent()))
    }
}
