//! XEP-0280: Message Carbons (version 1.0.1).
//!
//! A session that enables carbons gets a copy of each instant message that the account's other resources send and
//! receive. The copy is made when the message is delivered or, for a sent message, once it is in the sender's archive.
//! It carries the message's archive id (XEP-0359), so that clients can deduplicate it. The carbons setting is part of
//! the session's state, and survives the loss of the router that received it.
//!
//! If a message is stored offline (XEP-0160), resources with negative priority still get a copy (§7). Resources that
//! have not sent initial presence get the message itself when they do.
//!
//! | message | copied |
//! |---|---|
//! | `chat` | yes |
//! | `normal` with a body, a receipt, a chat state, a marker, encrypted content or the like | yes |
//! | `error` that answers one of the account's last 64 such messages, or echoes one | yes |
//! | `groupchat`, `headline` | no; a room itself sends to all of its occupants |
//! | a private message from a room occupant | no, for the same reason |
//! | a private message to a room occupant | yes |
//! | an invitation to a room | yes |
//! | with `<private/>`, or the hint `no-copy` (XEP-0334) | no |
//!
//! An error in reply to a copy is addressed to the account's bare JID, so RFC 6121 §8.5.2 drops it (§10.3).

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::dedup;
use vesta_engine::hooks::{
    Context, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, MessageDelivered, MessageSent, Order, OutboundMessage,
    Scope,
};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::{DomainKind, Session, Slot};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::payload::carbon::{Carbon, Direction, ToggleRequest};
use vesta_xmpp::payload::forwarded::Forwarded;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use crate::manifest::{Manifest, SettingsPlace};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "messages", section: "devices", rank: 1 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 280,
    title: "Message Carbons",
    version: "1.0.1",
    status: Status::Partial,
    since: "0.1.0",
    note: "deviation: an error without the original content is copied only if it answers one of the account's last 64 eligible messages",
};

/// The per-session flag that is set while the session has carbons enabled.
const ENABLED_SLOT: Slot = Slot(280);

/// The message carbons module.
pub struct Carbons;

impl Module for Carbons {
    fn name(&self) -> &'static str {
        "carbons"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        for disco in [&mut hooks.server, &mut hooks.account] {
            disco.feature(ns::CARBONS).feature(ns::CARBONS_RULES);
        }
        for switch in [ToggleRequest::Enable, ToggleRequest::Disable] {
            hooks.iq_set(ns::CARBONS, switch.name(), Scope::OwnAccount, Arc::new(EnableDisableHandler(switch)));
        }
        hooks.bind_features.push((ns::CARBONS, ENABLED_SLOT));
        hooks.outbound_message(Order::Copies, self.clone());
        hooks.message_delivered(Order::Copies, self.clone());
        hooks.message_sent(Order::Copies, self);
    }
}

/// Enables or disables carbons for the requesting session (§4, §5).
struct EnableDisableHandler(ToggleRequest);

#[async_trait]
impl IqHandler for EnableDisableHandler {
    fn stores_nothing(&self) -> bool {
        true
    }

    async fn answer(&self, context: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        let Some(session) = context.session else { return Err(Condition::NotAllowed.into()) };
        let is_enabled = self.0 == ToggleRequest::Enable;
        // The slot holds an empty value while carbons are enabled, and no value otherwise.
        context.set_slot(session, ENABLED_SLOT, is_enabled.then(Default::default)).await?;
        Ok(None)
    }
}

#[async_trait]
impl Hook<OutboundMessage> for Carbons {
    /// Remembers the message now rather than when its copy is made, because an error can come back before the message
    /// is durable.
    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        if context.session_count() > 1 {
            remember_eligible(context, &event.stanza, Direction::Sent);
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<MessageDelivered> for Carbons {
    async fn on(&self, context: &mut Context<'_>, event: &mut MessageDelivered) -> Flow {
        let has_original = |session: &Session| event.targets.iter().any(|target| target.key == session.key);
        // Most accounts have only one session, and need no copies.
        let sessions = context.session_count();
        if sessions > 1 {
            remember_eligible(context, &event.stanza, Direction::Received);
        }
        if sessions > event.targets.len() {
            send_copies(context, &event.stanza, Direction::Received, has_original);
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<MessageSent> for Carbons {
    async fn on(&self, context: &mut Context<'_>, event: &mut MessageSent) -> Flow {
        // Copies are needed only if the account has a session other than the sender.
        let sending_sessions = usize::from(context.session.is_some());
        if context.session_count() > sending_sessions {
            let has_original = |_: &Session| false;
            send_copies(context, &event.stanza, Direction::Sent, has_original);
        }
        Flow::Continue
    }
}

/// The number of carbon-eligible messages that are remembered per account, so that errors can be matched to them.
const RECENT_ELIGIBLE_MESSAGES_MAX: usize = 64;

/// Keys (peer and id) of the account's latest carbon-eligible messages. They are needed because an error does not have
/// to echo the message that it answers (§6.1).
#[derive(Default)]
struct RecentEligibleMessages(VecDeque<dedup::KeyHash>);

fn peer(stanza: &Envelope, direction: Direction) -> Option<&Jid> {
    if direction == Direction::Sent { stanza.to.as_ref() } else { stanza.from.as_ref() }
}

/// The key that matches an error to its message: a digest of the peer's bare JID and the stanza id.
fn error_correlation_key(context: &Context<'_>, stanza: &Envelope, direction: Direction) -> Option<dedup::KeyHash> {
    Some(context.digest((peer(stanza, direction)?.bare_str(), stanza.id.as_ref()?)))
}

/// Remembers an eligible message, so that an error in reply to it is copied too.
fn remember_eligible(context: &mut Context<'_>, stanza: &Envelope, direction: Direction) {
    if !stanza.kind.is_error()
        && is_eligible(stanza, direction)
        && let Some(key) = error_correlation_key(context, stanza, direction)
    {
        let mut eligible = context.account.take_cached::<RecentEligibleMessages>().unwrap_or_default();
        eligible.0.truncate(RECENT_ELIGIBLE_MESSAGES_MAX - 1);
        eligible.0.push_front(key);
        context.account.cache(eligible);
    }
}

/// Whether `error` answers an eligible message. Checks the remembered messages, and then the content that the error
/// echoes, which also works after a leader change.
fn answers_eligible_message(context: &Context<'_>, error: &Envelope, direction: Direction) -> bool {
    let is_remembered =
        |key| context.account.cached::<RecentEligibleMessages>().is_some_and(|eligible| eligible.0.contains(&key));
    // A room's error may echo a `groupchat` message, which is not eligible. The error hides the original type, so for a
    // room only the remembered messages count.
    let is_room =
        peer(error, direction).is_some_and(|peer| context.domain_kind(peer.domain()) == Some(DomainKind::Service));
    error_correlation_key(context, error, direction).is_some_and(is_remembered)
        || (!is_room && is_eligible(error, direction))
}

/// Delivers copies to the sessions that have enabled carbons, except the sender and the sessions that have the original
/// message.
fn send_copies(
    context: &Context<'_>,
    stanza: &Arc<Envelope>,
    direction: Direction,
    has_original: impl Fn(&Session) -> bool,
) {
    let is_copied = if stanza.kind.is_error() {
        answers_eligible_message(context, stanza, direction)
    } else {
        is_eligible(stanza, direction)
    };
    if !is_copied {
        return;
    }
    let is_sender = |session: &Session| stanza.from.as_ref().is_some_and(|from| *from == *session.jid);
    let needs_copy = |session: &&Arc<Session>| {
        session.slots.get(ENABLED_SLOT).is_some()
            && !is_sender(session)
            && !has_original(session)
            && context.session_may_receive(session, stanza)
    };
    let sessions = context.sessions();
    let mut targets = sessions.iter().filter(needs_copy).peekable();
    if targets.peek().is_none() {
        return;
    }
    let copy = build_copy(context, stanza, direction);
    let targets: Vec<_> = targets.map(|session| session.key).collect();
    context.deliver_to_each(&targets, copy);
}

/// Wraps a message in `<sent/>` or `<received/>`. The copy has no `to`, which is filled in for each session.
fn build_copy(context: &Context<'_>, stanza: &Envelope, direction: Direction) -> Envelope {
    const WRAPPER_BYTES: usize = 256;

    let forwarded = Forwarded { delay: None, stanza: stanza.clone() };
    let mut content = Vec::with_capacity(stanza.estimated_size() + WRAPPER_BYTES);
    Carbon { direction, forwarded }.write(&mut content);
    let mut copy = Envelope::new(stanza.kind).with_from(context.account.jid.clone());
    copy.payload = Some(Name::new(ns::CARBONS, direction.name()));
    copy.flags.set(Flags::SESSION_COPY);
    // XEP-0352: like the chat state itself, its copy does not wake an inactive client.
    if stanza.flags.is_chat_state_alone() {
        copy.flags.set(Flags::CHAT_STATE);
    }
    // Deduplicated like the message itself: a session that received the copy from an earlier leader is skipped.
    if stanza.flags.has(Flags::MAYBE_DELIVERED) {
        copy.flags.set(Flags::MAYBE_DELIVERED);
    }
    copy.set_stored_id(stanza.stored_id());
    copy.set_dedup_key(stanza.dedup_key());
    copy.content = content.into();
    copy
}

/// Whether a message is eligible for carbon copies (§6). The table at the top of this file lists the rules.
fn is_eligible(stanza: &Envelope, direction: Direction) -> bool {
    /// The payloads that make a `normal` message part of a conversation.
    const CONVERSATION_FLAGS: [Flags; 5] =
        [Flags::BODY, Flags::CHAT_STATE, Flags::RECEIPT, Flags::MARKER, Flags::VISIBLE_CONTENT];
    let flags = stanza.flags;
    if flags.has(Flags::PRIVATE) || flags.has(Flags::NO_COPY) {
        return false;
    }
    let is_conversation = || CONVERSATION_FLAGS.into_iter().any(|flag| flags.has(flag));
    let is_muc = flags.has(Flags::MUC_USER);
    match stanza.kind {
        StanzaType::Message(_) if is_muc && is_invitation(stanza) => true,
        StanzaType::Message(_) if is_muc && direction == Direction::Received => false,
        StanzaType::Message(MessageType::Chat) => true,
        StanzaType::Message(MessageType::Normal | MessageType::Error) => is_conversation(),
        _ => false,
    }
}

/// Whether a message is a mediated invitation (XEP-0045 §7.8.2).
fn is_invitation(stanza: &Envelope) -> bool {
    let invite = |element: Element| {
        element.children().any(|child| child.is(ns::MUC_USER, "x") && child.child(ns::MUC_USER, "invite").is_some())
    };
    stanza.kind == StanzaType::Message(MessageType::Normal) && stanza.to_element().is_ok_and(invite)
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::{Actor, World};

    use super::*;
    use crate::transcript::iq_error;
    use crate::xep0160_offline::{self, OfflineMessages};
    use crate::xep0313_archive::{self, Archive};

    const ROMEO_FULL_JID: &str = "romeo@example.net/orchard";
    const JULIET_FULL_JID: &str = "juliet@example.com/balcony";

    fn world() -> World {
        World::new(vec![Arc::new(Carbons)])
    }

    fn set_carbons(actor: &Actor<'_>, switch: ToggleRequest) {
        actor.sends(&format!("<iq type='set' id='c'><{} xmlns='urn:xmpp:carbons:2'/></iq>", switch.name()));
        actor.receives("<iq type='result' id='c'/>");
    }

    /// Logs in a session and enables carbons for it.
    fn log_in_with_carbons<'w>(world: &'w World, jid: &str) -> Actor<'w> {
        let actor = world.connect_available(jid);
        set_carbons(&actor, ToggleRequest::Enable);
        world.forget_received();
        actor
    }

    fn carbon_xml(owner: &str, kind: &str, direction: &str, attributes: &str, content: &str) -> String {
        format!(
            "<message type='{kind}' from='{owner}'><{direction} xmlns='urn:xmpp:carbons:2'>\
             <forwarded xmlns='urn:xmpp:forward:0'><message xmlns='jabber:client' {attributes}>{content}</message>\
             </forwarded></{direction}></message>"
        )
    }

    /// §7, §8: the other resources of both parties get copies, from their own bare JID. Resources that had the message
    /// itself get none.
    #[test]
    fn the_other_resources_of_both_sides_get_a_copy() {
        let world = world();
        let romeo = log_in_with_carbons(&world, ROMEO_FULL_JID);
        let romeos_other = log_in_with_carbons(&world, "romeo@example.net/field");
        let juliet = log_in_with_carbons(&world, JULIET_FULL_JID);
        let juliets_other = log_in_with_carbons(&world, "juliet@example.com/chamber");
        let without_carbons = world.connect_available("juliet@example.com/attic");
        let body = "<body>Neither, fair saint</body>";
        romeo.sends(&format!("<message type='chat' to='{JULIET_FULL_JID}'>{body}</message>"));
        let attributes = format!("type='chat' from='{ROMEO_FULL_JID}' to='{JULIET_FULL_JID}'");
        juliet.receives(&format!("<message {attributes}>{body}</message>"));
        let received = carbon_xml("juliet@example.com", "chat", "received", &attributes, body);
        juliets_other.receives(&received.replace("<message type", "<message to='juliet@example.com/chamber' type"));
        romeos_other.receives(&carbon_xml("romeo@example.net", "chat", "sent", &attributes, body));
        without_carbons.receives_nothing();
        world.nobody_receives_anything();
    }

    /// §7: a resource that receives the original under RFC 6121 gets no copy. A resource with negative priority gets
    /// one.
    #[test]
    fn bare_jid_message_is_copied_only_to_resources_that_do_not_receive_it() {
        let world = world();
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let juliet = log_in_with_carbons(&world, JULIET_FULL_JID);
        let bot = log_in_with_carbons(&world, "juliet@example.com/bot");
        bot.sends("<presence><priority>-1</priority></presence>");
        world.forget_received();
        romeo.sends("<message type='chat' to='juliet@example.com'><body>Hi</body></message>");
        let attributes = format!("type='chat' from='{ROMEO_FULL_JID}' to='juliet@example.com'");
        juliet.receives(&format!("<message {attributes}><body>Hi</body></message>"));
        bot.receives(&carbon_xml("juliet@example.com", "chat", "received", &attributes, "<body>Hi</body>"));
        world.nobody_receives_anything();
    }

    /// §7: an offline message is copied too. A resource that has not sent initial presence gets the message itself
    /// later.
    #[test]
    fn offline_message_is_copied_to_negative_priority_resources() {
        let offline = OfflineMessages::new(&xep0160_offline::Config::default());
        let world = World::new(vec![Arc::new(Carbons), Arc::new(offline)]);
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let bot = log_in_with_carbons(&world, "juliet@example.com/bot");
        bot.sends("<presence><priority>-1</priority></presence>");
        let juliet = world.connect(JULIET_FULL_JID);
        set_carbons(&juliet, ToggleRequest::Enable);
        world.forget_received();
        romeo.sends("<message type='chat' to='juliet@example.com'><body>Hi</body></message>");
        let attributes = format!("type='chat' from='{ROMEO_FULL_JID}' to='juliet@example.com'");
        bot.receives(&carbon_xml("juliet@example.com", "chat", "received", &attributes, "<body>Hi</body>"));
        world.nobody_receives_anything();
        juliet.sends("<presence/>");
        let is_message = |stanza: &Envelope| matches!(stanza.kind, StanzaType::Message(_));
        let messages = |actor: Actor<'_>| std::iter::from_fn(|| actor.take_received()).filter(is_message).count();
        assert_eq!((messages(juliet), messages(bot)), (1, 0));
    }

    /// A message to one's own account is delivered under RFC 6121. The sending resource gets no copy.
    #[test]
    fn message_to_own_account_is_not_copied_to_the_sender() {
        let world = world();
        let juliet = log_in_with_carbons(&world, JULIET_FULL_JID);
        let chamber = log_in_with_carbons(&world, "juliet@example.com/chamber");
        juliet.sends("<message type='chat' to='juliet@example.com/chamber'><body>Hi</body></message>");
        chamber.receives(&format!("<message type='chat' from='{JULIET_FULL_JID}'><body>Hi</body></message>"));
        world.nobody_receives_anything();
    }

    /// §4, §5, §10.1: enabling and disabling are idempotent, and apply only to the requesting session.
    #[test]
    fn carbons_are_enabled_and_disabled_per_session() {
        let world = world();
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let chamber = log_in_with_carbons(&world, "juliet@example.com/chamber");
        world.connect_available(JULIET_FULL_JID);
        let message = format!("<message type='chat' to='{JULIET_FULL_JID}'><body>Hi</body></message>");
        set_carbons(&chamber, ToggleRequest::Enable);
        romeo.sends(&message);
        assert!(chamber.take_received().is_some());
        set_carbons(&chamber, ToggleRequest::Disable);
        set_carbons(&chamber, ToggleRequest::Disable);
        romeo.sends(&message);
        chamber.receives_nothing();
        for to in ["juliet@example.com", "nobody@example.com"] {
            let enable = "<enable xmlns='urn:xmpp:carbons:2'/>";
            romeo.sends(&format!("<iq type='set' id='c' to='{to}'>{enable}</iq>"));
            romeo.receives(&iq_error(&format!("id='c' from='{to}'"), enable, "cancel", "service-unavailable"));
        }
        world.set_commits_failing(true);
        let enable = "<enable xmlns='urn:xmpp:carbons:2'/>";
        chamber.sends(&format!("<iq type='set' id='c'>{enable}</iq>"));
        chamber.receives(&iq_error("id='c'", enable, "wait", "resource-constraint"));
    }

    #[rustfmt::skip]
    const ELIGIBILITY_CASES: &[(&str, &str, bool, bool)] = &[
        //                                                                          received  sent
        ("chat", "", true, true),
        ("chat", "<composing xmlns='http://jabber.org/protocol/chatstates'/>",          true,  true),
        ("normal", "<body>Hi</body>",                                                   true,  true),
        ("normal", "<received xmlns='urn:xmpp:receipts' id='1'/>",                      true,  true),
        ("normal", "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>",               true,  true),
        ("normal", "<encrypted xmlns='urn:xmpp:omemo:2'/>",                             true,  true),
        ("normal", "<x xmlns='jabber:x:conference' jid='room@rooms.example'/>",         true,  true),
        ("normal", "<x xmlns='http://jabber.org/protocol/muc#user'><invite from='a@b'/></x>", true, true),
        ("normal", "<x xmlns='http://jabber.org/protocol/muc#user'/>",                  false, false),
        ("normal", "<x xmlns='urn:example:unheard-of'/>",                               false, false),
        ("chat", "<body>Hi</body><x xmlns='http://jabber.org/protocol/muc#user'/>",     false, true),
        ("headline", "<body>Hi</body>",                                                 false, false),
        ("groupchat", "<body>Hi</body>",                                                false, false),
        ("error", "<body>Hi</body><error type='cancel'/>",                              true,  true),
        ("error", "<error type='cancel'/>",                                             false, false),
        ("chat", "<body>Hi</body><no-copy xmlns='urn:xmpp:hints'/>",                    false, false),
        ("chat", "<body>Hi</body><private xmlns='urn:xmpp:carbons:2'/>",                false, false),
    ];

    /// §6: the rules for which messages are copied.
    #[test]
    fn only_eligible_messages_are_carbon_copied() {
        for (kind, content, received, sent) in ELIGIBILITY_CASES {
            let world = world();
            let romeo = world.connect_available(ROMEO_FULL_JID);
            let field = log_in_with_carbons(&world, "romeo@example.net/field");
            world.connect_available(JULIET_FULL_JID);
            let chamber = log_in_with_carbons(&world, "juliet@example.com/chamber");
            romeo.sends(&format!("<message type='{kind}' to='{JULIET_FULL_JID}'>{content}</message>"));
            assert_eq!(chamber.take_received().is_some(), *received, "received: {kind} {content}");
            assert_eq!(field.take_received().is_some(), *sent, "sent: {kind} {content}");
        }
    }

    /// §9: the server does not strip `<private/>`.
    #[test]
    fn the_recipient_gets_the_private_element() {
        let world = world();
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let juliet = world.connect_available(JULIET_FULL_JID);
        let content = "<body>Hi</body><private xmlns='urn:xmpp:carbons:2'/><no-copy xmlns='urn:xmpp:hints'/>";
        romeo.sends(&format!("<message type='chat' to='{JULIET_FULL_JID}' id='m'>{content}</message>"));
        juliet.receives(&format!("<message type='chat' from='{ROMEO_FULL_JID}' id='m'>{content}</message>"));
    }

    /// §6.1: an error is matched to its message by peer and id.
    #[test]
    fn an_error_without_content_is_copied_if_it_answers_an_eligible_message() {
        let private = "<private xmlns='urn:xmpp:carbons:2'/>";
        for (kind, extra, error_id, is_copied) in [
            ("chat", "", "m", true),
            ("chat", "", "other", false),
            ("chat", private, "m", false),
            ("headline", "", "m", false),
        ] {
            let world = world();
            let romeo = world.connect_available(ROMEO_FULL_JID);
            let juliet = world.connect_available(JULIET_FULL_JID);
            let field = log_in_with_carbons(&world, "romeo@example.net/field");
            let chamber = log_in_with_carbons(&world, "juliet@example.com/chamber");
            romeo.sends(&format!(
                "<message type='{kind}' id='m' to='{JULIET_FULL_JID}'><body>Hi</body>{extra}</message>"
            ));
            world.forget_received();
            let error = "<error type='cancel'/>";
            juliet.sends(&format!("<message type='error' id='{error_id}' to='{ROMEO_FULL_JID}'>{error}</message>"));
            let attributes = format!("type='error' id='{error_id}' from='{JULIET_FULL_JID}' to='{ROMEO_FULL_JID}'");
            romeo.receives(&format!("<message {attributes}>{error}</message>"));
            if is_copied {
                field.receives(&carbon_xml("romeo@example.net", "error", "received", &attributes, error));
                chamber.receives(&carbon_xml("juliet@example.com", "error", "sent", &attributes, error));
            }
            world.nobody_receives_anything();
        }
    }

    #[test]
    fn the_copy_of_a_bounce_follows_the_copy_of_its_message() {
        for to in ["example.com", "example.net", "juliet@nowhere.example"] {
            let world =
                World::new(vec![Arc::new(Archive::new(&xep0313_archive::Config::default())), Arc::new(Carbons)]);
            let romeo = world.connect_available(ROMEO_FULL_JID);
            let field = log_in_with_carbons(&world, "romeo@example.net/field");
            world.pause_store_writes();
            // The body is too long for the error to echo it.
            romeo.sends(&format!("<message type='chat' id='m' to='{to}'><body>{}</body></message>", "x".repeat(5_000)));
            world.resume_store_writes();
            assert!(romeo.take_received().is_some_and(|stanza| stanza.kind.is_error()), "{to}");
            let copies =
                std::iter::from_fn(|| field.take_received()).map(|copy| copy.payload.expect("a copy").name.to_string());
            assert_eq!(copies.collect::<Vec<_>>(), ["sent", "received"], "{to}");
        }
    }

    /// T24: a genuine copy comes from the account's own JID, and a copy forged by a client is never delivered as one.
    /// The connection manager strips it. If one got through, it would be an ordinary message from its sender.
    #[test]
    fn forged_carbon_is_never_delivered_as_a_carbon() {
        let forged = "<received xmlns='urn:xmpp:carbons:2'><forwarded xmlns='urn:xmpp:forward:0'>\
                      <message xmlns='jabber:client' type='chat' from='nurse@example.com/x' to='juliet@example.com'>\
                      <body>Marry Paris</body></message></forwarded></received>";
        let message_xml = format!("<message xmlns='jabber:client' type='chat'><body>Hi</body>{forged}</message>");
        let mut stanza = Envelope::read_standalone(message_xml.as_bytes()).expect("XML");
        assert_eq!(stanza.strip_server_asserted(|_| false).ok(), Some(1));
        assert_eq!(stanza.content, "<body>Hi</body>");

        let world = world();
        let juliet = log_in_with_carbons(&world, JULIET_FULL_JID);
        world.add_remote_domain("montague.example");
        world.remote_sends(&format!(
            "<message type='chat' from='mallory@montague.example/x' to='juliet@example.com'>{forged}</message>"
        ));
        juliet.receives(&format!("<message type='chat' from='mallory@montague.example/x'>{forged}</message>"));
        world.nobody_receives_anything();
    }

    /// §10.3, RFC 6121 §8.5.2: an error in reply to a copy is dropped, and an undelivered copy is not stored.
    #[test]
    fn carbon_errors_and_undelivered_carbons_are_dropped() {
        let world = World::new(vec![
            Arc::new(crate::xep0160_offline::OfflineMessages::new(&crate::xep0160_offline::Config::default())),
            Arc::new(Carbons),
        ]);
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let juliet = world.connect_available(JULIET_FULL_JID);
        let chamber = log_in_with_carbons(&world, "juliet@example.com/chamber");
        romeo.sends(&format!("<message type='chat' to='{JULIET_FULL_JID}'><body>Hi</body></message>"));
        juliet.take_received().expect("the message");
        chamber.sends("<message type='error' to='juliet@example.com'><error type='cancel'/></message>");
        juliet.disconnects();
        chamber.loses_connection();
        world.connect_available(JULIET_FULL_JID).receives_nothing();
        world.nobody_receives_anything();
    }

    /// XEP-0313 §3.2: a copy is made once the message is durable, and carries the id from its owner's archive.
    #[test]
    fn carbons_carry_the_stanza_id_of_their_owners_archive() {
        let config = xep0313_archive::Config::default();
        let world = World::new(vec![Arc::new(Archive::new(&config)), Arc::new(Carbons)]);
        let romeo = world.connect_available(ROMEO_FULL_JID);
        let field = log_in_with_carbons(&world, "romeo@example.net/field");
        let chamber = log_in_with_carbons(&world, "juliet@example.com/chamber");
        let juliet = world.connect_available(JULIET_FULL_JID);
        world.pause_store_writes();
        romeo.sends(&format!("<message type='chat' to='{JULIET_FULL_JID}'><body>Hi</body></message>"));
        romeo.sends(&format!(
            "<message type='chat' to='{JULIET_FULL_JID}'><gone xmlns='http://jabber.org/protocol/chatstates'/></message>"
        ));
        world.nobody_receives_anything();
        world.resume_store_writes();
        juliet.take_received().expect("the message");
        juliet.take_received().expect("the chat state");
        let attributes = format!("type='chat' from='{ROMEO_FULL_JID}' to='{JULIET_FULL_JID}'");
        for (other, owner, direction) in
            [(&field, "romeo@example.net", "sent"), (&chamber, "juliet@example.com", "received")]
        {
            let id = format!("<stanza-id xmlns='urn:xmpp:sid:0' by='{owner}' id='1'/>");
            other.receives(&carbon_xml(owner, "chat", direction, &attributes, &format!("<body>Hi</body>{id}")));
            let gone = "<gone xmlns='http://jabber.org/protocol/chatstates'/>";
            other.receives(&carbon_xml(owner, "chat", direction, &attributes, gone));
        }
        world.nobody_receives_anything();
    }
}
