//! Deletes the uploaded files of a host that is being deleted. The connection managers' sweep would not, because it
//! visits only the folders of served hosts.

use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use vesta_engine::Store;

use super::BATCH_SIZE;
use crate::error::{Error, Result};
use crate::state::Admin;

/// Fails if the host has uploaded files, and this router cannot reach the file storage.
pub(super) async fn check_access(admin: &Admin, host: &str) -> Result<()> {
    let Err(cause) = &admin.files else { return Ok(()) };
    let has_files = !admin.store.accounts(&format!("upload.{host}"), None, 1).await?.is_empty();
    if has_files { Err(storage_error(host, cause)) } else { Ok(()) }
}

/// Deletes the next files in the host's folder. Returns whether there were any.
pub(super) async fn delete_batch(admin: &Admin, host: &str) -> Result<bool> {
    check_access(admin, host).await?;
    let Ok(files) = &admin.files else { return Ok(false) };
    let listing = files.list(Some(&Path::from_iter([host]))).take(BATCH_SIZE as usize);
    let batch: Vec<ObjectMeta> = listing.try_collect().await.map_err(|error| storage_error(host, error))?;
    for outcome in join_all(Vec::from_iter(batch.iter().map(|file| files.delete(&file.location)))).await {
        match outcome {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(storage_error(host, error)),
        }
    }
    Ok(!batch.is_empty())
}

fn storage_error(domain: &str, cause: impl std::fmt::Display) -> Error {
    failure!(Unavailable, "domain-files-unreachable", "cannot delete the files of {domain}: {cause}", domain, cause)
}
