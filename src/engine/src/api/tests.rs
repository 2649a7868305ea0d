//! Tests the extension points with a module that records its calls.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError, ns};

use super::hooks::*;
use super::module::{Module, Spec};
use crate::testing::World;

/// A module that records its name at every hook, and acts as the first word of a message's id instructs.
struct RecordingModule {
    name: &'static str,
    order: Order,
    calls: Arc<Mutex<Vec<String>>>,
}

impl RecordingModule {
    fn record(&self, hook: &str) {
        self.calls.lock().expect("not poisoned").push(format!("{} {hook}", self.name));
    }
}

impl Module for RecordingModule {
    fn name(&self) -> &'static str {
        self.name
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.outbound_message(self.order, self.clone());
        hooks.inbound_message(self.order, self.clone());
        hooks.undeliverable_message(self.order, self.clone());
        hooks.message_sent(self.order, self.clone());
        hooks.message_delivered(self.order, self.clone());
        hooks.session_available(self.order, self.clone());
        hooks.session_unavailable(self.order, self.clone());
        hooks.session_ended(self.order, self.clone());
        hooks.account_removed(self.order, self);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for RecordingModule {
    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        assert!(context.session.is_some());
        self.record("outbound");
        match event.stanza.id.as_deref() {
            Some("handle") => Flow::Handled,
            Some("reject") => Flow::Reject(StanzaError::new(Condition::NotAcceptable)),
            _ => Flow::Continue,
        }
    }
}

#[async_trait]
impl Hook<InboundMessage> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        self.record("inbound");
        event.archived = event.stanza.id.as_deref() == Some("archive");
        Flow::Continue
    }
}

#[async_trait]
impl Hook<MessageSent> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, _: &mut MessageSent) -> Flow {
        self.record("sent");
        Flow::Continue
    }
}

#[async_trait]
impl Hook<MessageDelivered> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut MessageDelivered) -> Flow {
        self.record(&format!("delivered to {}", event.targets.len()));
        Flow::Continue
    }
}

#[async_trait]
impl Hook<UndeliverableMessage> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut UndeliverableMessage) -> Flow {
        self.record(if event.account_exists { "undeliverable" } else { "undeliverable, no account" });
        match event.stanza.id.as_deref() {
            Some("wait") => {
                event.waits = true;
                Flow::Continue
            }
            _ => Flow::Handled,
        }
    }
}

#[async_trait]
impl Hook<SessionAvailable> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        let starts_accepting = event.starts_accepting_messages();
        self.record(&format!(
            "available, initial: {}, starts accepting messages: {starts_accepting}",
            event.is_initial()
        ));
        Flow::Continue
    }
}

#[async_trait]
impl Hook<SessionUnavailable> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, _: &mut SessionUnavailable) -> Flow {
        self.record("unavailable");
        Flow::Continue
    }
}

#[async_trait]
impl Hook<SessionEnded> for RecordingModule {
    async fn on(&self, context: &mut Context<'_>, _: &mut SessionEnded) -> Flow {
        assert!(context.sessions().is_empty());
        self.record("ended");
        Flow::Continue
    }
}

#[async_trait]
impl Hook<AccountRemoved> for RecordingModule {
    async fn on(&self, _: &mut Context<'_>, _: &mut AccountRemoved) -> Flow {
        self.record("removed");
        Flow::Continue
    }
}

/// Returns a test world with one `RecordingModule` per name and hook order, and a function that takes the calls
/// recorded so far.
fn world_with_spies(spies: &[(&'static str, Order)]) -> (World, impl Fn() -> Vec<String>) {
    let calls: Arc<Mutex<Vec<String>>> = Arc::default();
    let spy = |&(name, order): &_| Arc::new(RecordingModule { name, order, calls: calls.clone() }) as Arc<dyn Module>;
    let world = World::new(spies.iter().map(spy).collect());
    (world, move || std::mem::take(&mut *calls.lock().expect("not poisoned")))
}

#[test]
fn handlers_run_by_priority_then_in_registration_order() {
    let (world, take_calls) = world_with_spies(&[("c", Order::Copies), ("a", Order::Filters), ("b", Order::Filters)]);
    let romeo = world.connect("romeo@example.net/orchard");
    romeo.sends("<message to='nobody@example.com' type='headline'/>");
    assert_eq!(take_calls(), ["a outbound", "b outbound", "c outbound", "a sent", "b sent", "c sent"]);
}

#[test]
fn handler_can_stop_a_stanza_silently_or_with_an_error() {
    let (world, take_calls) = world_with_spies(&[("a", Order::Filters), ("b", Order::Changes)]);
    let romeo = world.connect("romeo@example.net/orchard");
    world.connect("juliet@example.com/balcony");
    romeo.sends("<message to='juliet@example.com/balcony' id='handle'/>");
    romeo.sends("<message to='juliet@example.com/balcony' id='reject'/>");
    romeo.receives(
        "<message type='error' from='juliet@example.com/balcony' id='reject'><error type='modify'>\
         <not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
    );
    assert_eq!(take_calls(), ["a outbound", "a outbound"]);
    world.nobody_receives_anything();
}

#[test]
fn message_triggers_the_sender_recipient_and_undelivered_hooks() {
    let (world, take_calls) = world_with_spies(&[("spy", Order::Records)]);
    let romeo = world.connect("romeo@example.net/orchard");
    let juliet = world.connect("juliet@example.com/balcony");
    romeo.sends("<message to='juliet@example.com/balcony'/>");
    juliet.receives("<message from='romeo@example.net/orchard'/>");
    assert_eq!(take_calls(), ["spy outbound", "spy sent", "spy inbound", "spy delivered to 1"]);
    romeo.sends("<message to='juliet@example.com'/>");
    assert_eq!(take_calls(), ["spy outbound", "spy sent", "spy inbound", "spy undeliverable"]);
    romeo.sends("<message to='juliet@example.com' id='wait'/>");
    assert_eq!(take_calls(), ["spy outbound", "spy sent", "spy inbound", "spy undeliverable"]);
    romeo.sends("<message to='unknown@example.com'/>");
    assert_eq!(take_calls(), ["spy outbound", "spy sent", "spy undeliverable, no account"]);
    world.nobody_receives_anything();
}

#[test]
fn session_lifecycle_events_trigger_their_hooks() {
    let (world, take_calls) = world_with_spies(&[("spy", Order::Changes)]);
    let romeo = world.connect("romeo@example.net/orchard");
    romeo.sends("<presence><priority>-1</priority></presence>");
    assert_eq!(take_calls(), ["spy available, initial: true, starts accepting messages: false"]);
    romeo.sends("<presence/>");
    assert_eq!(take_calls(), ["spy available, initial: false, starts accepting messages: true"]);
    romeo.sends("<presence type='unavailable'/>");
    assert_eq!(take_calls(), ["spy unavailable"]);
    romeo.disconnects();
    assert_eq!(take_calls(), ["spy ended"]);
    let romeo = world.connect_available("romeo@example.net/orchard");
    take_calls();
    romeo.disconnects();
    assert_eq!(take_calls(), ["spy unavailable", "spy ended"]);
    world.administer("romeo@example.net", crate::engine::AdminCommand::Remove).expect("the account exists");
    assert_eq!(take_calls(), ["spy removed"]);
}

/// An IQ handler that answers a ping with the request's scope.
struct PingHandler;

#[async_trait]
impl IqHandler for PingHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        assert!(!request.is_set() && request.payload()?.is(ns::PING, "ping"));
        let visible = context.presence_is_visible_to(request.from).await?;
        let scope = format!("{:?}, visible: {visible}", request.scope);
        Ok(Some(Element::new(ns::PING, "pong").with("scope", scope)))
    }
}

impl Module for PingHandler {
    fn name(&self) -> &'static str {
        "pong"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        for scope in [Scope::Server, Scope::OwnAccount, Scope::OtherAccount] {
            hooks.iq_get(ns::PING, "ping", scope, self.clone());
        }
        hooks.stream_feature(Element::new(ns::PING, "feature"));
    }
}

#[test]
fn an_iq_reaches_the_handler_of_its_scope() {
    let world = World::new(vec![Arc::new(PingHandler)]);
    let romeo = world.connect("romeo@example.net/orchard");
    world.ensure_account("juliet@example.com");
    let scopes = [
        ("", "OwnAccount, visible: true"),
        ("romeo@example.net", "OwnAccount, visible: true"),
        ("example.net", "Server, visible: true"),
        ("juliet@example.com", "OtherAccount, visible: false"),
    ];
    for (to, scope) in scopes {
        let [to_attribute, from] = ["to", "from"].map(|name| match to {
            "" => String::new(),
            to => format!("{name}='{to}'"),
        });
        romeo.sends(&format!("<iq type='get' {to_attribute} id='1'><ping xmlns='urn:xmpp:ping'/></iq>"));
        romeo.receives(&format!("<iq type='result' {from} id='1'><pong xmlns='urn:xmpp:ping' scope='{scope}'/></iq>"));
    }
    romeo.sends("<iq type='get' to='unknown@example.com' id='2'><ping xmlns='urn:xmpp:ping'/></iq>");
    romeo.receives(
        "<iq type='error' from='unknown@example.com' id='2'><ping xmlns='urn:xmpp:ping'/><error type='cancel'>\
         <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>",
    );
    world.nobody_receives_anything();
}

#[test]
fn stream_features_are_those_of_the_engine_and_of_the_modules() {
    let world = World::new(vec![Arc::new(PingHandler)]);
    assert_eq!(
        world.engine().stream_features("example.com"),
        "<ver xmlns='urn:xmpp:features:rosterver'/><sub xmlns='urn:xmpp:features:pre-approval'/>\
         <feature xmlns='urn:xmpp:ping'/>"
    );
    assert!(!world.engine().offers_registration("example.com"));
}
