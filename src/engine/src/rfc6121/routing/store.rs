//! The third routing stage: deduplicates messages and submits them to the message store. [`crate::writes`] explains the pipeline.
//!
//! | duplicate of a message | while the first is being written | later |
//! |---|---|---|
//! | to the account | waits for the first, and is bounced if that fails | is acknowledged at once |
//! | from the account | likewise, but is routed at once: the recipient deduplicates it | is routed |
//!
//! A duplicate of a message that an earlier leader stored is delivered to the sessions that lack it.

use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::copy;
use super::deliver::bounce;
use super::keys::{marks, shared_key};
use crate::api::hooks::Context;
use crate::data::log::{LogEntry, LogId, Mark};
use crate::data::recent::{Marks, Messages};
use crate::data::store::{Change, StoreError};
use crate::data::writes::{Entry, Logged, Step, Wait, Way};

/// Stores a client's message before it is routed. Returns `false` if it was refused and bounced.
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
            enqueue(context, None, Step::Again { stanza: stanza.clone(), marks });
        } else if messages(context).claim(marks) {
            let step = |stanza, entry| Step::Sent { stanza, entry };
            redeliver(context, stanza, Way::Out, first, step);
        }
        return Ok(());
    }
    let new = New { way: Way::Out, marks, archived: true, waits: false };
    append(context, stanza, new, |entry| Step::Sent { stanza: stanza.clone(), entry })
}

/// Has an unarchived message copied to the account's other sessions, after the copies of its sender's earlier messages.
async fn sent_without_entry(context: &mut Context<'_>, stanza: &Arc<Envelope>) {
    match &stanza.from {
        Some(from) if context.account.log.is_under_way(from, Way::Out) && context.sessions().len() > 1 => {
            let from = Some((from.clone(), Way::Out));
            enqueue(context, from, Step::SentBehind { stanza: stanza.clone() });
        }
        _ => copy::sent(context, stanza.clone()).await,
    }
}

/// Adds the origin key to an unstored message's deduplication key, where the next leader can find it.
pub(super) fn with_origin(mut stanza: Arc<Envelope>, marks: Marks) -> Arc<Envelope> {
    if let Some(Mark(origin)) = marks.origin.filter(|_| stanza.unstored_dedup_key().is_some()) {
        Arc::make_mut(&mut stanza).postmark.origin = origin as u64;
    }
    stanza
}

/// Whether a stanza must wait for its sender's earlier messages to be stored. An archive query must see them.
pub(crate) fn must_wait(context: &Context<'_>, stanza: &Envelope) -> bool {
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

/// Whether an earlier message of the same sender has no id yet, and may still get one.
pub(super) fn is_behind_unplaced(context: &Context<'_>, stanza: &Envelope) -> bool {
    stanza.from.as_ref().is_some_and(|from| context.account.log.is_unplaced_under_way(from))
}

/// Queues a stanza that needs no entry behind the pending writes.
pub(crate) fn queue_behind(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let marks = marks(context, &stanza);
    if is_duplicate(context, &stanza, marks, false) {
        return;
    }
    if stanza.kind.may_be_answered() && !context.account.log.has_capacity_behind(|| party(context, &stanza)) {
        tracing::debug!(account = %context.account.jid, "refused a stanza: too many are waiting for the account's message store");
        return bounce(context, &stanza, &overloaded());
    }
    messages(context).insert(LogId(0), marks);
    let from = stanza.from.clone().map(|from| (from, Way::In));
    enqueue(context, from, Step::Behind { stanza: with_origin(stanza, marks) });
}

/// Whether a stanza is a duplicate. A duplicate is handled here. `archived` says whether its entry is in the archive.
pub(super) fn is_duplicate(context: &mut Context<'_>, stanza: &Arc<Envelope>, marks: Marks, archived: bool) -> bool {
    let Some(first) = messages(context).find(marks) else { return false };
    tracing::debug!(account = %context.account.jid, "dropped a duplicate stanza");
    if context.account.log.is_entry_under_way(first) {
        enqueue(context, None, Step::Again { stanza: stanza.clone(), marks });
    } else if archived && messages(context).claim(marks) {
        let step = |stanza, entry| Step::Received { stanza, entry, is_returned: false };
        redeliver(context, stanza, Way::In, first, step);
    } else if let (LogId(0), Some(postmark)) = (first, with_origin(stanza.clone(), marks).unstored_dedup_key()) {
        context.ports.await_unlogged(&context.account.jid, postmark);
    } else {
        context.ports.await_entry(&context.account.jid, first);
    }
    true
}

/// Whether this leader has already handled a stored message. If not, it counts as handled from now on.
pub(super) async fn is_handled(context: &mut Context<'_>, stanza: &Envelope) -> bool {
    // If the store cannot be read, the sessions deduplicate it.
    let is_known = context.account.load_log(context.ports).await.is_ok();
    let (marks, messages) = (marks(context, stanza), messages(context));
    is_known && messages.find(marks) == Some(LogId(stanza.logged)) && !messages.claim(marks)
}

/// Delivers an archived message that an earlier leader stored to the sessions that lack it.
pub(super) fn redeliver(
    context: &mut Context<'_>,
    stanza: &Arc<Envelope>,
    way: Way,
    id: LogId,
    step: impl FnOnce(Arc<Envelope>, Entry) -> Step,
) {
    let mut duplicate = Envelope::clone(stanza);
    duplicate.flags.set(Flags::MAYBE_DELIVERED);
    let from = stanza.from.clone().map(|from| (from, way));
    let step = step(Arc::new(duplicate), Entry { id, archived: true });
    submit(context, Vec::new(), from, id, Wait::No, step);
}

/// Queues a step behind the pending writes.
pub(crate) fn enqueue(context: &mut Context<'_>, from: Option<(Jid, Way)>, step: Step) {
    submit(context, Vec::new(), from, LogId(0), Wait::No, step);
}

pub(super) fn submit(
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

/// The properties of a new entry in the message store.
pub(super) struct New {
    pub(super) way: Way,
    pub(super) marks: Marks,
    pub(super) archived: bool,
    pub(super) waits: bool,
}

/// Gives a message its id and submits the entry. The store's state must be loaded.
pub(super) fn append(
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
    if !context.account.log.has_capacity(|| party(context, stanza)) {
        return Err(overloaded());
    }
    let id = context.account.log.next_id(context.ports.now(), context.ports.issues_opaque_ids());
    if waits {
        count_offline(context, stanza);
    }
    messages(context).insert(id, marks);
    let Marks { ingress, origin } = marks;
    let entry = LogEntry { id, peer, ingress, origin, archived, waiting: waits, stanza: serialize(stanza) };
    let from = stanza.from.clone().map(|from| (from, way));
    let wait = if waits { Wait::Yes } else { Wait::No };
    submit(context, vec![Change::Log(entry)], from, id, wait, step(Entry { id, archived }));
    Ok(())
}

/// Handles a failed write: bounces the message, unless a newer leader will get it again.
pub(crate) fn refused(context: &mut Context<'_>, stanza: &Envelope, entry: Entry, error: StoreError) {
    messages(context).forget(entry.id, marks(context, stanza));
    messages(context).forget(entry.id, Marks { ingress: shared_key(context, stanza), origin: None });
    if error != StoreError::Fenced {
        bounce(context, stanza, &error.into());
    }
}

/// The stored form of a stanza.
pub(super) fn serialize(stanza: &Envelope) -> Bytes {
    let mut alone = Vec::new();
    stanza.write_standalone(&mut alone);
    // Drop the spare capacity, as `Envelope::append` does.
    alone.into_boxed_slice().into()
}

/// The deduplication keys of the account's recent messages.
pub(super) fn messages<'a>(context: &'a Context<'_>) -> Messages<'a> {
    context.ports.recent().messages(&context.account.jid)
}

fn party(context: &Context<'_>, stanza: &Envelope) -> Option<String> {
    stanza.from.as_ref().map(|from| context.routes.party(from).to_owned())
}

pub(super) fn overloaded() -> StanzaError {
    StanzaError::new(Condition::ResourceConstraint).with_text("The database is overloaded. Try again later.")
}

/// Updates the cache for a message that has just become an offline message.
pub(super) fn count_offline(context: &mut Context<'_>, stanza: &Envelope) {
    context.account.log.count_waiting(true);
    if stanza.to.as_ref().is_some_and(Jid::is_full) {
        context.account.log.set_flushed(None);
    }
}

/// Completes a duplicate that was queued behind the write of its first copy, or bounces it if that write failed.
pub(crate) fn duplicate_resolved(context: &mut Context<'_>, stanza: &Envelope, marks: Marks, has_waited: bool) {
    let is_done = |first: &LogId| has_waited || !context.account.log.is_entry_under_way(*first);
    match messages(context).find(marks).filter(is_done) {
        Some(first) => context.ports.await_entry(&context.account.jid, first),
        // The first copy was refused, or the queue was too full to wait for it.
        None => bounce(context, stanza, &StanzaError::new(Condition::ResourceConstraint)),
    }
}

/// Bounces a stanza that could not be queued behind its sender's earlier messages, which are still being stored.
pub(crate) fn refuse_unqueued(context: &mut Context<'_>, stanza: &Envelope, error: StoreError) {
    let marks = marks(context, stanza);
    messages(context).forget(LogId(0), marks);
    bounce(context, stanza, &error.into());
}
