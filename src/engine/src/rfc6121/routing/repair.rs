//! Brings an account's message store in line with the outcome of its messages, after writes have failed.
//!
//! A message is bounced only if the write of the recipient's copy fails. Any other failed write, such as that of the
//! sender's copy, is repeated. The entry of a bounced message is deleted, because a commit whose response was lost may
//! have stored it.
//!
//! Each of these corrections is a *repair*. The repairs wait in the account's memory, and a timer retries them for up
//! to an hour. The *indexes* are the data that modules derive from archived messages, such as the inbox.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_xmpp::Envelope;

use super::copy;
use super::store::{NOT_STORED, NewEntry, account_dedup_table, append_indexed, serialize, submit_write};
use crate::api::hooks::Context;
use crate::api::hooks::Timer;
use crate::api::hooks::{Flow, Hook};
use crate::data::dedup::DedupHashes;
use crate::data::message_store::{MessageEntry, StoredId};
use crate::data::store::{Change, StoreError};
use crate::data::writes::{AfterWriteStep, DeferredCopy, MessageDirection, OfflineState, Repairs};

/// The most memory for one account's repairs (P7).
const BYTES_MAX: usize = 1 << 20;
/// How long an account's repairs are retried.
const TIMEOUT_MS: u64 = 3_600_000;
/// The longest pause between two attempts. The pause grows by a second with each failed attempt.
const RETRY_SECONDS_MAX: u64 = 10;

/// Stores the sender's copy of a message later, under its id. It needs no deduplication keys, because the message is
/// acknowledged now.
pub(crate) fn store_sent_later(context: &mut Context<'_>, stanza: &Envelope, id: StoredId) {
    let Some(entry) = sent_entry(stanza, id) else { return };
    // The indexers keep their caches, which already count the message. Reloading them would wait for the failed store.
    add(context, entry.stanza.len(), |it| it.changes.push(Change::Log(entry)));
}

/// Adds the sender's copy of a message to the indexes later.
pub(super) fn index_sent_later(context: &mut Context<'_>, stanza: &Envelope, id: StoredId) {
    let Some(entry) = sent_entry(stanza, id) else { return };
    add(context, entry.stanza.len(), |it| it.unindexed.push_back(entry));
}

/// The archive entry for the sender's copy of a message. `None` if the message has no recipient.
fn sent_entry(stanza: &Envelope, id: StoredId) -> Option<MessageEntry> {
    let peer = stanza.to.clone()?;
    let stanza = serialize(stanza);
    Some(MessageEntry { id, peer, ingress: None, origin: None, archived: true, waiting: false, stanza })
}

/// Stores the sender's copy of a message once the store can be loaded. The other sessions get the message now, without
/// a stanza id.
pub(super) async fn defer_sent_copy(context: &mut Context<'_>, stanza: &Arc<Envelope>, dedup_hashes: DedupHashes) {
    let deferred = DeferredCopy { stanza: stanza.clone(), dedup_hashes };
    add(context, size_of::<Envelope>() + stanza.content.len(), |it| it.deferred.push(deferred));
    context.emit_sent_message(stanza, None);
    copy::notify_sent(context, stanza.clone()).await;
}

/// Submits the deferred copies that no earlier leader has stored. The store's state must be loaded.
pub(super) async fn store_deferred_copies(context: &mut Context<'_>) {
    let repairs = context.account.message_store.repairs.as_mut();
    let mut copies = repairs.map(|it| std::mem::take(&mut it.deferred)).unwrap_or_default().into_iter();
    while let Some(deferred) = copies.next() {
        let DeferredCopy { ref stanza, dedup_hashes } = deferred;
        if account_dedup_table(context).find(dedup_hashes).is_some() {
            continue;
        }
        let new = NewEntry { direction: MessageDirection::Out, dedup_hashes, is_archived: true, is_offline: false };
        let step = |entry| AfterWriteStep::DeferredCopyStored { stanza: stanza.clone(), entry };
        let is_submitted = append_indexed(context, stanza, stanza.from.as_ref(), new, step).await.is_ok();
        if !is_submitted {
            // The write queue is full. This copy and the remaining ones go back into the list for the next attempt.
            if let Some(repairs) = &mut context.account.message_store.repairs {
                repairs.deferred.extend([deferred].into_iter().chain(copies));
            }
            return;
        }
    }
}

/// Marks an archived message as an offline message later.
pub(crate) fn mark_offline_later(context: &mut Context<'_>, id: StoredId) {
    let content_bytes = 0;
    add(context, content_bytes, |it| it.changes.push(Change::LogWait(id)));
}

/// Deletes the entry of a bounced message later, in case it exists.
pub(super) fn delete_later(context: &mut Context<'_>, id: StoredId, error: &StoreError) {
    // Only this error leaves open whether the write has committed.
    if let StoreError::Unavailable(_) = error {
        let content_bytes = 0;
        add(context, content_bytes, |it| it.bounced_ids.push(id));
    }
}

/// Deletes the entries of bounced messages now. A service entity calls this before it or one of its recipients reads
/// its newest messages, which might otherwise include bounced ones.
pub(crate) async fn delete_bounced(context: &mut Context<'_>) -> Result<(), StoreError> {
    let ids = context.account.message_store.repairs.as_ref().map(|it| it.bounced_ids.clone()).unwrap_or_default();
    if ids.is_empty() {
        return Ok(());
    }
    context.remove_from_indexes(&ids).await?;
    context.store().log_delete(&context.account.jid, &ids).await?;
    if let Some(repairs) = &mut context.account.message_store.repairs {
        repairs.bounced_ids.clear();
    }
    Ok(())
}

/// Queues a repair that takes `bytes` of memory, unless the repairs are at their limit. The first one starts the timer.
fn add(context: &mut Context<'_>, bytes: usize, update: impl FnOnce(&mut Repairs)) {
    let is_first = context.account.message_store.repairs.is_none();
    let started_at = context.now();
    let repairs = context
        .account
        .message_store
        .repairs
        .get_or_insert_with(|| Box::new(Repairs { started_at, ..Repairs::default() }));
    if repairs.bytes >= BYTES_MAX {
        let abandoned_count = 1;
        return report_abandoned(context, abandoned_count);
    }
    repairs.bytes += bytes + size_of::<Change>();
    update(repairs);
    context.count_event("message_store", "repair_queued", 1);
    if is_first {
        schedule(context);
    }
}

fn report_abandoned(context: &Context<'_>, count: usize) {
    context.count_event("message_store", "repair_abandoned", count);
    tracing::warn!(account = %context.account.jid, "gave up updating an archive after failed writes; check the database");
}

/// Sets the timer for the next attempt, or ends the repairs.
fn schedule(context: &mut Context<'_>) {
    let Some(repairs) = context.account.message_store.repairs.take() else { return };
    let delay = Duration::from_secs(repairs.failed_attempts.clamp(1, RETRY_SECONDS_MAX));
    let count = repairs.changes.len() + repairs.bounced_ids.len() + repairs.deferred.len() + repairs.unindexed.len();
    if count == 0 {
        return;
    }
    let has_time_left = context.now().0 < repairs.started_at.0 + TIMEOUT_MS;
    if has_time_left && context.call_after(delay, Arc::new(Attempt)).is_ok() {
        context.account.message_store.repairs = Some(repairs);
    } else {
        report_abandoned(context, count);
    }
}

/// The timer that starts the next attempt at the repairs.
struct Attempt;

#[async_trait]
impl Hook<Timer> for Attempt {
    async fn on(&self, context: &mut Context<'_>, _: &mut Timer) -> Flow {
        match context.account.message_store.repairs.as_ref() {
            // The write is submitted even without changes. Its success shows that the database responds, so that the
            // deletions in `finish_attempt` will not block the account's events.
            Some(repairs) if !context.store().is_away() => {
                let changes = repairs.changes.clone();
                let step = AfterWriteStep::Repaired(repairs.changes.clone());
                let sender = None;
                submit_write(context, changes, sender, NOT_STORED, OfflineState::NotOffline, step);
            }
            _ => schedule(context),
        }
        Flow::Continue
    }
}

/// Continues an attempt after the write of the changes in `written`. `is_written` says whether that write succeeded.
/// If so, this stores the deferred copies, deletes the bounced messages and updates the indexes. Whatever remains is
/// left to the next attempt.
pub(crate) async fn finish_attempt(context: &mut Context<'_>, written: &[Change], is_written: bool) {
    let has_deferred = context.account.message_store.repairs.as_ref().is_some_and(|it| !it.deferred.is_empty());
    if is_written && has_deferred {
        let is_loaded = context.account.load_message_store(context.ports).await.is_ok();
        if is_loaded {
            store_deferred_copies(context).await;
        }
    }
    let are_bounced_deleted = if is_written { delete_bounced(context).await.is_ok() } else { false };
    let Some(mut repairs) = context.account.message_store.repairs.take() else { return };
    let mut has_succeeded = is_written;
    // Changes that were queued during the write follow the written ones. If the list starts differently, it was
    // replaced meanwhile, and nothing is removed from it.
    if is_written && repairs.changes.starts_with(written) {
        remove_written_changes(context, &mut repairs, written.len());
        has_succeeded = are_bounced_deleted;
        while has_succeeded && let Some(entry) = repairs.unindexed.front() {
            has_succeeded = context.restore_in_indexes(entry).await.is_ok();
            if has_succeeded {
                repairs.unindexed.pop_front();
            }
        }
    }
    if !has_succeeded || !repairs.deferred.is_empty() {
        repairs.failed_attempts += 1;
    }
    context.account.message_store.repairs = Some(repairs);
    schedule(context);
}

/// Removes the first `count` changes, which are now in the store. Counts the new offline messages among them, and
/// queues the new entries for indexing.
fn remove_written_changes(context: &mut Context<'_>, repairs: &mut Repairs, count: usize) {
    for change in repairs.changes.drain(..count) {
        match change {
            Change::LogWait(_) => {
                let is_added = true;
                context.account.message_store.adjust_offline_count(is_added);
            }
            Change::Log(entry) => repairs.unindexed.push_back(entry),
            _ => {}
        }
    }
}
