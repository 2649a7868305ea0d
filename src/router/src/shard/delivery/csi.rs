//! XEP-0352: buffers presence and chat states for an inactive client.
//!
//! Only each sender's newest presence and newest chat state are kept. The buffer is flushed before any other stanza, or
//! when the client becomes active. Buffered stanzas have no sequence number yet, so replacing one leaves no gap in the
//! client's count (XEP-0198).
//!
//! The buffer is lost if the leader is killed, so the next leader probes the contacts when the client becomes active.
//! It does not query rooms, because each waking phone would then fetch every occupant of every room.

use std::mem::discriminant;
use std::sync::Arc;

use vesta_engine::feed::wraps_presence;
use vesta_xmpp::{Envelope, Flags};

/// The maximum number of buffered stanzas (P7). One more stanza flushes the buffer.
pub const BUFFERED_STANZAS_MAX: usize = 256;
/// The maximum size of the buffer in bytes, so that a flush fits into the outbox.
const BUFFERED_BYTES_MAX: usize = 512 << 10;

#[derive(Debug, Default)]
pub struct CsiBuffer {
    pub(super) stanzas: Vec<Arc<Envelope>>,
    /// Whether the client was already inactive under an earlier leader, so that the stanzas buffered there may be lost.
    pub may_have_missed_stanzas: bool,
}

impl CsiBuffer {
    pub fn queue_level(&self) -> vesta_telemetry::QueueLevel {
        vesta_telemetry::QueueLevel::new(self.stanzas.len(), BUFFERED_STANZAS_MAX)
    }

    pub fn new(may_have_missed_stanzas: bool) -> Self {
        Self { stanzas: Vec::new(), may_have_missed_stanzas }
    }

    /// Buffers a stanza, replacing any older one that it supersedes. Returns `false` if the buffer must be flushed and
    /// the stanza sent after it.
    pub fn try_buffer(&mut self, stanza: &Arc<Envelope>) -> bool {
        if !stanza.is_ephemeral() && !wraps_presence(stanza) {
            return false;
        }
        // Drop a carbon of a chat state, because it would be stale when the buffer is flushed.
        if stanza.flags.has(Flags::SESSION_COPY) {
            return true;
        }
        self.stanzas.retain(|older| !supersedes(stanza, older));
        let bytes: usize = self.stanzas.iter().chain([stanza]).map(|it| it.estimated_size()).sum();
        if self.stanzas.len() >= BUFFERED_STANZAS_MAX || bytes > BUFFERED_BYTES_MAX {
            return false;
        }
        self.stanzas.push(stanza.clone());
        true
    }

    pub fn take(&mut self) -> Vec<Arc<Envelope>> {
        std::mem::take(&mut self.stanzas)
    }
}

/// Whether `newer` replaces `older` in the buffer: both are of the same kind and from the same sender.
fn supersedes(newer: &Envelope, older: &Envelope) -> bool {
    // One occupant's wrapped presences can belong to different event nodes, so all are kept.
    if wraps_presence(newer) || wraps_presence(older) {
        return false;
    }
    discriminant(&older.kind) == discriminant(&newer.kind) && older.from == newer.from
}

#[cfg(test)]
mod tests {
    use super::*;
    use vesta_xmpp::{Jid, MessageType, PresenceType, StanzaType};

    fn presence(from: &str, show: &str) -> Arc<Envelope> {
        let mut stanza = Envelope::new(StanzaType::Presence(PresenceType::Available));
        stanza.from = Some(Jid::parse(from).expect("a JID"));
        stanza.content = format!("<show>{show}</show>").into();
        Arc::new(stanza)
    }

    #[test]
    fn large_stanzas_flush_the_buffer_early() {
        let mut buffer = CsiBuffer::default();
        let show = "x".repeat(200_000);
        assert_eq!(
            ["a@x/1", "a@x/2", "a@x/3"].map(|from| buffer.try_buffer(&presence(from, &show))),
            [true, true, false]
        );
    }

    fn message(flags: Flags) -> Arc<Envelope> {
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        stanza.from = Some(Jid::parse("romeo@example.net/orchard").expect("a JID"));
        stanza.flags = flags;
        Arc::new(stanza)
    }

    #[test]
    fn wrapped_presence_is_buffered_and_never_replaced() {
        let mut buffer = CsiBuffer::default();
        let stanzas = [Flags::MUC_USER, Flags::CHAT_STATE, Flags::MUC_USER].map(|flag| message(Flags::FEED | flag));
        assert!(stanzas.iter().all(|it| buffer.try_buffer(it)));
        assert_eq!(buffer.take(), stanzas);
    }

    #[test]
    fn carbons_of_chat_states_are_dropped() {
        let mut buffer = CsiBuffer::default();
        assert!(buffer.try_buffer(&message(Flags::CHAT_STATE | Flags::SESSION_COPY)));
        assert!(buffer.take().is_empty());
    }

    #[test]
    fn latest_presence_and_chat_state_per_sender_are_buffered() {
        let mut buffer = CsiBuffer::default();
        let romeo = "romeo@example.net/orchard";
        let nurse = "nurse@example.com/house";
        assert!(buffer.try_buffer(&presence(romeo, "away")));
        assert!(buffer.try_buffer(&message(Flags::CHAT_STATE)));
        assert!(buffer.try_buffer(&presence(nurse, "dnd")));
        assert!(buffer.try_buffer(&presence(romeo, "xa")));
        assert!(buffer.try_buffer(&message(Flags::CHAT_STATE | Flags::THREAD)));
        let expected = [presence(nurse, "dnd"), presence(romeo, "xa"), message(Flags::CHAT_STATE | Flags::THREAD)];
        assert_eq!(buffer.take(), expected);
        assert!(buffer.take().is_empty());
    }

    #[test]
    fn important_stanzas_are_not_buffered() {
        let mut buffer = CsiBuffer::default();
        for flags in [Flags::BODY, Flags::CHAT_STATE | Flags::BODY, Flags::CHAT_STATE | Flags::OTHER, Flags::MARKER] {
            assert!(!buffer.try_buffer(&message(flags)), "{flags:?}");
        }
        let subscribe = Envelope::new(StanzaType::Presence(PresenceType::Subscribe));
        assert!(!buffer.try_buffer(&Arc::new(subscribe)));
    }

    #[test]
    fn csi_buffer_size_is_bounded() {
        let mut buffer = CsiBuffer::default();
        for number in 0..BUFFERED_STANZAS_MAX {
            assert!(buffer.try_buffer(&presence(&format!("room@example.com/{number}"), "away")));
        }
        assert!(buffer.try_buffer(&presence("room@example.com/0", "xa")), "it replaces an older presence");
        assert!(!buffer.try_buffer(&presence("room@example.com/one-more", "away")));
    }
}
