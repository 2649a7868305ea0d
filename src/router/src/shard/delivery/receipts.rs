//! Confirms that stanzas have reached their sessions' managers.

use std::sync::Arc;

use futures_util::stream::{FuturesUnordered, StreamExt};
use vesta_engine::SessionKey;
use vesta_wire::Sequence;

use super::{ShardDelivery, is_rerouted_on_session_end};
use crate::routing::managers::ManagerHandle;

impl ShardDelivery {
    /// Whether each message has reached the manager of at least one of its `recipients`. If all those sessions are
    /// detached and have no manager, one of the `eligible` sessions must be connected instead.
    pub async fn confirm_all_received(&self, eligible: &[SessionKey], recipients: &[Vec<SessionKey>]) -> bool {
        // For each message that is not confirmed yet, the sessions that can confirm it.
        let mut pending: Vec<_> =
            recipients.iter().map(|sessions| self.reachable_sessions_or_fallback(sessions, eligible)).collect();
        let mut to_confirm = pending.concat();
        to_confirm.sort_unstable();
        to_confirm.dedup();
        let mut answers: FuturesUnordered<_> = to_confirm.into_iter().map(|key| self.confirm_received(key)).collect();
        while !pending.is_empty() {
            match answers.next().await {
                Some((key, true)) => pending.retain(|sessions| !sessions.contains(&key)),
                Some((_, false)) => {}
                None => return false,
            }
        }
        true
    }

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

    /// Waits until a session's manager has all its stanzas. Returns `false` if some exist only on this leader.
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
            is_known
                && mailbox.link.is_none()
                && !mailbox.outbox.stanzas_after(Sequence(0)).any(|stanza| is_rerouted_on_session_end(stanza))
        })
    }

    /// A session's link to its manager, if every stanza in its outbox has been sent.
    fn link_if_all_sent(&self, key: SessionKey) -> Option<Arc<ManagerHandle>> {
        self.read_mailbox(key, |mailbox| if mailbox.outbox.has_unsent() { None } else { mailbox.link.clone() })
    }
}
