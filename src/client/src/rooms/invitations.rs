//! Invitations to rooms: those that a room passes on (XEP-0045 §7.8.2), and direct ones (XEP-0249).

use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::user::{self, User};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, StanzaType, ns};

use super::Room;
use crate::extension::Subscription;
use crate::{Client, Error};

/// An invitation to this account, or the refusal of one from it.
#[derive(Debug)]
#[non_exhaustive]
pub enum InvitationEvent {
    /// Somebody invites this account.
    Received(Invitation),
    /// Somebody has declined this account's invitation.
    #[non_exhaustive]
    Declined {
        /// The room.
        room: BareJid,
        /// The invitee, if the room names them.
        by: Option<Jid>,
        /// The invitee's reason.
        reason: Option<String>,
    },
}

/// A received invitation.
#[derive(Debug)]
#[non_exhaustive]
pub struct Invitation {
    /// The room, which is also the stanza's sender unless the invitation is direct.
    pub room: Room,
    /// The inviter. Unless the invitation is direct, this is only the room's word, and anybody can pose as a room.
    pub from: Option<Jid>,
    /// The inviter's reason.
    pub reason: Option<String>,
    /// The room's password.
    pub password: Option<String>,
    /// Whether the inviter has sent it without the room.
    pub is_direct: bool,
}

impl Invitation {
    /// Joins the room, with the invitation's password.
    ///
    /// # Errors
    /// As [`Client::join`].
    pub async fn accept(&self, nick: &str) -> Result<Room, Error> {
        let join = Join { password: self.password.clone(), ..Join::default() };
        self.room.client.join(&self.room.jid, nick, join).await
    }

    /// Tells the inviter that this account will not join. A direct invitation has no answer, so nothing is sent for
    /// one.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn decline(&self, reason: Option<&str>) -> Result<(), Error> {
        if self.is_direct {
            return Ok(());
        }
        let decline = user::Invitation { to: self.from.clone(), reason: reason.map(Into::into), ..Default::default() };
        let user = User { decline: Some(decline), ..User::default() };
        self.room.client.send(message_with(self.room.jid.clone(), &user.to_element())).await
    }
}

fn message_with(to: impl Into<Jid>, child: &Element) -> Envelope {
    let mut message = Envelope::new(StanzaType::Message(MessageType::Normal)).with_to(to);
    message.append(child);
    message
}

fn parse_event(client: &Client, stanza: &Envelope) -> Option<InvitationEvent> {
    if !matches!(stanza.kind, StanzaType::Message(MessageType::Normal | MessageType::Chat)) {
        return None;
    }
    let sender = stanza.from.as_ref()?;
    let message = stanza.to_element().ok()?;
    // A room adds the direct form for older clients, so its own form comes first.
    parse_mediated(client, sender, &message).or_else(|| parse_direct(client, sender, &message))
}

fn parse_mediated(client: &Client, sender: &Jid, message: &Element) -> Option<InvitationEvent> {
    let room = sender.as_bare()?;
    let user = User::from_stanza(message)?;
    if let Some(decline) = user.decline {
        return Some(InvitationEvent::Declined { room, by: decline.from, reason: decline.reason });
    }
    let invitation = user.invitations.into_iter().next()?;
    Some(InvitationEvent::Received(Invitation {
        room: client.room(&room),
        from: invitation.from,
        reason: invitation.reason,
        password: user.password,
        is_direct: false,
    }))
}

fn parse_direct(client: &Client, sender: &Jid, message: &Element) -> Option<InvitationEvent> {
    let invitation = message.child(ns::DIRECT_INVITATION, "x")?;
    Some(InvitationEvent::Received(Invitation {
        room: client.room(&BareJid::parse(invitation.attribute("jid")?).ok()?),
        from: Some(sender.clone()),
        reason: invitation.attribute("reason").map(Into::into),
        password: invitation.attribute("password").map(Into::into),
        is_direct: true,
    }))
}

impl Client {
    /// Subscribes to invitations, and to the refusals of this account's own. Call it before you send presence, which
    /// brings those that have waited.
    pub fn invitations(&self) -> Subscription<InvitationEvent> {
        self.advertise([ns::MUC, ns::DIRECT_INVITATION]);
        let client = self.clone();
        Subscription::with_observer(self, move |stanza, subscription| {
            if let Some(event) = parse_event(&client, stanza) {
                subscription.push(event);
            }
        })
    }
}

impl Room {
    /// Sends a mediated invitation (XEP-0045 §7.8.2). The room adds its password to the invitation.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn invite(&self, invitee: impl Into<Jid>, reason: Option<&str>) -> Result<(), Error> {
        let reason = reason.map(str::to_owned);
        let invitation = user::Invitation { to: Some(invitee.into()), reason, ..Default::default() };
        let user = User { invitations: vec![invitation], ..User::default() };
        self.client.send(message_with(self.jid.clone(), &user.to_element())).await
    }

    /// Sends a direct invitation (XEP-0249), which also reaches a contact who blocks strangers. It does not make the
    /// invitee a member.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn invite_directly(
        &self,
        invitee: impl Into<Jid>,
        reason: Option<&str>,
        password: Option<&str>,
    ) -> Result<(), Error> {
        let invitation = Element::new(ns::DIRECT_INVITATION, "x")
            .with("jid", self.jid.as_str())
            .with_optional("reason", reason)
            .with_optional("password", password);
        self.client.send(message_with(invitee, &invitation)).await
    }
}
