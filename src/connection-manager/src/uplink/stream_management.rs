//! XEP-0198 state of one session's stream: acks owed to the client, ack requests sent to it, and its unacked stanzas.
//!
//! A client that cannot resume is asked for an ack immediately, so that few stanzas are delivered twice if its
//! connection breaks. A client that can resume is asked when [`ACK_REQUEST_THRESHOLD_STANZAS`] stanzas are unacked.
//! With fewer, it is asked at the periodic check of all sessions, the *sweep*.
//!
//! The `Sequence` arguments number the frames between manager and router: `accepted` those from the client, and `sent`
//! those to it. `Counters` converts them to the `h` values of XEP-0198.

use std::collections::VecDeque;
use std::sync::Arc;

use vesta_wire::Sequence;
use vesta_wire::erasure::ErasedStanzas;
use vesta_xmpp::Envelope;
use vesta_xmpp::stream_management::{Counters, HandledCountTooHigh, Resumable};

/// A resumable client is asked for an ack when this many stanzas are unacked.
const ACK_REQUEST_THRESHOLD_STANZAS: u64 = 8;
/// An ack is requested after this many bytes even while an earlier request is unanswered. The acks show that a slow
/// client is still reading, so under a flood the router rejects the excess stanzas instead of ending that client's
/// session.
const ACK_REQUEST_THRESHOLD_BYTES: u32 = 32 * 1024;
/// When this many bytes for a client are unwritten or unacked, bursts of its own stanzas are throttled. Even with the
/// responses in flight, the router's queue for that client stays below 4 MiB.
pub(crate) const BACKLOG_THRESHOLD_BYTES: usize = 1024 * 1024;
/// When a client has not acknowledged this many stanzas, bursts of its own stanzas are throttled. The router's queue
/// for that client holds 2,000.
const BACKLOG_THRESHOLD_STANZAS: usize = 900;
/// After this many periodic checks without an ack, a client is no longer throttled for its backlog of unacked stanzas.
const STALLED_SWEEPS_MAX: u8 = 2;
/// Limits on one chunk of unacked stanzas that is copied to a new shard leader: the number of stanzas, and the
/// approximate bytes.
const RESTORE_CHUNK_STANZAS: usize = 64;
const RESTORE_CHUNK_BYTES: usize = 256 * 1024;

/// The XEP-0198 state of a stream. It does no I/O: the session writes the acks and ack requests.
#[derive(Debug)]
pub(super) struct StreamManagement {
    counters: Counters,
    /// Whether the client requested an ack before the router had accepted all its stanzas. The client gets another ack
    /// when the count grows (XEP-0198 §4).
    pub(super) owes_ack: bool,
    /// Whether an ack request to the client is unanswered.
    awaits_ack: bool,
    /// When a periodic check first found that request unanswered, in seconds of the manager's clock.
    ack_awaited_since_s: Option<u32>,
    /// Whether the router is told that the client leaves the request unanswered.
    pub(super) is_unresponsive: bool,
    /// The last sequence number covered by an ack request.
    ack_requested_up_to: u64,
    /// The bytes queued for the client since the last ack request.
    bytes_since_ack_request: u32,
    /// The stanzas that the client has not acknowledged, oldest first. The router keeps the same stanzas in the
    /// session's outbox, whose limit therefore bounds this queue.
    unacked_queue: VecDeque<Arc<Envelope>>,
    /// The bytes of `unacked_queue`.
    unacked_bytes: usize,
    /// How many periodic checks have found a backlog of unacked stanzas since the client last acknowledged one.
    stalled_sweeps: u8,
    resumption: Resumption,
    /// Whether `<enabled/>` goes into SASL2's `<success/>`, so that it must not be written again.
    pub(super) is_inline: bool,
    /// A new leader still needs copies of the unacked stanzas up to this sequence number, to restore its outbox.
    restore_up_to: Option<Sequence>,
    /// When this stream enabled resumption or resumed, in seconds of the manager's clock.
    pub(super) resumable_since_s: u32,
    /// Whether this manager ends the stream in order that the client resumes elsewhere.
    pub(super) is_resumption_expected: bool,
    /// Whether the router has closed this stream because another one has resumed the session.
    pub(super) was_resumed_elsewhere: bool,
}

/// Whether the client may resume the session.
#[derive(Debug)]
pub(super) enum Resumption {
    /// The client did not request resumption, or it is not allowed.
    Never,
    /// The client has requested resumption. It gets `<enabled/>` once the router has accepted the frame with this
    /// sequence number.
    Requested(Sequence, Box<Resumable>),
    /// Granted to the client, for this many seconds after the loss of its connection.
    Granted(u32),
}

impl StreamManagement {
    /// Starts counting after these sequence numbers, in both directions.
    pub(super) fn new(received_before: Sequence, sent_before: Sequence, resumption: Resumption) -> Self {
        Self::with_counters(Counters::new(received_before.0, sent_before.0), resumption)
    }

    /// Continues counting on a resumed stream.
    pub(super) fn with_counters(counters: Counters, resumption: Resumption) -> Self {
        let ack_requested_up_to = counters.acknowledged();
        Self {
            counters,
            owes_ack: false,
            awaits_ack: false,
            ack_requested_up_to,
            bytes_since_ack_request: 0,
            ack_awaited_since_s: None,
            is_unresponsive: false,
            unacked_queue: VecDeque::new(),
            unacked_bytes: 0,
            stalled_sweeps: 0,
            is_inline: false,
            resumption,
            restore_up_to: None,
            resumable_since_s: 0,
            is_resumption_expected: false,
            was_resumed_elsewhere: false,
        }
    }

    /// Handles the client's `<r/>`, and returns the `h` value for the stanzas that the router has accepted, up to
    /// `accepted`. `has_unaccepted` says whether later stanzas still await the router.
    pub(super) fn handle_ack_request(&mut self, accepted: Sequence, has_unaccepted: bool) -> u32 {
        self.owes_ack = has_unaccepted;
        self.counters.handled(accepted.0)
    }

    /// Notes that the router accepted more stanzas. Returns the count to send, if the client is owed an ack.
    pub(super) fn handle_router_ack(&mut self, accepted: Sequence, has_unaccepted: bool) -> Option<u32> {
        let owed = self.owes_ack;
        self.owes_ack &= has_unaccepted;
        owed.then(|| self.counters.handled(accepted.0))
    }

    /// Returns the resumption details for `<enabled/>` once the router's ack, `accepted`, covers the frame that
    /// requested resumption. Later calls return `None`.
    pub(super) fn take_resumption_grant(&mut self, accepted: Sequence) -> Option<Box<Resumable>> {
        let Resumption::Requested(request_sequence, resumable) = &self.resumption else { return None };
        if accepted < *request_sequence {
            return None;
        }
        let granted = Resumption::Granted(resumable.max);
        match std::mem::replace(&mut self.resumption, granted) {
            Resumption::Requested(_, resumable) => Some(resumable),
            // The check above has ruled these out.
            Resumption::Never | Resumption::Granted(_) => None,
        }
    }

    /// The resumption timeout in seconds, from the loss of the connection. `None` if the session is not resumable.
    pub(super) fn resumption_timeout_s(&self) -> Option<u32> {
        match self.resumption {
            Resumption::Granted(seconds) => Some(seconds),
            Resumption::Never | Resumption::Requested(..) => None,
        }
    }

    /// The handled count for the final ack.
    pub(super) fn handled_count(&self, accepted: Sequence) -> u32 {
        self.counters.handled(accepted.0)
    }

    /// Whether to request an ack along with the output up to `sent`. Only one request is outstanding at a time, so a
    /// busy stream has one per round trip and each answer reports progress.
    ///
    /// A result of `true` also records the request, so the caller must write it.
    pub(super) fn should_request_ack(&mut self, sent: Sequence) -> bool {
        let threshold_stanzas = match self.resumption {
            Resumption::Never => 1,
            Resumption::Granted(_) if self.has_backlog() => 1,
            Resumption::Granted(_) => ACK_REQUEST_THRESHOLD_STANZAS,
            // The client has not started counting yet.
            Resumption::Requested(..) => return false,
        };
        self.record_ack_request_if_due(sent, threshold_stanzas)
    }

    /// Like [`StreamManagement::should_request_ack`], but a single unacked stanza is enough.
    pub(super) fn should_request_ack_at_sweep(&mut self, sent: Sequence) -> bool {
        if self.is_enabling() {
            return false;
        }
        let threshold_stanzas = 1;
        self.record_ack_request_if_due(sent, threshold_stanzas)
    }

    /// Records an ack request if none is unanswered, and at least `threshold_stanzas` have been sent since the last
    /// request or ack. Returns whether it has recorded one.
    fn record_ack_request_if_due(&mut self, sent: Sequence, threshold_stanzas: u64) -> bool {
        let last_requested_or_acked = self.ack_requested_up_to.max(self.counters.acknowledged());
        let is_due = !self.awaits_ack && sent.0 >= last_requested_or_acked + threshold_stanzas;
        if is_due {
            self.record_ack_request(sent);
        }
        is_due
    }

    /// Whether an ack request must directly follow the stanza `sent`, because [`ACK_REQUEST_THRESHOLD_BYTES`] is
    /// reached. A result of `true` also records the request, so the caller must write it.
    pub(super) fn should_request_ack_mid_batch(&mut self, sent: Sequence) -> bool {
        let is_due = self.bytes_since_ack_request >= ACK_REQUEST_THRESHOLD_BYTES && !self.is_enabling();
        if is_due {
            self.record_ack_request(sent);
        }
        is_due
    }

    fn record_ack_request(&mut self, sent: Sequence) {
        self.awaits_ack = true;
        self.ack_requested_up_to = sent.0;
        self.bytes_since_ack_request = 0;
    }

    /// Handles the client's ack of `handled` stanzas.
    ///
    /// # Errors
    /// The client acknowledged more stanzas than were sent.
    pub(super) fn handle_ack(&mut self, handled: u32, sent: Sequence) -> Result<(), HandledCountTooHigh> {
        let before = self.counters.acknowledged();
        self.counters.acknowledge(handled, sent.0)?;
        let newly_acked = (self.counters.acknowledged() - before) as usize;
        let removed_count = newly_acked.min(self.unacked_queue.len());
        for stanza in self.unacked_queue.drain(..removed_count) {
            self.unacked_bytes -= stanza.estimated_size();
        }
        if newly_acked > 0 {
            self.stalled_sweeps = 0;
        }
        if self.unacked_queue.is_empty() {
            // Free the buffer, so that an idle session owns none.
            self.unacked_queue = VecDeque::new();
        }
        self.awaits_ack = false;
        self.ack_awaited_since_s = None;
        Ok(())
    }

    /// Called at each periodic check. Returns the seconds since a check first found the current ack request unanswered.
    /// While the socket is not being read, the client's answer cannot arrive, so the timer is reset.
    pub(super) fn ack_delay_s(&mut self, now_s: u32, is_being_read: bool) -> u32 {
        if self.awaits_ack && is_being_read {
            self.ack_awaited_since_s.get_or_insert(now_s);
        } else {
            self.ack_awaited_since_s = None;
        }
        self.ack_awaited_since_s.map_or(0, |since| now_s.saturating_sub(since))
    }

    /// The last sequence number that the client acknowledged.
    pub(super) fn last_acked_sequence(&self) -> Sequence {
        Sequence(self.counters.acknowledged())
    }

    /// Adds a stanza for the client to the unacked queue.
    pub(super) fn push_unacked(&mut self, stanza: Arc<Envelope>) {
        let weight = stanza.estimated_size();
        self.unacked_bytes += weight;
        self.bytes_since_ack_request = self.bytes_since_ack_request.saturating_add(weight as u32);
        self.unacked_queue.push_back(stanza);
    }

    /// Applies an erasure to the unacked queue.
    pub(super) fn erase_unacked(&mut self, erased: &ErasedStanzas) {
        erased.apply(&mut self.unacked_queue);
        self.unacked_bytes = self.unacked_queue.iter().map(|it| it.estimated_size()).sum();
    }

    /// Whether so much is unacked that the client's own stanzas should wait for its next ack.
    pub(super) fn has_backlog(&self) -> bool {
        (self.unacked_bytes >= BACKLOG_THRESHOLD_BYTES || self.unacked_queue.len() >= BACKLOG_THRESHOLD_STANZAS)
            && self.stalled_sweeps < STALLED_SWEEPS_MAX
    }

    /// Whether `<enabled/>` still waits for the router's confirmation. All later output to the client waits with it.
    pub(super) fn is_enabling(&self) -> bool {
        matches!(self.resumption, Resumption::Requested(..))
    }

    /// Counts a periodic check that found a backlog of unacked stanzas. A client that never acks is not throttled
    /// forever: its queue at the router overflows instead.
    pub(super) fn count_stalled_sweep(&mut self) {
        if self.has_backlog() {
            self.stalled_sweeps += 1;
        }
    }

    /// Schedules copies of the unacked stanzas up to `received` to be sent to a new shard leader. `None` means that the
    /// leader does not need them.
    pub(super) fn schedule_restore(&mut self, received: Option<Sequence>) {
        self.restore_up_to = if self.unacked_queue.is_empty() { None } else { received };
    }

    /// Whether unacked stanzas remain to be sent to a new leader, which restores its outbox from them.
    pub(super) fn is_restoring(&self) -> bool {
        self.restore_up_to.is_some()
    }

    /// The next chunk of unacked stanzas to copy to a new shard leader: the sequence number of its last stanza, and its
    /// stanzas, oldest first. The newest chunk comes first.
    pub(super) fn next_restore_chunk(&mut self) -> Option<(Sequence, Vec<Arc<Envelope>>)> {
        let last = self.restore_up_to.take()?;
        // The client may meanwhile have acknowledged all stanzas up to `last`. Then nothing remains to be copied.
        let unacked_count = usize::try_from(last.0.checked_sub(self.counters.acknowledged())?).ok()?;
        let end = unacked_count.min(self.unacked_queue.len());
        if end == 0 {
            return None;
        }
        let begin = self.restore_chunk_begin(end);
        let has_older_stanzas = begin > 0;
        if has_older_stanzas {
            let chunk_stanzas = (end - begin) as u64;
            self.restore_up_to = Some(Sequence(last.0 - chunk_stanzas));
        }
        Some((last, self.unacked_queue.range(begin..end).cloned().collect()))
    }

    /// The index in the unacked queue at which the chunk that ends before index `end` begins.
    fn restore_chunk_begin(&self, end: usize) -> usize {
        let mut begin = end;
        let mut bytes = 0;
        while begin > 0 && end - begin < RESTORE_CHUNK_STANZAS && bytes < RESTORE_CHUNK_BYTES {
            begin -= 1;
            bytes += self.unacked_queue[begin].estimated_size();
        }
        begin
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{MessageType, StanzaType};

    use super::*;

    fn new(received_before: u64, sent_before: u64) -> StreamManagement {
        StreamManagement::new(Sequence(received_before), Sequence(sent_before), Resumption::Never)
    }

    fn message(id: usize) -> Arc<Envelope> {
        let mut envelope = Envelope::new(StanzaType::Message(MessageType::Chat));
        envelope.id = Some(id.to_string().into());
        Arc::new(envelope)
    }

    #[test]
    fn ack_is_requested_repeatedly_within_a_large_backlog() {
        let mut management = new(0, 0);
        assert!(management.should_request_ack(Sequence(1)));
        let large = Arc::new(Envelope { content: vec![b' '; 20_000].into(), ..Envelope::clone(&message(0)) });
        let requests = [2, 3, 4, 5].map(|sent| {
            management.push_unacked(large.clone());
            management.should_request_ack_mid_batch(Sequence(sent))
        });
        assert_eq!(requests, [false, true, false, true]);
    }

    #[test]
    fn resumption_is_granted_only_after_the_router_confirms_it() {
        let resumable = Resumable { id: "x".into(), max: 300, location: None };
        let requested = Resumption::Requested(Sequence(3), Box::new(resumable.clone()));
        let mut management = StreamManagement::new(Sequence(3), Sequence(0), requested);
        assert!(!management.should_request_ack(Sequence(20)), "the client has not started counting");
        assert_eq!((management.take_resumption_grant(Sequence(2)), management.resumption_timeout_s()), (None, None));
        assert_eq!(management.take_resumption_grant(Sequence(3)), Some(Box::new(resumable)));
        assert_eq!(
            (management.take_resumption_grant(Sequence(3)), management.resumption_timeout_s()),
            (None, Some(300))
        );
    }

    #[test]
    fn resumable_client_gets_an_ack_request_after_many_stanzas_or_a_delay() {
        let mut management = StreamManagement::with_counters(Counters::new(0, 0), Resumption::Granted(300));
        assert!(!management.should_request_ack(Sequence(ACK_REQUEST_THRESHOLD_STANZAS - 1)));
        assert!(management.should_request_ack_at_sweep(Sequence(ACK_REQUEST_THRESHOLD_STANZAS - 1)));
        assert!(
            !management.should_request_ack(Sequence(2 * ACK_REQUEST_THRESHOLD_STANZAS)),
            "one ack request at a time"
        );
        management.handle_ack(7, Sequence(2 * ACK_REQUEST_THRESHOLD_STANZAS)).expect("the ack count is valid");
        assert!(management.should_request_ack(Sequence(2 * ACK_REQUEST_THRESHOLD_STANZAS)));
        assert!(!management.should_request_ack_at_sweep(Sequence(2 * ACK_REQUEST_THRESHOLD_STANZAS)));
    }

    #[test]
    fn unacked_stanzas_are_restored_in_chunks_newest_first() {
        let mut management = new(0, 100);
        let count = RESTORE_CHUNK_STANZAS + 10;
        (1..=count).for_each(|id| management.push_unacked(message(id)));
        let received = Sequence(100 + count as u64);
        management.handle_ack(3, received).expect("the ack count is valid");
        management.schedule_restore(Some(received));
        let (last, newest) = management.next_restore_chunk().expect("a chunk");
        assert_eq!((last, newest.len(), newest.last()), (received, RESTORE_CHUNK_STANZAS, Some(&message(count))));
        management.handle_ack(5, received).expect("the ack count is valid");
        management.push_unacked(message(count + 1));
        let (last, oldest) = management.next_restore_chunk().expect("a chunk");
        assert_eq!(last, Sequence(110));
        assert_eq!(oldest, (6..=10).map(message).collect::<Vec<_>>());
        assert!(!management.is_restoring() && management.next_restore_chunk().is_none());
    }

    #[test]
    fn erased_stanza_is_restored_as_a_placeholder() {
        let mut management = new(0, 0);
        let mut erased = ErasedStanzas::default();
        let secret = Envelope { content: "<body>secret</body>".into(), ..Envelope::clone(&message(1)) };
        erased.insert(&secret);
        management.push_unacked(Arc::new(secret));
        management.push_unacked(message(2));
        management.erase_unacked(&erased);
        management.schedule_restore(Some(Sequence(2)));
        let restored = vec![vesta_wire::erasure::PLACEHOLDER_STANZA.clone(), message(2)];
        assert_eq!(management.next_restore_chunk(), Some((Sequence(2), restored)));
        management.handle_ack(2, Sequence(2)).expect("the ack count is valid");
        assert_eq!(management.unacked_bytes, 0);
    }

    #[test]
    fn backlog_throttling_ends_when_the_client_acks_or_stalls() {
        let mut management = StreamManagement::with_counters(Counters::new(0, 0), Resumption::Granted(300));
        let large =
            Envelope { content: vec![b' '; BACKLOG_THRESHOLD_BYTES / 2].into(), ..Envelope::clone(&message(0)) };
        (0..4).for_each(|_| management.push_unacked(Arc::new(large.clone())));
        assert!(
            management.has_backlog() && management.should_request_ack(Sequence(4)),
            "a backlog triggers an ack request even for few stanzas"
        );
        (0..STALLED_SWEEPS_MAX).for_each(|_| management.count_stalled_sweep());
        assert!(!management.has_backlog());
        management.handle_ack(1, Sequence(4)).expect("the ack count is valid");
        assert!(management.has_backlog());
        management.handle_ack(3, Sequence(4)).expect("the ack count is valid");
        assert!(!management.has_backlog());
    }

    #[test]
    fn early_ack_request_gets_further_acks_until_no_stanza_is_pending() {
        let mut management = new(2, 0);
        assert_eq!(management.handle_router_ack(Sequence(3), true), None, "the client has not requested an ack");
        assert_eq!(management.handle_ack_request(Sequence(3), true), 1);
        assert_eq!(management.handle_router_ack(Sequence(4), true), Some(2));
        assert_eq!(management.handle_router_ack(Sequence(5), false), Some(3));
        assert_eq!(management.handle_router_ack(Sequence(6), false), None);
    }

    #[test]
    fn only_one_ack_request_is_in_flight_and_none_is_repeated() {
        let mut management = new(0, 4);
        assert!(!management.should_request_ack(Sequence(4)), "nothing was sent since");
        assert!(management.should_request_ack(Sequence(6)));
        assert!(!management.should_request_ack(Sequence(7)), "the first is not answered");
        management.handle_ack(1, Sequence(7)).expect("the ack count is valid");
        assert_eq!(management.last_acked_sequence(), Sequence(5));
        assert!(management.should_request_ack(Sequence(7)));
        management.handle_ack(1, Sequence(7)).expect("the ack count is valid");
        assert!(
            !management.should_request_ack(Sequence(7)),
            "after a partial ack, the next request waits for a new stanza"
        );
    }
}
