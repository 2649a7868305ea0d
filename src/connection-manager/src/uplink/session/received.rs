//! Tracks the messages that a session has received. A new leader does not know them, and retransmits messages that its
//! predecessor may not have delivered (P2).

use vesta_wire::high_water::{BroadcastEntry, HighWaterMarks, ReceivedMessages};
use vesta_xmpp::Envelope;

/// Tracks which messages to its account a session has received, and the newest message id from each room. The tracker
/// is pointer-sized until the first message arrives.
#[derive(Debug, Default)]
pub(super) struct ReceivedMessageTracker(Option<Box<Received>>);

#[derive(Clone, Debug, Default)]
struct Received {
    messages: ReceivedMessages,
    high_water_marks: HighWaterMarks,
}

impl ReceivedMessageTracker {
    /// Restores the state of a resumed session.
    pub(super) fn new(messages: ReceivedMessages, high_water_marks: HighWaterMarks) -> Self {
        Self(Some(Box::new(Received { messages, high_water_marks })))
    }

    /// Records a received stanza. For a stored room message, `entry` identifies it in the room's message store.
    pub(super) fn record(&mut self, stanza: &Envelope, entry: Option<BroadcastEntry>) {
        if stanza.can_be_deduplicated() {
            let received = self.0.get_or_insert_default();
            match entry {
                Some(entry) => received.high_water_marks.record_stanza(stanza, entry),
                None => received.messages.record_stanza(stanza),
            }
        }
    }

    /// The state to report to a leader.
    pub(super) fn snapshot(&self) -> (ReceivedMessages, HighWaterMarks) {
        let received = self.0.as_deref().cloned().unwrap_or_default();
        (received.messages, received.high_water_marks)
    }
}
