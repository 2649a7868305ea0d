//! Determines which account owns an uploaded file, also after a rename.
//!
//! The upload service keeps a file's record in an *entity* that is named after the hash of the uploader's address. The
//! file's URL names that entity, so the record stays there when the account is renamed. The record then names its
//! owner, and the entity gets a key by which that owner finds it. A later account of the old name shares the entity,
//! but not these files.

use vesta_engine::hooks::Context;
use vesta_engine::rename::{Rename, StoredValues};
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::records::{FILE_KEY_PREFIX, FileRecord};
use super::{SUBDOMAIN, due};
use crate::entity::{hash_name, service_address, stored_values};

/// The entity that records the account's new uploads.
pub(super) fn home_entity(account: &BareJid) -> Option<BareJid> {
    service_address(Some(&hash_name(account.as_str())), SUBDOMAIN, account.domain())
}

/// The path segments of an entity's folder in the file storage.
pub(super) fn folder(host: &str, entity: &BareJid) -> Vec<String> {
    vec![host.into(), entity.local().unwrap_or_default().into()]
}

/// The key by which a renamed account finds the entities of its former names.
fn renamed_owner_key(account: &BareJid) -> String {
    format!("files-of:{account}")
}

impl FileRecord {
    /// Whether `account` owns this record of `entity`.
    pub(super) fn belongs_to(&self, account: &BareJid, entity: &BareJid) -> bool {
        match &self.renamed_owner {
            Some(owner) => owner == account.as_str(),
            None => entity.local() == Some(&hash_name(account.as_str())),
        }
    }
}

/// The entities of the account's former names that may have files of it.
pub(super) async fn former_entities(store: &dyn Store, account: &BareJid) -> Result<Vec<BareJid>, StoreError> {
    let Some(home) = home_entity(account) else { return Ok(Vec::new()) };
    let found = stored_values(store, home.domain(), &renamed_owner_key(account)).await?;
    Ok(found.into_iter().map(|(entity, _)| entity).filter(|entity| *entity != home).collect())
}

/// An entity's records: those of `account`, and the others.
pub(super) async fn records_by_owner(
    store: &dyn Store,
    entity: &BareJid,
    account: &BareJid,
) -> Result<(Vec<FileRecord>, Vec<FileRecord>), StoreError> {
    let values = store.data_with_prefix(entity, FILE_KEY_PREFIX).await?;
    let records = values.iter().map(|(_, value)| FileRecord::parse(value)).collect::<Result<Vec<_>, _>>()?;
    Ok(records.into_iter().partition(|record| record.belongs_to(account, entity)))
}

/// Deletes a removed account's records from the current entity, and makes its folder due for the sweep at once.
pub(super) async fn purge(context: &mut Context<'_>, account: &BareJid) -> Result<(), StoreError> {
    context.wait_for_fence().await?;
    let (own, others) = records_by_owner(context.store(), &context.account.jid, account).await?;
    let due_at_once = 0;
    if others.is_empty() {
        // An entity without records or a marker has nothing to sweep. Any other keeps only a marker for the sweep.
        if own.is_empty() && due::markers(context).await?.is_empty() {
            return context.remove_entity().await;
        }
        return context.replace_entity(vec![due::marker(context, due_at_once)]).await;
    }
    // Another account has files in this entity, so only the removed account's records are deleted.
    let mut changes = due::no_later_than(context, due_at_once).await?;
    changes.extend(own.iter().map(|it| Change::DataRemove { key: [FILE_KEY_PREFIX, &it.id].concat() }));
    context.write(changes).await
}

/// Gives the old address's records in an entity to the new address.
pub(super) fn transfer_files(rename: &Rename, entity: &BareJid, values: &mut StoredValues) {
    let mut has_files = false;
    for (_, value) in values.iter_mut().filter(|(key, _)| key.starts_with(FILE_KEY_PREFIX)) {
        if let Ok(record) = FileRecord::parse(value)
            && record.belongs_to(&rename.old, entity)
        {
            *value = FileRecord { renamed_owner: Some(rename.new.to_string()), ..record }.encode().to_bytes("");
            has_files = true;
        }
    }
    if has_files {
        values.insert(renamed_owner_key(&rename.new), "true".into());
    }
}
