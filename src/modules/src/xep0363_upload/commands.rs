//! The administrators' commands for an account's uploaded files, and the files' export and erasure as personal data.
//!
//! The upload service keeps the files' records in *entities*: the account's *home* entity, and one for each of its
//! former names (see `owners`). Each entity has one folder in the file storage.

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::rename::Rename;
use vesta_engine::shard_request::upload::{Grant, Swept};
use vesta_management::coded::{Result, no_account};
use vesta_management::command::BackEndScope;
use vesta_management::command::Effect;
use vesta_management::list::{Listing, Page};
use vesta_management::personal_data::{AccountData, Erasure, Export, ExportPart};
use vesta_management::types::{Account, Done, Time};
use vesta_management::{CommandContext, Database, Declarations, Role};
use vesta_xmpp::BareJid;

use super::deletion;
use super::owners::{folder, former_entities, home_entity, records_by_owner};
use super::records::{self, FileRecord};

pub(crate) fn declare_commands(it: &mut Declarations) {
    it.define("user.files", "GET /users/{account}/files", Role::Administrator, "Uploaded files", list_files)
        .allow_scope(BackEndScope::Read)
        .effect = Effect::AuditedRead;
    let text =
        "Upload file. Returns a URL that takes the file's bytes with PUT. The file counts towards the user's quota.";
    it.define("user.upload", "POST /users/{account}/files", Role::Administrator, text, upload)
        .allow_scope(BackEndScope::Upload);
    let text = "Delete file. Its link stops working at once.";
    it.define("user.delete-file", "DELETE /users/{account}/files/{id}", Role::Administrator, text, delete)
        .allow_scope(BackEndScope::Delete);
    it.define_account_data(UploadedFiles);
}

/// The account's files, each with the entity that has its record.
async fn stored_files(database: &dyn Database, account: &BareJid) -> Result<Vec<(BareJid, FileRecord)>> {
    let mut files = Vec::new();
    for entity in former_entities(database, account).await?.into_iter().chain(home_entity(account)) {
        let (own, _) = records_by_owner(database, &entity, account).await?;
        let stored =
            own.into_iter().filter(|record| record.is_stored && !record.is_deleted() && !record.is_being_swept);
        files.extend(stored.map(|record| (entity.clone(), record)));
    }
    Ok(files)
}

#[derive(Deserialize, JsonSchema)]
struct ListFiles {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct File {
    name: String,
    #[schemars(extend("format" = "bytes"))]
    size: u64,
    /// When the file expires. Missing if the file is kept until the account is removed.
    expires: Option<Time>,
    id: String,
}

async fn list_files(call: CommandContext, ListFiles { account, listing }: ListFiles) -> Result<Page<File>> {
    call.require_account(&account).await?;
    let file = |(_, FileRecord { id, name, size_bytes: size, expires_at, .. })| File {
        name,
        size,
        // A file that is kept forever expires at `u64::MAX` seconds, which overflows to `None` in milliseconds.
        expires: expires_at.checked_mul(1_000).map(Time),
        id,
    };
    let files = stored_files(call.database(), &account)
        .await?
        .into_iter()
        .map(file)
        .filter(|it| listing.matches_search(&it.name));
    listing.sorted_page(files, |it| format!("{} {}", it.name, it.id))
}

#[derive(Deserialize, JsonSchema)]
struct NewFile {
    /// The account, as user@domain.
    account: Account,
    /// The file's name.
    #[schemars(extend("x-private" = true))]
    name: String,
    /// Its size in bytes.
    size: u64,
    /// Its media type, such as image/png.
    content_type: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Slot {
    id: String,
    /// Takes one PUT, without a token.
    upload_url: String,
    /// The link for a message.
    file_url: String,
}

async fn upload(call: CommandContext, NewFile { account, name, size, content_type }: NewFile) -> Result<Slot> {
    call.require_account(&account).await?;
    call.service_of("upload", account.domain())?;
    let entity = home_entity(&account).ok_or_else(|| no_account(&account))?;
    let slot = call.request(&entity, Grant { account: account.0, name, size, media_type: content_type }).await?;
    Ok(Slot { id: slot.id, upload_url: slot.put, file_url: slot.get })
}

#[derive(Deserialize, JsonSchema)]
struct OneFile {
    /// The account, as user@domain.
    account: Account,
    /// The file's id.
    id: String,
}

async fn delete(call: CommandContext, OneFile { account, id }: OneFile) -> Result<Done> {
    call.require_account(&account).await?;
    call.service_of("upload", account.domain())?;
    for entity in home_entity(&account).into_iter().chain(former_entities(call.database(), &account).await?) {
        if let Some(record) = records::load_one(call.database(), &entity, &id).await?
            && record.belongs_to(&account, &entity)
            && !record.is_deleted()
        {
            deletion::delete(&call, &entity, folder(account.domain(), &entity), record).await?;
            return done!("upload-deleted", "Deleted the file.");
        }
    }
    Err(not_found!("upload-not-found", "there is no file {id:?}", id))
}

struct UploadedFiles;

#[async_trait]
impl AccountData for UploadedFiles {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        for (entity, FileRecord { id, name, .. }) in stored_files(database, account).await? {
            export
                .add(ExportPart::File { object_path: [folder(account.domain(), &entity), vec![id]].concat(), name })
                .await?;
        }
        Ok(())
    }

    async fn rename(&self, call: &CommandContext, rename: &Rename) -> Result<()> {
        let Some(entity) = home_entity(&rename.old) else { return Ok(()) };
        Ok(call.update_renamed_address(&entity, rename).await?)
    }

    /// Counts the files now, because their stored metadata is deleted with the account.
    async fn prepare_erasure(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        for (entity, FileRecord { id, .. }) in stored_files(call.database(), &erasure.account).await? {
            erasure.remaining_file_count += 1;
            let path = [folder(erasure.account.domain(), &entity), vec![id]].concat();
            if call.has_file(&path).await == Some(true) {
                erasure.found_files.push(path);
            }
        }
        Ok(())
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        let Some(home) = home_entity(&erasure.account) else { return Ok(()) };
        // The account's removal has deleted the files that it could.
        let mut deleted = 0;
        for path in &erasure.found_files {
            if call.has_file(path).await == Some(false) {
                deleted += 1;
            }
        }
        // Only a folder that holds no other account's files is emptied here. The periodic sweep deletes what is left in
        // a shared folder, and in the folders of the account's former names.
        let (_, others) = records_by_owner(call.database(), &home, &erasure.account).await?;
        let is_shared = !others.is_empty();
        if !is_shared {
            deleted += call.delete_files(&folder(erasure.account.domain(), &home)).await;
        }
        erasure.deleted_file_count += deleted;
        erasure.remaining_file_count = erasure.remaining_file_count.saturating_sub(deleted);
        // The entity's name is a hash of the account's address, and the entity would stay until its folder is swept.
        // The folder is empty now, so reporting a completed sweep removes the entity at once.
        let is_emptied = !is_shared && deleted > 0 && erasure.remaining_file_count == 0;
        if is_emptied && call.database().account_exists(&home).await? {
            erasure.record(&home, call.request(&home, Swept { kept: 0 }).await)?;
        }
        Ok(())
    }
}
