//! An optional policy against strangers' messages, presence and calls.
//!
//! A sender is known if it is in the recipient's roster or groups, has been sent directed presence, has an archived
//! conversation with the recipient, or is at an allowed domain. Subscription requests still arrive, so that strangers
//! can become contacts, and so do the events of nodes to which the recipient has subscribed.

pub(crate) mod awaited;
mod subscribed;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Contact, Context, Flow, Hook, Hooks, Order};
use vesta_engine::message_store::{StoredMessage, StoredQuery, View};
use vesta_engine::module::{Module, Spec};
use vesta_engine::relayed::mediated_sender;
use vesta_engine::{DomainKind, StoreError, is_within};
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, IqType, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "spam", rank: 1 }])
        .with_events(&["refused"]);

/// How many of the newest messages are searched for one that is no invitation.
const MESSAGES_EXAMINED: u32 = 4;
/// The same number, if the message must also be from a given author.
const MESSAGES_EXAMINED_FOR_AUTHOR: u32 = 50;

/// Key `strangers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Refuses messages, room invitations, presence and calls from people whom the recipient does not know.
    pub enabled: bool,
    /// Domains whose users are never strangers. Add the host's own to apply the policy only to outsiders.
    pub allowed_domains: Vec<String>,
}

/// The module that rejects messages from strangers.
pub struct StrangerFilter(pub Config);

impl Module for StrangerFilter {
    fn name(&self) -> &'static str {
        "strangers"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.inbound_contact(Order::Filters, self);
        awaited::register(hooks);
        subscribed::register(hooks);
    }
}

/// Stops a stanza from an unwanted sender. `text` explains the refusal, if the sender gets an error.
pub(crate) fn refuse(stanza: &Envelope, text: &str) -> Flow {
    // A room would take an error as a sign that the recipient has left.
    let is_silent = stanza.flags.is_chat_state_alone() || stanza.flags.has(Flags::MUC_USER);
    match stanza.kind {
        StanzaType::Message(MessageType::Chat | MessageType::Normal | MessageType::Groupchat)
        | StanzaType::Presence(PresenceType::Subscribe)
            if !is_silent =>
        {
            Flow::Reject(StanzaError::new(Condition::PolicyViolation).with_text(text))
        }
        // The remaining stanzas get the same answer as from an account that is offline.
        StanzaType::Iq(_) => Flow::Reject(Condition::ServiceUnavailable.into()),
        _ => Flow::Handled,
    }
}

/// Handles a stanza whose sender cannot be looked up.
pub(crate) fn after_failed_lookup(stanza: &Envelope, error: StoreError) -> Flow {
    match stanza.kind {
        // Nobody would learn that these were refused, and they may be answers that the user needs.
        StanzaType::Message(MessageType::Error)
        | StanzaType::Presence(PresenceType::Error | PresenceType::Unavailable) => Flow::Continue,
        _ => Flow::Reject(error.into()),
    }
}

/// Whether the account has an archived conversation with `peer`. With `author`, one of the newest messages must be
/// theirs.
pub(crate) async fn has_conversation(
    context: &Context<'_>,
    peer: &Jid,
    author: Option<&Jid>,
) -> Result<bool, StoreError> {
    // Flush pending writes, because the newest message may not be in the archive yet.
    if context.account.has_pending_writes() {
        context.write(Vec::new()).await?;
    }
    let query = StoredQuery {
        view: View::Archived,
        peer: Some(peer.clone()),
        after: None,
        before: None,
        ids: None,
        limit: if author.is_some() { MESSAGES_EXAMINED_FOR_AUTHOR } else { MESSAGES_EXAMINED },
        backwards: true,
    };
    let messages = context.store().log_page(&context.account.jid, &query).await?;
    let exchanged = Vec::from_iter(messages.iter().filter(|stored| counts_as_conversation(stored, author)));
    if exchanged.is_empty() {
        return Ok(false);
    }
    // The conversation may have been with an earlier owner of the name.
    let tenure = context.tenure_of(&peer.to_bare()).await?;
    Ok(exchanged.iter().any(|stored| tenure.covers_message(stored.id, &stored.stanza)))
}

/// Whether a stored message is neither a room's invitation nor a decline, and is from `author` if one is given.
fn counts_as_conversation(stored: &StoredMessage, author: Option<&Jid>) -> bool {
    let Ok(message) = Envelope::read_standalone(&stored.stanza) else { return false };
    mediated_sender(&message).is_none()
        && author.is_none_or(|author| message.sender_bare_jid() == Some(author.to_bare()))
}

/// Reduces an invitation or decline to the addresses and the room's password, so that it carries no text of its sender.
/// `user` is the message's `muc#user` element.
fn strip_text(stanza: &mut Envelope, mut user: User) {
    for mediated in user.invitations.iter_mut().chain(&mut user.decline) {
        mediated.reason = None;
        mediated.goes_on = None;
    }
    let stripped =
        User { invitations: user.invitations, decline: user.decline, password: user.password, ..User::default() };
    stanza.content = stripped.to_element().to_bytes(ns::CLIENT);
    stanza.flags.0 &= !(Flags::BODY | Flags::SUBJECT).0;
}

/// Whether one of the account's sessions has sent presence to this room, or to any owner of this name.
pub(crate) fn has_directed_presence(context: &Context<'_>, peer: &Jid) -> bool {
    context.sessions().iter().flat_map(|it| &it.directed).any(|to| to.bare_str() == peer.bare_str())
}

impl StrangerFilter {
    /// Whether `sender` is no stranger to the account.
    async fn is_known_sender(&self, context: &mut Context<'_>, sender: &Jid) -> Result<bool, StoreError> {
        let is_own_server =
            sender.as_str() == context.host.domain || context.domain_kind(sender.domain()) == Some(DomainKind::Service);
        let is_allowed = self.0.allowed_domains.iter().any(|domain| domain.eq_ignore_ascii_case(sender.domain()));

        if is_own_server
            || is_allowed
            || sender.bare_str() == context.account.jid.as_str()
            || context.has_sent_directed_presence(sender).await
            || context.contacts().await?.contains(sender)
        {
            return Ok(true);
        }
        has_conversation(context, &sender.to_bare().into(), None).await
    }

    /// Returns whether a stanza passes. A room's invitation or decline is judged by the sender that it names, and its
    /// text is removed from `stanza` unless that sender is known and the room can vouch for the name. A room *vouches*
    /// for a name if it can know that the name is true: a local room for anyone, and a remote room only for the users
    /// of its own server.
    async fn admit(
        &self,
        context: &mut Context<'_>,
        from: &Jid,
        stanza: &mut Arc<Envelope>,
    ) -> Result<bool, StoreError> {
        let kind = context.domain_kind(from.domain());
        let may_be_room = !from.is_full() && kind != Some(DomainKind::Host);
        let mediated = if may_be_room { mediated_sender(stanza) } else { None };
        let Some(sender) = mediated else {
            let is_known = self.is_known_sender(context, from).await?;
            return Ok(is_known || subscribed::is_subscribed_event(context, stanza).await?);
        };
        let is_local_room = kind == Some(DomainKind::Service);
        // Another server can vouch only for its own users.
        let is_vouched =
            is_local_room || (is_within(from.domain(), sender.domain()) && !context.routes.is_local(sender.domain()));
        // The server, its services and the account itself always count as known, so only a local room may name them.
        let is_other_user = sender.local().is_some()
            && sender.bare_str() != context.account.jid.as_str()
            && context.domain_kind(sender.domain()) != Some(DomainKind::Service);
        let is_known = (is_local_room || is_other_user) && self.is_known_sender(context, &sender).await?;
        if is_known && is_vouched {
            return Ok(true);
        }
        let Some(user) = stanza.to_element().ok().as_ref().and_then(User::from_stanza) else { return Ok(false) };
        // A known sender whom nobody vouches for, and a stranger's decline through a local room, pass without any text.
        let is_local_decline = is_local_room && user.invitations.is_empty();
        let passes = is_known || is_local_decline;
        strip_text(Arc::make_mut(stanza), user);
        Ok(passes)
    }
}

#[async_trait]
impl Hook<Contact> for StrangerFilter {
    fn applies(&self, event: &Contact) -> bool {
        use PresenceType::{Available, Error, Unavailable};

        match event.stanza.kind {
            StanzaType::Message(_) | StanzaType::Presence(Available | Unavailable | Error) => true,
            // A request to a client, such as a call. The server answers those to the bare JID.
            StanzaType::Iq(IqType::Set) => event.stanza.to.as_ref().is_some_and(Jid::is_full),
            StanzaType::Presence(_) | StanzaType::Iq(_) => false,
        }
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut Contact) -> Flow {
        let stanza = &mut event.stanza;
        let Some(sender) = stanza.from.clone() else { return Flow::Continue };
        if awaited::is_awaited(context, stanza) {
            return Flow::Continue;
        }
        match self.admit(context, &sender, stanza).await {
            Ok(true) => Flow::Continue,
            Ok(false) => {
                let flow =
                    refuse(stanza, "This user accepts messages only from contacts. Send a contact request first.");
                if flow != Flow::Handled {
                    context.count_event("strangers", "refused", 1);
                }
                flow
            }
            Err(error) => after_failed_lookup(stanza, error),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::{assert_receives, online_users, send_chat, world};

    #[test]
    fn stranger_is_refused_until_the_user_messages_them() {
        let world = world("strangers = { enabled = true, allowed_domains = ['example.net'] }");
        world.befriend("juliet@example.com", "nurse@example.com");
        let [juliet, romeo, nurse] = online_users(&world, ["juliet", "romeo", "nurse"]);
        let allowed = world.connect_available("friar@example.net/pc");
        for to in ["juliet@example.com", "juliet@example.com/pc", "nobody@example.com"] {
            send_chat(&romeo, to);
            assert_receives(&romeo, &["policy-violation"]);
        }
        romeo.sends("<message type='groupchat' to='juliet@example.com/pc'><body>words</body></message>");
        assert_receives(&romeo, &["policy-violation"]);
        send_chat(&nurse, "juliet@example.com");
        send_chat(&allowed, "juliet@example.com");
        romeo.sends("<presence type='subscribe' to='juliet@example.com'/>");
        assert_receives(&juliet, &["nurse@", "friar@", "subscribe"]);
        send_chat(&juliet, "romeo@example.com");
        send_chat(&romeo, "juliet@example.com");
        assert_receives(&juliet, &["from='romeo@ words"]);
    }
}
