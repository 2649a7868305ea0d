//! XEP-0163: Personal Eventing Protocol (version 1.2.2), on the nodes of [XEP-0060](crate::xep0060_pubsub).
//!
//! The publisher's shard decides who has access, and the recipient's shard knows its sessions' capabilities. So the
//! publisher keeps no state about its contacts, and the two exchange signals:
//!
//! | signal | from | effect |
//! |---|---|---|
//! | `event` | the publisher, to contacts with access | their sessions with `NODE+notify` get the notification |
//! | `interest` | a session with new `+notify` features, to its contacts | they send it those nodes' last items |
//!
//! Contacts on other servers are the exception: the publisher caches their capabilities, and notifies them itself.
//!
//! `conversion` lets other modules import older data and mirror one node in another. `overlay` lets them add items that
//! are not stored. `contact_items` moves the items about a renamed contact.

pub(crate) mod commands;
mod contact_items;
mod conversion;
pub(crate) mod group_members;
mod interests;
mod overlay;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Session;
use vesta_engine::hooks::{
    Context, DiscoItem, DiscoNodes, Flow, GranteeRemoved, Hook, Hooks, InboundMessage, InboundSubscription, IqAnswer,
    IqRequest, IqResponder, Order, Scope, SessionAvailable, Signal,
};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use crate::manifest::{Manifest, SettingsPlace};
use crate::refusal::{Refusal, respond};
use crate::xep0060_pubsub::{
    FEATURES, Limits, Notification, ServiceProfile, Transaction, action_element, authorization_form,
    presence_subscription_required, pubsub_payload,
};
use crate::xep0115_caps::{Capabilities, InterestListener, Interests, remote};

pub(crate) use conversion::{Conversions, LegacyImport, NodeMirror, Publication, PublishObserver};
pub(crate) use overlay::NodeOverlay;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "pubsub", section: "pep", rank: 1 }])
        .with_events(&["last_item_hit", "last_item_miss", "notified", "published"])
        .with_declarations(commands::declare_commands);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 163,
    title: "Personal Eventing Protocol",
    version: "1.2.2",
    status: Status::Partial,
    since: "0.1.1",
    note: "missing: the recommended `replyto` address in notifications",
};
const PUBLIC_DATA_SPEC: Spec = Spec {
    number: 222,
    title: "Persistent Storage of Public Data via PubSub",
    version: "1.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};
const PRIVATE_DATA_SPEC: Spec = Spec {
    number: 223,
    title: "Persistent Storage of Private Data via PubSub",
    version: "1.1.1",
    status: Status::Complete,
    since: "0.1.1",
    note: "",
};
const OMEMO_SPEC: Spec = Spec {
    number: 384,
    title: "OMEMO Encryption",
    version: "0.9.1",
    status: Status::Complete,
    since: "0.1.1",
    note: "the server's part: persistent, open PEP nodes with publish options. Clients encrypt",
};

const EVENT_SIGNAL: &str = "event";
const INTEREST_SIGNAL: &str = "interest";

/// Key `pep`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables personal nodes, which clients need for encryption keys, avatars and bookmarks.
    pub enabled: bool,
    /// Quotas. A request beyond one is refused.
    pub limits: Limits,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, limits: Limits::default() }
    }
}

/// The personal eventing (PEP) module.
pub struct Pep {
    weak_self: Weak<Self>,
    profile: ServiceProfile,
    conversions: Conversions,
    caps: Option<Arc<Capabilities>>,
    interest_decoder: interests::Decoder,
}

impl Module for Pep {
    fn name(&self) -> &'static str {
        "pep"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, PUBLIC_DATA_SPEC, PRIVATE_DATA_SPEC, OMEMO_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        const PEP_FEATURES: [&str; 4] = [
            "http://jabber.org/protocol/pubsub#auto-subscribe",
            "http://jabber.org/protocol/pubsub#filtered-notifications",
            "http://jabber.org/protocol/pubsub#presence-notifications",
            "http://jabber.org/protocol/pubsub#presence-subscribe",
        ];
        // Smack and older clients look for PEP in the server's disco#info instead of the account's.
        for disco in [&mut hooks.account, &mut hooks.server] {
            disco.identity("pubsub", "pep", None);
            for feature in FEATURES.iter().chain(&PEP_FEATURES) {
                disco.feature(feature);
            }
        }
        hooks.iq_namespace(ns::PUBSUB, self.clone());
        hooks.iq_namespace(ns::PUBSUB_OWNER, self.clone());
        crate::xep0060_pubsub::register_stored_addresses(hooks);
        hooks.grantee_removed(Order::Changes, self.clone());
        hooks.signal(EVENT_SIGNAL, self.clone());
        hooks.signal(INTEREST_SIGNAL, self.clone());
        hooks.session_available(Order::Copies, self.clone());
        hooks.inbound_subscription(Order::Copies, self.clone());
        hooks.inbound_message(Order::Changes, self.clone());
        if let Some(caps) = self.caps.clone() {
            hooks.interceptors.push(Arc::new(remote::RemoteCapsTracker(caps, self.clone())));
        }
        hooks.nodes.push(self);
    }
}

impl Pep {
    pub(crate) fn new(config: &Config, caps: Option<Arc<Capabilities>>, conversions: Conversions) -> Arc<Self> {
        let presets = conversions.presets.clone();
        let profile = ServiceProfile { limits: config.limits, is_pep: true, administrators: Vec::new(), presets };
        Arc::new_cyclic(|this| Self {
            weak_self: this.clone(),
            profile,
            conversions,
            caps,
            interest_decoder: Default::default(),
        })
    }

    /// Commits a transaction and sends its notifications.
    pub(crate) async fn commit_and_notify(
        &self,
        context: &mut Context<'_>,
        nodes: Transaction<'_>,
    ) -> Result<(), Refusal> {
        let mut notifications = Vec::new();
        let outcome = self.commit(context, nodes, &mut notifications).await;
        self.send_notifications(context, notifications).await;
        outcome
    }

    /// Sends each notification to its explicit recipients, and then to its PEP audience: the account's own sessions,
    /// contacts on other servers, and, through a signal, local contacts.
    pub(crate) async fn send_notifications(&self, context: &mut Context<'_>, notifications: Vec<Notification>) {
        for mut notification in notifications {
            notification.send(context);
            if notification.pep_contacts.is_empty() {
                continue;
            }
            let account = context.account.jid.clone();
            let content = notification.message.content.clone();
            // The account's own sessions are on this shard, so they get the event directly, and not by a signal.
            if notification.pep_contacts.contains(&account) {
                notification.pep_contacts.set(&account, false);
                self.deliver_event(context, account, &notification.node, content.clone()).await;
            }
            notify_remote_contacts(context, &notification);
            let signal = context.signal_audience(EVENT_SIGNAL, &notification.node, content, notification.pep_contacts);
            if let Err(error) = Box::pin(signal).await {
                tracing::warn!(account = %context.account.jid, %error, "cannot notify all who see the account's groups; check the database");
            }
        }
    }

    /// Delivers a notification to the sessions that want its node.
    async fn deliver_event(&self, context: &mut Context<'_>, from: BareJid, node: &str, content: Bytes) {
        let (Some(caps), Some(this)) = (&self.caps, self.weak_self.upgrade()) else { return };
        let mut message = Notification::build_message(from, MessageType::Headline, content);
        let mut targets = Vec::new();
        for session in context.sessions().iter().filter(|session| session.available.is_some()) {
            // The filters have seen only the signal, which is not a message.
            if context.session_may_receive(session, &message)
                && caps.wants_notifications_for(context, session, node, this.clone()).await
            {
                targets.push(session.key);
            }
        }
        if !targets.is_empty() {
            message.id = Some(context.random_id().into());
            context.count_event("pep", "notified", targets.len());
            context.deliver_to_each(&targets, message);
        }
    }

    /// Sends a resource the last items of these nodes.
    async fn send_last_items(&self, context: &mut Context<'_>, to: &Jid, names: Vec<&str>) -> Result<(), Refusal> {
        let mut nodes = self.open_transaction(context).await?;
        if !nodes.is_new() && context.presence_is_visible_to(to).await? {
            for name in names {
                nodes.send_last_item_on_presence(context, name, to).await?;
            }
        }
        self.commit_and_notify(context, nodes).await
    }

    /// The error to return to `from`. Strangers get the same error for all but open nodes, so they cannot probe for
    /// nodes (T14).
    async fn mask_error_for_strangers(
        &self,
        context: &mut Context<'_>,
        nodes: Transaction<'_>,
        from: &Jid,
        node: Option<&str>,
        refusal: Refusal,
    ) -> Refusal {
        let is_open =
            node.and_then(|node| nodes.options(node)).is_some_and(|options| options.get("access_model") == "open");
        let may_see_real_error = is_open || nodes.has_member(from);
        nodes.close(context);
        match context.presence_is_visible_to(from).await {
            Ok(is_contact) if is_contact || may_see_real_error => refusal,
            Ok(_) => presence_subscription_required(),
            Err(error) => error.into(),
        }
    }

    /// Validates a publication, and then passes the request to the node's overlay or to the stored nodes.
    async fn process_request(
        &self,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        notifications: &mut Vec<Notification>,
    ) -> Result<Option<Element>, Refusal> {
        let payload = pubsub_payload(request.stanza);
        let action = payload.as_ref().ok().and_then(action_element);
        let node = action.and_then(|action| action.attribute("node"));
        if let (Some("publish"), Some(node)) = (action.map(Element::name), node) {
            self.check_writable(node)?;
            if let Some((_, check)) = self.conversions.item_checks.iter().find(|(name, _)| *name == node)
                && is_own_jid(context, request.from)
                && let Some(item) = action.and_then(|it| it.child(ns::PUBSUB, "item"))
            {
                check(item).map_err(|text| StanzaError::new(Condition::BadRequest).with_text(text))?;
            }
        }
        let overlay = node.and_then(|node| self.overlay_for(node));
        if let Some(overlay) = overlay
            && let Ok(pubsub) = &payload
            && (is_own_jid(context, request.from) || overlay.serves_other_readers())
        {
            return overlay.process_request(self, context, request, pubsub, notifications).await;
        }
        self.process_on_stored_nodes(context, request, payload.as_ref().map_err(Refusal::clone), notifications).await
    }

    /// Processes a request without any overlay. `payload` is its `<pubsub/>`.
    pub(crate) async fn process_on_stored_nodes(
        &self,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        payload: Result<&Element, Refusal>,
        notifications: &mut Vec<Notification>,
    ) -> Result<Option<Element>, Refusal> {
        let action = payload.as_ref().ok().copied().and_then(action_element);
        let node = action.and_then(|action| action.attribute("node"));
        let mut nodes = self.open_transaction(context).await?;
        let outcome = match payload {
            Ok(pubsub) => nodes.handle_payload(context, request.from, request.stanza, pubsub).await,
            Err(refusal) => Err(refusal),
        };
        let result = match outcome {
            Ok(result) => result,
            Err(refusal) => {
                return Err(self.mask_error_for_strangers(context, nodes, request.from, node, refusal).await);
            }
        };
        self.commit(context, nodes, notifications).await?;

        let observer = self.conversions.publish_observers.iter().find(|(name, _)| Some(*name) == node);
        let published_item = action.filter(|it| it.name() == "publish").and_then(|it| it.child(ns::PUBSUB, "item"));
        if let Some((_, observer)) = observer
            && let Some(item) = published_item
            && is_own_jid(context, request.from)
        {
            observer.published(context, item).await?;
        }
        Ok(result)
    }

    pub(crate) fn check_writable(&self, node: &str) -> Result<(), StanzaError> {
        if self.conversions.read_only_nodes.contains(&node) {
            return Err(StanzaError::new(Condition::NotAllowed).with_text("This data is read-only on this server."));
        }
        Ok(())
    }

    /// Provides a session with the last items of the nodes in which it has become interested. Contacts and group
    /// members are asked for theirs, and the account's own are sent at once.
    async fn collect_last_items(
        &self,
        context: &mut Context<'_>,
        session: &Session,
        nodes: &[&String],
    ) -> Result<(), Refusal> {
        let (contacts, group_members) = context.contacts().await?.subscriptions();
        let body = interests::encode(nodes.iter().copied());
        context.fan_out_signal(INTEREST_SIGNAL, session.jid.resource(), body.clone(), &contacts);
        group_members::request_for_session(context, session, body, group_members.into());
        let mut unsent = Vec::new();
        for node in nodes {
            let is_sent_by_overlay = match self.overlay_for(node) {
                Some(overlay) => overlay.send_last_item(self, context, node, &session.jid).await?,
                None => false,
            };
            if !is_sent_by_overlay {
                unsent.push(node.as_str());
            }
        }
        self.send_last_items(context, &session.jid, unsent).await
    }

    fn overlay_for(&self, node: &str) -> Option<&dyn NodeOverlay> {
        self.conversions.overlays.iter().map(Arc::as_ref).find(|overlay| overlay.covers(node))
    }
}

/// Sends a notification to those contacts in its PEP audience who are on other servers.
fn notify_remote_contacts(context: &Context<'_>, notification: &Notification) {
    let is_remote = |contact: &&Jid| context.domain_kind(contact.domain()).is_some_and(|kind| !kind.is_local());
    // An audience lists every address outside its default domain in `exceptions`, so all remote contacts are there.
    let contacts = notification.pep_contacts.exceptions.iter().filter(is_remote);
    let recipients: Vec<_> =
        contacts.flat_map(|contact| remote::notification_recipients(context, contact, &notification.node)).collect();
    if recipients.is_empty() {
        return;
    }
    let content = notification.message.content.clone();
    let mut message = Notification::build_message(context.account.jid.clone(), MessageType::Headline, content);
    message.id = Some(context.random_id().into());
    context.fan_out(message, &recipients);
}

/// Whether a stanza that an account sends is a notification of one of its nodes, or the signal that carries one.
pub(crate) fn is_personal_event(stanza: &vesta_xmpp::Envelope) -> bool {
    Signal::is_carried_by(EVENT_SIGNAL, stanza)
        || stanza.payload.as_ref().is_some_and(|it| it.is(ns::PUBSUB_EVENT, "event"))
}

/// Whether `jid` is the context's account, or one of its resources.
fn is_own_jid(context: &Context<'_>, jid: &Jid) -> bool {
    jid.bare_str() == context.account.jid.as_str()
}

fn log_failure(context: &Context<'_>, outcome: Result<(), Refusal>) -> Flow {
    if let Err(refusal) = outcome {
        tracing::debug!(account = %context.account.jid, error = ?refusal.error, "cannot send the last items of personal nodes");
    }
    Flow::Continue
}

#[async_trait]
impl IqResponder for Pep {
    async fn respond(&self, context: &mut Context<'_>, request: &IqRequest<'_>) {
        let mut notifications = Vec::new();
        let outcome = self.process_request(context, request, &mut notifications).await;
        respond(context, request.stanza, outcome);
        self.send_notifications(context, notifications).await;
    }
}

#[async_trait]
impl Hook<Signal> for Pep {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        if signal.name == EVENT_SIGNAL {
            self.deliver_event(context, signal.from.clone(), &signal.topic, signal.body.clone()).await;
        } else if let (Ok(to), Some(nodes)) =
            (signal.from.with_resource(&signal.topic), self.interest_decoder.decode(&signal.body))
        {
            // In an `interest` signal, the topic is the resource of the interested session.
            let outcome = self.send_last_items(context, &to, nodes.iter().map(String::as_str).collect()).await;
            log_failure(context, outcome);
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<SessionAvailable> for Pep {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        if let (Some(caps), Some(this)) = (&self.caps, self.weak_self.upgrade()) {
            caps.handle_session_presence(context, &event.session, event.is_initial(), this).await;
        }
        Flow::Continue
    }
}

#[async_trait]
impl InterestListener for Pep {
    async fn on_contact_interests(&self, context: &mut Context<'_>, resource: &Jid, nodes: &Interests) {
        // Last items are skipped while the database is unreachable, so that presence does not wait for it.
        if !nodes.is_empty() && !context.store().is_away() {
            let outcome = self.send_last_items(context, resource, nodes.iter().map(String::as_str).collect()).await;
            log_failure(context, outcome);
        }
    }

    async fn on_session_interests(&self, context: &mut Context<'_>, session: &Session, nodes: Vec<&String>) {
        // As above, presence must not wait for an unreachable database.
        if nodes.is_empty() || context.store().is_away() {
            return;
        }
        let outcome = self.collect_last_items(context, session, &nodes).await;
        log_failure(context, outcome);
    }
}

/// When a contact approves the account's subscription request, the account's sessions get that contact's last items
/// (§4.3.4).
#[async_trait]
impl Hook<InboundSubscription> for Pep {
    async fn on(&self, context: &mut Context<'_>, event: &mut InboundSubscription) -> Flow {
        let (StanzaType::Presence(PresenceType::Subscribed), Some(contact)) =
            (event.stanza.kind, event.stanza.sender_bare_jid())
        else {
            return Flow::Continue;
        };
        let interests = crate::xep0115_caps::interests_by_session(context);
        if interests.is_empty() {
            return Flow::Continue;
        }
        let approves_pending_request =
            context.roster().await.is_ok_and(|roster| roster.get(&contact).is_some_and(|item| item.pending_out));
        if approves_pending_request {
            for (session, nodes) in interests {
                context.signal(
                    INTEREST_SIGNAL,
                    session.jid.resource(),
                    interests::encode(nodes.iter()),
                    &[contact.clone().into()],
                );
            }
        }
        Flow::Continue
    }
}

/// Handles the owner's approval or denial of a request to subscribe to a node.
#[async_trait]
impl Hook<InboundMessage> for Pep {
    fn applies(&self, event: &InboundMessage) -> bool {
        authorization_form(&event.stanza).is_some()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        let Some(form) = authorization_form(&event.stanza) else { return Flow::Continue };
        let Some(from) = event.stanza.from.as_ref().filter(|from| is_own_jid(context, from)) else {
            return Flow::Continue;
        };
        let outcome = async {
            let mut nodes = self.open_transaction(context).await?;
            nodes.apply_authorization_form(context, from, &form).await?;
            self.commit_and_notify(context, nodes).await
        };
        match Box::pin(outcome).await {
            Ok(()) => Flow::Handled,
            Err(refusal) => Flow::Reject(refusal.into()),
        }
    }
}

#[async_trait]
impl DiscoNodes for Pep {
    async fn node(&self, context: &mut Context<'_>, request: &IqRequest<'_>, query: &Element) -> IqAnswer {
        if request.scope == Scope::Server {
            return Ok(None);
        }
        let mut nodes = self.open_transaction(context).await?;
        let answer = nodes.answer_disco_query(context, request.from, query).await;
        nodes.close(context);
        match answer {
            Ok(answer) => Ok(Some(answer)),
            // The store is temporarily unavailable, which the requester must not take for a missing node.
            Err(refusal) if refusal.error.condition == Condition::ResourceConstraint => Err(refusal.into()),
            // On any other error, service discovery answers as if the node did not exist.
            Err(_) => Ok(None),
        }
    }

    async fn items(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> Result<Vec<DiscoItem>, StanzaError> {
        if request.scope == Scope::Server {
            return Ok(Vec::new());
        }
        let nodes = self.open_transaction(context).await?;
        let items = nodes.list_accessible_nodes(context, request.from).await?;
        nodes.close(context);
        Ok(items)
    }
}

#[async_trait]
impl Hook<GranteeRemoved> for Pep {
    /// Removes a deleted account's affiliations and subscriptions, but keeps its bans. One stored record holds all
    /// three, so the record is rewritten instead of deleted.
    async fn on(&self, context: &mut Context<'_>, event: &mut GranteeRemoved) -> Flow {
        // Only accounts have PEP nodes. An entity of a service, such as a room, has none.
        if !context.routes.is_host(context.account.jid.domain()) {
            return Flow::Continue;
        }
        let removal = async {
            let mut nodes = Transaction::open(context, &self.profile).await?;
            nodes.remove_account(context, &event.account).await?;
            Ok::<_, Refusal>(nodes.commit(context).await?)
        };
        match removal.await {
            Ok(_) => Flow::Continue,
            Err(_) => Flow::Reject(Condition::ResourceConstraint.into()),
        }
    }
}
