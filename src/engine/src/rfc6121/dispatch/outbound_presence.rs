//! Dispatches a client's presence stanza to the matching rule of RFC 6121 §3 and §4.

use std::sync::Arc;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{PresenceType, StanzaError, StanzaType};

use super::{directed, route_outbound};
use crate::api::hooks::{Context, Flow, OutboundPresence, OutboundSubscription};
use crate::data::session::Session;
use crate::rfc6121::presence::broadcast;
use crate::rfc6121::roster::subscribing;
use crate::rfc6121::routing::bounce;
use crate::rfc6121::routing::contact::Admitted;

/// The maximum size of a presence. Every router of the shard and every joined room keeps a copy for as long as it is
/// current.
const PRESENCE_BYTES_MAX: usize = 16 * 1024;

/// Handles a presence stanza from a session's client.
pub(super) async fn handle(context: &mut Context<'_>, session: &Arc<Session>, admitted: Admitted) {
    let mut stanza = admitted.into_stanza();
    let StanzaType::Presence(kind) = stanza.kind else { return };
    let hook_point = &context.hooks.outbound_presence;
    if kind == PresenceType::Available && !hook_point.is_empty() {
        let mut event = OutboundPresence { stanza };
        match hook_point.run(context, &mut event).await {
            Flow::Continue => stanza = event.stanza,
            Flow::Handled => return,
            Flow::Reject(error) => return bounce(context, &event.stanza, &error),
        }
    }
    if kind == PresenceType::Subscribe {
        let hook_point = &context.hooks.outbound_subscription;
        match hook_point.run(context, &mut OutboundSubscription { stanza: stanza.clone() }).await {
            Flow::Continue => {}
            Flow::Handled => return,
            Flow::Reject(error) => return bounce(context, &stanza, &error),
        }
    }
    let outcome = match (kind, &stanza.to) {
        (PresenceType::Available | PresenceType::Unavailable, _) if stanza.content_size() > PRESENCE_BYTES_MAX => {
            Err(StanzaError::new(Condition::PolicyViolation).with_text("The presence is larger than 16 KiB."))
        }
        (PresenceType::Available, None) => broadcast::handle_available(context, session, stanza.clone()).await,
        (PresenceType::Unavailable, None) => broadcast::handle_unavailable(context, session, stanza.clone()).await,
        (PresenceType::Available, Some(to)) => directed::send_available(context, session, to, &stanza).await,
        (PresenceType::Unavailable, Some(to)) => directed::send_unavailable(context, session, to, &stanza).await,
        (PresenceType::Probe | PresenceType::Error, Some(_)) => {
            route_outbound(context, stanza).await;
            return;
        }
        (
            PresenceType::Subscribe | PresenceType::Subscribed | PresenceType::Unsubscribe | PresenceType::Unsubscribed,
            Some(to),
        ) => subscribing::handle_outbound(context, to, &stanza).await,
        // An account is implicitly subscribed to itself (§4.2.2), so the stanza needs no action or reply.
        (_, None) => Ok(()),
    };
    if let Err(error) = outcome {
        bounce(context, &stanza, &error);
    }
}
