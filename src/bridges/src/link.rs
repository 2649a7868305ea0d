//! A link joins one room, node or list of accounts with one channel, topic or room of the other network. Each link
//! fails alone.

use vesta_xmpp::{BareJid, Envelope};

/// The position of a link or route in its bridge's configuration.
pub(crate) type LinkId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    ToXmpp,
    ToRemote,
}

/// The recipient of the notice about a dropped message.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Sender {
    /// The sender is unknown, or must get no automatic reply.
    Nobody,
    Occupant {
        room: BareJid,
        nick: String,
    },
    /// The sender of this stanza, who gets a stanza error.
    Stanza(Box<Envelope>),
    /// An IRC nickname or a Matrix user id.
    Remote(String),
}

/// Accompanies a message until it is counted as delivered or dropped.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Origin {
    pub(crate) link: Option<LinkId>,
    pub(crate) direction: Direction,
    pub(crate) sender: Sender,
    /// Set for a subject, a reaction or a private message, whose outcome does not show whether the link works.
    pub(crate) is_incidental: bool,
}

impl Origin {
    /// The origin of a message from the other network. `sender` is told if the message is dropped.
    pub(crate) fn remote(link: Option<LinkId>, sender: Option<&str>) -> Self {
        let sender = sender.map_or(Sender::Nobody, |it| Sender::Remote(it.into()));
        Self { link, direction: Direction::ToXmpp, sender, is_incidental: false }
    }

    pub(crate) fn xmpp(link: Option<LinkId>, sender: Sender) -> Self {
        Self { link, direction: Direction::ToRemote, sender, is_incidental: false }
    }

    pub(crate) fn incidental(self, is_incidental: bool) -> Self {
        Self { is_incidental, ..self }
    }
}

/// Why a message was dropped. `docs/operators/integrations/bridges.md` explains each reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DropReason {
    Refused,
    LinkDown,
    TooLarge,
    Truncated,
    QueueFull,
    Unconfirmed,
    NoTarget,
    Unsupported,
    Malformed,
    Loop,
}

impl DropReason {
    /// The metric labels, in the order of the variants.
    pub(crate) const LABELS: [&str; 10] = [
        "refused",
        "link_down",
        "too_large",
        "truncated",
        "queue_full",
        "unconfirmed",
        "no_target",
        "unsupported",
        "malformed",
        "loop",
    ];
}
