//! XEP-0045: rooms. [`Client::enter`] gives a handle to one; what happens in it comes as [`RoomEvent`]s, in order with everything else.
//!
//! A room stays one while the session goes on, over whatever connections. When the session is lost, the client enters again by itself, under
//! the same nick, and reads in the room's archive what was said meanwhile: whoever reads the events misses nothing, and gets nothing twice.

mod administration;
mod missed;
mod tracking;

use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::muc::admin;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::owner::{self, Destroy};
use vesta_xmpp::payload::muc::user::{Invitation, User};
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use crate::connection::{Command, Entering};
use crate::{Archive, Client, Error, stanza};

pub(crate) use tracking::{Rooms, Told};

/// What happens in a room.
#[derive(Clone, Debug, PartialEq)]
pub enum RoomEvent {
    /// We are in the room, for the first time or again.
    Entered {
        /// The nick, which the room may have chosen.
        nick: String,
        /// Whether the room was made just now: nobody else gets in before [`Room::configure`].
        is_new: bool,
    },
    /// We are in the room again, and its archive does not tell all that was said meanwhile.
    Missed {
        /// The last message that is known: its id in the archive.
        since: String,
        /// Why.
        error: StanzaError,
    },
    /// Somebody said something, we among them.
    Message {
        /// Whoever did; `None`: the room itself.
        nick: Option<String>,
        /// When, if it was said before we entered, or while we were away.
        said_at: Option<DateTime>,
        /// The message.
        message: Envelope,
    },
    /// The subject is this from now on.
    Subject {
        /// Whoever has set it; `None`: the room itself.
        nick: Option<String>,
        /// The text, empty where there is none.
        subject: String,
    },
    /// Somebody is there: has entered, has another presence, or other rights.
    Present(Occupant),
    /// Somebody has another nick from now on.
    NickChanged {
        /// The old one.
        from: String,
        /// The new one.
        to: String,
    },
    /// Somebody has left.
    Gone {
        /// Whoever it is.
        nick: String,
        /// Why.
        departure: Departure,
    },
    /// We are not in the room any more, or could not enter again.
    Left(Departure),
    /// The session was lost, and the room with it. We are entering again.
    Lost,
}

/// Somebody in a room.
#[derive(Clone, Debug, PartialEq)]
pub struct Occupant {
    /// The nick.
    pub nick: String,
    /// What somebody is to the room.
    pub affiliation: Affiliation,
    /// What somebody may do here now.
    pub role: Role,
    /// The real address, where we may know it.
    pub jid: Option<Jid>,
    /// The presence.
    pub presence: Envelope,
}

/// Why somebody is in a room no longer.
#[derive(Clone, Debug, PartialEq)]
pub enum Departure {
    /// By themselves, or because their session ended.
    Left,
    /// Removed by a moderator, with the reason where there is one.
    Kicked(Option<String>),
    /// Banned, with the reason where there is one.
    Banned(Option<String>),
    /// Only members may be here, and this is none.
    NotAMember,
    /// The room could not reach them, or ends for a while.
    Unreachable,
    /// The room has ended.
    Destroyed(Destroy),
    /// The room did not let us in again.
    Refused(StanzaError),
}

/// A room that we are in. Clones are handles to the same one; dropping them leaves nothing.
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
    /// Enters a room, which is made where it is not there yet: [`Room::configure`] opens it then. `join` has the password, and says how
    /// much of what was said before is wanted. Returns when we are in; [`Event::Room`](crate::Event::Room) tells of it too, behind all that
    /// are there.
    ///
    /// # Errors
    /// The room refuses ([`Error::Refused`]): `conflict` for a nick that is taken, `not-authorized` without the password,
    /// `registration-required` for who is no member, `forbidden` for who is banned. Otherwise as [`Client::request`].
    pub async fn enter(&self, room: &BareJid, nick: &str, join: Join) -> Result<Room, Error> {
        let address = room.with_resource(nick).map_err(|error| Error::Malformed(error.to_string()))?;
        let (reply, entered) = tokio::sync::oneshot::channel();
        self.command(Command::Enter(Entering { address, join, reply })).await?;
        let limit = self.timeouts().request;
        let outcome = tokio::time::timeout(limit, entered).await.map_err(|_| Error::TimedOut("entering the room"))?;
        outcome.map_err(|_| Error::Closed)??;
        Ok(Room { client: self.clone(), jid: room.clone() })
    }
}

impl Room {
    /// Its address.
    pub fn jid(&self) -> &BareJid {
        &self.jid
    }

    /// Says something to all. It comes back as [`RoomEvent::Message`], in the order in which all hear it.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn say(&self, body: &str) -> Result<(), Error> {
        self.client.send(stanza::message(MessageType::Groupchat, self.jid.clone(), body)).await
    }

    /// Says something to one.
    ///
    /// # Errors
    /// As [`Client::send`]; a nick that is none.
    pub async fn whisper(&self, nick: &str, body: &str) -> Result<(), Error> {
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

    /// Invites somebody through the room, which adds its password.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn invite(&self, whom: impl Into<Jid>, reason: Option<&str>) -> Result<(), Error> {
        let reason = reason.map(str::to_owned);
        let invitation = Invitation { to: Some(whom.into()), reason, ..Invitation::default() };
        let mut message = Envelope::new(StanzaType::Message(MessageType::Normal)).with_to(self.jid.clone());
        message.append(&User { invitations: vec![invitation], ..User::default() }.to_element());
        self.client.send(message).await
    }

    /// Gives an occupant another role; [`Role::None`] removes.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_role(&self, nick: &str, role: Role, reason: Option<&str>) -> Result<(), Error> {
        self.change(Item {
            role: Some(role),
            nick: Some(nick.into()),
            reason: reason.map(Into::into),
            ..Item::default()
        })
        .await
    }

    /// Gives an account another affiliation; [`Affiliation::Outcast`] bans.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_affiliation(
        &self,
        account: &BareJid,
        affiliation: Affiliation,
        reason: Option<&str>,
    ) -> Result<(), Error> {
        let (jid, reason) = (Some(account.clone().into()), reason.map(Into::into));
        self.change(Item { affiliation: Some(affiliation), jid, reason, ..Item::default() }).await
    }

    async fn change(&self, item: Item) -> Result<(), Error> {
        let query = admin::Query { items: vec![item] };
        self.client.set(Some(self.jid.clone().into()), &query.to_element()).await.map(drop)
    }

    /// Configures the room: fields that `form` leaves out stay as they are. A room that was just made opens with it.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn configure(&self, form: Form) -> Result<(), Error> {
        let query = owner::Query::Configure(Some(Form { kind: FormKind::Submit, ..form }));
        self.client.set(Some(self.jid.clone().into()), &query.to_element()).await.map(drop)
    }

    /// Ends the room for everybody.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn destroy(&self, destroy: Destroy) -> Result<(), Error> {
        let query = owner::Query::Destroy(destroy);
        self.client.set(Some(self.jid.clone().into()), &query.to_element()).await.map(drop)
    }

    /// What was said in the room.
    pub fn archive(&self) -> Archive {
        self.client.archive().of(self.jid.clone())
    }

    /// Leaves the room. [`RoomEvent::Left`] says when we have.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn leave(&self) -> Result<(), Error> {
        self.client.send(stanza::presence(PresenceType::Unavailable, Some(self.jid.clone().into()))).await
    }
}
