//! Takes a message through the routing stages, which the [parent module](super) lists.

use std::sync::Arc;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaError, StanzaType};

use super::decide::{Destination, Fate, Reach, destination, fate, resolve, situation, takers};
use super::deliver::{bounce, deliver, reply, to_takers, with_stanza_id};
use super::keys::{origin, shared_key};
use super::rules::Verdict;
use super::store::{
    New, append, is_behind_unplaced, is_duplicate, messages, must_wait, queue_behind, redeliver, with_origin,
};
use super::{copy, offline, rules, store};
use crate::api::hooks::{Context, Flow, InboundMessage, OutboundMessage};
use crate::data::log::LogId;
use crate::data::recent::Marks;
use crate::data::writes::{Entry, Step, Way};

/// Routes a message from a client. A message without `to` is for the sender's own account (RFC 6120 §10.3.1).
pub(crate) async fn outbound(context: &mut Context<'_>, mut stanza: Arc<Envelope>) {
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
    if let Err(error) = context.limits().check_message(&stanza) {
        return bounce(context, &stanza, &error);
    }
    match destination(context, stanza.to.as_ref()) {
        // A message to the account itself is stored once, as an inbound message.
        Destination::OwnAccount => Box::pin(inbound(context, stanza)).await,
        Destination::Server => Box::pin(refuse(context, stanza, Condition::ServiceUnavailable)).await,
        Destination::Nowhere => Box::pin(refuse(context, stanza, Condition::RemoteServerNotFound)).await,
        Destination::Elsewhere => {
            if store::sent(context, &stanza, archived).await {
                context.ports.relay(stanza);
            }
        }
    }
}

/// Bounces a client's message that has no recipient. The account's other sessions learn of the message and of the error, as they do
/// when the error comes from elsewhere.
async fn refuse(context: &mut Context<'_>, stanza: Arc<Envelope>, condition: Condition) {
    let Some(error) = stanza.error(&condition.into()) else { return };
    copy::sent(context, stanza).await;
    reply(context, error.clone());
    copy::delivered(context, Arc::new(error), context.session.cloned().into_iter().collect()).await;
}

/// Routes a message that is addressed to the account, following RFC 6121 §8.
pub(crate) async fn inbound(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let (situation, targets) = situation(&stanza, &context.sessions());
    let verdict = rules::verdict(stanza.kind, situation);
    if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        // The room has already stored and ordered a groupchat message.
        return match verdict {
            Verdict::ToResource => {
                deliver(context, &targets, stanza.clone());
                copy::watch(context, &stanza).await;
            }
            _ => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        };
    }
    if stanza.logged > 0 || stanza.flags.has(Flags::COPY) {
        // The message comes from an earlier leader's outbox. Its sender may also have retransmitted it.
        let may_come_twice = context.ports.ingress().is_some();
        if !(may_come_twice && store::is_handled(context, &stanza).await) {
            offline::return_to_account(context, stanza).await;
        }
        return;
    }
    let reach = match resolve(context, &stanza, verdict, targets) {
        (Verdict::ToResource | Verdict::ToTakers, targets) => Reach::of(&targets),
        (Verdict::Keep, _) => match context.account.exists(context.ports).await {
            Ok(true) => Reach::Nobody,
            Ok(false) => return no_account(context, stanza).await,
            Err(error) => return bounce(context, &stanza, &error.into()),
        },
        (Verdict::Bounce, _) => return bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        _ => return,
    };
    let mut event = InboundMessage { stanza, archived: false };
    let point = &context.hooks.inbound_message;
    let outcome = match point.run(context, &mut event).await {
        Flow::Continue => store_or_deliver(context, event.stanza.clone(), event.archived, reach).await,
        Flow::Handled => Ok(()),
        Flow::Reject(error) => Err(error),
    };
    if let Err(error) = outcome {
        bounce(context, &event.stanza, &error);
    }
}

/// Stores an accepted message if it is archived or offline, and otherwise delivers it. [`deliver_after_write`] continues after the write.
///
/// # Errors
/// The error for the sender. Nothing has been stored or delivered.
async fn store_or_deliver(
    context: &mut Context<'_>,
    stanza: Arc<Envelope>,
    archived: bool,
    reach: Reach,
) -> Result<(), StanzaError> {
    context.limits().check_message(&stanza)?;
    let mut marks = Marks { ingress: None, origin: origin(context, &stanza) };
    if archived || reach != Reach::Takers || offline::has_waited(context).await? {
        context.account.load_log(context.ports).await?;
        marks.ingress = context.ports.ingress();
    }
    if is_duplicate(context, &stanza, marks, archived) {
        return Ok(());
    }
    if archived && let Some(shared) = shared_key(context, &stanza) {
        if let Some(first) = messages(context).find(Marks { ingress: Some(shared), origin: None }) {
            // The copy for another device has already been stored.
            messages(context).insert(first, marks);
            let step = |stanza, entry| Step::Received { stanza, entry, is_returned: false };
            redeliver(context, &stanza, Way::In, first, step);
            return Ok(());
        }
        // A room's stanzas have no ingress id. In its place the entry stores the shared key for the shard's next leader.
        marks.ingress = Some(shared);
    }
    // For a resource without presence, older offline messages are flushed right before this one is delivered. So the check is postponed if
    // this message must first wait for a write.
    let is_decided_later = reach == Reach::Connected && (archived || must_wait(context, &stanza));
    let is_taken =
        reach != Reach::Nobody && (is_decided_later || !offline::would_overtake(context, &stanza, reach).await?);
    if !archived && must_wait(context, &stanza) && (is_taken || is_behind_unplaced(context, &stanza)) {
        queue_behind(context, stanza);
        return Ok(());
    }
    let waits = match is_taken {
        true => false,
        false => match fate(context, &stanza, true).await {
            Fate::Waits => true,
            // The recipient is online, so the message is delivered out of order instead of being lost.
            _ if reach == Reach::Takers => false,
            Fate::Dropped | Fate::Unwanted if archived => false,
            Fate::Dropped => return Ok(()),
            Fate::Unwanted => return Err(Condition::ServiceUnavailable.into()),
            Fate::Refused(error) => return Err(error),
        },
    };
    if archived || waits {
        let new = New { way: Way::In, marks, archived, waits };
        let step = |entry| Step::Received { stanza: stanza.clone(), entry, is_returned: false };
        return append(context, &stanza, new, step);
    }
    messages(context).insert(LogId(0), marks);
    to_takers(context, &with_origin(stanza, marks)).await;
    Ok(())
}

/// Delivers a message that has become durable, unless it was stored offline.
pub(crate) async fn stored(context: &mut Context<'_>, stanza: Arc<Envelope>, entry: Entry, is_offline: bool) {
    let stanza = with_stanza_id(context, stanza, entry);
    if !is_offline {
        // A message that cannot be stored offline is delivered out of order instead.
        let waits = offline::is_overtaking(context, &stanza).await && offline::store_again(context, &stanza).await;
        if !waits {
            if let Verdict::ToResource | Verdict::ToTakers = to_takers(context, &stanza).await {
                return;
            }
            offline::store_again(context, &stanza).await;
        }
    }
    copy::stored_offline(context, stanza).await;
}

/// Delivers an unstored message that was queued behind its sender's earlier ones, or stores it offline.
pub(crate) async fn deliver_behind(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let verdict = match offline::is_overtaking(context, &stanza).await {
        true => Verdict::Keep,
        false => to_takers(context, &stanza).await,
    };
    match verdict {
        Verdict::Keep => offline::store_unarchived(context, &stanza, false).await,
        Verdict::Bounce => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        _ => {}
    }
}

/// Reroutes a message whose session ended without receiving it, unless it was also sent to the account's other sessions.
pub(crate) async fn undelivered(context: &mut Context<'_>, stanza: Arc<Envelope>, is_only: bool) {
    if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        return; // It is in the room's archive.
    }
    let went_to_all = !is_only && takers(context, &stanza).0 == Verdict::ToTakers;
    if !went_to_all {
        offline::return_to_account(context, stanza).await;
    }
}

/// Handles a message to a missing account as if the account existed and were offline (T14).
async fn no_account(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    match fate(context, &stanza, false).await {
        Fate::Waits | Fate::Dropped => {}
        Fate::Unwanted => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        Fate::Refused(error) => bounce(context, &stanza, &error),
    }
}
