//! Per-sender and per-account limits on outbox usage (P7). One sender must not end the session of a slow client, and
//! one account's sessions must not exhaust the router's memory.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::host::matches_quota_key;
use vesta_xmpp::Envelope;

use super::ShardDelivery;
use super::mailbox::Mailbox;
use super::outbox::SendWindow;

/// The most bytes in all queues of one account. Beyond that, a session whose own queues hold at least
/// `BACKLOG_THRESHOLD_BYTES` ends when it gets another stanza.
const ACCOUNT_OUTBOX_BYTES_MAX: usize = 16 << 20;
/// The queue size from which a session counts as having a backlog. The account limit never ends a session below it.
const BACKLOG_THRESHOLD_BYTES: usize = 512 << 10;

/// Marks a *slow reader*: a session with more unconfirmed stanzas than its send window allows. Each such session holds
/// a clone, so the reference count shows without a lock whether a shard has any.
#[derive(Clone, Debug, Default)]
pub(super) struct SlowReaderMarker(Arc<()>);

impl Mailbox {
    fn size_bytes(&self) -> usize {
        self.outbox.size_bytes() + self.backlogs.as_ref().map_or(0, |backlogs| backlogs.size_bytes())
    }

    /// Whether the outbox and the deferred stanzas (`backlogs`) together are large enough for the account limit to
    /// apply.
    pub(super) fn has_backlog(&self) -> bool {
        self.size_bytes() >= BACKLOG_THRESHOLD_BYTES
    }

    fn is_slow_reader(&self, window: SendWindow) -> bool {
        self.hibernation.is_none() && self.outbox.is_beyond(window)
    }
}

impl ShardDelivery {
    /// Updates the marker after a change of the outbox. A slow reader is watched, so that its session ends if it stops
    /// reading.
    pub(super) fn update_slow_reader_marker(&self, number: u64, mailbox: &mut Mailbox) {
        if !mailbox.is_slow_reader(self.window) {
            mailbox.slow_reader_marker = None;
        } else if mailbox.slow_reader_marker.is_none() {
            mailbox.slow_reader_marker = Some(self.slow_reader_marker.clone());
            // Creates the backlogs, which track for how long the client has stalled.
            mailbox.backlogs_mut();
            self.watched_sessions.insert(number);
        }
    }

    /// Whether any session holds a clone of the marker. The shard itself holds one reference.
    pub fn has_slow_readers(&self) -> bool {
        Arc::strong_count(&self.slow_reader_marker.0) > 1
    }

    pub fn is_slow_reader(&self, key: SessionKey) -> bool {
        self.has_slow_readers() && self.read_mailbox(key, |mailbox| mailbox.is_slow_reader(self.window))
    }

    /// Whether a connected session's outbox is nearly full, mostly with stanzas from one sender. `party` is that
    /// sender's key from [`RouteTable::sender_quota_key`](vesta_engine::RouteTable::sender_quota_key).
    pub fn is_flooded_by(&self, key: SessionKey, party: &str) -> bool {
        let is_from_party = |stanza: &Envelope| stanza.from.as_ref().is_some_and(|it| matches_quota_key(it, party));
        self.read_mailbox(key, |mailbox| {
            !mailbox.is_detached && mailbox.outbox.is_nearly_filled_by(self.window, is_from_party)
        })
    }

    /// Whether a connected session's outbox is so full that it takes only the stanzas that cannot be refused.
    pub fn is_nearly_full(&self, key: SessionKey) -> bool {
        self.has_slow_readers()
            && self.read_mailbox(key, |mailbox| !mailbox.is_detached && mailbox.outbox.is_nearly_full(self.window))
    }

    /// Marks a session as overflowing if the outboxes of its account together exceed [`ACCOUNT_OUTBOX_BYTES_MAX`].
    /// Returns whether it must now end.
    pub fn mark_overflowing_if_account_over_limit(&self, key: SessionKey, account_sessions: &[SessionKey]) -> bool {
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        let bytes: usize =
            account_sessions.iter().filter_map(|it| sessions.get(&it.number)).map(Mailbox::size_bytes).sum();
        if bytes <= ACCOUNT_OUTBOX_BYTES_MAX {
            return false;
        }
        let Some(mailbox) = sessions.get_mut(&key.number) else { return false };
        let was_overflowing = std::mem::replace(&mut mailbox.is_overflowing, true);
        !was_overflowing
    }
}
