//! Dispatches a stanza to the logic for its kind, following RFC 6121 §8 and RFC 6120 §10.
//!
//! A stanza passes through the engine twice: [`outbound`] in its sender's account, and [`inbound`] in its recipient's. It is routed in
//! between, unless it is addressed to the sender's own account or server. [`continue_after_write`] resumes processing after a store write.
//!
//! | file | subject |
//! |---|---|
//! | `outbound_presence` | selects the rule for a presence stanza from a client |
//! | `directed` | presence with `to` (§4.6) |

mod directed;
mod outbound_presence;

use std::sync::Arc;

use super::presence;
use super::roster::subscribing;
use super::routing::decide::situation;
use super::routing::deliver::with_stanza_id;
use super::routing::rules::{Situation, Verdict};
use super::routing::{
    Destination, bounce, copy, deliver, destination, entity, filter, iq, message, offline, rules, size, store,
};
use crate::api::hooks::{Context, Direction, Scope, receive_signal};
use crate::api::service::Service;
use crate::api::timers;
use crate::data::session::Session;
use crate::data::store::StoreError;
use crate::data::writes::{Step, Wait};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, IqType, Jid, StanzaType};

/// Dispatches a stanza from a session's client.
pub(crate) async fn outbound(context: &mut Context<'_>, session: &Arc<Session>, stanza: Arc<Envelope>) {
    if !filter::passes(context, Direction::Outbound, &stanza).await {
        return;
    }
    match stanza.kind {
        StanzaType::Message(_) => message::outbound(context, stanza).await,
        StanzaType::Presence(_) => outbound_presence::handle(context, session, stanza).await,
        StanzaType::Iq(_) => forward(context, stanza).await,
    }
}

impl Context<'_> {
    /// Sends a message as if one of the account's clients had: it is filtered, archived and copied to the sessions.
    pub async fn send_as_owner(&mut self, message: Envelope) {
        let message = Arc::new(message);
        if filter::passes(self, Direction::Outbound, &message).await {
            message::outbound(self, message).await;
        }
    }
}

/// Routes a stanza from the account.
pub(crate) async fn forward(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    match destination(context, stanza.to.as_ref()) {
        // Boxed, because this case is rare and would otherwise enlarge the future of every event.
        Destination::OwnAccount => Box::pin(to_account(context, stanza)).await,
        Destination::Server => to_server(context, &stanza).await,
        Destination::Elsewhere => context.ports.relay(stanza),
        Destination::Nowhere => bounce(context, &stanza, &Condition::RemoteServerNotFound.into()),
    }
}

/// Dispatches a stanza that is addressed to the account, or to a virtual host itself.
pub(crate) async fn inbound(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let Some(stanza) = size::checked(context, stanza) else { return };
    if context.account.jid.local().is_none() {
        to_server(context, &stanza).await;
    } else if filter::passes(context, Direction::Inbound, &stanza).await {
        to_account(context, stanza).await;
    }
}

/// Handles a stanza for the account. The stanza is queued behind its sender's messages that are still being stored (P3).
async fn to_account(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    match stanza.kind {
        StanzaType::Message(_) => message::inbound(context, stanza).await,
        StanzaType::Iq(IqType::Result) if receive_signal(context, &stanza).await => {}
        _ if is_intercepted(context, &stanza).await => {}
        _ if context.account.timers.awaits(&stanza) => Box::pin(timers::respond(context, stanza)).await,
        _ if store::must_wait(context, &stanza) => store::queue_behind(context, stanza),
        _ => at_account(context, stanza).await,
    }
}

async fn is_intercepted(context: &mut Context<'_>, stanza: &Envelope) -> bool {
    for interceptor in &context.hooks.interceptors {
        if interceptor.applies(context, stanza) && interceptor.take(context, stanza).await {
            return true;
        }
    }
    false
}

/// Dispatches a stanza addressed to the account (RFC 6121 §8.5).
async fn at_account(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let sessions = context.sessions();
    let (situation, targets) = situation(&stanza, &sessions);
    match rules::verdict(stanza.kind, situation) {
        Verdict::ToResource | Verdict::ToTakers => {
            directed::notice_error(context, &stanza, &targets).await;
            deliver(context, &targets, stanza);
        }
        Verdict::Answer => iq::answer(context, &stanza, scope(context, &stanza)).await,
        Verdict::Subscription => Box::pin(subscribing::inbound(context, &stanza)).await,
        Verdict::Probe => presence::probe(context, &stanza, &sessions).await,
        Verdict::Bounce => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        Verdict::Keep | Verdict::AsBare | Verdict::Ignore => {}
    }
}

/// Continues processing a stanza after its store write has completed or failed.
pub(crate) async fn written(context: &mut Context<'_>, step: Step, outcome: Result<(), StoreError>, wait: Wait) {
    if outcome.is_err() && wait == Wait::Yes {
        context.account.log.count_waiting(false);
    }
    match (step, outcome) {
        // A message that an ended session left unacked was already copied to other sessions on its first delivery.
        (Step::Received { stanza, is_returned: true, .. }, Ok(())) if wait != Wait::No => {
            copy::watch(context, &stanza).await
        }
        (Step::Received { stanza, entry, .. }, Ok(())) => {
            message::stored(context, stanza, entry, wait != Wait::No).await
        }
        (Step::Sent { stanza, .. }, Ok(())) if !copy::has_others(context, &stanza) => {}
        (Step::Sent { stanza, entry }, Ok(())) => {
            let stanza = with_stanza_id(context, stanza, entry);
            copy::sent(context, stanza).await;
        }
        (Step::Received { stanza, entry, .. } | Step::Sent { stanza, entry }, Err(error)) => {
            store::refused(context, &stanza, entry, error)
        }
        (Step::SentBehind { stanza }, _) => copy::sent(context, stanza).await,
        // Results and errors are delivered out of order instead of refused, because they cannot be bounced.
        (Step::Behind { stanza }, Err(error))
            if stanza.kind.may_be_answered() && store::must_wait(context, &stanza) =>
        {
            store::refuse_unqueued(context, &stanza, error);
        }
        (Step::Behind { stanza }, _) => match stanza.kind {
            StanzaType::Message(_) => message::deliver_behind(context, stanza).await,
            // Boxed, as in `forward`.
            _ => Box::pin(at_account(context, stanza)).await,
        },
        (Step::Again { stanza, marks }, outcome) => store::duplicate_resolved(context, &stanza, marks, outcome.is_ok()),
        (Step::Waits { stanza }, Ok(())) => copy::watch(context, &stanza).await,
        (Step::Waits { stanza }, Err(error)) => offline::return_failed(context, &stanza, error),
        // The next leader gets the stanza again.
        (Step::Say { .. } | Step::Posted { .. }, Err(StoreError::Fenced)) => {}
        (Step::Say { outgoing, .. }, _) => entity::say(context, &outgoing),
        (Step::Posted { outgoing, .. }, Ok(())) => entity::say(context, &[outgoing]),
        (Step::Posted { asked, entry, .. }, Err(error)) => entity::post_failed(context, &asked, entry, error),
    }
}

/// Dispatches a stanza that is addressed to a service or to one of its entities.
pub(crate) async fn to_service(context: &mut Context<'_>, service: &dyn Service, stanza: Arc<Envelope>) {
    let is_handled = match stanza.kind {
        StanzaType::Iq(IqType::Result) => receive_signal(context, &stanza).await,
        StanzaType::Iq(IqType::Get | IqType::Set) => iq::answer_for_service(context, &stanza).await,
        _ => false,
    };
    if !is_handled {
        service.inbound(context, stanza).await;
    }
}

/// Handles a stanza that is addressed to a virtual host itself (RFC 6121 §8.4). Presence is ignored.
async fn to_server(context: &mut Context<'_>, stanza: &Envelope) {
    let bare = stanza.to.as_ref().is_none_or(Jid::is_domain);
    match stanza.kind {
        _ if is_intercepted(context, stanza).await => {}
        StanzaType::Presence(_) => {}
        StanzaType::Iq(_) if bare && stanza.kind.may_be_answered() => iq::answer(context, stanza, Scope::Server).await,
        StanzaType::Iq(_) | StanzaType::Message(_) => {
            bounce(context, stanza, &Condition::ServiceUnavailable.into());
        }
    }
}

/// Reroutes or bounces a stanza whose session ended without receiving it.
pub(crate) async fn undelivered(context: &mut Context<'_>, stanza: Arc<Envelope>, is_only: bool) {
    if stanza.from.is_none() {
        return; // A push: the next session reads the state itself.
    }
    match stanza.kind {
        StanzaType::Message(_) => message::undelivered(context, stanza, is_only).await,
        StanzaType::Iq(_) => match situation(&stanza, &context.sessions()) {
            (Situation::Match, targets) => deliver(context, &targets, stanza),
            _ => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        },
        // The next session probes for presence.
        StanzaType::Presence(_) => {}
    }
}

fn scope(context: &Context<'_>, stanza: &Envelope) -> Scope {
    match &stanza.from {
        Some(from) if from.bare_str() == context.account.jid.as_str() => Scope::OwnAccount,
        _ => Scope::OtherAccount,
    }
}
