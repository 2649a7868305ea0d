//! Lists an account's uploaded files for administrators, and exports and erases them as personal data.

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::command::Effect;
use vesta_management::list::{Listing, Page};
use vesta_management::personal_data::{Erasure, Export, ExportPart, PersonalData};
use vesta_management::types::{Account, Time};
use vesta_management::{CommandContext, Database, Declarations, Result, Role};
use vesta_xmpp::BareJid;

use super::SUBDOMAIN;
use super::records::{FILE_KEY_PREFIX, FileRecord};
use crate::entity::{hash_name, service_address};

pub(crate) fn declare_commands(declarations: &mut Declarations) {
    declarations
        .add_command("user.files", "GET /users/{account}/files", Role::Administrator, "Uploaded files", list_files)
        .effect = Effect::AuditedRead;
    declarations.personal_data.push(Box::new(UploadedFiles));
}

async fn stored_files(database: &dyn Database, account: &BareJid) -> Result<Vec<FileRecord>> {
    let Some(entity) = service_address(Some(&hash_name(account.as_str())), SUBDOMAIN, account.domain()) else {
        return Ok(Vec::new());
    };
    let mut files = Vec::new();
    for (_, value) in database.data_with_prefix(&entity, FILE_KEY_PREFIX).await? {
        files.extend(Some(FileRecord::parse(&value)?).filter(|record| record.is_stored));
    }
    Ok(files)
}

/// The path segments of the account's folder in the file storage.
fn account_folder(account: &BareJid) -> Vec<String> {
    vec![account.domain().into(), hash_name(account.as_str())]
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
    call.check_account_exists(&account).await?;
    let file = |FileRecord { id, name, size_bytes: size, expires_at, .. }| File {
        name,
        size,
        expires: expires_at.checked_mul(1_000).map(Time),
        id,
    };
    let files = stored_files(call.database(), &account)
        .await?
        .into_iter()
        .map(file)
        .filter(|it| listing.matches_search(&it.name));
    listing.sort_and_page(files, |it| format!("{} {}", it.name, it.id))
}

struct UploadedFiles;

#[async_trait]
impl PersonalData for UploadedFiles {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        for FileRecord { id, name, .. } in stored_files(database, account).await? {
            export.add(ExportPart::File { object_path: [account_folder(account), vec![id]].concat(), name }).await?;
        }
        Ok(())
    }

    /// Counts the files now, because their stored metadata is deleted with the account.
    async fn prepare_erasure(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        erasure.remaining_file_count += stored_files(call.database(), &erasure.account).await?.len();
        Ok(())
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        let deleted = call.delete_files(&account_folder(&erasure.account)).await;
        (erasure.deleted_file_count, erasure.remaining_file_count) =
            (erasure.deleted_file_count + deleted, erasure.remaining_file_count.saturating_sub(deleted));
        Ok(())
    }
}
