//! Brings an account's message store in line with the outcome of its messages, after writes have failed.
//!
//! The recipient's copy decides a message's outcome. Any other write is repeated. And a bounced message is deleted,
//! because a commit whose response was lost may have stored it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_xmpp::Envelope;

use super::copy;
use super::store::{NewEntry, account_dedup_table, append_indexed, serialize, submit_write};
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
/// The pause grows by a second with each failed attempt, up to this.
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
        // The next attempt continues where the write queue has filled up.
        if append_indexed(context, stanza, stanza.from.as_ref(), new, step).await.is_err() {
            if let Some(repairs) = &mut context.account.message_store.repairs {
                repairs.deferred.extend([deferred].into_iter().chain(copies));
            }
            return;
        }
    }
}

/// Marks an archived message as an offline message later.
pub(crate) fn mark_offline_later(context: &mut Context<'_>, id: StoredId) {
    add(context, 0, |it| it.changes.push(Change::LogWait(id)));
}

/// Deletes the entry of a bounced message later, in case it exists.
pub(super) fn delete_later(context: &mut Context<'_>, id: StoredId, error: &StoreError) {
    if let StoreError::Unavailable(_) = error {
        add(context, 0, |it| it.bounced_ids.push(id));
    }
}

/// Deletes the entries of bounced messages now. An entity calls it before it, or one of its recipients, reads past
/// them.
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
        return report_abandoned(context, 1);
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
            // Even without changes, the write shows that the deletion will not block the account's events.
            Some(repairs) if !context.store().is_away() => {
                let changes = repairs.changes.clone();
                let step = AfterWriteStep::Repaired(repairs.changes.clone());
                submit_write(context, changes, None, StoredId(0), OfflineState::NotOffline, step);
            }
            _ => schedule(context),
        }
        Flow::Continue
    }
}

/// Continues after the write of an attempt. `is_done` says whether that write has succeeded, and is cleared when a
/// later step fails.
pub(crate) async fn finish_attempt(context: &mut Context<'_>, written: &[Change], mut is_done: bool) {
    let has_deferred = context.account.message_store.repairs.as_ref().is_some_and(|it| !it.deferred.is_empty());
    if is_done && has_deferred && context.account.load_message_store(context.ports).await.is_ok() {
        store_deferred_copies(context).await;
    }
    let are_deleted = is_done && delete_bounced(context).await.is_ok();
    let Some(mut repairs) = context.account.message_store.repairs.take() else { return };
    if is_done && repairs.changes.starts_with(written) {
        for change in repairs.changes.drain(..written.len()) {
            match change {
                Change::LogWait(_) => context.account.message_store.adjust_offline_count(true),
                Change::Log(entry) => repairs.unindexed.push_back(entry),
                _ => {}
            }
        }
        is_done = are_deleted;
        while is_done && let Some(entry) = repairs.unindexed.front() {
            is_done = context.restore_in_indexes(entry).await.is_ok();
            if is_done {
                repairs.unindexed.pop_front();
            }
        }
    }
    if !is_done || !repairs.deferred.is_empty() {
        repairs.failed_attempts += 1;
    }
    context.account.message_store.repairs = Some(repairs);
    schedule(context);
}
