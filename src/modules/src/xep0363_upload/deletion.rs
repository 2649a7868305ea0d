//! Deletes files. A file's link ends at once, and its share of the quota once its bytes have left the storage.

use async_trait::async_trait;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::upload::{Delete, Purge, Swept};
use vesta_management::CommandContext;
use vesta_management::coded::{Error, Result};
use vesta_management::request::{Request, Respond};
use vesta_xmpp::BareJid;

use super::records::{self, FileRecord};
use super::{due, owners};

/// The number of a removed account's files that are deleted at the same time.
const CONCURRENT_DELETIONS: usize = 32;

/// Ends a file of `entity`, and deletes its bytes from `folder` if this router can. Otherwise the next sweep does.
pub(super) async fn delete(
    call: &CommandContext,
    entity: &BareJid,
    folder: Vec<String>,
    record: FileRecord,
) -> Result<()> {
    let FileRecord { id, is_stored, .. } = record;
    call.request(entity, Delete { id: id.clone() }).await?;
    // An upload in progress can still add bytes, so only a sweep ends its record.
    if !is_stored {
        return Ok(());
    }
    let path = [folder, vec![id.clone()]].concat();
    let are_bytes_deleted = call.delete_file(&path).await;
    if are_bytes_deleted && let Err(error) = call.send_json(entity, FreeQuota { id }).await {
        tracing::debug!(%error, "cannot free a deleted file's quota; the next sweep does");
    }
    Ok(())
}

/// Deletes the bytes of a removed account's files, if this router can. Otherwise the next sweep does. Call it while the
/// files still have their records.
///
/// # Errors
/// The records cannot be read or removed.
pub async fn delete_bytes_of(call: &CommandContext, account: &BareJid) -> Result<()> {
    let mut entities = owners::former_entities(call.database(), account).await?;
    entities.extend(owners::home_entity(account));
    for entity in entities {
        let folder = owners::folder(account.domain(), &entity);
        let (own, others) = owners::records_by_owner(call.database(), &entity, account).await?;
        // An upload in progress can still add bytes.
        let is_whole_folder = others.is_empty() && !own.is_empty() && own.iter().all(|record| record.is_stored);
        if !is_whole_folder {
            delete_stored_files(call, &folder, &own).await;
            continue;
        }
        // The entity's name is a hash of the account's address, and the entity would stay until its folder is swept.
        let deleted_count = call.delete_files(&folder).await;
        if deleted_count >= own.len() {
            call.request(&entity, Purge { account: Some(account.clone()) }).await?;
            call.request(&entity, Swept { kept: 0 }).await?;
        }
    }
    Ok(())
}

async fn delete_stored_files(call: &CommandContext, folder: &[String], records: &[FileRecord]) {
    let stored = records.iter().filter(|record| record.is_stored);
    let paths = Vec::from_iter(stored.map(|record| [folder, std::slice::from_ref(&record.id)].concat()));
    for batch in paths.chunks(CONCURRENT_DELETIONS) {
        join_all(Vec::from_iter(batch.iter().map(|path| call.delete_file(path)))).await;
    }
}

/// Answers `Delete`: ends a file of the current entity, which makes its folder due for a sweep.
pub(super) async fn end_file(context: &Context<'_>, id: &str) -> std::result::Result<(), StoreError> {
    context.wait_for_fence().await?;
    match records::load_one(context.store(), &context.account.jid, id).await? {
        Some(record) => due::save(context, &record.into_deleted()).await,
        None => Ok(()),
    }
}

/// Removes the record of a deleted file whose bytes have left the storage.
#[derive(Serialize, Deserialize)]
pub(super) struct FreeQuota {
    id: String,
}

impl Request for FreeQuota {
    const NAME: &'static str = "urn:vesta:any-owner:free-upload-quota";
    type Response = ();
}

pub(super) struct QuotaKeeper;

#[async_trait]
impl Respond<FreeQuota, Error> for QuotaKeeper {
    async fn respond(&self, context: &mut Context<'_>, FreeQuota { id }: FreeQuota) -> Result<()> {
        context.wait_for_fence().await?;
        let record = records::load_one(context.store(), &context.account.jid, &id).await?;
        if let Some(record) = record.filter(FileRecord::is_deleted) {
            context.write(vec![record.to_removal()]).await?;
        }
        Ok(())
    }
}
