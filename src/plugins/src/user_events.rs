//! Reports to webhooks that a user has gone offline, has come back or has read a message.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::Session;
use vesta_engine::extension::MessageEventKind::{self, Read, UserOffline, UserResumed};
use vesta_engine::hooks::{
    Activity, Context, Flow, Hook, Hooks, Order, OutboundMessage, SessionActivity, SessionEnded,
};
use vesta_engine::submission::is_submitted;
use vesta_xmpp::{Flags, ns};

/// The hook that emits the events.
struct Reporter;

/// Registers only the hooks that the `subscribed` events need.
pub(crate) fn register(hooks: &mut Hooks, subscribed: &[MessageEventKind]) {
    if subscribed.contains(&UserOffline) || subscribed.contains(&UserResumed) {
        hooks.session_ended(Order::Copies, Arc::new(Reporter));
        hooks.session_activity(Order::Copies, Arc::new(Reporter));
    }
    if subscribed.contains(&Read) {
        hooks.outbound_message(Order::Copies, Arc::new(Reporter));
    }
}

/// Reports a session's change, unless the user has another connection.
fn report(context: &Context<'_>, kind: MessageEventKind, session: &Session) -> Flow {
    let sessions = context.sessions();
    let has_other_connection =
        sessions.iter().any(|other| other.key != session.key && context.activity(other) != Activity::Detached);
    if has_other_connection {
        return Flow::Continue;
    }
    let presence = if sessions.is_empty() { "offline" } else { "detached" };
    let is_offline_event = kind == UserOffline;
    context.emit_chat_event(kind, || {
        let mut fields = vec![("account", context.account.jid.to_string()), ("session", session.jid.to_string())];
        if is_offline_event {
            fields.push(("presence", presence.into()));
        }
        fields
    });
    Flow::Continue
}

#[async_trait]
impl Hook<SessionEnded> for Reporter {
    async fn on(&self, context: &mut Context<'_>, event: &mut SessionEnded) -> Flow {
        report(context, UserOffline, &event.session)
    }
}

#[async_trait]
impl Hook<SessionActivity> for Reporter {
    fn applies(&self, event: &SessionActivity) -> bool {
        matches!(event.activity, Activity::Detached | Activity::Resumed)
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut SessionActivity) -> Flow {
        let kind = if event.activity == Activity::Detached { UserOffline } else { UserResumed };
        report(context, kind, &event.session)
    }
}

#[async_trait]
impl Hook<OutboundMessage> for Reporter {
    fn applies(&self, event: &OutboundMessage) -> bool {
        event.stanza.flags.has(Flags::MARKER) && !event.stanza.kind.is_error()
    }

    async fn on(&self, context: &mut Context<'_>, OutboundMessage { stanza, .. }: &mut OutboundMessage) -> Flow {
        if let (Ok(message), Some(to)) = (stanza.to_element(), &stanza.to)
            && let Some(id) = message.child(ns::MARKERS, "displayed").and_then(|it| it.attribute("id"))
        {
            let source = if is_submitted(context.routes, stanza) { "api" } else { "xmpp" };
            context.emit_read(to, Some(id), source);
        }
        Flow::Continue
    }
}
