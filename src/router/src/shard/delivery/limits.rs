//! Per-sender and per-account limits on outbox usage (P7). One sender must not end the session of a slow client, and one account's sessions
//! must not exhaust the router's memory.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::host::matches_quota_key;

use super::ShardDelivery;
use super::mailbox::Mailbox;
use super::outbox::OUTBOX_BYTES_MAX;

/// The most bytes in all outboxes of one account. Beyond that, a session with a backlog ends when it gets another stanza.
const ACCOUNT_OUTBOX_BYTES_MAX: usize = 4 * OUTBOX_BYTES_MAX;
/// The outbox size from which a session counts as having a backlog. The account limit never ends a session below it.
const BACKLOG_THRESHOLD_BYTES: usize = OUTBOX_BYTES_MAX / 8;

/// Marks a session whose client has a large backlog but keeps confirming stanzas. Each such session holds a clone, so the reference count
/// shows without a lock whether a shard has any.
#[derive(Clone, Debug, Default)]
pub(super) struct SlowReaderMarker(Arc<()>);

impl Mailbox {
    pub(super) fn has_backlog(&self) -> bool {
        self.outbox.size_bytes() >= BACKLOG_THRESHOLD_BYTES
    }

    /// Updates the slow-reader marker after the client has confirmed stanzas. A client that reads nothing is never marked, so its session
    /// overflows and ends.
    pub(super) fn update_slow_reader_marker(&mut self, marker: &SlowReaderMarker) {
        self.slow_reader_marker = self.outbox.has_large_backlog().then(|| marker.clone());
    }
}

impl ShardDelivery {
    pub fn has_slow_readers(&self) -> bool {
        Arc::strong_count(&self.slow_reader_marker.0) > 1
    }

    pub fn is_slow_reader(&self, key: SessionKey) -> bool {
        self.has_slow_readers() && self.read_mailbox(key, |mailbox| mailbox.slow_reader_marker.is_some())
    }

    /// Whether a slow reader's outbox is nearly full, mostly with stanzas from one sender. `party` is that sender's key from
    /// [`RouteTable::sender_quota_key`](vesta_engine::RouteTable::sender_quota_key).
    pub fn is_flooded_by(&self, key: SessionKey, party: &str) -> bool {
        self.read_mailbox(key, |mailbox| {
            mailbox.slow_reader_marker.is_some()
                && !mailbox.is_detached
                && mailbox
                    .outbox
                    .is_nearly_filled_by(|it| it.from.as_ref().is_some_and(|it| matches_quota_key(it, party)))
        })
    }

    /// Marks a session as overflowing if the outboxes of its account together exceed [`ACCOUNT_OUTBOX_BYTES_MAX`]. Returns whether it must now
    /// end.
    pub fn mark_overflowing_if_account_over_limit(&self, key: SessionKey, account_sessions: &[SessionKey]) -> bool {
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        let bytes: usize =
            account_sessions.iter().filter_map(|it| sessions.get(&it.number)).map(|it| it.outbox.size_bytes()).sum();
        bytes > ACCOUNT_OUTBOX_BYTES_MAX
            && sessions
                .get_mut(&key.number)
                .is_some_and(|mailbox| !std::mem::replace(&mut mailbox.is_overflowing, true))
    }
}
