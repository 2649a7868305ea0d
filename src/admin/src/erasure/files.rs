//! Deletes an erased account's uploads. They are found by their folder, because a removed account's records are gone.

use futures_util::TryStreamExt;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use vesta_modules::erasure::upload_folder;
use vesta_xmpp::BareJid;

use crate::Admin;

/// Returns how many files it has deleted. The connection managers' sweep deletes those that this router cannot.
pub(super) async fn erase(admin: &Admin, account: &BareJid) -> usize {
    let Ok(files) = &admin.files else { return 0 };
    let (folder, mut deleted) = (Path::from_iter(upload_folder(account)), 0);
    let deleting = async {
        // The upload quota bounds the list.
        for file in files.list(Some(&folder)).try_collect::<Vec<_>>().await? {
            files.delete(&file.location).await?;
            deleted += 1;
        }
        Ok::<_, object_store::Error>(())
    };
    if let Err(error) = deleting.await {
        tracing::warn!(%error, "cannot delete an erased account's files; the next sweep retries");
    }
    deleted
}
