//! Stores and flushes offline messages (XEP-0160), and keeps newer messages from being delivered before them (P3).
//!
//! | risk of reordering | remedy |
//! |---|---|
//! | a message goes to a resource without presence | its sender's offline messages to the same full JID are sent first |
//! | a session becomes available during writes | the writes complete, then everything is read from the store |
//! | a session ends without receiving offline messages | they are stored again under their old ids |
//! | a session reads more slowly than the flush | new messages from the same senders are stored behind them |
//! | the leader is lost during a flush | the next one asks the store before it delivers anything to the account |
//!
//! An unarchived message gets its id only when it is stored offline, so it may come after messages archived in the meantime.

use std::sync::Arc;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, StanzaError, StanzaType};

use super::decide::{Fate, Reach, fate, is_archived, reach, takers};
use super::deliver::{bounce, deliver, to_takers, with_its_time};
use super::keys::{marks, origin};
use super::rules::Verdict;
use super::store::{New, append, count_offline, serialize, submit};
use crate::api::hooks::{Context, Direction};
use crate::data::log::{LogEntry, LogId, LogQuery, LoggedMessage, Mark, View};
use crate::data::session::{Session, SessionKey};
use crate::data::store::{Change, StoreError};
use crate::data::writes::{FLUSH_PAGE_MAX, Step, Wait, Way};

/// How many messages are read and sent at a time.
const PAGE: u32 = FLUSH_PAGE_MAX;
/// The size in bytes at which a page is truncated.
const PAGE_BYTES: usize = 512 * 1024;

/// Whether a message would be delivered before offline messages of the same sender (P3), and so must be stored behind them. For a resource
/// without presence, this first [flushes](flush_for_resource) the offline messages that must precede it.
pub(super) async fn would_overtake(
    context: &mut Context<'_>,
    stanza: &Envelope,
    reach: Reach,
) -> Result<bool, StoreError> {
    // Other types are never stored offline (RFC 6121 §8.5.2.2.1).
    let may_wait = matches!(stanza.kind, StanzaType::Message(MessageType::Chat | MessageType::Normal));
    if reach == Reach::Takers && has_waited(context).await? {
        schedule_flush(context);
    }
    let is_flushing = context.account.log.is_known() && context.account.log.is_flushing();
    let may_overtake = reach == Reach::Connected || (reach == Reach::Takers && is_flushing);
    let Some(from) = stanza.from.as_ref().filter(|_| may_wait && may_overtake) else { return Ok(false) };
    if context.account.waiting_messages(context.ports).await? == 0 {
        return Ok(false);
    }
    if reach == Reach::Connected {
        return flush_for_resource(context, from, stanza).await.map(|is_complete| !is_complete);
    }
    if context.account.log.is_waiting_under_way(from) {
        return Ok(true);
    }
    // Live delivery does not wait for an unavailable database.
    if context.ports.store().is_away() {
        return Ok(false);
    }
    let waiting = context.ports.store().log_page(&context.account.jid, &offline_from(from, 1)).await;
    Ok(waiting.is_ok_and(|waiting| !waiting.is_empty()))
}

fn offline_from(sender: &Jid, limit: u32) -> LogQuery {
    let peer = Some(sender.clone());
    LogQuery { view: View::Waiting, peer, after: None, before: None, ids: None, limit, backwards: false }
}

/// Sends a resource without presence the offline messages that must precede `stanza`: the older ones from the same sender to the same full
/// JID. The others stay stored, and do not delay `stanza` (RFC 6121 §8.5.3.1). Returns `false` if the session's outbox is full.
async fn flush_for_resource(context: &mut Context<'_>, from: &Jid, stanza: &Envelope) -> Result<bool, StoreError> {
    let pair = context.ports.recent().name((from, &stanza.to));
    if context.account.log.is_flushed(pair) {
        return Ok(true);
    }
    if context.account.log.is_waiting_under_way(from) {
        context.write(Vec::new()).await?;
    }
    let targets: Vec<_> = takers(context, stanza).1.iter().map(|session| session.key).collect();
    let is_for_resource =
        |message: &LoggedMessage| Envelope::read_standalone(&message.stanza).is_ok_and(|it| it.to == stanza.to);
    // An unstored message has no id to compare, so the sender's first pending message is the bound. No newer offline message may precede
    // that one.
    let before =
        Some(LogId(stanza.logged)).filter(|id| *id > LogId(0)).or(context.account.log.first_on_its_way_in(from));
    let (mut query, mut none_remains) = (offline_from(from, PAGE), true);
    loop {
        let page = context.ports.store().log_page(&context.account.jid, &query).await?;
        let is_last = page.len() < PAGE as usize;
        query.after = page.last().map(|message| message.id);
        let is_older = |message: &LoggedMessage| before.is_none_or(|before| message.id < before);
        let (mut older, newer): (Vec<_>, Vec<_>) = page.into_iter().filter(is_for_resource).partition(is_older);
        none_remains &= newer.is_empty();
        let is_shortened = shorten(&mut older);
        if is_shortened {
            query.after = older.last().map(|message| message.id);
        }
        if !older.is_empty() {
            if !context.ports.has_capacity(&targets) {
                return Ok(false);
            }
            none_remains &= flush_page(context, &targets, &older).await?;
        }
        if is_last && !is_shortened {
            context.account.log.set_flushed(none_remains.then_some(pair));
            return Ok(true);
        }
    }
}

/// Sends offline messages that need not be consecutive. Returns `false` if the connection manager does not confirm them in time, in which
/// case they also stay stored.
async fn flush_page(
    context: &mut Context<'_>,
    targets: &[SessionKey],
    page: &[LoggedMessage],
) -> Result<bool, StoreError> {
    let handed: Vec<_> = page.iter().map(|message| deliver_stored(context, message, None)).collect();
    if !context.ports.have_taken(targets, &handed).await {
        return Ok(false);
    }
    let ids: Vec<_> = page.iter().map(|message| message.id).collect();
    context.write(ids.iter().map(|id| Change::LogSettle { from: *id, up_to: *id }).collect()).await?;
    context.account.log.settle(&ids);
    Ok(true)
}

/// Whether the account has had offline messages recently. If so, a new message may be a duplicate of one, or may have to follow one.
pub(super) async fn has_waited(context: &mut Context<'_>) -> Result<bool, StoreError> {
    // No module stores messages offline.
    if context.hooks.undeliverable_message.is_empty() {
        return Ok(false);
    }
    match load_if_there(context).await {
        Err(StoreError::Fenced) => Err(StoreError::Fenced),
        // Live delivery does not depend on the database.
        Err(_) => Ok(false),
        Ok(()) => Ok(context.account.log.has_waited()),
    }
}

/// Loads the message store's state, unless the database is unavailable.
async fn load_if_there(context: &mut Context<'_>) -> Result<(), StoreError> {
    if !context.account.log.is_known() {
        check_store(context)?;
    }
    context.account.load_log(context.ports).await
}

/// Fails at once during a database outage, because a query would block the account's queue.
fn check_store(context: &Context<'_>) -> Result<(), StoreError> {
    match context.ports.store().is_away() {
        true => Err(StoreError::Unavailable("it was away when it was last asked".into())),
        false => Ok(()),
    }
}

/// Schedules a flush if offline messages may remain although a session is available, after a leader change or a
/// database outage.
fn schedule_flush(context: &mut Context<'_>) {
    if context.account.log.waiting() > 0 || !context.account.log.is_known() {
        flush_later(context, Vec::new());
    }
}

/// Continues the flush once the sessions have capacity and have received the messages in `recipients_by_message`.
fn flush_later(context: &mut Context<'_>, handed: Vec<Vec<SessionKey>>) {
    if context.account.log.begin_flush() {
        context.ports.flush_offline_later(&context.account.jid, handed);
    }
}

/// Runs [`would_overtake`] for a message that is about to be delivered. Returns `true` if the store query fails.
pub(super) async fn is_overtaking(context: &mut Context<'_>, stanza: &Envelope) -> bool {
    // The usual case. The count is loaded, because the message had to wait for a write.
    if context.account.log.waiting() == 0 {
        return false;
    }
    let reach = reach(context, stanza);
    would_overtake(context, stanza, reach).await.unwrap_or(true)
}

/// Stores an accepted, unarchived message offline if that is allowed. `is_returned`: its session ended without
/// receiving it.
pub(super) async fn store_unarchived(context: &mut Context<'_>, stanza: &Arc<Envelope>, is_returned: bool) {
    let outcome = match fate(context, stanza, true).await {
        Fate::Waits => wait(context, stanza, is_returned).await,
        // The message cannot be stored offline, so it is delivered out of order.
        _ if reach(context, stanza) == Reach::Takers => {
            to_takers(context, stanza).await;
            Ok(())
        }
        Fate::Dropped => Ok(()),
        Fate::Unwanted => Err(Condition::ServiceUnavailable.into()),
        Fate::Refused(error) => Err(error),
    };
    if let Err(error) = outcome {
        bounce(context, stanza, &error);
    }
}

async fn wait(context: &mut Context<'_>, stanza: &Arc<Envelope>, is_returned: bool) -> Result<(), StanzaError> {
    context.account.load_log(context.ports).await?;
    let marks = marks(context, stanza);
    let new = New { way: Way::In, marks, archived: false, waits: true };
    append(context, stanza, new, |entry| Step::Received { stanza: stanza.clone(), entry, is_returned })
}

/// Marks a stored message as offline again, under its old id. Returns `false` if it cannot be stored offline. A refused message is then
/// bounced, unless it is archived.
pub(super) async fn store_again(context: &mut Context<'_>, stanza: &Arc<Envelope>) -> bool {
    let Some(from) = stanza.from.clone() else { return false };
    let refused = match fate(context, stanza, true).await {
        Fate::Waits => context.account.load_log(context.ports).await.err().map(StanzaError::from),
        Fate::Refused(error) => Some(error),
        Fate::Dropped | Fate::Unwanted => return false,
    };
    if let Some(error) = refused {
        if !is_archived(context, stanza) {
            bounce(context, stanza, &error);
        }
        return false;
    }
    let id = LogId(stanza.logged);
    // An unarchived entry was deleted on delivery and is restored. An existing entry stays unchanged.
    let forgotten = LogEntry {
        id,
        peer: from.clone(),
        ingress: None,
        origin: None,
        archived: false,
        waiting: true,
        stanza: serialize(stanza),
    };
    count_offline(context, stanza);
    let changes = vec![Change::Log(forgotten), Change::LogWait(id)];
    submit(context, changes, Some((from, Way::In)), id, Wait::Yes, Step::Waits { stanza: stanza.clone() });
    true
}

/// Starts the flush for a session that begins to accept messages. The session gets the messages that only detached sessions hold, then the
/// offline messages (XEP-0160 §3).
pub(crate) async fn begin(context: &mut Context<'_>, session: &Arc<Session>) {
    // No module stores messages offline.
    if context.hooks.undeliverable_message.is_empty() {
        return;
    }
    // This step comes first, because it works without the database.
    share_detached(context, session).await;
    let begun = async {
        load_if_there(context).await?;
        if context.account.log.waiting() > 0 {
            check_store(context)?;
            gather(context, session.key).await?;
            flush_offline(context).await?;
        }
        Ok(())
    };
    log_failure(begun.await, context);
    // The database may have failed during the flush.
    schedule_flush(context);
}

/// Continues a flush, unless no session accepts messages any more.
pub(crate) async fn resume_flush(context: &mut Context<'_>) -> Result<(), StoreError> {
    context.account.log.end_flush();
    if !context.sessions().iter().any(|session| session.takes_messages()) {
        return Ok(());
    }
    check_store(context)?;
    // Loads the deduplication keys before the entries are deleted: their senders may still retransmit them.
    context.account.load_log(context.ports).await?;
    // Waits for pending writes, so that the flush reads them.
    context.write(Vec::new()).await?;
    flush_offline(context).await
}

fn log_failure(outcome: Result<(), StoreError>, context: &Context<'_>) {
    if let Err(error) = outcome {
        tracing::warn!(account = %context.account.jid, %error, "offline message delivery failed; will retry");
    }
}

/// Gives a session the messages that only detached sessions hold, because those may never be resumed (XEP-0198).
async fn share_detached(context: &mut Context<'_>, session: &Session) {
    let stanzas = context.ports.share(&context.account.jid);
    for stanzas in stanzas.chunks(PAGE as usize) {
        let ids = stanzas.iter().map(|stanza| LogId(stanza.logged)).filter(|id| *id > LogId(0)).collect();
        // If the store cannot be read, the copies in memory are sent.
        let logged = match context.ports.store().is_away() {
            true => Vec::new(),
            false => entries_of(context, ids).await.unwrap_or_default(),
        };
        for stanza in stanzas {
            match logged.iter().find(|message| message.id == LogId(stanza.logged)) {
                Some(message) => {
                    deliver_stored(context, message, Some(session));
                }
                None => {
                    let stanza = mark_if_seen(context, stanza.clone(), session);
                    context.ports.deliver(&context.account.jid, &[session.key], stanza);
                }
            }
        }
    }
}

/// Marks an archived message as a possible duplicate if the session was bound when it arrived. Unarchived messages are
/// deduplicated by their own keys.
fn mark_if_seen(context: &Context<'_>, mut stanza: Arc<Envelope>, session: &Session) -> Arc<Envelope> {
    let was_there = LogId(stanza.logged) >= LogId::first_of(session.bound_at);
    let mut flags = stanza.flags.without(Flags::MAYBE_DELIVERED);
    if stanza.logged > 0 && was_there && is_archived(context, &stanza) {
        flags.set(Flags::MAYBE_DELIVERED);
    }
    // Copied only if it changes: sessions recognise a shared message by its address in memory.
    if stanza.flags != flags {
        Arc::make_mut(&mut stanza).flags = flags;
    }
    stanza
}

/// Delivers an offline message to its recipients, or to `only_session` if that is set. Returns the sessions that get it.
fn deliver_stored(context: &Context<'_>, message: &LoggedMessage, alone: Option<&Session>) -> Vec<SessionKey> {
    let Some(mut stanza) = message.read_within(&context.account.jid, context.ports.archive_ids(), context.limits())
    else {
        tracing::error!(account = %context.account.jid, id = %message.id, "skipping a corrupt offline message; check the database");
        return Vec::new();
    };
    if !context.account.passes(Direction::Inbound, &stanza) {
        return Vec::new();
    }
    // The entry is about to be deleted, so the sessions must recognise a retransmission.
    if !message.archived
        && let Some(Mark(origin)) = origin(context, &stanza)
    {
        stanza.postmark.origin = origin as u64;
    }
    message.id.stamp(&mut stanza, &context.account.jid, Some("Offline Storage"));
    let mut takers = takers(context, &stanza).1;
    let mut stanza = Arc::new(stanza);
    if let Some(session) = alone {
        stanza = mark_if_seen(context, stanza, session);
        takers.retain(|taker| taker.key == session.key);
    }
    deliver(context, &takers, stanza);
    takers.iter().map(|taker| taker.key).collect()
}

/// The archived entries among `ids`.
async fn entries_of(context: &Context<'_>, ids: Vec<LogId>) -> Result<Vec<LoggedMessage>, StoreError> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    // Callers may not have loaded the message store's state, which includes the key for archive ids.
    context.ports.load_archive_ids().await?;
    let query = LogQuery {
        view: View::Archived,
        peer: None,
        after: None,
        before: None,
        ids: Some(ids),
        limit: PAGE,
        backwards: false,
    };
    context.ports.store().log_page(&context.account.jid, &query).await
}

/// Resends stored messages to a session, for [`Engine::send_again`](crate::Engine::send_again). They must precede new messages (P3), so
/// this waits for the database during an outage.
pub(crate) async fn send_again(
    context: &mut Context<'_>,
    session: SessionKey,
    entries: &[LogId],
) -> Result<(), StoreError> {
    let owner = context.account.jid.clone();
    for ids in entries.chunks(PAGE as usize) {
        let page = entries_of(context, ids.to_vec()).await?;
        for mut stanza in
            page.iter().filter_map(|message| message.read_within(&owner, context.ports.archive_ids(), context.limits()))
        {
            stanza.flags.set(Flags::MAYBE_DELIVERED);
            context.deliver(session, stanza);
        }
    }
    Ok(())
}

/// Sends the offline messages page by page while the sessions have capacity. A page is marked as delivered once the connection managers
/// have it; if the leader is lost before that, the next leader reads it again. A slow session delays only the messages that are addressed
/// to it alone.
async fn flush_offline(context: &mut Context<'_>) -> Result<(), StoreError> {
    let mut query = LogQuery {
        view: View::Waiting,
        peer: None,
        after: None,
        before: None,
        ids: None,
        limit: PAGE,
        backwards: false,
    };
    loop {
        let takers = context.sessions().into_iter().filter(|session| session.takes_messages());
        let takers: Vec<_> = takers.map(|session| session.key).collect();
        if !context.ports.has_capacity(&takers) {
            flush_later(context, Vec::new());
            return Ok(());
        }
        let mut page = context.ports.store().log_page(&context.account.jid, &query).await?;
        let is_last = page.len() < PAGE as usize;
        let is_shortened = shorten(&mut page);
        let handed: Vec<_> = page.iter().map(|message| deliver_stored(context, message, None)).collect();
        let ids: Vec<_> = page.iter().map(|message| message.id).collect();
        let (Some(from), Some(up_to)) = (ids.first().copied(), ids.last().copied()) else { break };
        if !context.ports.have_taken(&takers, &handed).await {
            flush_later(context, handed);
            return Ok(());
        }
        context.write(vec![Change::LogSettle { from, up_to }]).await?;
        context.account.log.settle(&ids);
        if is_last && !is_shortened {
            break;
        }
        query.after = Some(up_to);
    }
    context.account.log.none_waits();
    Ok(())
}

/// Truncates a page to about [`PAGE_BYTES`]. Returns whether any message was removed.
fn shorten(page: &mut Vec<LoggedMessage>) -> bool {
    let (all, mut bytes) = (page.len(), 0);
    let fitting = page.iter().take_while(|message| {
        let has_capacity = bytes < PAGE_BYTES;
        bytes += message.stanza.len();
        has_capacity
    });
    page.truncate(fitting.count());
    page.len() < all
}

/// Completes pending writes, so that the flush reads everything in order (P3). Messages for sessions that have ended
/// are stored offline too, or they would arrive after newer ones.
async fn gather(context: &mut Context<'_>, session: SessionKey) -> Result<(), StoreError> {
    if !context.account.log.is_busy() {
        return Ok(());
    }
    let is_alone = !context.sessions().iter().any(|other| other.key != session && other.takes_messages());
    let on_their_way = if is_alone { context.account.log.on_their_way_in() } else { Vec::new() };
    context.write(on_their_way.iter().copied().map(Change::LogWait).collect()).await?;
    context.account.log.let_wait(&on_their_way);
    Ok(())
}

/// Reroutes a message that no session received, or stores it offline. The inbound hooks do not run again.
pub(super) async fn return_to_account(context: &mut Context<'_>, stanza: Arc<Envelope>) {
    let (verdict, targets) = takers(context, &stanza);
    if stanza.flags.has(Flags::COPY) && verdict != Verdict::ToResource {
        return; // The copy was meant for a session that has ended.
    }
    let reach = Reach::of(&targets);
    let must_wait = would_overtake(context, &stanza, reach).await.unwrap_or(true);
    match verdict {
        Verdict::ToResource | Verdict::ToTakers if !must_wait => {
            deliver(context, &targets, with_its_time(context, stanza));
        }
        _ if stanza.flags.has(Flags::COPY) => {}
        Verdict::ToResource | Verdict::ToTakers | Verdict::Keep if stanza.logged > 0 => {
            store_again(context, &stanza).await;
        }
        Verdict::ToResource | Verdict::ToTakers | Verdict::Keep => store_unarchived(context, &stanza, true).await,
        Verdict::Bounce => bounce(context, &stanza, &Condition::ServiceUnavailable.into()),
        _ => {}
    }
}

/// Handles a failure to put an undelivered message back into offline storage: bounces it unless it is archived.
pub(crate) fn return_failed(context: &mut Context<'_>, stanza: &Envelope, error: StoreError) {
    tracing::warn!(account = %context.account.jid, %error, "cannot store an undelivered message for offline delivery; check the database");
    if error != StoreError::Fenced && !is_archived(context, stanza) {
        bounce(context, stanza, &error.into());
    }
}
