//! What a message is known by when it comes again, whoever leads by then (P2).

use vesta_wire::heard::BroadcastEntry;
use vesta_xmpp::{Envelope, Postmark};

/// See the module's documentation.
#[derive(Clone, Copy, Debug)]
pub enum MessageId {
    /// Its entry in the log of the account that it goes to.
    Logged(u64),
    /// It goes to an account, and has no entry.
    Unlogged(Postmark),
    /// Its entry in the log of the room that says it.
    Broadcast(BroadcastEntry),
}

impl MessageId {
    /// Of a message to an account; `None`: it is said in a room, or known by nothing.
    pub fn to_account(stanza: &Envelope) -> Option<Self> {
        match stanza.logged_by_account() {
            0 => stanza.unlogged().map(Self::Unlogged),
            entry => Some(Self::Logged(entry)),
        }
    }

    /// Whether a stanza is this message.
    pub fn is(self, stanza: &Envelope) -> bool {
        match self {
            Self::Logged(entry) => stanza.logged_by_account() == entry,
            Self::Unlogged(postmark) => stanza.unlogged().is_some_and(|it| it.matches(postmark)),
            // The number first: the room's name takes a digest.
            Self::Broadcast(entry) => stanza.logged == entry.logged && BroadcastEntry::of(stanza) == Some(entry),
        }
    }
}
