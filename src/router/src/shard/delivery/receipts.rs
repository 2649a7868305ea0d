//! Confirms that stanzas have reached their sessions' managers.
//!
//! A manager confirms the stanzas on a link with *receipts*. Until then, this leader may have the only copy.

use std::sync::Arc;

use futures_util::stream::{FuturesUnordered, StreamExt};
use vesta_engine::SessionKey;
use vesta_wire::Sequence;

use super::{ShardDelivery, is_rerouted_on_session_end};
use crate::routing::managers::ManagerHandle;

impl ShardDelivery {
    /// Waits to learn whether each of several messages has reached a manager. `recipients` has one list of sessions per
    /// message, and any one of those sessions can confirm it. If all of them are detached and have no manager, one of
    /// the `eligible` sessions must confirm instead.
    pub async fn confirm_all_received(&self, eligible: &[SessionKey], recipients: &[Vec<SessionKey>]) -> bool {
        // For each message that is not confirmed yet, the sessions that can confirm it.
        let mut pending: Vec<_> =
            recipients.iter().map(|sessions| self.reachable_sessions_or_fallback(sessions, eligible)).collect();
        let mut to_confirm = pending.concat();
        to_confirm.sort_unstable();
        to_confirm.dedup();
        let mut answers: FuturesUnordered<_> = to_confirm.into_iter().map(|key| self.confirm_received(key)).collect();
        while !pending.is_empty() {
            let Some((key, is_received)) = answers.next().await else { return false };
            if is_received {
                pending.retain(|sessions| !sessions.contains(&key));
            }
        }
        true
    }

    /// Those of `sessions` that are attached or still have a manager, or `eligible` if there are none.
    fn reachable_sessions_or_fallback(&self, sessions: &[SessionKey], eligible: &[SessionKey]) -> Vec<SessionKey> {
        let reachable: Vec<_> = sessions.iter().copied().filter(|key| !self.is_abandoned(*key)).collect();
        if reachable.is_empty() { eligible.to_vec() } else { reachable }
    }

    /// Whether a session is detached and has no manager.
    fn is_abandoned(&self, key: SessionKey) -> bool {
        // A session without a mailbox counts as abandoned.
        let is_reachable = self.read_mailbox(key, |mailbox| mailbox.link.is_some() || !mailbox.is_detached);
        !is_reachable
    }

    /// Waits until a session's manager has all its stanzas. Returns `key`, with `false` if some stanzas exist only on
    /// this leader.
    pub async fn confirm_received(&self, key: SessionKey) -> (SessionKey, bool) {
        let is_received = match self.link_if_all_sent(key) {
            // Check the link again after the wait: a manager reports a session's end before it refuses the session's
            // stanzas.
            Some(link) => link.wait_for_receipts().await && self.link_if_all_sent(key).is_some(),
            None => false,
        };
        (key, is_received || self.has_closed_with_all_confirmed(key))
    }

    /// Whether a session's client has confirmed all messages, and has closed its stream since.
    fn has_closed_with_all_confirmed(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| {
            let is_known = mailbox.inbox.is_some() && !mailbox.is_detached && !mailbox.outbox.is_incomplete();
            let has_closed = is_known && mailbox.link.is_none();
            let mut unconfirmed = mailbox.outbox.stanzas_after(Sequence(0));
            has_closed && !unconfirmed.any(|stanza| is_rerouted_on_session_end(stanza))
        })
    }

    /// A session's link to its manager, if every stanza in its outbox has been sent.
    fn link_if_all_sent(&self, key: SessionKey) -> Option<Arc<ManagerHandle>> {
        self.read_mailbox(key, |mailbox| if mailbox.outbox.has_unsent() { None } else { mailbox.link.clone() })
    }
}
