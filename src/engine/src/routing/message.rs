//! Messages (RFC 6121 §5, §8.5).
//!
//! The common case, a message between two users who are online, asks the store nothing but to take the entries of their logs, and
//! reads no content. What is stored is delivered when it is durable: [`super::logging`].

use std::sync::Arc;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaError, StanzaType};

use super::logging::waiting::{self, is_archived};
use super::rules::{self, Situation, Verdict};
use super::{Destination, bounce, deliver, destination, forward, logging, reply, situation};
use crate::Session;
use crate::hooks::{
    Context, Flow, InboundMessage, MessageDelivered, MessageSent, OutboundMessage, UndeliverableMessage,
};
use crate::log::LogId;
use crate::ports::Sessions;

/// A message from a client. Without `to` it is for the sender's own account (RFC 6120 §10.3.1).
pub(super) async fn outbound(context: &mut Context<'_>, mut stanza: Arc<Envelope>) {
    if stanza.to.is_none() {
        Arc::make_mut(&mut stanza).to = Some(context.account.jid.clone().into());
    }
    let mut archived = false;
    let point = &context.hooks.outbound_message;
    if !point.is_empty() {
        let mut event = OutboundMessage { stanza, archived };
        match point.run(context, &mut event).await {
            Flow::Continue => (stanza, archived) = (event.stanza, event.archived),
            Flow::Handled => return,
            Flow::Reject(error) => return bounce(context, &event.stanza, &error),
        }
    }
    match destination(context, stanza.to.as_ref()) {
        // To the account itself one entry is enough: the message comes in here as well.
        Destination::OwnAccount => forward(context, stanza).await,
        Destination::Server => Box::pin(refuse(context, stanza, Condition::ServiceUnavailable)).await,
        Destination::Nowhere => Box::pin(refuse(context, stanza, Condition::RemoteServerNotFound)).await,
        Destination::Elsewhere => {
            if logging::sent(context, &stanza, archived).await {
                context.ports.route(stanza);
            }
        }
    }
}

/// Bounces a client's message that has no recipient. The account's other sessions learn of the message and of the error, as they do
/// when the error comes from elsewhere.
async fn refuse(context: &mut Context<'_>, stanza: Arc<Envelope>, condition: Condition) {
    let Some(error) = stanza.error(&condition.into()) else { return };
    sent(context, stanza).await;
    reply(context, error.clone());
    let (point, targets) = (&context.hooks.message_delivered, context.session.cloned().into_iter().collect());
    point.run(context, &mut MessageDelivered { stanza: Arc::new(error), targets }).await;
}

/// A message of the account has been routed, and is durable if it had to be.
pub(super) async fn sent(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let point = &context.hooks.message_sent;
    if !point.is_empty() {
        point.run(context, &mut MessageSent { stanza }).await;
    }
}

/// A message for the account, after the table has spoken.
pub(super) async fn inbound(context: &mut Context<'_>, stanza: Arc<Envelope>, verdict: Verdict, targets: Sessions) {
    if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        // Its room keeps it, and sees to the order.
        return match verdict {
            Verdict::ToResource => deliver(context, &targets, stanza),
            _ => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        };
    }
    if stanza.logged > 0 || stanza.flags.has(Flags::COPY) {
        // An earlier leader's, who had it in a session's outbox. What somebody waits for may have come again by another way.
        let may_come_twice = context.ports.ingress().is_some();
        if !(may_come_twice && logging::is_seen_to(context, &stanza).await) {
            return_to_account(context, stanza).await;
        }
        return;
    }
    let (verdict, targets) = resolve(context, &stanza, verdict, targets);
    match verdict {
        Verdict::ToResource | Verdict::ToTakers => accept(context, stanza, Reach::of(&targets)).await,
        Verdict::Keep => match context.account.exists(context.ports).await {
            Ok(true) => accept(context, stanza, Reach::Nobody).await,
            Ok(false) => no_account(context, stanza).await,
            Err(error) => bounce(context, &stanza, &error.into()),
        },
        Verdict::Bounce => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        _ => {}
    }
}

/// Whom a message reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    /// Nobody.
    Nobody,
    /// A resource that is connected and has not said whether it takes messages of the account: it may be handed what waits yet.
    Connected,
    /// One that takes none, and is handed nothing of what waits as long as that is so.
    Aside,
    /// Those who take the account's messages: they have been handed what waited.
    Takers,
}

impl Reach {
    fn of(targets: &Sessions) -> Self {
        let all = |is_so: fn(&Session) -> bool| targets.iter().all(|session| is_so(session));
        match targets.is_empty() {
            true => Reach::Nobody,
            _ if all(Session::takes_messages) => Reach::Takers,
            _ if all(|session| session.available.is_some()) => Reach::Aside,
            _ => Reach::Connected,
        }
    }
}

/// `reach`: whom the message reaches now; whoever takes it when it is durable gets it.
async fn accept(context: &mut Context<'_>, mut stanza: Arc<Envelope>, reach: Reach) {
    let mut archived = false;
    let point = &context.hooks.inbound_message;
    if !point.is_empty() {
        let mut event = InboundMessage { stanza, archived };
        match point.run(context, &mut event).await {
            Flow::Continue => (stanza, archived) = (event.stanza, event.archived),
            Flow::Handled => return,
            Flow::Reject(error) => return bounce(context, &event.stanza, &error),
        }
    }
    if let Err(error) = logging::received(context, stanza.clone(), archived, reach).await {
        bounce(context, &stanza, &error);
    }
}

/// A message that needs no entry, or has one: to whoever takes it now. Where nobody does nothing has happened; the verdict says what
/// is to be done then.
pub(super) async fn hand_out(context: &mut Context<'_>, stanza: &Arc<Envelope>) -> Verdict {
    let (verdict, targets) = takers(context, stanza);
    if !targets.is_empty() {
        deliver(context, &targets, stanza.clone());
        let point = &context.hooks.message_delivered;
        if !point.is_empty() {
            point.run(context, &mut MessageDelivered { stanza: stanza.clone(), targets }).await;
        }
    }
    verdict
}

/// A message that a session has not taken: the table again. What was not for that session alone has gone to every taker of that time, so that
/// another one has it.
pub(super) async fn undelivered(context: &mut Context<'_>, stanza: Arc<Envelope>, is_only: bool) {
    if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        return; // Who enters the room again finds it there.
    }
    let went_to_all = !is_only && takers(context, &stanza).0 == Verdict::ToTakers;
    if !went_to_all {
        return_to_account(context, stanza).await;
    }
}

/// Whom a message reaches that was accepted.
pub(super) fn reach(context: &Context<'_>, stanza: &Envelope) -> Reach {
    Reach::of(&takers(context, stanza).1)
}

/// A message that was accepted before, and came to nobody: to whoever takes it now. Nobody else hears of it again.
async fn return_to_account(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let (verdict, targets) = takers(context, &stanza);
    if stanza.flags.has(Flags::COPY) && verdict != Verdict::ToResource {
        return; // It was for a session that has gone.
    }
    let reach = Reach::of(&targets);
    let must_wait = waiting::would_overtake(context, &stanza, reach).await.unwrap_or(true);
    match verdict {
        Verdict::ToResource | Verdict::ToTakers if !must_wait => {
            deliver(context, &targets, with_its_time(context, stanza));
        }
        _ if stanza.flags.has(Flags::COPY) => {}
        Verdict::ToResource | Verdict::ToTakers | Verdict::Keep if stanza.logged > 0 => {
            waiting::again(context, &stanza).await;
        }
        Verdict::ToResource | Verdict::ToTakers | Verdict::Keep => waiting::keep(context, &stanza, true).await,
        Verdict::Bounce => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        _ => {}
    }
}

/// XEP-0198 §4: it comes late.
fn with_its_time(context: &Context<'_>, mut stanza: Arc<Envelope>) -> Arc<Envelope> {
    if stanza.logged > 0 && !stanza.flags.has(Flags::COPY) {
        let came = LogId(stanza.logged);
        came.stamp(Arc::make_mut(&mut stanza), &context.account.jid, None);
    }
    stanza
}

/// Who takes a message that was accepted. One for a resource that is gone by now is not sent back because of its type. Those who take it and
/// have it already are left out.
pub(super) fn takers(context: &Context<'_>, stanza: &Envelope) -> (Verdict, Sessions) {
    let (situation, targets) = situation(stanza, &context.sessions());
    let accepted = stanza.kind == StanzaType::Message(MessageType::Normal) && situation == Situation::NoMatch;
    let verdict = if accepted { Verdict::AsBare } else { rules::verdict(stanza.kind, situation) };
    let (verdict, mut targets) = resolve(context, stanza, verdict, targets);
    if targets.iter().any(|session| has_read(session, stanza)) && is_archived(context, stanza) {
        targets.retain(|session| !has_read(session, stanza));
    }
    (verdict, targets)
}

/// Whether a session's client has found a message in the archive, if that has it: there it is in its order (P3), and here it would be late.
fn has_read(session: &Session, stanza: &Envelope) -> bool {
    let was_there = |newest| LogId(stanza.logged) <= newest;
    stanza.logged > 0 && session.reads_archive.is_some_and(was_there)
}

/// Follows [`Verdict::AsBare`]: the verdict for the bare JID, and its takers. There are none but for the two verdicts that name them.
fn resolve(context: &Context<'_>, stanza: &Envelope, verdict: Verdict, targets: Sessions) -> (Verdict, Sessions) {
    match verdict {
        Verdict::ToResource | Verdict::ToTakers => (verdict, targets),
        Verdict::AsBare => {
            let takers: Sessions = context.sessions().into_iter().filter(|session| session.takes_messages()).collect();
            let situation = if takers.is_empty() { Situation::NoTakers } else { Situation::Takers };
            (rules::verdict(stanza.kind, situation), takers)
        }
        _ => (verdict, Sessions::new()),
    }
}

/// What becomes of a message that nobody takes (RFC 6121 §8.5.2.2.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It waits in the log.
    Waits,
    /// A module has dealt with it.
    Dropped,
    /// Nobody has anything to do with it.
    Unwanted,
    /// It is refused, and must be kept in no other way.
    Refused(StanzaError),
}

/// Asks the modules about a message that nobody takes.
pub(super) async fn fate(context: &mut Context<'_>, stanza: &Arc<Envelope>, account_exists: bool) -> Fate {
    // The unacked messages of a removed account's sessions come here too.
    let account_exists = account_exists && !context.account.is_known_missing();
    let mut event = UndeliverableMessage { stanza: stanza.clone(), account_exists, waits: false };
    let point = &context.hooks.undeliverable_message;
    match point.run(context, &mut event).await {
        Flow::Continue if event.waits => Fate::Waits,
        Flow::Continue => Fate::Unwanted,
        Flow::Handled => Fate::Dropped,
        Flow::Reject(error) => Fate::Refused(error),
    }
}

/// T14: as if the account were there and offline.
async fn no_account(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    match fate(context, &stanza, false).await {
        Fate::Waits | Fate::Dropped => {}
        Fate::Unwanted => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        Fate::Refused(error) => bounce(context, &stanza, &error),
    }
}
