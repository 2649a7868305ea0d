//! XEP-0357: Push Notifications (version 0.4.1).
//!
//! A push registration belongs to the resource that made it. Its app server is notified of each message unless that resource has an active
//! session. This includes room messages, call proposals (XEP-0353), and messages that were unacknowledged when the connection was lost.
//!
//! A session whose resource has a push registration may hibernate (stay resumable for days without a connection), so a sleeping phone stays
//! in its rooms.
//!
//! Notifications are best effort. A registration is removed after `errors_max` consecutive permanent errors from the app server, when the
//! account's logins are invalidated (as by a password change), or when its device is revoked.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::extension::body_of;
use vesta_engine::hooks::{
    AccessRevoked, Activity, Context, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, IqResponse, Order, Scope,
    SessionActivity, Timer, Watcher,
};
use vesta_engine::login::{CredentialGeneration, SessionLogin};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_engine::{Session, Slot, StoreError};
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, MessageType, StanzaError, StanzaType, ns};

use crate::entity::{jid_attribute, parse_stored_xml};

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 357,
    title: "Push Notifications",
    version: "0.4.1",
    status: Status::Complete,
    since: "0.1.1",
    note: "the user's server; no message text by default",
};
const JINGLE_MESSAGE_SPEC: Spec = Spec {
    number: 353,
    title: "Jingle Message Initiation",
    version: "0.8.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "proposals reach all devices, are archived, and trigger push notifications",
};

const NAMESPACE: &str = "urn:xmpp:push:0";
pub(crate) const STORAGE_KEY: &str = "push";
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(15);
const REGISTRATION_BYTES_MAX: usize = 4_096;
const BODY_CHARS_MAX: usize = 200;
/// Maximum notifications per registration within one [`PUBLISH_TIMEOUT`]. If more messages arrive, one further notification follows at the timeout.
const NOTIFICATION_BURST_MAX: u8 = 8;

/// Key `push`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Tells the app server who sent the message.
    pub include_sender: bool,
    /// Tells the app server the first 200 characters of an unencrypted message.
    pub include_body: bool,
    /// Sent in place of a message's text, because some app servers for iOS wake the app only for a notification with a text. Empty
    /// sends none.
    pub body_placeholder: String,
    /// A registration is removed after this many permanent errors in a row from its app server.
    pub errors_max: u32,
    /// Most registrations per account. A further one replaces the oldest.
    pub registrations_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            include_sender: false,
            include_body: false,
            body_placeholder: "New message".into(),
            errors_max: 16,
            registrations_max: 10,
        }
    }
}

/// The push notifications module.
pub struct Push(pub Config);

impl Module for Push {
    fn name(&self) -> &'static str {
        "push"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, JINGLE_MESSAGE_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature(NAMESPACE);
        hooks.iq_set(NAMESPACE, "enable", Scope::OwnAccount, self.clone());
        hooks.iq_set(NAMESPACE, "disable", Scope::OwnAccount, self.clone());
        hooks.session_activity(Order::Copies, self.clone());
        hooks.access_revoked(Order::Changes, self.clone());
        hooks.watcher(self);
    }
}

/// An app server's address and node.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    service: Jid,
    node: Option<String>,
}

#[derive(Clone, Debug)]
struct Registration {
    target: Target,
    resource: String,
    /// The id of the registering device, or empty without SASL2. Registrations stored by release 0.1.1 have neither this field nor
    /// `generation`.
    device: Option<String>,
    generation: Option<CredentialGeneration>,
    /// The publish options, which usually hold a secret.
    publish_options: Option<Element>,
    /// The number of permanent errors since the app server last accepted a notification.
    consecutive_errors: u32,
    /// The number of notifications in the current burst, including those that the rate limit suppressed.
    burst_count: u8,
}

/// An account's registrations, oldest first. The list is cached unless it is empty.
#[derive(Clone, Default)]
struct Registrations(Vec<Registration>);

impl Registration {
    /// Parses an `<enable/>` element or a stored registration.
    fn parse(element: &Element, resource: &str) -> Result<Self, StanzaError> {
        let target =
            Target { service: jid_attribute(element, "jid")?, node: element.attribute("node").map(str::to_owned) };
        Ok(Self {
            target,
            resource: resource.to_owned(),
            device: element.attribute("device").map(str::to_owned),
            generation: CredentialGeneration::parse(element.attribute("generation")),
            publish_options: element.child(ns::DATA_FORMS, "x").cloned(),
            consecutive_errors: element.attribute("errors").and_then(|count| count.parse().ok()).unwrap_or(0),
            burst_count: 0,
        })
    }

    fn to_element(&self) -> Element {
        let element = Element::new("", "registration")
            .with("jid", self.target.service.as_str())
            .with_optional("node", self.target.node.as_ref());
        let element = element.with("resource", &self.resource).with_optional("device", self.device.as_ref());
        element
            .with_optional("generation", self.generation.map(|it| it.0.to_string()))
            .with_optional("errors", (self.consecutive_errors > 0).then(|| self.consecutive_errors.to_string()))
            .with_children(self.publish_options.clone())
    }
}

/// Loads the push registrations that are still valid: those of the account's current credential generation, which rises when its earlier
/// logins must end.
async fn load_valid_registrations(context: &mut Context<'_>) -> Result<Registrations, StoreError> {
    let mut all = load_all_registrations(context).await?;
    if !all.0.is_empty() {
        let access = context.access().await?;
        all.0.retain(|it| access.as_ref().is_some_and(|access| access.check_credential(it.generation).is_ok()));
    }
    Ok(all)
}

async fn load_all_registrations(context: &mut Context<'_>) -> Result<Registrations, StoreError> {
    if let Some(cached) = context.account.cached::<Registrations>() {
        return Ok(cached.clone());
    }
    let Some(value) = context.read_value(STORAGE_KEY).await? else { return Ok(Registrations::default()) };
    let all = parse_stored_xml(&value)?
        .children()
        .map(|it| Registration::parse(it, it.attribute("resource").unwrap_or_default()))
        .collect::<Result<_, _>>();
    let all = Registrations(all.map_err(|_| StoreError::Broken("a stored push registration is invalid".into()))?);
    context.account.cache(all.clone());
    Ok(all)
}

async fn save_registrations(context: &mut Context<'_>, all: Registrations) -> Result<(), StoreError> {
    let (key, value) = (
        STORAGE_KEY.to_owned(),
        Element::new("", "push").with_children(all.0.iter().map(Registration::to_element)).to_bytes(""),
    );
    context.account.forget_cached::<Registrations>();
    context
        .write(vec![if all.0.is_empty() { Change::DataRemove { key } } else { Change::DataPut { key, value } }])
        .await?;
    for session in context.sessions() {
        allow_hibernation(context, &session, &all).await;
    }
    if !all.0.is_empty() {
        context.account.cache(all);
    }
    context.reload_filters().await
}

/// Lets a session hibernate (stay resumable for days) if its resource has a push registration. Guest sessions never hibernate, because
/// anybody can create them.
async fn allow_hibernation(context: &Context<'_>, session: &Session, all: &Registrations) {
    let may_hibernate = all.0.iter().any(|it| it.resource == session.jid.resource()) && !context.is_guest(&session.jid);
    // Setting the session's flag fails only when this router stops leading the shard. It is tried again when the session is detached.
    if let Err(error) = context.set_slot(session, Slot::WAKEABLE_BY_PUSH, may_hibernate.then(Default::default)).await {
        tracing::debug!(session = %session.jid, ?error, "cannot mark a session with push notifications");
    }
}

#[async_trait]
impl IqHandler for Push {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        let (mut requested, mut all) = (
            Registration::parse(&payload, request.from.resource().unwrap_or_default())?,
            load_valid_registrations(context).await?,
        );
        requested.device =
            Some(context.session.map_or("", |session| SessionLogin::from_session(session).device).to_owned());
        requested.consecutive_errors = 0;
        requested.generation = context.access().await?.map(|access| access.generation);
        if payload.name() == "enable" {
            crate::xep0175_anonymous::check_guest_may_send_to(context, request.from, &requested.target.service)?;
        }
        if payload.name() == "disable" {
            all.0.retain(|it| {
                it.target.service != requested.target.service
                    || (requested.target.node.is_some() && it.target != requested.target)
            });
        } else if request.stanza.content_size() > REGISTRATION_BYTES_MAX {
            return Err(
                StanzaError::new(Condition::PolicyViolation).with_text("The push registration is larger than 4 KiB.")
            );
        } else if all.0.last().is_some_and(|it| it.to_element() == requested.to_element()) {
            if let Some(session) = context.session {
                allow_hibernation(context, session, &all).await;
            }
            return Ok(None);
        } else {
            all.0.retain(|it| it.target != requested.target);
            all.0.push(requested);
            all.0.drain(..all.0.len().saturating_sub(self.0.registrations_max.max(1)));
        }
        Ok(save_registrations(context, all).await.map(|()| None)?)
    }
}

#[async_trait]
impl Hook<AccessRevoked> for Push {
    async fn on(&self, context: &mut Context<'_>, event: &mut AccessRevoked) -> Flow {
        revoke_registrations(context, event.device.as_deref())
            .await
            .map_or_else(|error| Flow::Reject(error.into()), |()| Flow::Continue)
    }
}

/// Removes the registrations of `device`. Without a device, removes all except those of the session that has changed the password.
async fn revoke_registrations(context: &mut Context<'_>, device: Option<&str>) -> Result<(), StoreError> {
    let mut all = load_all_registrations(context).await?;
    if all.0.is_empty() {
        return Ok(());
    }
    let current_device =
        context.session.map(|it| (it.jid.resource().to_owned(), SessionLogin::from_session(it).device.to_owned()));
    let is_current_device = |it: &Registration| {
        current_device.as_ref().is_some_and(|(resource, device)| {
            *resource == it.resource && it.device.as_ref().is_none_or(|id| id == device)
        })
    };
    if let Some(revoked) = device {
        // A registration without a recorded device may belong to the revoked device, so it is removed too.
        all.0.retain(|it| it.device.as_deref().is_some_and(|id| id != revoked));
    } else {
        let generation = context.access().await?.map(|access| access.generation);
        all.0.retain(is_current_device);
        all.0.iter_mut().for_each(|it| it.generation = generation);
    }
    save_registrations(context, all).await
}

/// Whether a stanza is a message that should trigger a push notification.
fn is_notifiable(context: &Context<'_>, stanza: &Envelope) -> bool {
    let (flags, Some(from)) = (stanza.flags, &stanza.from) else { return false };
    let has_content = flags.has(Flags::BODY) || flags.has(Flags::VISIBLE_CONTENT);
    match stanza.kind {
        // Excludes a room's history and the echo of the user's own messages.
        StanzaType::Message(MessageType::Groupchat) => {
            has_content
                && !flags.has(Flags::JOIN_RESPONSE)
                && !context.sessions().iter().any(|session| session.directed.contains(from))
        }
        StanzaType::Message(MessageType::Chat | MessageType::Normal) => has_content && !flags.has(Flags::SESSION_COPY),
        _ => false,
    }
}

impl Push {
    /// Builds a notification's summary form. `stanza` is `None` for the notification that covers several rate-limited messages.
    fn summary_form(&self, stanza: Option<&Envelope>) -> Form {
        let sender = stanza.and_then(|it| it.from.as_ref()).filter(|_| self.0.include_sender);
        let body = stanza.filter(|_| self.0.include_body).and_then(body_of).filter(|body| !body.is_empty());
        let body = body.map_or_else(|| self.0.body_placeholder.clone(), |it| it.chars().take(BODY_CHARS_MAX).collect());
        let fields = [
            ("message-count", "1"),
            ("last-message-sender", sender.map_or("", |it| it.as_str())),
            ("last-message-body", &body),
        ];
        let fields =
            fields.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| Field::new(name, [value]));
        fields.fold(Form::of_type(FormKind::Submit, "urn:xmpp:push:summary"), Form::with)
    }

    fn notification_handler(&self, registration: &Registration) -> Arc<NotificationHandler> {
        Arc::new(NotificationHandler { push: Push(self.0.clone()), target: registration.target.clone() })
    }

    /// Notifies the selected registrations of a message.
    async fn notify(
        &self,
        context: &mut Context<'_>,
        stanza: &Envelope,
        is_selected: impl Fn(&Registration) -> bool + Send,
    ) {
        let mut all = match load_valid_registrations(context).await {
            Ok(all) => all,
            Err(error) => {
                return tracing::warn!(account = %context.account.jid, %error, "cannot load push registrations; check the database");
            }
        };
        for registration in all.0.iter_mut().filter(|it| is_selected(it)) {
            if registration.burst_count == 0
                && context.call_after(PUBLISH_TIMEOUT, self.notification_handler(registration)).is_err()
            {
                context.count_event("push", "dropped", 1);
                continue;
            }
            registration.burst_count = registration.burst_count.saturating_add(1);
            if registration.burst_count <= NOTIFICATION_BURST_MAX {
                self.publish(context, registration, Some(stanza));
            }
        }
        context.account.cache(all);
    }

    fn publish(&self, context: &mut Context<'_>, registration: &Registration, stanza: Option<&Envelope>) {
        let (Registration { target, publish_options, .. }, summary) = (registration, self.summary_form(stanza));
        let item = Element::new(ns::PUBSUB, "item")
            .with_child(Element::new(NAMESPACE, "notification").with_child(summary.to_element()));
        let publish = Element::new(ns::PUBSUB, "publish").with_optional("node", target.node.as_ref()).with_child(item);
        let publish_options =
            publish_options.clone().map(|form| Element::new(ns::PUBSUB, "publish-options").with_child(form));
        let request = Element::new(ns::PUBSUB, "pubsub").with_child(publish).with_children(publish_options);
        let is_sent = context.domain_kind(target.service.domain()).is_some()
            && context
                .request(
                    IqType::Set,
                    target.service.clone(),
                    &request,
                    PUBLISH_TIMEOUT,
                    self.notification_handler(registration),
                )
                .is_ok();
        context.count_event("push", if is_sent { "sent" } else { "dropped" }, 1);
    }
}

/// Handles the app server's response to a notification, and the timer that ends a rate-limit period.
struct NotificationHandler {
    push: Push,
    target: Target,
}

#[async_trait]
impl Watcher for Push {
    async fn watches(&self, context: &mut Context<'_>) -> Result<bool, StoreError> {
        Ok(!load_valid_registrations(context).await?.0.is_empty())
    }

    async fn message(&self, context: &mut Context<'_>, stanza: &Envelope) {
        if is_notifiable(context, stanza) {
            let mut active = context.sessions();
            active.retain(|session| context.activity(session) == Activity::Active);
            // A room sends a separate message to each resource of an occupant, so only the addressed resource is notified.
            let only_resource = stanza
                .to
                .as_ref()
                .and_then(Jid::resource)
                .filter(|_| stanza.kind == StanzaType::Message(MessageType::Groupchat));
            self.notify(context, stanza, |it| {
                only_resource.is_none_or(|only| only == it.resource)
                    && !active.iter().any(|session| session.jid.resource() == it.resource)
            })
            .await;
        }
    }
}

#[async_trait]
impl Hook<SessionActivity> for Push {
    fn applies(&self, event: &SessionActivity) -> bool {
        matches!(event.activity, Activity::Detached | Activity::Inactive)
    }

    async fn on(&self, context: &mut Context<'_>, SessionActivity { session, activity }: &mut SessionActivity) -> Flow {
        let Some(all) = context.account.cached::<Registrations>().cloned() else { return Flow::Continue };
        // Some clients register only once, and not in each session.
        allow_hibernation(context, session, &all).await;
        if *activity == Activity::Detached
            && let Some(stanza) =
                context.unacked_stanzas(session).into_iter().rfind(|stanza| is_notifiable(context, stanza))
        {
            self.notify(context, &stanza, |it| it.resource == session.jid.resource()).await;
        }
        Flow::Continue
    }
}

/// Ends a rate-limit period, and sends one more notification if the limit has suppressed any.
#[async_trait]
impl Hook<Timer> for NotificationHandler {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        let Some(mut all) = context.account.take_cached::<Registrations>() else { return Flow::Continue };
        for registration in all.0.iter_mut().filter(|it| it.target == self.target) {
            if std::mem::take(&mut registration.burst_count) > NOTIFICATION_BURST_MAX {
                self.push.publish(context, registration, None);
            }
        }
        context.account.cache(all);
        Flow::Continue
    }
}

/// Whether an error counts towards removing the registration (§7.1). Errors from a failing or unreachable app server do not.
fn is_permanent_error(response: &Envelope) -> bool {
    use Condition::{InternalServerError, RemoteServerNotFound, RemoteServerTimeout, ServiceUnavailable};
    let error = response.to_element().ok().and_then(|iq| iq.child(ns::CLIENT, "error").map(StanzaError::from_element));
    error.is_some_and(|error| {
        error.kind != ErrorType::Wait
            && ![InternalServerError, RemoteServerNotFound, RemoteServerTimeout, ServiceUnavailable]
                .contains(&error.condition)
    })
}

#[async_trait]
impl Hook<IqResponse> for NotificationHandler {
    async fn on(&self, context: &mut Context<'_>, IqResponse { stanza }: &mut IqResponse) -> Flow {
        if stanza.as_ref().is_none_or(|response| response.kind.is_error()) {
            context.count_event("push", "failed", 1);
        }
        if let Some(response) = stanza.as_deref().filter(|it| !it.kind.is_error() || is_permanent_error(it))
            && let Err(error) = self.update_error_count(context, response.kind.is_error()).await
        {
            tracing::warn!(account = %context.account.jid, %error, "cannot update a push registration; check the database");
        }
        Flow::Continue
    }
}

impl NotificationHandler {
    async fn update_error_count(&self, context: &mut Context<'_>, is_error: bool) -> Result<(), StoreError> {
        let mut all = load_valid_registrations(context).await?;
        let found = all.0.iter_mut().find(|it| it.target == self.target);
        let Some(registration) = found.filter(|it| is_error || it.consecutive_errors > 0) else { return Ok(()) };
        registration.consecutive_errors = if is_error { registration.consecutive_errors.saturating_add(1) } else { 0 };
        if is_error && registration.consecutive_errors >= self.push.0.errors_max {
            all.0.retain(|it| it.target != self.target);
            context.count_event("push", "unregistered", 1);
        }
        save_registrations(context, all).await
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::{Actor, World};

    use super::*;
    use crate::transcript::{
        assert_iq_response, assert_receives, form_xml, online_users, send_chat, send_iq, take_received_xml,
        text_between, world,
    };

    const JULIET: &str = "juliet@example.com";

    /// Logs in Juliet, the app server and Romeo, and registers Juliet for push notifications.
    fn set_up_push(world: &World) -> [Actor<'_>; 3] {
        let actors = online_users(world, ["juliet", "app", "romeo"]);
        let enable = format!(
            "<enable xmlns='{NAMESPACE}' jid='app@example.com/pc' node='token'>{}</enable>",
            form_xml("", "secret=s3")
        );
        assert_iq_response(&actors[0], "set", "", &enable, "result");
        actors
    }

    #[test]
    fn push_is_sent_only_for_inactive_or_detached_sessions_and_omits_the_body() {
        let world = world("");
        let [juliet, app, romeo] = set_up_push(&world);
        send_chat(&romeo, JULIET);
        app.receives_nothing();
        let pushed = "from='juliet@example.com' node='token' s3 message-count last-message-body !words !romeo";
        // Juliet loses her connection while the message is still unacknowledged.
        juliet.set_activity(Activity::Detached);
        assert_receives(&app, &[pushed]);
        for activity in [Activity::Detached, Activity::Inactive] {
            world.forget_received();
            juliet.set_activity(activity);
            send_chat(&romeo, JULIET);
            assert_receives(&app, &[pushed]);
        }
        juliet.disconnects();
        world.forget_caches();
        romeo.sends(&format!(
            "<message type='chat' to='{JULIET}'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>"
        ));
        app.receives_nothing();
        romeo.sends(&format!(
            "<message type='chat' to='{JULIET}'><propose xmlns='urn:xmpp:jingle-message:0' id='c'/></message>"
        ));
        assert_receives(&app, &[pushed]);
    }

    #[test]
    fn room_message_is_pushed_with_the_configured_details() {
        let world = world("push = { include_sender = true, include_body = true }");
        let [juliet, app, romeo] = set_up_push(&world);
        for (actor, nick) in [(&juliet, 'J'), (&romeo, 'R')] {
            actor.sends(&format!("<presence to='ball@rooms.example.com/{nick}'><x xmlns='{}'/></presence>", ns::MUC));
            let open = format!("<query xmlns='{}'>{}</query>", ns::MUC_OWNER, form_xml("", ""));
            send_iq(&juliet, "set", "ball@rooms.example.com", &open);
        }
        juliet.set_activity(Activity::Inactive);
        for sender in [&juliet, &romeo] {
            sender.sends("<message type='groupchat' to='ball@rooms.example.com'><body>dance</body></message>");
        }
        assert_receives(&app, &["ball@rooms.example.com/R dance"]);
    }

    #[test]
    fn only_permanent_errors_in_a_row_remove_the_registration() {
        let world = world("push.errors_max = 2");
        let [juliet, app, romeo] = set_up_push(&world);
        juliet.disconnects();
        let permanent = Some(("cancel", "item-not-found"));
        for error in [
            permanent,
            None,
            permanent,
            Some(("wait", "resource-constraint")),
            Some(("cancel", "service-unavailable")),
            permanent,
        ] {
            world.forget_caches();
            send_chat(&romeo, JULIET);
            let request = assert_receives(&app, &["<publish"]);
            let (kind, error) = error.map_or(("result", String::new()), |(kind, condition)| {
                (
                    "error",
                    format!("<error type='{kind}'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>"),
                )
            });
            app.sends(&format!(
                "<iq type='{kind}' id='{}' to='{JULIET}'>{error}</iq>",
                text_between(&request, " id='", '\'')
            ));
        }
        world.forget_caches();
        send_chat(&romeo, JULIET);
        app.receives_nothing();
        assert_eq!(world.counter_value("push unregistered"), 1);
    }

    #[test]
    fn notifications_are_rate_limited_and_stop_when_disabled() {
        let world = world("");
        let [juliet, app, romeo] = set_up_push(&world);
        juliet.set_activity(Activity::Inactive);
        (0..20).for_each(|_| send_chat(&romeo, JULIET));
        assert_eq!(take_received_xml(&app).len(), usize::from(NOTIFICATION_BURST_MAX));
        world.advance(PUBLISH_TIMEOUT.as_millis() as u64);
        assert_receives(&app, &["<publish last-message-body"]);
        world.forget_received();
        assert_iq_response(
            &juliet,
            "set",
            "",
            &format!("<disable xmlns='{NAMESPACE}' jid='app@example.com/pc'/>"),
            "result",
        );
        send_chat(&romeo, JULIET);
        app.receives_nothing();
    }

    #[test]
    fn registration_over_the_limit_replaces_the_oldest() {
        let world = world("push.registrations_max = 1");
        let [juliet, app, romeo] = set_up_push(&world);
        assert_iq_response(
            &juliet,
            "set",
            "",
            &format!("<enable xmlns='{NAMESPACE}' jid='app@example.com/pc' node='newer'/>"),
            "result",
        );
        juliet.disconnects();
        send_chat(&romeo, JULIET);
        assert_receives(&app, &["node='newer'"]);
    }
}
