//! The engine's entry points, one for each kind of account event.

mod administration;
mod policy_change;
mod rebuild;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::sasl::login::{Attempt, Verdict};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, SaslCondition};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, MessageType, StanzaError, StanzaType, ns};

pub use self::administration::{AdminCommand, AdminError};
pub use self::policy_change::PolicyChange;
use crate::api::account::Account;
use crate::api::deployment::Deployment;
use crate::api::hooks::{AccountLimits, Context, Hooks, IqRequest, Privilege, Scope, SessionActivity, SessionEnded};
use crate::api::http;
use crate::api::module::Module;
use crate::api::service::HostedService;
use crate::api::suspension::suspended_error;
use crate::api::timers;
use crate::data::access::{AccessDenial, AccountAccess, CredentialGeneration};
use crate::data::host::{DomainCollision, DomainKind, Host, RouteTable};
use crate::data::message_store::StoredId;
use crate::data::outcome::{Report, has_outcome};
use crate::data::ports::Ports;
use crate::data::provider::Policy;
use crate::data::session::{Activity, Session, SessionKey};
pub use crate::data::settings::{Limits, PeerSettings, SCRAM_ITERATIONS_MIN, Settings};
use crate::data::store::{Store, StoreError};
use crate::data::time::Timestamp;
use crate::data::writes::WriteContinuation;
use crate::rfc6121::accounts::devices::SessionLogin;
use crate::rfc6121::accounts::verification::{Verification, VerifiedLogin};
use crate::rfc6121::accounts::{access_checks, admission, internal, verification};
use crate::rfc6121::{dispatch, presence, routing};

/// The server's protocol logic. A process has one engine, which all shards share.
pub struct Engine {
    deployment: Deployment,
}

/// A stanza that was still unacked when its session ended.
#[derive(Clone, Debug)]
pub struct Undelivered {
    /// The stanza.
    pub stanza: Arc<Envelope>,
    /// Whether every other session that the stanza was sent to has also ended without receiving it.
    pub is_only: bool,
}

impl Engine {
    /// Creates an engine for these virtual hosts, each with its enabled modules in execution order. The caller must
    /// check [`Engine::domain_collisions`].
    pub fn new(settings: Settings, hosts: impl IntoIterator<Item = (Host, Vec<Arc<dyn Module>>)>) -> Self {
        let hooks = hosts.into_iter().map(|(host, modules)| Self::build_hooks(host, modules));
        Self::from_hooks(settings, hooks)
    }

    /// Replaces the default size limits.
    #[must_use]
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { deployment: Deployment { limits, ..self.deployment } }
    }

    /// Suspends these virtual hosts: they refuse logins and new stanzas. The caller ends their sessions.
    #[must_use]
    pub fn with_suspended_hosts(self, suspended_hosts: BTreeSet<String>) -> Self {
        Self { deployment: Deployment { suspended_hosts, ..self.deployment } }
    }

    /// The virtual hosts that are suspended.
    pub fn suspended_hosts(&self) -> &BTreeSet<String> {
        &self.deployment.suspended_hosts
    }

    /// The engine's size limits.
    pub fn limits(&self) -> Limits {
        self.deployment.limits
    }

    /// The hooks of a virtual host, including the data that its modules have registered.
    pub fn hooks(&self, domain: &str) -> Option<&Hooks> {
        self.deployment.hooks_by_host.get(domain).map(Arc::as_ref)
    }

    /// The services that are disabled because another host or service already owns their domain.
    pub fn domain_collisions(&self) -> &[DomainCollision] {
        &self.deployment.collisions
    }

    /// Maps each domain to the virtual host that owns its data. It covers the hosts' own domains and those of their
    /// services, enabled or not.
    pub fn owning_hosts_by_domain(&self) -> BTreeMap<String, String> {
        self.deployment.owning_hosts_by_domain().clone()
    }

    /// The [privileges](Hooks::grant_privilege) that the configuration gives an account, each with its host.
    pub fn privileges(&self, account: &BareJid) -> &[(String, Privilege)] {
        self.deployment.privileges.get(account).map_or(&[], Vec::as_slice)
    }

    /// Whether the configuration gives the account any privileges.
    pub fn is_privileged(&self, account: &BareJid) -> bool {
        self.deployment.is_privileged(account)
    }

    /// The virtual hosts and their services.
    pub fn routes(&self) -> &RouteTable {
        &self.deployment.routes
    }

    /// The domains that a module serves at a virtual host, in the order in which it has registered them.
    pub fn services_of<'a>(&'a self, host: &'a str, module: &'a str) -> impl Iterator<Item = &'a str> {
        let hooks_if_enabled = self.hooks(host).filter(|hooks| hooks.has_module(module));
        let claimed = hooks_if_enabled.into_iter().flat_map(move |hooks| hooks.claimed_domains(module));
        // A claim fails if the domain has another owner.
        let is_served = move |domain: &&str| self.deployment.services.get(*domain).is_some_and(|it| it.host == host);
        claimed.filter(is_served)
    }

    /// The virtual host that a domain belongs to: the domain itself, or the host of the service at that domain.
    pub fn host_of(&self, domain: &str) -> Option<&str> {
        Some(&self.deployment.hooks_for(domain)?.host().domain)
    }

    /// The serialized stream features that a virtual host advertises after authentication, in addition to the stream's
    /// own. Empty if the host is not served.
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
    pub fn accepts_invitations(&self, domain: &str) -> bool {
        self.hooks(domain).and_then(Hooks::registration_handler).is_some_and(|handler| handler.takes_invitations())
    }

    /// The address whose shard processes a stanza: its `to`, the entity (such as a pubsub node) that a service
    /// [locates](crate::service::Service::locate), or the outgoing queue for a remote server. `None` if there is no
    /// route.
    pub fn recipient(&self, stanza: &Envelope) -> Option<Jid> {
        let to = stanza.to.as_ref()?;
        match self.deployment.routes.kind(to.domain())? {
            DomainKind::Host => Some(to.clone()),
            // All stanzas to a component are processed at its domain's address.
            DomainKind::Component => Jid::from_parts(None, to.domain(), None).ok(),
            DomainKind::Remote => {
                let sender_domain = stanza.from.as_ref()?.domain();
                // Nothing is relayed between two other servers.
                if self.deployment.routes.kind(sender_domain)? == DomainKind::Remote {
                    return None;
                }
                // The outgoing queue has the address `SENDER_DOMAIN@REMOTE_DOMAIN`.
                Jid::from_parts(Some(sender_domain), to.domain(), None).ok()
            }
            DomainKind::Service => Some(self.locate_entity(to, stanza).unwrap_or_else(|| to.clone())),
        }
    }

    /// The entity to which a service assigns a stanza for its own domain, if there is one.
    fn locate_entity(&self, to: &Jid, stanza: &Envelope) -> Option<Jid> {
        if !to.is_domain() {
            return None;
        }
        let localpart = self.deployment.services.get(to.domain())?.service.locate(stanza)?;
        Jid::from_parts(Some(&localpart), to.domain(), None).ok()
    }

    /// The context for an event that no session's client has caused. `None` if the account's domain is not served, in
    /// which case the event is dropped.
    fn context_without_session<'a>(&'a self, account: &'a mut Account, ports: &'a dyn Ports) -> Option<Context<'a>> {
        self.deployment.context(account, None, ports)
    }

    /// Processes a stanza from a session's client. `from` is the session's full JID.
    pub async fn handle_outbound(
        &self,
        account: &mut Account,
        session: &Arc<Session>,
        stanza: Arc<Envelope>,
        ports: &dyn Ports,
    ) {
        if let Some(mut context) = self.deployment.context(account, Some(session), ports) {
            if has_outcome(&stanza, || true) {
                context.begin_message(&stanza, Report::First);
            }
            dispatch::handle_outbound(&mut context, session, stanza).await;
            context.finish_message();
            if let Some(error) = context.close_error.take() {
                ports.close(&context.account.jid, session.key, error).await;
            }
        }
    }

    /// Processes a stanza to the account from any source. For a stanza to a virtual host itself, the account is the
    /// host's bare JID. A stanza to a service's domain goes to that service.
    pub async fn handle_inbound(&self, account: &mut Account, stanza: Arc<Envelope>, ports: &dyn Ports) {
        let service = self.deployment.services.get(account.jid.domain());
        let Some(mut context) = self.context_without_session(account, ports) else { return };
        dispatch::begin_inbound(&mut context, &stanza);
        match service {
            Some(hosted_service) => dispatch::handle_for_service(&mut context, &*hosted_service.service, stanza).await,
            None => dispatch::handle_inbound(&mut context, stanza).await,
        }
        context.finish_message();
    }

    /// Called when a queued write of messages has become durable, or has failed.
    pub async fn handle_write_completed(
        &self,
        account: &mut Account,
        continuation: WriteContinuation,
        outcome: Result<(), StoreError>,
        ports: &dyn Ports,
    ) {
        let offline_state = account.message_store.end_write(continuation.write_number);
        // If one of the account's own sessions has sent a queued IQ, the IQ's handler gets that session in its context.
        let sending_session = continuation.iq_sender().and_then(|sender| {
            ports.sessions(&account.jid).into_iter().find(|session| session.jid.as_str() == sender.as_str())
        });
        if let Some(mut context) = self.deployment.context(account, sending_session.as_ref(), ports) {
            dispatch::begin_after_write(&mut context, &continuation.step);
            dispatch::continue_after_write(&mut context, continuation.step, outcome, offline_state).await;
            context.finish_message();
        }
    }

    /// Deletes at most `limit` messages of a host or a service: those past the host's archive retention, and those left
    /// by removed accounts. Returns the number deleted; fewer than `limit` means that none remain for now. Call it
    /// periodically.
    ///
    /// # Errors
    /// The store failed. Retry later.
    pub async fn prune(&self, domain: &str, store: &dyn Store, now: Timestamp, limit: u32) -> Result<u64, StoreError> {
        store.log_prune(domain, self.archive_cutoff(domain, now), limit).await
    }

    /// The id below which the messages of a host or a service are past the host's archive retention.
    pub fn archive_cutoff(&self, domain: &str, now: Timestamp) -> StoredId {
        let retention_ms = self.deployment.hooks_for(domain).and_then(|hooks| hooks.archive_retention_ms);
        let cutoff = match retention_ms {
            Some(retention_ms) => Timestamp(now.0.saturating_sub(retention_ms)),
            // Messages are kept forever, so the cutoff is the earliest time.
            None => Timestamp(0),
        };
        StoredId::first_at_or_after(cutoff)
    }

    /// Processes the end of a session, for any reason. `session` is its final state, and is no longer among the
    /// account's sessions.
    pub async fn session_ended(&self, account: &mut Account, session: &Arc<Session>, ports: &dyn Ports) {
        let Some(mut context) = self.deployment.context(account, Some(session), ports) else { return };
        // The session's own filter rules apply to its last presence, so they are loaded while the context still has the
        // session. The remaining steps are not caused by the session's client.
        routing::filter::try_load(&mut context).await;
        context.session = None;
        presence::session_ended(&mut context, session).await;
        routing::offline::session_ended(&mut context, session);
        let hooks = context.hooks;
        if !hooks.session_ended.is_empty() {
            hooks.session_ended.run(&mut context, &mut SessionEnded { session: session.clone() }).await;
        }
        if context.session_count() == 0 {
            // An account without sessions is not told when its groups change, so it must not cache them.
            context.account.groups = None;
        }
    }

    /// Whether a broadcast is known to be allowed to reach `recipient`, so that it can go directly to a session
    /// without passing through the account's event queue. `account` is the recipient's cache. `relayed_sender` has
    /// been [taken](crate::relayed::take_sender) out of the stanza.
    pub fn admits_broadcast_to(
        &self,
        recipient: &Jid,
        account: Option<&Account>,
        stanza: &Envelope,
        relayed_sender: Option<&Jid>,
    ) -> bool {
        routing::contact::admits_without_event(&self.deployment, recipient, account, stanza, relayed_sender)
    }

    /// Whether the account's cached filters allow a broadcast.
    #[deprecated(note = "use `admits_broadcast_to`, which asks all guards")]
    pub fn admits_broadcast(&self, account: Option<&Account>, stanza: &Envelope) -> bool {
        routing::filter::cached_rules_allow(&self.deployment, account, stanza)
    }

    /// Whether a module, such as push notifications, watches this broadcast for the account. If so, the broadcast must
    /// pass through the account's event queue unless the recipient's session is active.
    pub fn watches_broadcast(&self, account: Option<&Account>, stanza: &Envelope) -> bool {
        account.is_some_and(|it| it.has_message_watcher) && stanza.kind == StanzaType::Message(MessageType::Groupchat)
    }

    /// Whether a module may watch the account `jid`. If the account's caches do not tell, any watcher at its host may.
    pub fn may_be_watched(&self, jid: &Jid, account: Option<&Account>) -> bool {
        match account.filter(|it| self.deployment.has_current_rules(it)) {
            Some(account) => account.has_message_watcher,
            None => self.hooks(jid.domain()).is_some_and(|hooks| !hooks.watchers.is_empty()),
        }
    }

    /// Shows a [feed message](crate::feed) to the modules that watch a subscriber's account.
    pub async fn notify_feed_watchers(&self, account: &mut Account, stanza: &Envelope, ports: &dyn Ports) {
        if let Some(mut context) = self.context_without_session(account, ports)
            && !context.is_suspended()
        {
            routing::feed::notify_watchers(&mut context, stanza).await;
        }
    }

    /// Delivers the messages that a session lacks before `next`. See
    /// [`Service::fill_gap`](crate::service::Service::fill_gap).
    ///
    /// # Errors
    /// The store failed. Retry later.
    pub async fn fill_gap(
        &self,
        account: &mut Account,
        session: SessionKey,
        after: StoredId,
        next: &Envelope,
        ports: &dyn Ports,
    ) -> Result<(), StoreError> {
        let hosted = next.from.as_ref().and_then(|from| self.deployment.services.get(from.domain()));
        let Some(mut context) = self.context_without_session(account, ports) else { return Ok(()) };
        // Only a local service has stored messages with which to fill a gap.
        let Some(hosted) = hosted else { return Ok(()) };
        routing::filter::load(&mut context).await?;
        if context.may_receive(next) {
            hosted.service.fill_gap(&context, session, after, next).await?;
        }
        Ok(())
    }

    /// Whether a message to an available session waits in the account's store while the session is behind.
    pub fn may_wait_in_store(&self, account: &BareJid, stanza: &Envelope) -> bool {
        let hooks = self.hooks(account.domain());
        hooks.is_some_and(|hooks| routing::decide::may_wait_in_store(hooks, self.routes(), stanza))
    }

    /// Whether any module has a hook for [`Engine::handle_activity_change`].
    pub fn observes_activity(&self) -> bool {
        self.deployment.observes_activity
    }

    /// Notifies the modules that a session was detached or resumed, or that its client's state has changed.
    pub async fn handle_activity_change(
        &self,
        account: &mut Account,
        session: Arc<Session>,
        activity: Activity,
        ports: &dyn Ports,
    ) {
        let Some(mut context) = self.context_without_session(account, ports) else { return };
        routing::filter::try_load(&mut context).await;
        let hooks = context.hooks;
        hooks.session_activity.run(&mut context, &mut SessionActivity { session, activity }).await;
    }

    /// Tells the account's watchers that a session's client leaves its stanzas unacknowledged.
    pub async fn handle_unresponsive_client(&self, account: &mut Account, session: &Session, ports: &dyn Ports) {
        let Some(mut context) = self.context_without_session(account, ports) else { return };
        routing::filter::try_load(&mut context).await;
        for watcher in &context.hooks.watchers {
            watcher.client_unresponsive(&mut context, session).await;
        }
    }

    /// Runs a module's timer that has expired.
    pub async fn handle_timer(&self, account: &mut Account, id: u64, ports: &dyn Ports) {
        if let Some(mut context) = self.context_without_session(account, ports) {
            timers::handle_timer_expiry(&mut context, id).await;
        }
    }

    /// Resends presence to a client that may have missed some, as after its initial presence (RFC 6121 §4.2.2).
    pub async fn resend_presence(&self, account: &mut Account, session: &Arc<Session>, ports: &dyn Ports) {
        let Some(mut context) = self.context_without_session(account, ports) else { return };
        routing::filter::try_load(&mut context).await;
        presence::resend_presence(&mut context, session).await;
    }

    /// Whether a client's request of type `set` [stores nothing](crate::hooks::IqHandler::stores_nothing), whoever it
    /// is addressed to.
    pub fn stores_nothing(&self, request: &Envelope) -> bool {
        let (Some(from), Some(payload)) = (&request.from, &request.payload) else { return false };
        let Some(hooks) = self.hooks(from.domain()) else { return false };
        let handler = hooks.iq_handler(IqType::Set, &payload.namespace, &payload.name, Scope::OwnAccount);
        handler.is_some_and(|handler| handler.stores_nothing())
    }

    /// The indexes of the queued stanzas that have been retracted or deleted, and must not be sent again.
    pub async fn find_withdrawn(
        &self,
        account: &mut Account,
        stanzas: &[Arc<Envelope>],
        ports: &dyn Ports,
    ) -> BTreeSet<usize> {
        let Some(mut context) = self.context_without_session(account, ports) else { return BTreeSet::new() };
        routing::withdrawn::find(&mut context, stanzas).await
    }

    /// Reroutes a stanza that was still unacked when its session ended, following RFC 6121 §8. Call it in the stanzas'
    /// original order.
    pub async fn handle_undelivered(&self, account: &mut Account, undelivered: Undelivered, ports: &dyn Ports) {
        let Some(mut context) = self.context_without_session(account, ports) else { return };
        dispatch::begin_returned(&mut context, &undelivered.stanza);
        dispatch::handle_undelivered(&mut context, undelivered.stanza, undelivered.is_only).await;
        context.finish_message();
    }

    /// Reads the state that the account needs to store offline messages, unless it is cached.
    ///
    /// # Errors
    /// The store failed.
    pub async fn load_message_store(&self, account: &mut Account, ports: &dyn Ports) -> Result<(), StoreError> {
        account.load_message_store(ports).await
    }

    /// Continues to flush offline messages, now that the sessions have capacity for them.
    ///
    /// # Errors
    /// The store failed. Retry later.
    pub async fn flush_offline(&self, account: &mut Account, ports: &dyn Ports) -> Result<(), StoreError> {
        let Some(mut context) = self.context_without_session(account, ports) else { return Ok(()) };
        routing::filter::try_load(&mut context).await;
        routing::offline::resume_flush(&mut context).await
    }

    /// Resends stored messages to their target session, in order, because an earlier leader may not have delivered
    /// them. Messages that the session already has are skipped ([`vesta_xmpp::Flags::MAYBE_DELIVERED`]).
    ///
    /// # Errors
    /// The store failed. Retry later.
    pub async fn resend_stored_messages(
        &self,
        account: &mut Account,
        session: SessionKey,
        entries: &[StoredId],
        ports: &dyn Ports,
    ) -> Result<(), StoreError> {
        match self.context_without_session(account, ports) {
            Some(mut context) => routing::offline::resend_stored_messages(&mut context, session, entries).await,
            None => Ok(()),
        }
    }

    /// Answers one SASL step. Unknown accounts are answered like known ones (T14).
    pub async fn authenticate(&self, question: CredentialQuery, ports: &dyn Ports) -> CredentialAnswer {
        let (answer, _generation) = self.authenticate_stream(question, ports).await;
        answer
    }

    /// Like [`Engine::authenticate`], but on success also returns the credential generation, which the stream must
    /// present when it binds or resumes.
    pub async fn authenticate_stream(
        &self,
        question: CredentialQuery,
        ports: &dyn Ports,
    ) -> (CredentialAnswer, Option<CredentialGeneration>) {
        internal::answer_sasl_question(&self.deployment, question, ports).await
    }

    /// The credential generation of the login that [`Engine::admit`] has just granted. Call it before the account's
    /// next event is processed.
    pub fn login_credential_generation(&self, account: &Account) -> Option<CredentialGeneration> {
        account.cached::<AccountAccess>().map(|access| access.generation)
    }

    /// Decides whether a stream that has authenticated may bind a resource now. `login` is its value of
    /// [`Slot::LOGIN`](crate::Slot).
    ///
    /// # Errors
    /// `not-authorized` if the stream's access has been revoked, or `resource-constraint` if the database is
    /// unavailable.
    pub async fn check_bind(
        &self,
        account: &mut Account,
        stream_generation: Option<CredentialGeneration>,
        login: &[u8],
        ports: &dyn Ports,
    ) -> Result<(), StanzaError> {
        let mut context = self.context_without_session(account, ports).ok_or(AccessDenial::Removed)?;
        let device = SessionLogin::parse(login).device;
        access_checks::check_bind(&self.deployment, &mut context, stream_generation, device).await
    }

    /// The limits that replace the general ones for this account.
    ///
    /// # Errors
    /// The account's groups cannot be read.
    pub async fn limits_of(&self, account: &mut Account, ports: &dyn Ports) -> Result<AccountLimits, StoreError> {
        match self.context_without_session(account, ports) {
            Some(context) => context.limits_of(&context.account.jid).await,
            None => Ok(Default::default()),
        }
    }

    /// Decides whether an authenticated stream may resume a session. The check can run outside the account's event
    /// queue, because a later revocation ends the session anyway.
    ///
    /// # Errors
    /// As [`Engine::check_bind`].
    pub async fn check_resumption(
        &self,
        account: &BareJid,
        stream_generation: Option<CredentialGeneration>,
        ports: &dyn Ports,
    ) -> Result<(), StanzaError> {
        access_checks::check_stream_access(&self.deployment, account, stream_generation, ports).await
    }

    /// The first step of a login: verifies any kind of credential. It may wait for a provider, so it must not run in an
    /// account's event queue.
    pub async fn verify(&self, attempt: Attempt, ports: &dyn Ports) -> Verification {
        verification::verify_login(&self.deployment, attempt, ports).await
    }

    /// Like [`Engine::verify`], for a user whose Kerberos ticket a connection manager has verified.
    pub async fn verify_kerberos(&self, attempt: Attempt) -> Verification {
        verification::verify_kerberos_login(&self.deployment, attempt).await
    }

    /// The second step of a login: checks the account's access, provisions the account if necessary, and records the
    /// device.
    pub async fn admit(&self, account: &mut Account, verified: VerifiedLogin, ports: &dyn Ports) -> Verdict {
        match self.context_without_session(account, ports) {
            Some(mut context) => admission::admit_login(&self.deployment, &mut context, verified).await,
            None => Verdict::Denied(SaslCondition::NotAuthorized),
        }
    }

    /// A virtual host's login policy.
    pub fn login_policy(&self, domain: &str) -> Option<&Policy> {
        self.deployment.login_policy(domain)
    }

    /// Answers an in-band registration IQ before authentication (XEP-0077). The account is the one named in the
    /// request, or the host's bare JID if the request names none. If the account is in a service's domain, the IQ is a
    /// connection manager's own request ([`Service::call`](crate::service::Service::call)).
    pub async fn register(
        &self,
        account: &mut Account,
        host: &BareJid,
        stanza: &Envelope,
        ports: &dyn Ports,
    ) -> Envelope {
        let hosted_service = self.deployment.services.get(account.jid.domain());
        // A connection manager cannot know whether a host has a service, so a missing one deserves no warning.
        let is_served = self.deployment.hooks_for(account.jid.domain()).is_some();
        let answer = if is_served && let Some(mut context) = self.context_without_session(account, ports) {
            answer_before_authentication(&mut context, hosted_service, host, stanza).await
        } else {
            tracing::debug!(account = %account.jid, "refused a request for a domain that is not served");
            Err(Condition::ServiceUnavailable.into())
        };
        match answer {
            Ok(payload) => stanza.result(payload.as_ref()),
            // A stanza that must not be answered with an error gets an empty result.
            Err(error) => stanza.error(&error).unwrap_or_else(|| stanza.result(None)),
        }
    }

    /// Drops the cached groups, after the database was changed without the routers.
    pub fn invalidate_groups(&self) {
        for hooks in self.deployment.hooks_by_host.values() {
            if let Some(source) = &hooks.group_source {
                source.invalidate();
            }
        }
    }

    /// A host's source of groups, if it has this type.
    pub fn group_source<T: 'static>(&self, host: &str) -> Option<&T> {
        self.hooks(host)?.group_source.as_ref()?.as_any()?.downcast_ref()
    }

    /// The operator's settings.
    pub fn settings(&self) -> &Settings {
        &self.deployment.settings
    }
}

/// Answers a request that no session has sent: a connection manager's own request to a service, a forwarded HTTP
/// request, or a registration request.
async fn answer_before_authentication(
    context: &mut Context<'_>,
    hosted_service: Option<&HostedService>,
    host: &BareJid,
    stanza: &Envelope,
) -> Result<Option<Element>, StanzaError> {
    if let Some(hosted_service) = hosted_service {
        let Ok(Some(request)) = stanza.payload_element() else { return Err(Condition::BadRequest.into()) };
        return hosted_service.service.call(context, &request).await;
    }
    if context.is_suspended() {
        return Err(suspended_error());
    }
    if http::is_request(stanza) {
        return http::respond(context, stanza).await;
    }
    answer_registration(context, host, stanza).await
}

/// Passes an IQ request to the host's registration handler. Answers `service-unavailable` if there is no handler.
async fn answer_registration(
    context: &mut Context<'_>,
    host: &BareJid,
    stanza: &Envelope,
) -> Result<Option<Element>, StanzaError> {
    let is_request = matches!(stanza.kind, StanzaType::Iq(IqType::Get | IqType::Set));
    match context.hooks.registration_handler() {
        Some(handler) if is_request => {
            let request = IqRequest { stanza, from: host, scope: Scope::Server };
            handler.answer(context, &request).await
        }
        _ => Err(Condition::ServiceUnavailable.into()),
    }
}
