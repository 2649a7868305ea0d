//! XEP-0352: what an inactive client can wait for. Of several presences of one sender only the last counts, of several chat states
//! likewise: they are collapsed, and sent before the next thing that matters, or when the client becomes active. Copies of chat states
//! (XEP-0280) are not sent at all.
//!
//! They have no place in the outbox yet, so that what is collapsed leaves no gap in the client's count (XEP-0198).

use std::mem::discriminant;
use std::sync::Arc;

use vesta_xmpp::{Envelope, Flags};

/// The most stanzas that wait (P7). One more sends them all.
pub const BUFFERED_MAX: usize = 256;

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct CsiBuffer {
    stanzas: Vec<Arc<Envelope>>,
    /// Whether an earlier leader held something back that nobody knows of any more.
    pub missed: bool,
}

impl CsiBuffer {
    /// How full the buffer is.
    pub fn level(&self) -> vesta_telemetry::Level {
        vesta_telemetry::Level::of(self.stanzas.len(), BUFFERED_MAX)
    }

    /// Nothing yet. `missed`: an earlier leader may have held something back.
    pub fn new(missed: bool) -> Self {
        Self { stanzas: Vec::new(), missed }
    }

    /// Takes a stanza that can wait, in the place of what it makes out of date. `false`: everything is to be sent, and it behind
    /// that.
    pub fn keep(&mut self, stanza: &Arc<Envelope>) -> bool {
        if !stanza.is_fleeting() {
            return false;
        }
        // What was written at another device, and when, is of no use later.
        if stanza.flags.has(Flags::COPY) {
            return true;
        }
        let is_out_of_date =
            |older: &Envelope| discriminant(&older.kind) == discriminant(&stanza.kind) && older.from == stanza.from;
        self.stanzas.retain(|older| !is_out_of_date(older));
        if self.stanzas.len() >= BUFFERED_MAX {
            return false;
        }
        self.stanzas.push(stanza.clone());
        true
    }

    /// Takes everything out, in the order in which the last ones came.
    pub fn take(&mut self) -> Vec<Arc<Envelope>> {
        std::mem::take(&mut self.stanzas)
    }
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

    fn message(flags: Flags) -> Arc<Envelope> {
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        stanza.from = Some(Jid::parse("romeo@example.net/orchard").expect("a JID"));
        stanza.flags = flags;
        Arc::new(stanza)
    }

    #[test]
    fn copies_of_chat_states_are_left_out() {
        let mut mailbox = CsiBuffer::default();
        assert!(mailbox.keep(&message(Flags::CHAT_STATE | Flags::COPY)));
        assert!(mailbox.take().is_empty());
    }

    #[test]
    fn the_last_presence_and_chat_state_of_each_sender_wait() {
        let mut mailbox = CsiBuffer::default();
        let (romeo, nurse) = ("romeo@example.net/orchard", "nurse@example.com/house");
        assert!(mailbox.keep(&presence(romeo, "away")));
        assert!(mailbox.keep(&message(Flags::CHAT_STATE)));
        assert!(mailbox.keep(&presence(nurse, "dnd")));
        assert!(mailbox.keep(&presence(romeo, "xa")));
        assert!(mailbox.keep(&message(Flags::CHAT_STATE | Flags::THREAD)));
        let expected = [presence(nurse, "dnd"), presence(romeo, "xa"), message(Flags::CHAT_STATE | Flags::THREAD)];
        assert_eq!(mailbox.take(), expected);
        assert!(mailbox.take().is_empty());
    }

    #[test]
    fn what_matters_does_not_wait() {
        let mut mailbox = CsiBuffer::default();
        for flags in [Flags::BODY, Flags::CHAT_STATE | Flags::BODY, Flags::CHAT_STATE | Flags::OTHER, Flags::MARKER] {
            assert!(!mailbox.keep(&message(flags)), "{flags:?}");
        }
        let subscribe = Envelope::new(StanzaType::Presence(PresenceType::Subscribe));
        assert!(!mailbox.keep(&Arc::new(subscribe)));
    }

    #[test]
    fn so_many_wait_and_no_more() {
        let mut mailbox = CsiBuffer::default();
        for number in 0..BUFFERED_MAX {
            assert!(mailbox.keep(&presence(&format!("room@example.com/{number}"), "away")));
        }
        assert!(mailbox.keep(&presence("room@example.com/0", "xa")), "in the place of another one");
        assert!(!mailbox.keep(&presence("room@example.com/one-more", "away")));
    }
}
