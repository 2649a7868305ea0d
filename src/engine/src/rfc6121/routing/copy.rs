//! The last routing stage: notifies modules of sent and delivered messages, so that they can copy them to other
//! sessions.

use std::sync::Arc;

use vesta_xmpp::Envelope;

use crate::api::hooks::{Context, MessageDelivered, MessageSent};
use crate::data::extension::{EventKind, body_of, format_optional_jid};
use crate::data::ports::Sessions;
use crate::data::session::Session;

/// Notifies the modules that a message from the account has been routed, and stored if that was required.
pub(crate) async fn notify_sent(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let hook_point = &context.hooks.message_sent;
    if !hook_point.is_empty() {
        hook_point.run(context, &mut MessageSent { stanza }).await;
    }
}

/// Whether the account has sessions other than the stanza's sender.
pub(crate) fn has_other_sessions(context: &Context<'_>, stanza: &Envelope) -> bool {
    let is_other = |session: &Session| stanza.from.as_ref().is_none_or(|from| from.as_str() != session.jid.as_str());
    context.sessions().iter().any(|session| is_other(session))
}

/// Notifies the modules that a message was delivered to `targets`, or that they will get it from offline storage.
pub(super) async fn notify_delivered(context: &mut Context<'_>, stanza: Arc<Envelope>, targets: Sessions) {
    let hook_point = &context.hooks.message_delivered;
    if !hook_point.is_empty() {
        hook_point.run(context, &mut MessageDelivered { stanza, targets }).await;
    }
}

/// Notifies the modules that a message was stored offline. Sessions with a negative priority will not get it, but may
/// want a copy (XEP-0280 §7).
pub(super) async fn notify_stored_offline(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    context.emit(EventKind::OfflineMessage, || {
        let body = body_of(&stanza).unwrap_or_default();
        vec![
            ("account", context.account.jid.to_string()),
            ("sender", format_optional_jid(&stanza.from)),
            ("body", body),
        ]
    });
    notify_watchers(context, &stanza).await;
    let (negative_priority_sessions, targets): (Sessions, Sessions) =
        context.sessions().into_iter().partition(|session| session.declines_messages());
    if !negative_priority_sessions.is_empty() {
        notify_delivered(context, stanza, targets).await;
    }
}

/// Passes a message that was delivered or stored offline to the modules that watch the account.
pub(crate) async fn notify_watchers(context: &mut Context<'_>, stanza: &Envelope) {
    if context.account.has_message_watcher {
        for watcher in &context.hooks.watchers {
            watcher.message(context, stanza).await;
        }
    }
}
