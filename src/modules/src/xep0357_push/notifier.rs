//! Selects the registrations that are notified of a message, and sends their notifications within the rate limit.
//!
//! Only *sleeping* devices, which have no active session, are notified. A *native* registration belongs to the built-in
//! app server, and any other to a *third-party* app server.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Activity, Context, Flow, Hook, SessionActivity, SessionAvailable, Signal, Timer, Watcher};
use vesta_engine::push::{Content, Kind, Notification, Platform};
use vesta_engine::{Session, StoreError};
use vesta_telemetry::in_trace;
use vesta_xmpp::{Envelope, Flags, Jid};

use super::history::{Admission, Histories, History, MessageKey};
use super::registration::{Registration, Target};
use super::room_titles::RoomTitles;
use super::stored::{self, Registrations};
use super::summary::{Summary, is_groupchat, is_notifiable};
use super::{Config, badge, cancellation, third_party, traces};
use crate::xep0492_notification_settings::{self as settings, Level};

/// Bounds the parsing when a session with a long queue is detached.
const UNACKED_EXAMINED_MAX: usize = 128;

/// Watches an account's messages and sessions, and notifies its sleeping devices.
#[derive(Clone)]
pub(super) struct Notifier {
    pub(super) config: Arc<Config>,
    pub(super) room_titles: Arc<RoomTitles>,
}

/// The account's valid registrations. If the store fails, this logs the error and returns none.
async fn load_registrations(context: &mut Context<'_>) -> Registrations {
    stored::load_valid(context).await.unwrap_or_else(|error| {
        tracing::warn!(account = %context.account.jid, %error, "cannot load push registrations; check the database");
        Registrations::default()
    })
}

/// Whether the registration is enabled and its device has no active session that gets the messages for `to`, or for the
/// bare JID.
fn is_asleep(context: &Context<'_>, registration: &Registration, to: Option<&Jid>) -> bool {
    let is_active = |session: &Arc<Session>| {
        registration.belongs_to(session)
            && context.activity(session) == Activity::Active
            && (session.accepts_messages() || to == Some(&*session.jid))
    };
    registration.is_enabled() && !context.sessions().iter().any(is_active)
}

/// Whether the filters let a device have a stanza. A device with a session has that session's active privacy list.
fn device_may_receive(context: &Context<'_>, registration: &Registration, stanza: &Envelope) -> bool {
    match context.sessions().iter().find(|session| registration.belongs_to(session)) {
        Some(session) => context.session_may_receive(session, stanza),
        None => context.may_receive_by_default(stanza),
    }
}

/// Whether a registration takes this kind of message. An iPhone with two tokens gets calls on the VoIP token, and all
/// else on the other.
fn takes(registration: &Registration, summary: &Summary, all: &[Registration]) -> bool {
    let is_own_voip_token = |it: &Registration| {
        it.platform() == Some(Platform::ApnsVoip)
            && it.is_enabled()
            && it.is_same_installation(registration).unwrap_or(it.resource == registration.resource)
    };
    match (registration.platform(), summary.content.kind) {
        (Some(Platform::ApnsVoip), kind) => kind == Kind::Call,
        (Some(Platform::Apns), Kind::Call) => !all.iter().any(is_own_voip_token),
        // A message that deserves no alert, such as a reaction, goes only to devices that can be woken silently.
        _ => summary.is_alert || registration.native.as_ref().is_none_or(|native| native.is_silent),
    }
}

/// Whether the user's settings (XEP-0492) suppress the notification. If they cannot be read, nothing is muted.
async fn is_muted(context: &mut Context<'_>, registration: &Registration, summary: &Summary) -> bool {
    let outcome = async {
        Ok(match settings::load(context).await?.level(summary.from.bare_str(), registration.client_type()) {
            Level::Always => false,
            Level::Never => true,
            // Only the client can find a mention in an encrypted message.
            Level::OnMention if summary.is_encrypted || summary.content.kind == Kind::Call => false,
            // A private message from an occupant needs no mention.
            Level::OnMention if summary.is_from_occupant && summary.message.attribute("type") != Some("groupchat") => {
                false
            }
            Level::OnMention => !settings::is_mentioned(context, &summary.from.to_bare(), &summary.message).await?,
        })
    };
    outcome.await.unwrap_or_else(|error: StoreError| {
        tracing::warn!(account = %context.account.jid, %error, "cannot load notification settings; check the database");
        false
    })
}

/// The key by which a repeated message is recognized. `None` if the message has no id for that.
fn message_key(stanza: &Envelope, Content { sender, id, body, .. }: &Content) -> Option<MessageKey> {
    let stored_id = stanza.stored_id();
    let is_stored = stored_id > 0;
    if !is_groupchat(stanza) {
        return is_stored.then_some(MessageKey::Stored(stored_id));
    }
    if !is_stored && id.is_none() {
        return None;
    }
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    Some(MessageKey::Room(hasher.hash_one((stored_id, sender, id, body))))
}

/// The content for a native device, which shows a contact by the name in the user's roster.
async fn native_content(context: &mut Context<'_>, summary: &Summary) -> Content {
    let mut content = summary.content.clone();
    if !summary.is_from_occupant {
        // The callee answers a call proposal at the caller's full JID.
        if content.kind != Kind::Call {
            content.sender = Some(summary.from.bare_str().to_owned());
        }
        match context.contacts().await {
            Ok(contacts) => content.sender_name = contacts.name_of(&summary.from.to_bare()),
            Err(error) => tracing::warn!(%error, "cannot load a sender's name for a notification; check the database"),
        }
    }
    content
}

impl Notifier {
    /// Notifies the sleeping devices of a message, or only the device of `session`. `is_unacked` says that the message
    /// has been waiting in that session's queue.
    async fn notify(&self, context: &mut Context<'_>, stanza: &Envelope, session: Option<&Session>, is_unacked: bool) {
        let all = load_registrations(context).await;
        let is_selected = |it: &&Registration| {
            session.is_none_or(|session| it.belongs_to(session))
                && is_asleep(context, it, stanza.to.as_ref())
                && device_may_receive(context, it, stanza)
        };
        let mut selected = Vec::from_iter(all.iter().filter(is_selected));
        if selected.is_empty() {
            return;
        }
        let Some(summary) = Summary::new(context, stanza) else { return context.count_event("push", "dropped", 1) };
        selected.retain(|it| takes(it, &summary, &all));
        let key = message_key(stanza, &summary.content);
        let mut histories = Histories::take(context.account, &all);
        if let Some(retracted) = summary.retracted_key {
            cancellation::cancel_retracted(context, &self.config, &mut histories, retracted);
        }
        for registration in selected {
            let history = histories.of(&registration.target);
            let is_native = registration.native.is_some();
            // A native notification shows the message, so it is never repeated. A third-party one only wakes the
            // client, which needs that again when it loses its connection. But a user who has both joined a room and
            // subscribed to it gets each of its messages twice, and needs only one wake-up for the two copies.
            let is_sent_once = is_native || (is_groupchat(stanza) && !is_unacked);
            if is_sent_once && let Some(key) = key {
                let is_new = history.insert(key);
                if !is_new {
                    continue;
                }
            }
            if is_muted(context, registration, &summary).await {
                context.count_event("push", "muted", 1);
                continue;
            }
            history.missed_messages += u64::from(summary.is_alert);
            let content = if is_native {
                native_content(context, &summary).await
            } else {
                // The rate limit defers at most one notification per conversation. One wake-up is enough for a
                // third-party app server, so its notifications name no conversation.
                Content { conversation: None, retraction_keys: Default::default(), ..summary.content.clone() }
            };
            self.send_or_defer(context, registration, history, content).await;
        }
        histories.put_back(context.account);
    }

    /// Sends a notification now if the rate limit allows it, and otherwise at the end of the period.
    async fn send_or_defer(
        &self,
        context: &mut Context<'_>,
        registration: &Registration,
        history: &mut History,
        content: Content,
    ) {
        let Admission::Deferred(delay) = history.admit(&content, context.now()) else {
            return self.send(context, registration, history, content).await;
        };
        // Without a delay, an earlier notification has already started the timer for this period.
        if let Some(delay) = delay {
            let timer = Arc::new(PeriodEnd { notifier: self.clone(), target: registration.target.clone() });
            let is_scheduled = context.call_after(delay, timer).is_ok();
            if !is_scheduled {
                history.timer_failed();
                context.count_event("push", "dropped", 1);
                return;
            }
        }
        context.note_pushed();
        context.count_event("push", "deferred", 1);
    }

    /// Publishes a notification to a third-party app server, or passes it to the gateway with the current badge. A
    /// badge update is skipped if the number is unknown or unchanged.
    async fn send(
        &self,
        context: &mut Context<'_>,
        registration: &Registration,
        history: &mut History,
        mut content: Content,
    ) {
        let Some(native) = &registration.native else {
            return third_party::publish(context, &self.config, registration, &content);
        };
        let Some(gateway) = &self.config.gateway else { return context.count_event("push", "dropped", 1) };
        content.badge = Box::pin(badge::count(context, history.missed_messages)).await;
        match content.kind {
            Kind::Badge if content.badge.is_none() || content.badge == history.badge => return,
            Kind::Message if native.is_silent => content.kind = Kind::Background,
            _ => {}
        }
        if content.kind != Kind::Badge {
            context.note_pushed();
        }
        history.badge = content.badge;
        let account = context.account.jid.clone();
        let node = registration.target.node.clone().unwrap_or_default();
        let notification = Notification { account, node, device: native.address.clone(), content };
        let title = Box::pin(self.room_titles.get(context, notification.content.conversation.as_deref())).await;
        let trace = traces::of_message(context.account, notification.content.id.as_deref());
        let enqueue = async {
            match title {
                Some(title) => gateway.0.send_from_room(notification, title),
                None => gateway.0.send(notification),
            }
        };
        Box::pin(in_trace(trace, enqueue)).await;
        context.count_event("push", "queued", 1);
    }
}

#[async_trait]
impl Watcher for Notifier {
    async fn watches(&self, context: &mut Context<'_>) -> Result<bool, StoreError> {
        Ok(stored::load_valid(context).await?.iter().any(Registration::is_enabled))
    }

    async fn message(&self, context: &mut Context<'_>, stanza: &Envelope) {
        if is_notifiable(context, stanza) {
            traces::record(context.account, stanza);
            // A room sends a separate message to each resource of an occupant, so only the addressed resource is
            // notified.
            let is_for_occupant = is_groupchat(stanza) && !stanza.flags.has(Flags::FEED);
            let resource = if is_for_occupant { stanza.to.as_ref().and_then(Jid::resource) } else { None };
            let session = context.sessions().into_iter().find(|it| Some(it.jid.resource()) == resource);
            let is_unacked = false;
            self.notify(context, stanza, session.as_deref(), is_unacked).await;
        }
    }

    async fn client_unresponsive(&self, context: &mut Context<'_>, session: &Session) {
        let Some(all) = stored::cached(context) else { return };
        if let Some(registration) = all.iter().find(|it| it.belongs_to(session)) {
            for stanza in unacked_to_notify(context, session, registration).await {
                let is_unacked = true;
                self.notify(context, &stanza, Some(session), is_unacked).await;
            }
        }
    }
}

/// Records that the session's device has become active.
fn record_return(context: &mut Context<'_>, session: &Session) {
    let Some(all) = stored::cached(context) else { return };
    let mut histories = Histories::take(context.account, &all);
    for registration in all.iter().filter(|it| it.belongs_to(session)) {
        histories.of(&registration.target).device_returned();
    }
    histories.put_back(context.account);
}

#[async_trait]
impl Hook<SessionAvailable> for Notifier {
    fn applies(&self, event: &SessionAvailable) -> bool {
        event.is_initial()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        record_return(context, &event.session);
        Flow::Continue
    }
}

#[async_trait]
impl Hook<SessionActivity> for Notifier {
    fn applies(&self, event: &SessionActivity) -> bool {
        self.config.gateway.is_some() || matches!(event.activity, Activity::Detached | Activity::Inactive)
    }

    async fn on(&self, context: &mut Context<'_>, SessionActivity { session, activity }: &mut SessionActivity) -> Flow {
        let Some(all) = stored::cached(context) else { return Flow::Continue };
        match activity {
            Activity::Active | Activity::Resumed => record_return(context, session),
            // Some clients register only once, and not in each session. So a session gets its right to hibernate here
            // too.
            Activity::Detached | Activity::Inactive => stored::allow_hibernation(context, session, &all).await,
        }
        if *activity == Activity::Detached {
            self.client_unresponsive(context, session).await;
        }
        Flow::Continue
    }
}

/// The last unacked message of each kind (alert, call, other) that is not muted, oldest first. A third-party app server
/// needs only one.
async fn unacked_to_notify(
    context: &mut Context<'_>,
    session: &Session,
    registration: &Registration,
) -> Vec<Arc<Envelope>> {
    let mut kinds_found = Vec::new();
    let mut found = Vec::new();
    let unacked = context.unacked_stanzas(session).into_iter().rev().filter(|it| is_notifiable(context, it));
    let unacked = Vec::from_iter(unacked.take(UNACKED_EXAMINED_MAX));
    for stanza in unacked {
        let Some(summary) = Summary::new(context, &stanza) else { continue };
        let kind = (summary.content.kind, summary.is_alert);
        if !kinds_found.contains(&kind) && !is_muted(context, registration, &summary).await {
            kinds_found.push(kind);
            found.insert(0, stanza);
            let is_third_party = registration.native.is_none();
            if is_third_party {
                break;
            }
        }
    }
    found
}

/// Handles [`badge::CHANGE_SIGNAL`].
#[async_trait]
impl Hook<Signal> for Notifier {
    async fn on(&self, context: &mut Context<'_>, _: &mut Signal) -> Flow {
        let all = load_registrations(context).await;
        let mut histories = Histories::take(context.account, &all);
        for registration in all.iter() {
            if badge::takes_updates(registration) && is_asleep(context, registration, None) {
                let content = Content { kind: Kind::Badge, ..Content::default() };
                self.send_or_defer(context, registration, histories.of(&registration.target), content).await;
            }
        }
        histories.put_back(context.account);
        Flow::Continue
    }
}

/// Ends a rate-limit period, and sends the deferred notifications with the current badge.
struct PeriodEnd {
    notifier: Notifier,
    target: Target,
}

#[async_trait]
impl Hook<Timer> for PeriodEnd {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        let all = load_registrations(context).await;
        let mut histories = Histories::take(context.account, &all);
        let history = histories.of(&self.target);
        let deferred = history.end_period(context.now());
        if let Some(registration) = all.iter().find(|it| it.target == self.target && is_asleep(context, it, None)) {
            for content in deferred {
                self.notifier.send(context, registration, history, content).await;
            }
        }
        histories.put_back(context.account);
        Flow::Continue
    }
}
