//! Removes an erased account from the administration layer's tables, except the audit log.

use serde_json::Value;
use vesta_storage::traces::{DocumentTable, WebhookDelivery};
use vesta_xmpp::{BareJid, Jid};

use crate::error::{ErrorKind, Result};
use crate::services::statistics;
use crate::state::Admin;
use crate::support::crypto::digest;
use crate::support::mentions;

pub(super) async fn erase(admin: &Admin, account: &BareJid) -> Result<()> {
    // A delivered event has no body, so it needs no erasure.
    for status in ["pending", "failed"] {
        erase_deliveries(admin, status, account).await?;
    }
    for owner in admin.store.owners_of_properties_about(account).await? {
        if let Some(properties) = admin.store.properties(&owner).await? {
            erase_from_document(admin, DocumentTable::Properties, owner.as_str(), &properties, account).await?;
        }
    }
    for (host, state) in admin.store.directory_sync_states().await? {
        erase_from_document(admin, DocumentTable::DirectoryStates, &host, &state, account).await?;
    }
    admin.store.forget_invalidations_of(account).await?;
    // The statistics hold client names, which may come from a resource that the user chose.
    admin.store.delete_single_user_client_names(account.domain()).await?;
    statistics::roll_up(admin, account.domain()).await?;
    // Failed-login counters are keyed by a hash of the JID, which anyone who guesses the JID could confirm.
    Ok(admin.store.delete_counters_ending_with(&digest(account.as_str())).await?)
}

/// Deletes the webhook events that involve the account. It scans the queues, whose length has a fixed limit, because an
/// index would cost every event several writes.
async fn erase_deliveries(admin: &Admin, status: &str, account: &BareJid) -> Result<()> {
    let mut after = WebhookDelivery::default();
    loop {
        let mut deliveries = admin.store.deliveries_after(status, &after).await?;
        for delivery in deliveries.iter().filter(|delivery| event_involves(&delivery.body, account)) {
            admin.store.delete_delivery(delivery).await?;
        }
        let Some(last) = deliveries.pop() else { return Ok(()) };
        after = last;
    }
}

/// Whether a webhook event names the account in one of its fields. A mention in the body of someone else's message does
/// not count.
fn event_involves(body: &str, account: &BareJid) -> bool {
    let Ok(event) = serde_json::from_str::<Value>(body) else { return false };
    let Some(data) = event["data"].as_object() else { return false };
    let fields = data.iter().filter(|(name, _)| *name != "body");
    fields.filter_map(|(_, value)| Jid::parse(value.as_str()?).ok()).any(|jid| jid.bare_str() == account.as_str())
}

/// Removes the mentions of the account from a stored JSON document. Fails if the document has changed since `old` was
/// read.
async fn erase_from_document(
    admin: &Admin,
    table: DocumentTable,
    key: &str,
    old: &str,
    account: &BareJid,
) -> Result<()> {
    let Ok(mut document) = serde_json::from_str::<Value>(old) else { return Ok(()) };
    let has_changed = remove_mentions(&mut document, account);
    if !has_changed {
        return Ok(());
    }
    let was_replaced = admin.store.replace_document(table, key, old, &document.to_string()).await?;
    if !was_replaced {
        let text = notice!(
            "erasure-interrupted",
            "the data of {key} has changed during the erasure; run the command again",
            key
        );
        return Err(ErrorKind::Conflict.because(text));
    }
    Ok(())
}

/// Removes the strings that mention the account from every array in `value`. Returns whether any were removed.
fn remove_mentions(value: &mut Value, account: &BareJid) -> bool {
    match value {
        Value::Array(items) => {
            let count = items.len();
            items.retain(|item| !item.as_str().is_some_and(|text| mentions::contains(text, account)));
            items.len() < count
        }
        Value::Object(fields) => {
            let mut has_removed = false;
            for field in fields.values_mut() {
                has_removed |= remove_mentions(field, account);
            }
            has_removed
        }
        _ => false,
    }
}
