//! Messages on their way into the log, and what follows when they are in it. The idea is told in [`crate::logging`].
//!
//! | a message | comes again while the first is under way | later |
//! |---|---|---|
//! | to the account | waits behind it, then is done; the sender is told if the first could not be stored | is done at once |
//! | from the account | likewise, and is routed at once: the recipient decides for itself | is routed |
//!
//! One that an earlier leader has stored goes once more to those sessions that have not got it: that leader may have died before it
//! had delivered it.

mod keys;
#[cfg(test)]
mod tests;
pub(crate) mod waiting;

use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use self::keys::{marks, marks_of_asked, origin, shared_key};
use super::message::{self, Fate, Reach};
use super::rules::Verdict;
use super::{at_account, bounce};
use crate::hooks::{Context, MessageDelivered};
use crate::log::{LogEntry, LogId, Mark, bear_id};
use crate::logging::{Entry, Logged, Step, Wait, Way};
use crate::ports::Sessions;
use crate::recent::{Marks, Messages};
use crate::service::{self, Outgoing};
use crate::store::Change;
use crate::{Session, StoreError};

/// A message of the account's client, before it is routed. `false`: it is refused, and its sender knows.
pub(super) async fn sent(context: &mut Context<'_>, stanza: &Arc<Envelope>, archived: bool) -> bool {
    if !archived {
        sent_without_entry(context, stanza).await;
        return true;
    }
    match try_sent(context, stanza).await {
        Ok(()) => true,
        Err(error) => {
            bounce(context, stanza, &error);
            false
        }
    }
}

async fn try_sent(context: &mut Context<'_>, stanza: &Arc<Envelope>) -> Result<(), StanzaError> {
    context.account.load_log(context.ports).await?;
    let marks = marks(context, stanza);
    if let Some(first) = messages(context).find(marks) {
        if context.account.log.is_entry_under_way(first) {
            line_up(context, None, Step::Again { stanza: stanza.clone(), marks });
        } else if messages(context).claim(marks) {
            let step = |stanza, entry| Step::Sent { stanza, entry };
            once_more(context, stanza, Way::Out, first, step);
        }
        return Ok(());
    }
    let new = New { way: Way::Out, marks, archived: true, waits: false };
    append(context, stanza, new, |entry| Step::Sent { stanza: stanza.clone(), entry })
}

/// A message that is not archived has only its copies, which must not overtake those of what was sent before.
async fn sent_without_entry(context: &mut Context<'_>, stanza: &Arc<Envelope>) {
    match &stanza.from {
        Some(from) if context.account.log.is_under_way(from, Way::Out) && context.sessions().len() > 1 => {
            let from = Some((from.clone(), Way::Out));
            line_up(context, from, Step::SentBehind { stanza: stanza.clone() });
        }
        _ => message::sent(context, stanza.clone()).await,
    }
}

/// A message for the account that is accepted, and whom it reaches now.
///
/// # Errors
/// What its sender is to be told; nothing has happened.
pub(super) async fn received(
    context: &mut Context<'_>,
    stanza: Arc<Envelope>,
    archived: bool,
    reach: Reach,
) -> Result<(), StanzaError> {
    let mut marks = Marks { ingress: None, origin: origin(context, &stanza) };
    if archived || reach != Reach::Takers || waiting::has_waited(context).await? {
        context.account.load_log(context.ports).await?;
        marks.ingress = context.ports.ingress();
    }
    if is_again(context, &stanza, marks, archived) {
        return Ok(());
    }
    if archived && let Some(shared) = shared_key(context, &stanza) {
        if let Some(first) = messages(context).find(Marks { ingress: Some(shared), origin: None }) {
            // Another device's copy made the entry.
            messages(context).insert(first, marks);
            let step = |stanza, entry| Step::Received { stanza, entry, is_returned: false };
            once_more(context, &stanza, Way::In, first, step);
            return Ok(());
        }
        // A room's stanzas have no ingress id. In its place the entry stores the shared key for the shard's next leader.
        marks.ingress = Some(shared);
    }
    // Older offline messages go to a connected resource right before this one does, not while earlier ones are still being stored.
    let is_decided_later = reach == Reach::Connected && (archived || must_wait(context, &stanza));
    let is_taken =
        reach != Reach::Nobody && (is_decided_later || !waiting::would_overtake(context, &stanza, reach).await?);
    if !archived && must_wait(context, &stanza) && (is_taken || is_behind_unplaced(context, &stanza)) {
        stay_behind(context, stanza);
        return Ok(());
    }
    let waits = match is_taken {
        true => false,
        false => match message::fate(context, &stanza, true).await {
            Fate::Waits => true,
            // It overtakes rather than get lost: its recipient is there.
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
    message::hand_out(context, &with_origin(stanza, marks)).await;
    Ok(())
}

/// No log will tell the next leader how its sender calls a message: its postmark does, where it has one.
fn with_origin(mut stanza: Arc<Envelope>, marks: Marks) -> Arc<Envelope> {
    if let Some(Mark(origin)) = marks.origin.filter(|_| stanza.unlogged().is_some()) {
        Arc::make_mut(&mut stanza).postmark.origin = origin as u64;
    }
    stanza
}

/// Whether the stanza must not be handled yet, because something older of its sender is not durable. Who asks for the archive is to find there
/// what it has sent before.
pub(super) fn must_wait(context: &Context<'_>, stanza: &Envelope) -> bool {
    let log = &context.account.log;
    let asks_for_archive = || stanza.payload.as_ref().is_some_and(|payload| &*payload.namespace == ns::ARCHIVE);
    let is_behind =
        |from: &Jid| log.is_under_way(from, Way::In) || (asks_for_archive() && log.is_under_way(from, Way::Out));
    // The account's other sessions get a copy of a sent message when it is durable. The copy of its error must follow that.
    let answers_unstored = || {
        stanza.kind == StanzaType::Message(MessageType::Error)
            && stanza.to.as_ref().is_some_and(|to| log.is_under_way(to, Way::Out))
            && context.ports.session_count(&context.account.jid) > 1
    };
    log.is_busy() && (stanza.from.as_ref().is_some_and(|from| from.is_full() && is_behind(from)) || answers_unstored())
}

/// Whether something older of its sender, that has no place in the log yet, may get one.
fn is_behind_unplaced(context: &Context<'_>, stanza: &Envelope) -> bool {
    stanza.from.as_ref().is_some_and(|from| context.account.log.is_unplaced_under_way(from))
}

/// Lets a stanza that needs no entry wait for those before it.
pub(super) fn stay_behind(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let marks = marks(context, &stanza);
    if is_again(context, &stanza, marks, false) {
        return;
    }
    if stanza.kind.may_be_answered() && !context.account.log.has_room_behind() {
        tracing::debug!(account = %context.account.jid, "refused a stanza: too many are waiting for the account's message store");
        return bounce(context, &stanza, &overloaded());
    }
    messages(context).insert(LogId(0), marks);
    let from = stanza.from.clone().map(|from| (from, Way::In));
    line_up(context, from, Step::Behind { stanza: with_origin(stanza, marks) });
}

/// Sees to a stanza that has come before; `archived`: its entry is one that the archive shows.
fn is_again(context: &mut Context<'_>, stanza: &Arc<Envelope>, marks: Marks, archived: bool) -> bool {
    let Some(first) = messages(context).find(marks) else { return false };
    tracing::debug!(account = %context.account.jid, "dropped a duplicate stanza");
    if context.account.log.is_entry_under_way(first) {
        line_up(context, None, Step::Again { stanza: stanza.clone(), marks });
    } else if archived && messages(context).claim(marks) {
        let step = |stanza, entry| Step::Received { stanza, entry, is_returned: false };
        once_more(context, stanza, Way::In, first, step);
    } else if let (LogId(0), Some(postmark)) = (first, with_origin(stanza.clone(), marks).unlogged()) {
        context.ports.await_unlogged(&context.account.jid, postmark);
    } else {
        context.ports.await_entry(&context.account.jid, first);
    }
    true
}

/// Whether this leader has dealt with a message of the log already. If not it is dealt with from now on.
pub(super) async fn is_seen_to(context: &mut Context<'_>, stanza: &Envelope) -> bool {
    // Where the store can't tell, sessions know what they have got.
    let is_known = context.account.load_log(context.ports).await.is_ok();
    let (marks, messages) = (marks(context, stanza), messages(context));
    is_known && messages.find(marks) == Some(LogId(stanza.logged)) && !messages.claim(marks)
}

/// An earlier leader has stored a message, and may not have delivered it: to the sessions that have not got it. An entry that the archive
/// does not show waits in the log for them.
fn once_more(
    context: &mut Context<'_>,
    stanza: &Arc<Envelope>,
    way: Way,
    id: LogId,
    step: impl FnOnce(Arc<Envelope>, Entry) -> Step,
) {
    let mut again = Envelope::clone(stanza);
    again.flags.set(Flags::AGAIN);
    let from = stanza.from.clone().map(|from| (from, way));
    let step = step(Arc::new(again), Entry { id, archived: true });
    hand_over(context, Vec::new(), from, id, Wait::No, step);
}

/// Has the world wait for what is under way.
pub(crate) fn line_up(context: &mut Context<'_>, from: Option<(Jid, Way)>, step: Step) {
    hand_over(context, Vec::new(), from, LogId(0), Wait::No, step);
}

fn hand_over(
    context: &mut Context<'_>,
    changes: Vec<Change>,
    from: Option<(Jid, Way)>,
    id: LogId,
    wait: Wait,
    step: Step,
) {
    let number = context.account.log.begin(from, id, wait);
    context.ports.log(&context.account.jid, changes, Logged { number, step });
}

/// What a new entry is to be.
struct New {
    way: Way,
    marks: Marks,
    archived: bool,
    waits: bool,
}

/// Makes an entry of a message and hands it over. The log's state must be known.
fn append(
    context: &mut Context<'_>,
    stanza: &Envelope,
    New { way, marks, archived, waits }: New,
    step: impl FnOnce(Entry) -> Step,
) -> Result<(), StanzaError> {
    let peer = match way {
        Way::In => &stanza.from,
        Way::Out => &stanza.to,
    };
    let Some(peer) = peer.clone() else { return Err(Condition::BadRequest.into()) };
    if !context.account.log.has_room() {
        return Err(overloaded());
    }
    let id = context.account.log.next_id(context.ports.now(), context.ports.issues_opaque_ids());
    if waits {
        waiting::count(context, stanza);
    }
    messages(context).insert(id, marks);
    let Marks { ingress, origin } = marks;
    let entry = LogEntry { id, peer, ingress, origin, archived, waiting: waits, stanza: written(stanza) };
    let from = stanza.from.clone().map(|from| (from, way));
    let wait = if waits { Wait::Yes } else { Wait::No };
    hand_over(context, vec![Change::Log(entry)], from, id, wait, step(Entry { id, archived }));
    Ok(())
}

/// An event that was handed over comes back.
pub(crate) async fn logged(context: &mut Context<'_>, step: Step, outcome: Result<(), StoreError>, wait: Wait) {
    match (step, outcome) {
        // Whoever takes messages next is handed it, or has been.
        (Step::Received { is_returned: true, .. }, Ok(())) if wait != Wait::No => {}
        (Step::Received { stanza, entry, .. }, Ok(())) if wait != Wait::No => put_off(context, stanza, entry).await,
        (Step::Received { stanza, entry, .. }, Ok(())) => deliver(context, stanza, entry).await,
        (Step::Received { stanza, entry, .. }, Err(error)) => {
            if wait == Wait::Yes {
                context.account.log.count_waiting(false);
            }
            refused(context, &stanza, entry, error);
        }
        // Only the account's other sessions are told.
        (Step::Sent { stanza, .. }, Ok(())) if !has_others(context, &stanza) => {}
        (Step::Sent { stanza, entry }, Ok(())) => {
            let stanza = with_stanza_id(context, stanza, entry);
            message::sent(context, stanza).await;
        }
        (Step::Sent { stanza, entry }, Err(error)) => refused(context, &stanza, entry, error),
        // There was no room for it to wait, and what it must not overtake is still on its way. Answers overtake rather than get lost:
        // nobody would be told.
        (Step::Behind { stanza }, Err(error)) if stanza.kind.may_be_answered() && must_wait(context, &stanza) => {
            let marks = marks(context, &stanza);
            messages(context).forget(LogId(0), marks);
            bounce(context, &stanza, &error.into());
        }
        (Step::Behind { stanza }, _) if matches!(stanza.kind, StanzaType::Message(_)) => {
            deliver_behind(context, stanza).await;
        }
        // On the heap, as in `forward`.
        (Step::Behind { stanza }, _) => Box::pin(at_account(context, stanza)).await,
        (Step::SentBehind { stanza }, _) => message::sent(context, stanza).await,
        (Step::Again { stanza, marks }, outcome) => {
            let log = &context.account.log;
            // The first was refused, or there was no room to wait for it.
            let is_done = |first: &LogId| outcome.is_ok() || !log.is_entry_under_way(*first);
            match messages(context).find(marks).filter(is_done) {
                Some(first) => context.ports.await_entry(&context.account.jid, first),
                None => bounce(context, &stanza, &StanzaError::new(Condition::ResourceConstraint)),
            }
        }
        (Step::Waits { .. }, Ok(())) => {}
        (Step::Waits { stanza }, Err(error)) => {
            if wait == Wait::Yes {
                context.account.log.count_waiting(false);
            }
            tracing::warn!(account = %context.account.jid, %error, "cannot store an undelivered message for offline delivery; check the database");
            if error != StoreError::Fenced && !waiting::is_archived(context, &stanza) {
                bounce(context, &stanza, &error.into());
            }
        }
        // A newer leader is asked again, and says it.
        (Step::Say { .. } | Step::Posted { .. }, Err(StoreError::Fenced)) => {}
        (Step::Say { outgoing, .. }, _) => service::say(context, &outgoing),
        (Step::Posted { outgoing, .. }, Ok(())) => service::say(context, &[outgoing]),
        (Step::Posted { asked, entry, .. }, Err(error)) => {
            let marks = marks_of_asked(context, &asked);
            messages(context).forget(entry, marks);
            // What was decided since then stands on something that is not so: it is loaded again.
            context.account.forget_modules();
            bounce(context, &asked, &error.into());
        }
    }
}

/// See [`Context::post`].
pub(crate) async fn post(
    context: &mut Context<'_>,
    asked: &Arc<Envelope>,
    message: Envelope,
    kept: &Envelope,
    to: Vec<Jid>,
) -> Result<Option<Arc<Envelope>>, StanzaError> {
    context.account.load_log(context.ports).await?;
    let marks = marks_of_asked(context, asked);
    if let Some(first) = messages(context).find(marks) {
        if context.account.log.is_entry_under_way(first) {
            line_up(context, None, Step::Again { stanza: asked.clone(), marks });
        }
        return Ok(None);
    }
    let mut posted = None;
    let new = New { way: Way::In, marks, archived: true, waits: false };
    let (owner, ids) = (context.account.jid.clone(), context.ports.archive_ids());
    append(context, kept, new, |entry| {
        let mut message = message;
        bear_id(&mut message, &owner, ids, entry.id, true);
        let message = posted.insert(Arc::new(message)).clone();
        Step::Posted { outgoing: Outgoing { stanza: message, to }, asked: asked.clone(), entry: entry.id }
    })?;
    Ok(posted)
}

/// Whether the account has sessions beside the one that has sent a stanza.
fn has_others(context: &Context<'_>, stanza: &Envelope) -> bool {
    let is_other = |session: &Session| stanza.from.as_ref().is_none_or(|from| from.as_str() != session.jid.as_str());
    context.sessions().iter().any(|session| is_other(session))
}

/// The entry could not be made: the sender is told, unless a newer leader of the shard sees to the message.
fn refused(context: &mut Context<'_>, stanza: &Envelope, entry: Entry, error: StoreError) {
    messages(context).forget(entry.id, marks(context, stanza));
    messages(context).forget(entry.id, Marks { ingress: shared_key(context, stanza), origin: None });
    if error != StoreError::Fenced {
        bounce(context, stanza, &error.into());
    }
}

/// A message is in the log: to whoever takes it now.
async fn deliver(context: &mut Context<'_>, stanza: Arc<Envelope>, entry: Entry) {
    let with_id = with_stanza_id(context, stanza.clone(), entry);
    // What can't wait goes on all the same.
    let waits = waiting::is_overtaking(context, &with_id).await && waiting::again(context, &with_id).await;
    if !waits && is_taken(message::hand_out(context, &with_id).await) {
        return;
    }
    if !waits {
        waiting::again(context, &with_id).await;
    }
    put_off(context, stanza, entry).await;
}

/// A message in the log is handed to nobody now. Sessions that decline such messages may want to know of it all the same (XEP-0280 §7); all
/// others may be handed it yet.
async fn put_off(context: &mut Context<'_>, stanza: Arc<Envelope>, entry: Entry) {
    let point = &context.hooks.message_delivered;
    let (declining, targets): (Sessions, Sessions) =
        context.sessions().into_iter().partition(|session| session.declines_messages());
    if !declining.is_empty() && !point.is_empty() {
        let stanza = with_stanza_id(context, stanza, entry);
        point.run(context, &mut MessageDelivered { stanza, targets }).await;
    }
}

/// A message that needed no entry when it came: to whoever takes it now, or it may need one after all.
async fn deliver_behind(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let verdict = match waiting::is_overtaking(context, &stanza).await {
        true => Verdict::Keep,
        false => message::hand_out(context, &stanza).await,
    };
    match verdict {
        Verdict::Keep => waiting::keep(context, &stanza, false).await,
        Verdict::Bounce => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        _ => {}
    }
}

fn is_taken(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::ToResource | Verdict::ToTakers)
}

/// The owner's copy of a message that has an entry.
fn with_stanza_id(context: &Context<'_>, mut stanza: Arc<Envelope>, entry: Entry) -> Arc<Envelope> {
    bear_id(Arc::make_mut(&mut stanza), &context.account.jid, context.ports.archive_ids(), entry.id, entry.archived);
    stanza
}

/// The stanza as the log keeps it.
fn written(stanza: &Envelope) -> Bytes {
    let mut alone = Vec::new();
    stanza.write_alone(&mut alone);
    // As in `Envelope::append`.
    alone.into_boxed_slice().into()
}

/// What has come of the account's messages lately.
fn messages<'a>(context: &'a Context<'_>) -> Messages<'a> {
    context.ports.recent().messages(&context.account.jid)
}

fn overloaded() -> StanzaError {
    StanzaError::new(Condition::ResourceConstraint).with_text("the database is behind: try again later")
}
