//! Typed events of a joined room. Later releases may add variants and fields to them.

use vesta_xmpp::payload::muc::owner::Destroy;
use vesta_xmpp::{Envelope, StanzaError};

use super::{Departure, Occupant, RoomEvent};
use crate::message::Message;

/// An event in a joined room.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum MucEvent {
    /// The client has joined or rejoined the room.
    #[non_exhaustive]
    Joined {
        /// The client's nickname, which the room may have changed.
        nick: String,
        /// Whether this join created the room. A new room is locked until [`Room::configure`](super::Room::configure)
        /// is called.
        is_new: bool,
    },
    /// The client has rejoined, but could not fetch all missed messages from the archive.
    #[non_exhaustive]
    CatchUpFailed {
        /// The archive id of the last known message. Empty if there is none.
        since: String,
        /// Why the messages could not be fetched.
        error: StanzaError,
    },
    /// A groupchat message, including history and the echo of our own. A bot that answered all of them would answer
    /// itself, so bots should use [`Client::new_messages`](crate::Client::new_messages).
    #[non_exhaustive]
    Message {
        /// The sender's nickname; `None` for the room itself.
        nick: Option<String>,
        /// The message. It has `delayed_at` if it was sent before the client joined or while it was disconnected.
        message: Box<Message>,
    },
    /// A groupchat message that [`Message::parse`] does not accept.
    OtherMessage(Envelope),
    /// The room's current subject.
    #[non_exhaustive]
    Subject {
        /// The nickname of the occupant who set it; `None` for the room itself.
        nick: Option<String>,
        /// The text, empty if the room has no subject.
        subject: String,
    },
    /// An occupant has joined, or their presence, role or affiliation has changed.
    OccupantPresence(Occupant),
    /// An occupant has changed their nickname.
    #[non_exhaustive]
    NickChanged {
        /// The old nickname.
        from: String,
        /// The new nickname.
        to: String,
    },
    /// An occupant has left.
    #[non_exhaustive]
    OccupantLeft {
        /// The occupant's nickname.
        nick: String,
        /// The reason for leaving.
        reason: LeaveReason,
    },
    /// The client is no longer in the room, or could not rejoin.
    Left(LeaveReason),
    /// The client has lost its session or its place in the room, and is rejoining.
    Rejoining,
}

/// The reason that an occupant is no longer in a room.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum LeaveReason {
    /// The occupant left, or their session ended.
    Left,
    /// A moderator kicked the occupant, with the reason if one was given.
    Kicked(Option<String>),
    /// The occupant was banned, with the reason if one was given.
    Banned(Option<String>),
    /// The room is members-only, and the occupant is not a member.
    NotAMember,
    /// The room could not reach the occupant, or is shutting down temporarily.
    Unreachable,
    /// The room was destroyed.
    Destroyed(Destroy),
    /// The room refused the client's attempt to rejoin.
    Refused(StanzaError),
}

impl MucEvent {
    pub(crate) fn new(event: RoomEvent) -> Self {
        match event {
            RoomEvent::Entered { nick, is_new } => Self::Joined { nick, is_new },
            RoomEvent::Missed { since, error } => Self::CatchUpFailed { since, error },
            RoomEvent::Message { nick, said_at, message: stanza } => match Message::parse(&stanza) {
                Some(message) => Self::Message { nick, message: Message { delayed_at: said_at, ..message }.into() },
                None => Self::OtherMessage(stanza),
            },
            RoomEvent::Subject { nick, subject } => Self::Subject { nick, subject },
            RoomEvent::Present(occupant) => Self::OccupantPresence(occupant),
            RoomEvent::NickChanged { from, to } => Self::NickChanged { from, to },
            RoomEvent::Gone { nick, departure } => Self::OccupantLeft { nick, reason: departure.into() },
            RoomEvent::Left(departure) => Self::Left(departure.into()),
            RoomEvent::Lost => Self::Rejoining,
        }
    }
}

impl From<Departure> for LeaveReason {
    fn from(departure: Departure) -> Self {
        match departure {
            Departure::Left => Self::Left,
            Departure::Kicked(reason) => Self::Kicked(reason),
            Departure::Banned(reason) => Self::Banned(reason),
            Departure::NotAMember => Self::NotAMember,
            Departure::Unreachable => Self::Unreachable,
            Departure::Destroyed(destroy) => Self::Destroyed(destroy),
            Departure::Refused(error) => Self::Refused(error),
        }
    }
}
