//! The events of an account.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use bytes::Bytes;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::sasl::login::{Attempt, Verdict};
use vesta_xmpp::sasl::{Answer, Question, SaslCondition};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, MessageType, Secret, StanzaError, StanzaType, ns};

use crate::hooks::{
    AccountError, Activity, Context, Direction, Hooks, IqRequest, Privilege, Scope, SessionActivity, SessionEnded,
};
use crate::host::{Collision, assign_domains};
use crate::log::LogId;
use crate::login::{Access, Generation, Policy, SessionLogin, Verification, Verified};
use crate::logins::Logins;
use crate::module::Module;
use crate::service::Served;
use crate::store::{Store, StoreError};
use crate::{
    Account, DomainKind, Host, Logged, Ports, RouteTable, Session, SessionKey, Timestamp, accounts, login, presence,
    roster, routing, timers,
};

/// What an operator may set.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How many contacts a roster may hold; as many more may wait for an answer to their request. An entry costs some
    /// hundred bytes of the router's memory while its account is cached. Beyond: `policy-violation` for the client, silence for
    /// requests. Default 3,000.
    pub roster_items_max: usize,
    /// The SCRAM iterations of passwords set from now on. Each login costs the client that much, and the server with PLAIN
    /// (about 5 ms for 10,000). At least [`SCRAM_ITERATIONS_MIN`], which is the default.
    pub scram_iterations: u32,
    /// Other servers and components.
    pub peers: PeerSettings,
    /// The rules for logins, by virtual host. A host without an entry has the default ones.
    pub logins: BTreeMap<String, Policy>,
    /// Rules and plug-ins that select stanzas.
    pub inspector: Option<Arc<dyn crate::extension::Inspector>>,
    /// Webhooks and plug-ins that want events.
    pub observer: Option<Arc<dyn crate::extension::Observer>>,
}

impl Settings {
    pub(crate) fn login_policy(&self, domain: &str) -> &Policy {
        static DEFAULT: LazyLock<Policy> = LazyLock::new(Policy::default);
        self.logins.get(domain).unwrap_or(&DEFAULT)
    }
}

/// Where stanzas may go outside the cluster.
#[derive(Clone, Debug, Default)]
pub struct PeerSettings {
    /// The remote domains. `None` disables federation.
    pub federation: Option<crate::DomainFilter>,
    /// Each external component's domain, with its secret.
    pub components: BTreeMap<String, Secret>,
    /// How long a message waits for an unreachable peer.
    pub queue_timeout: std::time::Duration,
    /// The most messages in one queue.
    pub queue_messages: u64,
}

/// Fewer iterations than this are never used (T17, XEP-0438).
pub const SCRAM_ITERATIONS_MIN: u32 = 10_000;

impl Default for Settings {
    fn default() -> Self {
        Self {
            roster_items_max: 3_000,
            scram_iterations: SCRAM_ITERATIONS_MIN,
            peers: PeerSettings::default(),
            logins: BTreeMap::new(),
            inspector: None,
            observer: None,
        }
    }
}

/// Everything the server decides. One for a process, shared by all shards.
pub struct Engine {
    settings: Settings,
    hosts: HashMap<String, Hooks>,
    /// What serves the domains beside them.
    services: BTreeMap<String, Served>,
    /// The deployment's secret that unknown accounts' salts come from, once it has been read.
    pub(crate) decoy_secret: OnceLock<Secret>,
    routes: Arc<RouteTable>,
    collisions: Vec<Collision>,
    /// Each privileged account, with the hosts at which it has its privileges.
    privileges: HashMap<BareJid, Vec<(String, Privilege)>>,
    has_filters: bool,
    /// Between SASL's two questions.
    pub(crate) logins: Logins,
}

/// What an administrator asks of an account. Runs among the account's other events.
#[derive(Clone, Debug)]
pub enum AdminCommand {
    /// Makes the account.
    Create {
        /// Its password, as typed.
        password: Secret,
    },
    /// Replaces the password and ends all sessions (T20).
    SetPassword {
        /// The new password, as typed.
        password: Secret,
    },
    /// Removes the account, its data and its sessions.
    Remove,
    /// Completes the account's removal, if one is pending ([`Store::begin_removal`]).
    FinishRemoval,
    /// Ends one session, or all.
    CloseSessions {
        /// The resourcepart; `None` for all.
        resource: Option<String>,
    },
    /// Asks something that a service keeps, a room for instance, in the service's own name ([`Service::administer`]).
    Ask {
        /// Whether something is to change.
        is_set: bool,
        /// What would stand in an IQ.
        payload: Element,
    },
}

/// Why an [`AdminCommand`] was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The account exists.
    #[error("the account exists already")]
    Exists,
    /// No such account or session.
    #[error("there is no such {0}")]
    NotFound(&'static str),
    /// The host is not served here.
    #[error("the domain {0} is not served here")]
    UnknownHost(String),
    /// The password can't be used.
    #[error("the password can't be used: {0}")]
    Password(String),
    /// What was asked has refused.
    #[error("{}", refusal(.0))]
    Refused(StanzaError),
    /// Durable data can't be reached.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster can't agree just now.
    #[error(transparent)]
    Undecided(#[from] crate::ports::Undecided),
}

fn refusal(error: &StanzaError) -> String {
    let condition = error.condition.name();
    error.text.as_ref().map_or_else(|| condition.to_owned(), |text| format!("{condition}: {text}"))
}

impl From<AccountError> for AdminError {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::Exists => AdminError::Exists,
            AccountError::NotFound => AdminError::NotFound("account"),
            AccountError::Password(fault) => AdminError::Password(fault),
            AccountError::Store(error) => AdminError::Store(error),
            AccountError::Undecided(error) => AdminError::Undecided(error),
        }
    }
}

/// What the client of a session that has ended never took.
#[derive(Clone, Debug)]
pub struct Undelivered {
    /// The stanza.
    pub stanza: Arc<Envelope>,
    /// Whether it had been handed to no other session but such as have ended without having got it.
    pub is_only: bool,
}

impl Engine {
    /// The engine of these virtual hosts, each with the modules that are switched on for it, in their order of running. The caller must
    /// look at [`Engine::collisions`].
    pub fn new(settings: Settings, hosts: impl IntoIterator<Item = (Host, Vec<Arc<dyn Module>>)>) -> Self {
        let settings = Settings { scram_iterations: settings.scram_iterations.max(SCRAM_ITERATIONS_MIN), ..settings };
        let hosts: HashMap<String, Hooks> =
            hosts.into_iter().map(|(host, modules)| (host.domain.clone(), hooks_of(host, modules))).collect();
        let claims = hosts.iter().flat_map(|(host, hooks)| {
            hooks.services.iter().map(move |(domain, service)| (domain.as_str(), host.as_str(), service.clone()))
        });
        let (host_names, components) = (hosts.keys().map(String::as_str), settings.peers.components.keys());
        let (services, collisions) = assign_domains(host_names, components.map(String::as_str), claims);
        let services: BTreeMap<_, _> =
            services.into_iter().map(|(domain, (host, service))| (domain, Served { host, service })).collect();
        let mut privileges: HashMap<_, Vec<_>> = HashMap::default();
        for (host, hooks) in &hosts {
            for (account, privilege) in &hooks.privileges {
                privileges.entry(account.clone()).or_default().push((host.clone(), *privilege));
            }
        }
        let has_filters = hosts.values().any(|hooks| !hooks.filters.is_empty() || !hooks.watchers.is_empty());
        let mut routes = RouteTable::new(settings.peers.federation.clone());
        hosts.keys().for_each(|domain| routes.add(domain, DomainKind::Host));
        settings.peers.components.keys().for_each(|domain| routes.add(domain, DomainKind::Component));
        services.keys().for_each(|domain| routes.add(domain, DomainKind::Service));
        Self {
            settings,
            hosts,
            services,
            routes: Arc::new(routes),
            collisions,
            privileges,
            has_filters,
            decoy_secret: OnceLock::new(),
            logins: Logins::default(),
        }
    }

    /// The hooks of a virtual host, for what its modules have said of themselves.
    pub fn hooks(&self, domain: &str) -> Option<&Hooks> {
        self.hosts.get(domain)
    }

    /// The services that are not served, because their domains have other owners.
    pub fn collisions(&self) -> &[Collision] {
        &self.collisions
    }

    /// The [privileges](Hooks::privilege) that the configuration gives an account, each with its host.
    pub fn privileges(&self, account: &BareJid) -> &[(String, Privilege)] {
        self.privileges.get(account).map_or(&[], Vec::as_slice)
    }

    /// Whether it has any.
    pub fn is_privileged(&self, account: &BareJid) -> bool {
        self.privileges.contains_key(account)
    }

    /// The hooks of the virtual host that a domain is, or whose service it is.
    pub(crate) fn governing(&self, domain: &str) -> Option<&Hooks> {
        let of_service = || self.hosts.get(&self.services.get(domain)?.host);
        self.hosts.get(domain).or_else(of_service)
    }

    /// The virtual hosts and their services.
    pub fn routes(&self) -> &RouteTable {
        &self.routes
    }

    /// The virtual host that a domain is, or whose service it is.
    pub fn host_of(&self, domain: &str) -> Option<&str> {
        Some(&self.governing(domain)?.host().domain)
    }

    /// The stream features that a virtual host advertises after authentication, beside those of the stream itself, as written
    /// XML. Empty where the host is not served.
    pub fn stream_features(&self, domain: &str) -> Bytes {
        let mut out = Vec::new();
        for feature in self.hooks(domain).map(Hooks::stream_features).unwrap_or_default() {
            feature.write(&mut out, ns::CLIENT);
        }
        out.into()
    }

    /// Whether a virtual host offers registration before authentication.
    pub fn offers_registration(&self, domain: &str) -> bool {
        self.hooks(domain).is_some_and(|hooks| hooks.registration_handler().is_some())
    }

    /// Whether a virtual host lets invited people register (XEP-0445).
    pub fn takes_invitations(&self, domain: &str) -> bool {
        self.hooks(domain).and_then(Hooks::registration_handler).is_some_and(|handler| handler.takes_invitations())
    }

    /// The address whose shard processes a stanza: its `to`, the entity that a service [locates](Service::locate), or a peer's queue.
    /// `None` if there is no route.
    pub fn recipient(&self, stanza: &Envelope) -> Option<Jid> {
        let to = stanza.to.as_ref()?;
        match self.routes.kind(to.domain())? {
            DomainKind::Host => return Some(to.clone()),
            DomainKind::Component => return Jid::from_parts(None, to.domain(), None).ok(),
            DomainKind::Remote => {
                // Nothing is relayed between two other servers.
                let local = stanza
                    .from
                    .as_ref()
                    .map(Jid::domain)
                    .filter(|it| self.routes.kind(it).is_some_and(|it| it != DomainKind::Remote));
                return Jid::from_parts(Some(local?), to.domain(), None).ok();
            }
            DomainKind::Service => {}
        }
        let entity =
            || Jid::from_parts(Some(&self.services.get(to.domain())?.service.locate(stanza)?), to.domain(), None).ok();
        Some(to.is_domain().then(entity).flatten().unwrap_or_else(|| to.clone()))
    }

    /// A stanza from a session's client. `from` is the session's full JID.
    pub async fn outbound(
        &self,
        account: &mut Account,
        session: &Arc<Session>,
        stanza: Arc<Envelope>,
        ports: &dyn Ports,
    ) {
        if let Some(mut context) = self.context(account, Some(session), ports) {
            routing::outbound(&mut context, session, stanza).await;
            if let Some(error) = context.parting.take() {
                ports.close(&context.account.jid, session.key, error).await;
            }
        }
    }

    /// A stanza for the account, from anywhere. Where it is for a virtual host itself, the account is the host's bare JID. What is for a
    /// service's domain is the service's.
    pub async fn inbound(&self, account: &mut Account, stanza: Arc<Envelope>, ports: &dyn Ports) {
        let service = self.services.get(account.jid.domain());
        let Some(mut context) = self.context(account, None, ports) else { return };
        match service {
            Some(served) => routing::to_service(&mut context, &*served.service, stanza).await,
            None => routing::inbound(&mut context, stanza).await,
        }
    }

    /// Called when a queued write of messages has become durable, or has failed.
    pub async fn logged(
        &self,
        account: &mut Account,
        logged: Logged,
        outcome: Result<(), StoreError>,
        ports: &dyn Ports,
    ) {
        let wait = account.log.end(logged.number);
        let asker = logged.asker().and_then(|asker| {
            ports.sessions(&account.jid).into_iter().find(|session| session.jid.as_str() == asker.as_str())
        });
        if let Some(mut context) = self.context(account, asker.as_ref(), ports) {
            routing::written(&mut context, logged.step, outcome, wait).await;
        }
    }

    /// Takes away at most `limit` messages of a host or a service that are older than the host's archives keep them, and what accounts that
    /// are gone have left. Returns how many it took: fewer than `limit` means that there are no more for now. For a timer.
    ///
    /// # Errors
    /// The store's: to be tried again later.
    pub async fn prune(&self, domain: &str, store: &dyn Store, now: Timestamp, limit: u32) -> Result<u64, StoreError> {
        let retention = self.governing(domain).and_then(|hooks| hooks.log_retention);
        let before = retention.map_or(0, |milliseconds| now.0.saturating_sub(milliseconds));
        store.log_prune(domain, LogId::first_of(Timestamp(before)), limit).await
    }

    /// A session has ended, in whatever way. `session` is its record as it was; it is no longer among the account's sessions.
    pub async fn ended(&self, account: &mut Account, session: &Arc<Session>, ports: &dyn Ports) {
        let Some(mut context) = self.context(account, None, ports) else { return };
        routing::filter::try_load(&mut context).await;
        presence::ended(&mut context, session).await;
        let hooks = context.hooks;
        if !hooks.session_ended.is_empty() {
            hooks.session_ended.run(&mut context, &mut SessionEnded { session: session.clone() }).await;
        }
        if context.session_count() == 0 {
            context.account.groups = None;
        }
    }

    /// Whether a broadcast may go straight to an account's session, without an event: its filters are known to let it pass.
    pub fn admits_broadcast(&self, account: Option<&Account>, stanza: &Envelope) -> bool {
        !self.has_filters || account.is_some_and(|it| it.rules.is_some() && it.passes(Direction::Inbound, stanza))
    }

    /// Whether a broadcast must become an event of the account unless the recipient's session is active.
    pub fn watches_broadcast(&self, account: Option<&Account>, stanza: &Envelope) -> bool {
        account.is_some_and(|it| it.is_watched) && stanza.kind == StanzaType::Message(MessageType::Groupchat)
    }

    /// Whether any module wants [`Engine::activity`] to be called.
    pub fn observes_activity(&self) -> bool {
        self.hosts.values().any(|hooks| !hooks.session_activity.is_empty())
    }

    /// A session was detached or resumed, or its client's state has changed.
    pub async fn activity(&self, account: &mut Account, session: Arc<Session>, activity: Activity, ports: &dyn Ports) {
        let Some(mut context) = self.context(account, None, ports) else { return };
        routing::filter::try_load(&mut context).await;
        let hooks = context.hooks;
        hooks.session_activity.run(&mut context, &mut SessionActivity { session, activity }).await;
    }

    /// A timer that a module set has expired.
    pub async fn timer(&self, account: &mut Account, id: u64, ports: &dyn Ports) {
        if let Some(mut context) = self.context(account, None, ports) {
            timers::expire(&mut context, id).await;
        }
    }

    /// A session's client may have missed presence: it is told anew, as with its initial presence (RFC 6121 §4.2.2).
    pub async fn refresh(&self, account: &mut Account, session: &Arc<Session>, ports: &dyn Ports) {
        let Some(mut context) = self.context(account, None, ports) else { return };
        routing::filter::try_load(&mut context).await;
        presence::refresh(&mut context, session).await;
    }

    /// A stanza that a session's client never took: RFC 6121 §8 again, without that session. They come in order.
    pub async fn undelivered(&self, account: &mut Account, undelivered: Undelivered, ports: &dyn Ports) {
        let Some(mut context) = self.context(account, None, ports) else { return };
        routing::undelivered(&mut context, undelivered).await;
    }

    /// Continues to flush offline messages, now that the sessions have room for them.
    ///
    /// # Errors
    /// The store's: to be tried again later.
    pub async fn flush_offline(&self, account: &mut Account, ports: &dyn Ports) -> Result<(), StoreError> {
        let Some(mut context) = self.context(account, None, ports) else { return Ok(()) };
        routing::filter::try_load(&mut context).await;
        routing::offline::resume_flush(&mut context).await
    }

    /// Sends a session entries of the log that were for it, in their order: an earlier leader may not have handed them to anybody.
    /// Those that it has got are passed over ([`vesta_xmpp::Flags::AGAIN`]).
    ///
    /// # Errors
    /// The store's: to be tried again later.
    pub async fn send_again(
        &self,
        account: &mut Account,
        session: SessionKey,
        entries: &[LogId],
        ports: &dyn Ports,
    ) -> Result<(), StoreError> {
        match self.context(account, None, ports) {
            Some(mut context) => routing::offline::send_again(&mut context, session, entries).await,
            None => Ok(()),
        }
    }

    /// A step of SASL (T14: unknown accounts are answered like known ones).
    pub async fn authenticate(&self, question: Question, ports: &dyn Ports) -> Answer {
        self.authenticate_stream(question, ports).await.0
    }

    /// As [`Engine::authenticate`]. An accepted answer comes with the generation that the stream must present for its session.
    pub async fn authenticate_stream(&self, question: Question, ports: &dyn Ports) -> (Answer, Option<Generation>) {
        login::internal::answer(self, question, ports).await
    }

    /// The generation of the login that [`Engine::admit`] has just granted, in the same event.
    pub fn admitted_generation(&self, account: &Account) -> Option<Generation> {
        account.cached::<Access>().map(|access| access.generation)
    }

    /// Decides whether a stream that has authenticated may bind a resource now. `login` is its value of [`Slot::LOGIN`](crate::Slot).
    ///
    /// # Errors
    /// `not-authorized` if its access has ended, or `resource-constraint` if the database is unavailable.
    pub async fn check_bind(
        &self,
        account: &mut Account,
        issued: Option<Generation>,
        login: &[u8],
        ports: &dyn Ports,
    ) -> Result<(), StanzaError> {
        let mut context = self.context(account, None, ports).ok_or(login::Denial::Removed)?;
        login::access::check_bind(self, &mut context, issued, SessionLogin::parse(login).device).await
    }

    /// Decides whether such a stream may resume a session. It needs no event, because a later revocation ends that session.
    ///
    /// # Errors
    /// As [`Engine::check_bind`].
    pub async fn check_resumption(
        &self,
        account: &BareJid,
        issued: Option<Generation>,
        ports: &dyn Ports,
    ) -> Result<(), StanzaError> {
        login::access::check_stream(self, account, issued, ports).await
    }

    /// The first step of a login with any credential. It may wait for a provider, so it must not run in an account's event.
    pub async fn verify(&self, attempt: Attempt, ports: &dyn Ports) -> Verification {
        login::verification::verify(self, attempt, ports).await
    }

    /// The second step of a login.
    pub async fn admit(&self, account: &mut Account, verified: Verified, ports: &dyn Ports) -> Verdict {
        match self.context(account, None, ports) {
            Some(mut context) => login::admission::admit(self, &mut context, verified).await,
            None => Verdict::Denied(SaslCondition::NotAuthorized),
        }
    }

    /// A virtual host's rules for logins.
    pub fn login_policy(&self, domain: &str) -> Option<&Policy> {
        self.hosts.contains_key(domain).then(|| self.settings.login_policy(domain))
    }

    /// In-band registration before authentication (XEP-0077): the IQ's answer. The account is the one that the request
    /// names, or the host's own bare JID where it names none. If it is in a service's domain, the IQ is a connection manager's own
    /// request ([`Service::call`]).
    pub async fn register(
        &self,
        account: &mut Account,
        host: &BareJid,
        stanza: &Envelope,
        ports: &dyn Ports,
    ) -> Envelope {
        let served = self.services.get(account.jid.domain());
        let answer = match (self.context(account, None, ports), served) {
            (Some(mut context), None) => registration(&mut context, host, stanza).await,
            (Some(mut context), Some(served)) => match stanza.payload_element() {
                Ok(Some(request)) => served.service.call(&mut context, &request).await,
                _ => Err(Condition::BadRequest.into()),
            },
            (None, _) => Err(Condition::ServiceUnavailable.into()),
        };
        match answer {
            Ok(payload) => stanza.result(payload.as_ref()),
            Err(error) => stanza.error(&error).unwrap_or_else(|| stanza.result(None)),
        }
    }

    /// What an administrator asks, and the answer where there is more to say than that it is done.
    ///
    /// # Errors
    /// See [`AdminError`].
    pub async fn administer(
        &self,
        account: &mut Account,
        command: AdminCommand,
        ports: &dyn Ports,
    ) -> Result<Option<Element>, AdminError> {
        let domain = account.jid.domain().to_owned();
        let served = self.services.get(&domain);
        let Some(mut context) = self.context(account, None, ports) else { return Err(AdminError::UnknownHost(domain)) };
        match command {
            AdminCommand::Create { password } => accounts::create(&mut context, &password).await?,
            AdminCommand::SetPassword { password } => accounts::set_password(&mut context, &password).await?,
            AdminCommand::Remove => accounts::remove(&mut context).await?,
            AdminCommand::FinishRemoval => accounts::finish_removal(&mut context).await?,
            AdminCommand::CloseSessions { resource } => accounts::close(&context, resource.as_deref()).await?,
            AdminCommand::Ask { is_set, payload } => {
                let kind = if is_set { IqType::Set } else { IqType::Get };
                let request = Envelope::iq(kind, "administration", Some(&payload)).with_to(context.account.jid.clone());
                let request = Arc::new(request.with_from(context.account.jid.to_domain()));
                let handler =
                    context.hooks.admin_handlers.iter().find(|(namespace, _)| *namespace == payload.namespace());
                let answer = match (served, handler, &request.from) {
                    (Some(served), ..) if !crate::admin_requests::is_forget(&payload) => {
                        served.service.administer(&mut context, &request).await
                    }
                    (_, Some((_, handler)), Some(from)) => {
                        handler.answer(&mut context, &IqRequest { stanza: &request, from, scope: Scope::Server }).await
                    }
                    _ => Err(StanzaError::new(Condition::ServiceUnavailable)
                        .with_text("no enabled module answers this at a virtual host")),
                };
                return answer.map_err(AdminError::Refused);
            }
        }
        Ok(None)
    }

    /// The operator's settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The surroundings of an event of `account`; `None` where its domain is not served, which leaves nothing to decide.
    fn context<'a>(
        &'a self,
        account: &'a mut Account,
        session: Option<&'a Arc<Session>>,
        ports: &'a dyn Ports,
    ) -> Option<Context<'a>> {
        let Some(hooks) = self.governing(account.jid.domain()) else {
            tracing::warn!(account = %account.jid, "dropped an event for a domain that is not served; give all nodes the same hosts");
            return None;
        };
        Some(Context {
            ports,
            engine: self,
            account,
            host: hooks.host(),
            hooks,
            session,
            settings: &self.settings,
            routes: &self.routes,
            services: &self.services,
            logins: &self.logins,
            parting: None,
        })
    }
}

/// The engine's own handlers first, then the modules'.
fn hooks_of(host: Host, modules: Vec<Arc<dyn Module>>) -> Hooks {
    let mut hooks = Hooks::new(host);
    roster::register(&mut hooks);
    routing::register(&mut hooks);
    crate::admin_requests::register(&mut hooks);
    for module in modules {
        module.register(&mut hooks);
    }
    hooks
}

async fn registration(
    context: &mut Context<'_>,
    host: &BareJid,
    stanza: &Envelope,
) -> Result<Option<Element>, StanzaError> {
    let request = matches!(stanza.kind, StanzaType::Iq(IqType::Get | IqType::Set));
    match context.hooks.registration_handler() {
        Some(handler) if request => {
            let request = IqRequest { stanza, from: host, scope: Scope::Server };
            handler.answer(context, &request).await
        }
        _ => Err(Condition::ServiceUnavailable.into()),
    }
}
