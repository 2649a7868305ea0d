//! Multi-user chat (XEP-0045). [`Client::join`] returns a handle to a room, and the room's [`MucEvent`]s arrive in
//! order with all other events.
//!
//! The client stays in a room until the application leaves it, or the room refuses the account on purpose. After a lost
//! session or a restart of the room's service, it rejoins with the same nickname and fetches the missed messages from
//! the room's archive. The application sees each message once, or is told of the gap.

mod administration;
mod event;
mod invitations;
mod occupancy;
mod output;
#[cfg(test)]
mod tests;
mod timeline;
mod tracking;

use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::muc::admin;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::owner::{self, Destroy};
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use crate::connection::{Command, JoinRequest};
use crate::extension::lock;
use crate::stanza::Show;
use crate::{Archive, Client, Error, stanza};

pub use event::{LeaveReason, MucEvent};
pub use invitations::{Invitation, InvitationEvent};
pub(crate) use occupancy::{Policy as RoomPolicy, Reply};
pub(crate) use output::Output;
#[cfg(feature = "omemo")]
pub(crate) use output::archived_author;
pub(crate) use tracking::Rooms;

/// An event in a joined room, with unparsed stanzas. Adding a variant would break the public API, so new programs
/// should use [`MucEvent`].
#[derive(Clone, Debug, PartialEq)]
pub enum RoomEvent {
    /// The client has joined or rejoined the room.
    Entered {
        /// The client's nickname, which the room may have changed.
        nick: String,
        /// Whether this join created the room. A new room is locked until [`Room::configure`] is called.
        is_new: bool,
    },
    /// The client has rejoined, but could not fetch all missed messages from the archive.
    Missed {
        /// The archive id of the last known message. Empty if there is none.
        since: String,
        /// Why the messages could not be fetched.
        error: StanzaError,
    },
    /// A groupchat message, including the echo of our own.
    Message {
        /// The sender's nickname; `None` for the room itself.
        nick: Option<String>,
        /// The original time of a message sent before the client joined or while it was disconnected.
        said_at: Option<DateTime>,
        /// The message.
        message: Envelope,
    },
    /// The room's current subject.
    Subject {
        /// The nickname of the occupant who set it; `None` for the room itself.
        nick: Option<String>,
        /// The subject text, empty if the room has no subject.
        subject: String,
    },
    /// An occupant has joined, or their presence, role or affiliation has changed.
    Present(Occupant),
    /// An occupant has changed their nickname.
    NickChanged {
        /// The old nickname.
        from: String,
        /// The new nickname.
        to: String,
    },
    /// An occupant has left.
    Gone {
        /// The occupant's nickname.
        nick: String,
        /// The reason for leaving.
        departure: Departure,
    },
    /// The client is no longer in the room, or could not rejoin.
    Left(Departure),
    /// The client has lost its session or its place in the room, and is rejoining.
    Lost,
}

/// An occupant of a room.
#[derive(Clone, Debug, PartialEq)]
pub struct Occupant {
    /// The occupant's nickname.
    pub nick: String,
    /// The occupant's affiliation, which persists after they leave the room.
    pub affiliation: Affiliation,
    /// The occupant's current role.
    pub role: Role,
    /// The occupant's real JID, if the room reveals it.
    pub jid: Option<Jid>,
    /// The occupant's latest presence stanza.
    pub presence: Envelope,
}

/// The reason that an occupant is no longer in a room. Adding a variant would break the public API, so new programs
/// should use [`LeaveReason`].
#[derive(Clone, Debug, PartialEq)]
pub enum Departure {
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

/// A handle to a joined room. Clones refer to the same room, and dropping them does not leave it.
#[derive(Clone)]
pub struct Room {
    client: Client,
    jid: BareJid,
}

impl std::fmt::Debug for Room {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Room").field(&self.jid).finish()
    }
}

impl Client {
    /// Joins a room, and creates it if it does not exist. A new room is locked until [`Room::configure`] is called.
    /// `join` holds the password and the amount of history to request. Returns once the client has joined.
    /// [`Event::Room`](crate::Event::Room) also reports the join, after the presence of all existing occupants.
    ///
    /// # Errors
    /// The room refuses ([`Error::Refused`]): `conflict` if the nickname is taken, `not-authorized` without the
    /// password, `registration-required` for a non-member, or `forbidden` for a banned user. Otherwise as
    /// [`Client::request`].
    pub async fn join(&self, room: &BareJid, nick: &str, join: Join) -> Result<Room, Error> {
        let address = room.with_resource(nick).map_err(|error| Error::Malformed(error.to_string()))?;
        let (reply, joined) = tokio::sync::oneshot::channel();
        self.send_command(Command::Join(JoinRequest { address, join, reply })).await?;
        let time_limit = self.timeouts().request;
        let outcome =
            tokio::time::timeout(time_limit, joined).await.map_err(|_| Error::TimedOut("joining the room"))?;
        outcome.map_err(|_| Error::Closed)??;
        Ok(Room { client: self.clone(), jid: room.clone() })
    }
}

impl Room {
    /// The room's address.
    pub fn jid(&self) -> &BareJid {
        &self.jid
    }

    /// Sends a groupchat message. It is echoed as [`MucEvent::Message`], in the order that all occupants see.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn send(&self, body: &str) -> Result<(), Error> {
        self.client.send(stanza::message(MessageType::Groupchat, self.jid.clone(), body)).await
    }

    /// Sends a private message to one occupant.
    ///
    /// # Errors
    /// As [`Client::send`], or `nick` is not a valid nickname.
    pub async fn send_private(&self, nick: &str, body: &str) -> Result<(), Error> {
        let to = self.jid.with_resource(nick).map_err(|error| Error::Malformed(error.to_string()))?;
        self.client.send(stanza::chat(to, body)).await
    }

    /// Sets the subject.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn set_subject(&self, subject: &str) -> Result<(), Error> {
        let mut message = Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_to(self.jid.clone());
        message.append(&Element::new(ns::CLIENT, "subject").with_text(subject));
        self.client.send(message).await
    }

    /// The client's nickname. `None` while it is not in the room.
    pub fn nick(&self) -> Option<String> {
        lock(&self.client.registry.rooms).nick(&self.jid)
    }

    /// The occupants, including the client, in the order of their nicknames. Empty while the client is not in the room.
    pub fn occupants(&self) -> Vec<Occupant> {
        lock(&self.client.registry.rooms).occupants(&self.jid)
    }

    /// Sets whether the client rejoins after a kick, as it does after a restart of the room. Default: no.
    pub fn set_rejoin_after_kick(&self, rejoins: bool) {
        lock(&self.client.registry.rooms).set_rejoins_after_kick(&self.jid, rejoins);
    }

    /// Changes the client's nickname, also for later rejoins.
    ///
    /// # Errors
    /// The room refuses ([`Error::Refused`]), for example with `conflict`, or the client is not in it
    /// ([`Error::NotConnected`]). Otherwise as [`Client::request`].
    pub async fn change_nick(&self, nick: &str) -> Result<(), Error> {
        let address = self.jid.with_resource(nick)?;
        if self.nick().as_deref() == Some(address.resource()) {
            return Ok(());
        }
        let (reply, changed) = tokio::sync::oneshot::channel();
        self.client.send_command(Command::ChangeNick(address, reply)).await?;
        let outcome = tokio::time::timeout(self.client.timeouts().request, changed).await;
        outcome.map_err(|_| Error::TimedOut("changing the nickname"))?.map_err(|_| Error::NotConnected)?
    }

    /// Sets the client's presence in this room, also for later rejoins.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn set_presence(&self, show: Option<Show>, status: Option<&str>) -> Result<(), Error> {
        let priority = 0;
        self.client.send(stanza::available(show, status, priority).with_to(self.jid.clone())).await
    }

    /// Changes an occupant's role. [`Role::None`] kicks the occupant.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_role(&self, nick: &str, role: Role, reason: Option<&str>) -> Result<(), Error> {
        self.send_admin_item(Item {
            role: Some(role),
            nick: Some(nick.into()),
            reason: reason.map(Into::into),
            ..Item::default()
        })
        .await
    }

    /// Changes an account's affiliation. [`Affiliation::Outcast`] bans the account.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_affiliation(
        &self,
        account: &BareJid,
        affiliation: Affiliation,
        reason: Option<&str>,
    ) -> Result<(), Error> {
        let jid = Some(account.clone().into());
        let reason = reason.map(Into::into);
        self.send_admin_item(Item { affiliation: Some(affiliation), jid, reason, ..Item::default() }).await
    }

    async fn send_admin_item(&self, item: Item) -> Result<(), Error> {
        let query = admin::Query { items: vec![item] };
        self.client.set(Some(self.jid.clone().into()), &query.to_element()).await.map(drop)
    }

    /// Configures the room, and unlocks it if it is new. Fields that `form` omits keep their values.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn configure(&self, form: Form) -> Result<(), Error> {
        let query = owner::Query::Configure(Some(Form { kind: FormKind::Submit, ..form }));
        self.client.set(Some(self.jid.clone().into()), &query.to_element()).await.map(drop)
    }

    /// Destroys the room.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn destroy(&self, destroy: Destroy) -> Result<(), Error> {
        let query = owner::Query::Destroy(destroy);
        self.client.set(Some(self.jid.clone().into()), &query.to_element()).await.map(drop)
    }

    /// Starts a query of the room's archive.
    pub fn archive(&self) -> Archive {
        self.client.archive().owned_by(self.jid.clone())
    }

    /// Leaves the room. [`MucEvent::Left`] confirms the departure.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn leave(&self) -> Result<(), Error> {
        self.client.send(stanza::presence(PresenceType::Unavailable, Some(self.jid.clone().into()))).await
    }
}
