//! Where XEP modules take part: every point at which the engine asks them, as methods of [`Hooks`].
//!
//! ```text
//! every stanza from or to an account ──► filter                         detached, resumed, (in)active ──► session_activity
//! client ──► outbound_message ──► routing ──► inbound_message ──► delivery ──► message_delivered
//!                 └─ archived, if it is ──► message_sent  │ └─ archived, if it is, before delivery
//!                                                         └─ nobody takes it ──► undeliverable_message
//! client ──► presence ──► session_available, session_unavailable        end of a session ──► session_ended
//! IQ to the server or to an account ──► iq_get, iq_set                  end of an account ──► account_removed
//! anything to a domain of its own ──► service                           end of another account ──► grantee_removed
//!                                                                       new password, lock, revoked device ──► access_ended
//! ```
//!
//! There is one [`Hooks`] for each virtual host, filled once at start-up by the modules that are switched on for it. A point
//! without handlers costs the test for emptiness and no allocation.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, IqType, StanzaError};

pub use super::context::Context;
pub use super::disco::{Disco, DiscoItem, DiscoNodes, Identity};
pub use super::event::{
    AccessEnded, AccountRemoved, GranteeRemoved, InboundMessage, InboundSubscription, IqRequest, IqResponse,
    MessageDelivered, MessageSent, OutboundMessage, OutboundPresence, SessionActivity, SessionAvailable, SessionEnded,
    SessionUnavailable, Signal, Timer, UndeliverableMessage,
};
pub(crate) use super::filter::RuleSet;
pub use super::filter::{Direction, Filter, Rules, Ruling, Watcher};
use super::groups::GroupSource;
use super::http::HttpHandler;
pub(crate) use super::messaging::receive_signal;
use super::service::Service;
pub use crate::data::errors::AccountError;
use crate::data::host::Host;
pub use crate::data::session::Activity;

/// What a handler says about how the event goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The next handler, then the engine's own doing.
    Continue,
    /// The handler has done all there is to do: nothing more happens, nobody is answered.
    Handled,
    /// Nothing more happens, and the sender gets this error (where the stanza may be answered at all).
    Reject(StanzaError),
}

/// When a handler runs among those of its point. Within one step: in the order of the list of modules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Order {
    /// Decides whether the stanza goes on at all: blocking, privacy, limits.
    Filters,
    /// Changes what goes on: ids, delay stamps. Where nothing else fits, this.
    Changes,
    /// Keeps what has become final: archive, offline storage.
    Records,
    /// Tells others of it: carbons, push.
    Copies,
}

/// A handler of events of type `E`. A module implements it once for each kind of event that it wants.
#[async_trait]
pub trait Hook<E: Send>: Send + Sync {
    /// Whether to call [`Hook::on`] at all. A handler of frequent events saves an allocation by ruling most of them out here.
    fn applies(&self, _event: &E) -> bool {
        true
    }

    /// Takes part in one event. What the handler may change is said at the event's fields.
    async fn on(&self, context: &mut Context<'_>, event: &mut E) -> Flow;
}

/// What an IQ handler returns: the result's child element (or an empty result), or the error.
pub type IqAnswer = Result<Option<Element>, StanzaError>;

/// A handler of IQ requests (type `get` or `set`).
#[async_trait]
pub trait IqHandler: Send + Sync {
    /// Answers the request. Every request gets exactly this answer; the handler sends none itself.
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer;

    /// Whether the handler also answers for accounts that do not exist. Otherwise the engine answers `service-unavailable` for them.
    /// Strangers must get the same answer either way (T14).
    fn answers_for_missing_accounts(&self) -> bool {
        false
    }
}

/// A handler of all IQ requests in one namespace, for protocols that need more control than [`IqHandler`] gives.
#[async_trait]
pub trait IqResponder: Send + Sync {
    /// Sends exactly one response with [`Context::respond`]. The account may not exist, which strangers must not learn (T14).
    async fn respond(&self, context: &mut Context<'_>, request: &IqRequest<'_>);
}

/// Takes IQ requests to the server whose work involves other accounts, and so must not run in the requester's event.
pub trait DeferredIq: Send + Sync {
    /// Whether it takes the request. It must then send the response later, through [`crate::admin_requests`].
    fn take(&self, request: &IqRequest<'_>) -> bool;
}

/// Sees the presence and IQs for an account, and all stanzas for a host, before the engine processes them.
#[async_trait]
pub trait Interceptor: Send + Sync {
    /// Whether to call [`Interceptor::take`]. It runs for every such stanza, so it must be fast.
    fn applies(&self, context: &Context<'_>, stanza: &vesta_xmpp::Envelope) -> bool;

    /// `true`: the stanza is handled, and nothing else happens.
    async fn take(&self, context: &mut Context<'_>, stanza: &vesta_xmpp::Envelope) -> bool;
}

/// Answers `forbidden`, whether or not the account exists.
pub struct Forbidden;

#[async_trait]
impl IqHandler for Forbidden {
    async fn answer(&self, _: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        Err(Condition::Forbidden.into())
    }

    fn answers_for_missing_accounts(&self) -> bool {
        true
    }
}

/// In-band registration before authentication (XEP-0077). The context's account is the one that the request names, or the
/// host's own bare JID where it names none.
#[async_trait]
pub trait RegistrationHandler: Send + Sync {
    /// Answers the request (an IQ of type `get` or `set` in the namespace `jabber:iq:register`).
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer;

    /// Whether it also answers `<preauth/>` (XEP-0445). An accepted one is then added to the stream's registration request.
    fn takes_invitations(&self) -> bool {
        false
    }
}

/// Whom an IQ request is addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scope {
    /// The domain of the virtual host. The context's account is the sender's, if it is of this host, else the domain's
    /// own bare JID.
    Server,
    /// The sender's own account: no `to`, or its own bare JID.
    OwnAccount,
    /// The bare JID of an account that exists, asked by somebody else. Answer [`Condition::ServiceUnavailable`] wherever
    /// the sender may not know: an account that does not exist answers just so (T14, T31).
    ///
    /// [`Condition::ServiceUnavailable`]: vesta_xmpp::stanza_error::Condition::ServiceUnavailable
    OtherAccount,
}

/// The rights that a module's configuration gives an account at its host, by the administrative role that has as many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Privilege {
    /// It can create accounts, or read reports of abuse.
    UserManager,
    /// It can read or change other users' rooms and nodes.
    Operator,
    /// It can do more than that.
    Administrator,
}

/// Says whether a stored value is a ban.
type IsBan = fn(&[u8]) -> bool;

/// The handlers of one kind of event.
pub(crate) struct Point<E> {
    handlers: Vec<(Order, Arc<dyn Hook<E>>)>,
}

impl<E> Default for Point<E> {
    fn default() -> Self {
        Self { handlers: Vec::new() }
    }
}

impl<E: Send> Point<E> {
    fn add(&mut self, order: Order, handler: Arc<dyn Hook<E>>) {
        let at = self.handlers.partition_point(|(other, _)| *other <= order);
        self.handlers.insert(at, (order, handler));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.handlers.is_empty()
    }

    /// Asks the handlers in turn, until one does not let the event go on.
    pub(crate) async fn run(&self, context: &mut Context<'_>, event: &mut E) -> Flow {
        for (_, handler) in &self.handlers {
            if !handler.applies(event) {
                continue;
            }
            match handler.on(context, event).await {
                Flow::Continue => {}
                end => return end,
            }
        }
        Flow::Continue
    }
}

struct IqEntry {
    kind: IqType,
    name: &'static str,
    scope: Scope,
    handler: Arc<dyn IqHandler>,
}

/// The extension points of one virtual host, and what its modules have put there.
#[derive(Default)]
pub struct Hooks {
    host: Host,
    /// What disco says of the server (XEP-0030).
    pub server: Disco,
    /// What disco says of an account.
    pub account: Disco,
    /// What disco says of nodes.
    pub nodes: Vec<Arc<dyn DiscoNodes>>,
    /// In the order of the modules.
    pub interceptors: Vec<Arc<dyn Interceptor>>,
    /// Get a copy of each roster push.
    pub roster_observers: Vec<vesta_xmpp::Jid>,
    /// Offered each IQ request to the server before the handlers.
    pub deferred: Vec<Arc<dyn DeferredIq>>,
    /// The namespaces whose `<enable/>` sets a session's slot when a client sends it with Bind 2 (XEP-0386).
    pub bind_features: Vec<(&'static str, crate::data::session::Slot)>,
    stream_features: Vec<Element>,
    iq: HashMap<&'static str, Vec<IqEntry>>,
    registration: Option<Arc<dyn RegistrationHandler>>,
    pub(crate) services: Vec<(String, Arc<dyn Service>)>,
    /// Each module's name, whether it is enabled, and the domains of its services.
    modules: Vec<(&'static str, bool, Vec<String>)>,
    pub(crate) http_routes: Vec<(&'static str, &'static str, Arc<dyn HttpHandler>)>,
    /// The domains of disabled modules' services.
    pub(crate) reserved_domains: Vec<String>,
    pub(crate) filters: Vec<Arc<dyn Filter>>,
    pub(crate) watchers: Vec<Arc<dyn Watcher>>,
    pub(crate) responders: Vec<(&'static str, Arc<dyn IqResponder>)>,
    pub(crate) admin_handlers: Vec<(&'static str, Arc<dyn IqHandler>)>,
    pub(crate) service_extensions: Vec<(String, &'static str, Arc<dyn IqResponder>)>,
    pub(crate) signals: Vec<(&'static str, Arc<dyn Hook<Signal>>)>,
    pub(crate) groups: Option<Arc<dyn GroupSource>>,
    pub(crate) outbound_presence: Point<OutboundPresence>,
    pub(crate) inbound_subscription: Point<InboundSubscription>,
    pub(crate) session_activity: Point<SessionActivity>,
    pub(crate) outbound_message: Point<OutboundMessage>,
    pub(crate) inbound_message: Point<InboundMessage>,
    pub(crate) undeliverable_message: Point<UndeliverableMessage>,
    pub(crate) message_sent: Point<MessageSent>,
    pub(crate) message_delivered: Point<MessageDelivered>,
    pub(crate) session_available: Point<SessionAvailable>,
    pub(crate) session_unavailable: Point<SessionUnavailable>,
    pub(crate) session_ended: Point<SessionEnded>,
    pub(crate) account_removed: Point<AccountRemoved>,
    pub(crate) access_ended: Point<AccessEnded>,
    pub(crate) grantee_removed: Point<GranteeRemoved>,
    pub(crate) bans: Vec<(&'static str, IsBan)>,
    pub(crate) privileges: Vec<(BareJid, Privilege)>,
    pub(crate) log_retention: Option<u64>,
}

impl Hooks {
    /// The points of `host`, without handlers.
    pub fn new(host: Host) -> Self {
        Self { host, ..Self::default() }
    }

    /// The virtual host.
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Answers IQs of type `get` whose payload is `name` in `namespace`.
    ///
    /// # Panics
    /// Another handler answers the same: a mistake in the list of modules.
    pub fn iq_get(&mut self, namespace: &'static str, name: &'static str, scope: Scope, handler: Arc<dyn IqHandler>) {
        self.add_iq(namespace, IqEntry { kind: IqType::Get, name, scope, handler });
    }

    /// Answers IQs of type `set` whose payload is `name` in `namespace`.
    ///
    /// # Panics
    /// As [`Hooks::iq_get`].
    pub fn iq_set(&mut self, namespace: &'static str, name: &'static str, scope: Scope, handler: Arc<dyn IqHandler>) {
        self.add_iq(namespace, IqEntry { kind: IqType::Set, name, scope, handler });
    }

    /// Responds to all IQ requests in `namespace` that are addressed to an account.
    pub fn iq_namespace(&mut self, namespace: &'static str, responder: Arc<dyn IqResponder>) {
        self.responders.push((namespace, responder));
    }

    /// Answers an administrator's requests in `namespace` to the host or to one of its accounts, as `vesta ctl` sends them.
    pub fn admin(&mut self, namespace: &'static str, handler: Arc<dyn IqHandler>) {
        self.admin_handlers.push((namespace, handler));
    }

    /// Answers IQ requests in `namespace` to the domain of another module's service.
    pub fn extend_service(&mut self, domain: String, namespace: &'static str, handler: Arc<dyn IqResponder>) {
        self.service_extensions.push((domain, namespace, handler));
    }

    /// The namespaces that [`Hooks::extend_service`] has added to a service, for its disco features.
    pub fn service_features(&self, domain: &str) -> impl Iterator<Item = &'static str> {
        self.service_extensions.iter().filter(move |(its, ..)| its == domain).map(|(_, namespace, _)| *namespace)
    }

    /// Receives the signals of this name ([`Context::signal`]).
    pub fn signal(&mut self, name: &'static str, handler: Arc<dyn Hook<Signal>>) {
        self.signals.push((name, handler));
    }

    /// Watches the messages of some accounts.
    pub fn watcher(&mut self, watcher: Arc<dyn Watcher>) {
        self.watchers.push(watcher);
    }

    /// Supplies the groups whose members are in each other's rosters.
    pub fn groups(&mut self, source: Arc<dyn GroupSource>) {
        self.groups = Some(source);
    }

    /// A client sends available presence, broadcast or directed. Handlers may change the stanza.
    pub fn outbound_presence(&mut self, order: Order, handler: Arc<dyn Hook<OutboundPresence>>) {
        self.outbound_presence.add(order, handler);
    }

    /// A subscription stanza has arrived, and has not changed the roster yet.
    pub fn inbound_subscription(&mut self, order: Order, handler: Arc<dyn Hook<InboundSubscription>>) {
        self.inbound_subscription.add(order, handler);
    }

    fn add_iq(&mut self, namespace: &'static str, entry: IqEntry) {
        assert!(
            self.iq_handler(entry.kind, namespace, entry.name, entry.scope).is_none(),
            "two modules answer the IQ {namespace}#{}",
            entry.name
        );
        self.iq.entry(namespace).or_default().push(entry);
    }

    /// Answers registration requests before authentication; the stream then offers it. The last one registered answers.
    pub fn registration(&mut self, handler: Arc<dyn RegistrationHandler>) {
        self.registration = Some(handler);
    }

    /// Serves a domain beside the virtual host's own: stanzas to it and to what lives there ([`crate::service`]). A domain that has
    /// another owner is a [collision](crate::host::Collision).
    pub fn service(&mut self, domain: String, service: Arc<dyn Service>) {
        self.services.push((domain, service));
    }

    /// Serves `/modules/HOST` and then `path` on the public web listener, for `GET` or `POST`. A path that ends with a slash also covers
    /// those below it.
    pub fn http_route(&mut self, method: &'static str, path: &'static str, handler: Arc<dyn HttpHandler>) {
        self.http_routes.push((method, path, handler));
    }

    /// Advertises a stream feature after authentication.
    pub fn stream_feature(&mut self, feature: Element) {
        self.stream_features.push(feature);
    }

    /// Filters the messages, presence and IQs of every account, in both directions.
    pub fn filter(&mut self, filter: Arc<dyn Filter>) {
        self.filters.push(filter);
    }

    /// A session was detached or resumed, or its client became inactive or active. An event can be repeated or lost when the
    /// shard's leader changes, and is dropped if the account's queue is full.
    pub fn session_activity(&mut self, order: Order, handler: Arc<dyn Hook<SessionActivity>>) {
        self.session_activity.add(order, handler);
    }

    /// A message from a session's client, before it is routed. Nothing has happened yet. Handlers may change the stanza.
    pub fn outbound_message(&mut self, order: Order, handler: Arc<dyn Hook<OutboundMessage>>) {
        self.outbound_message.add(order, handler);
    }

    /// A message for an account that exists, which RFC 6121 §8 does not send back. Handlers may change the stanza. Who gets it is chosen
    /// later, when it is durable. Not asked again for what comes back from a session that ended.
    pub fn inbound_message(&mut self, order: Order, handler: Arc<dyn Hook<InboundMessage>>) {
        self.inbound_message.add(order, handler);
    }

    /// A message of type `chat` or `normal` that no resource takes. Where no handler lets it wait or returns [`Flow::Handled`], and it is
    /// not archived either, the sender gets `service-unavailable` (RFC 6121 §8.5.2.2.1).
    pub fn undeliverable_message(&mut self, order: Order, handler: Arc<dyn Hook<UndeliverableMessage>>) {
        self.undeliverable_message.add(order, handler);
    }

    /// A message of the account has been routed to somebody else, and is durable in the account's archive if it belongs there. Fires in
    /// the order of sending, and only where the account has other sessions, which may want to know.
    pub fn message_sent(&mut self, order: Order, handler: Arc<dyn Hook<MessageSent>>) {
        self.message_sent.add(order, handler);
    }

    /// A message has been handed to sessions of the account, or waits for them while others decline it (RFC 6121 §8.5.2.1.1).
    pub fn message_delivered(&mut self, order: Order, handler: Arc<dyn Hook<MessageDelivered>>) {
        self.message_delivered.add(order, handler);
    }

    /// For how many milliseconds the archives of this host keep messages; without this, for ever.
    pub fn log_retention(&mut self, milliseconds: u64) {
        self.log_retention = Some(milliseconds);
    }

    /// A session has broadcast available presence: it is recorded and the contacts have been told. [`Flow`] is ignored but
    /// for ending the round.
    pub fn session_available(&mut self, order: Order, handler: Arc<dyn Hook<SessionAvailable>>) {
        self.session_available.add(order, handler);
    }

    /// An available session is available no longer, by its own presence or by its end. The contacts have been told.
    pub fn session_unavailable(&mut self, order: Order, handler: Arc<dyn Hook<SessionUnavailable>>) {
        self.session_unavailable.add(order, handler);
    }

    /// A session has ended, in whatever way. Fires after [`Hooks::session_unavailable`], where that fires.
    pub fn session_ended(&mut self, order: Order, handler: Arc<dyn Hook<SessionEnded>>) {
        self.session_ended.add(order, handler);
    }

    /// The context's account has been removed, with everything that the store kept under its name. Its sessions are being
    /// closed.
    pub fn account_removed(&mut self, order: Order, handler: Arc<dyn Hook<AccountRemoved>>) {
        self.account_removed.add(order, handler);
    }

    /// The account's credential generation has risen, or one of its devices is revoked. A module ends what it has issued to earlier
    /// logins. The event's own session, if it has one, stays. [`Flow::Reject`] reports a failure to whoever asked.
    pub fn access_ended(&mut self, order: Order, handler: Arc<dyn Hook<AccessEnded>>) {
        self.access_ended.add(order, handler);
    }

    /// An account was removed to which the context's account or entity has [granted](crate::grants) something. The engine deletes
    /// those values afterwards, so only a module with more to update needs this. [`Flow::Reject`] has the event repeated later.
    pub fn grantee_removed(&mut self, order: Order, handler: Arc<dyn Hook<GranteeRemoved>>) {
        self.grantee_removed.add(order, handler);
    }

    /// Of the values whose keys begin with `prefix`, those that `is_ban` selects grant nothing, and outlive the account that they name.
    pub fn bans(&mut self, prefix: &'static str, is_ban: fn(&[u8]) -> bool) {
        self.bans.push((prefix, is_ban));
    }

    /// Declares that the configuration gives an account special rights at this host. Nobody with fewer rights can then change the
    /// account, no login takes it over, and nobody can register its name.
    pub fn privilege(&mut self, account: BareJid, privilege: Privilege) {
        self.privileges.push((account, privilege));
    }

    /// Keeps what must hold while a module is disabled, because it may be enabled again: its privileges, its bans, and the owner of its
    /// services' data. None of its handlers runs.
    pub fn disabled(&mut self, module: Arc<dyn crate::api::module::Module>) {
        let mut declared = Self::new(self.host.clone());
        declared.add(module);
        self.modules.extend(declared.modules.into_iter().map(|(name, _, domains)| (name, false, domains)));
        self.privileges.extend(declared.privileges);
        self.bans.extend(declared.bans);
        self.reserved_domains.extend(declared.services.into_iter().map(|(domain, _)| domain));
    }

    pub(crate) fn add(&mut self, module: Arc<dyn crate::api::module::Module>) {
        let (name, services_before) = (module.name(), self.services.len());
        module.register(self);
        self.modules.push((
            name,
            true,
            self.services[services_before..].iter().map(|(domain, _)| domain.clone()).collect(),
        ));
    }

    /// Whether a module is enabled.
    pub fn has_module(&self, name: &str) -> bool {
        self.modules.iter().any(|(its, is_enabled, _)| *its == name && *is_enabled)
    }

    /// The domains that a module asks for, also if it is disabled or if they have another owner.
    pub fn claimed_domains(&self, module: &str) -> impl Iterator<Item = &str> {
        self.modules
            .iter()
            .filter(move |(name, ..)| *name == module)
            .flat_map(|(.., domains)| domains)
            .map(String::as_str)
    }

    pub(crate) fn iq_handler(
        &self,
        kind: IqType,
        namespace: &str,
        name: &str,
        scope: Scope,
    ) -> Option<&Arc<dyn IqHandler>> {
        let entries = self.iq.get(namespace)?;
        entries
            .iter()
            .find(|entry| entry.kind == kind && entry.name == name && entry.scope == scope)
            .map(|entry| &entry.handler)
    }

    pub(crate) fn registration_handler(&self) -> Option<&Arc<dyn RegistrationHandler>> {
        self.registration.as_ref()
    }

    pub(crate) fn stream_features(&self) -> &[Element] {
        &self.stream_features
    }
}
