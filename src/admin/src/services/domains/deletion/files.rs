//! Deletes the uploaded files of a host that is being deleted.
//!
//! A router without access to the file storage leaves that to the connection managers' sweep, which deletes the files
//! of removed accounts and then their entities. The sweep visits only served hosts, so the deletion waits for it.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use vesta_engine::Store;

use super::BATCH_SIZE;
use crate::error::{Error, Result};
use crate::state::Admin;

/// The domain of the host's upload service, if this router cannot reach the file storage.
pub(super) fn domain_left_to_managers(admin: &Admin, host: &str) -> Option<String> {
    admin.files.is_err().then(|| format!("upload.{host}"))
}

/// Fails if the host has files that neither this router nor the managers can delete, because uploads are disabled.
pub(super) async fn check_access(admin: &Admin, host: &str, domains: &BTreeSet<String>) -> Result<()> {
    let Err(cause) = &admin.files else { return Ok(()) };
    let Some(service) = domain_left_to_managers(admin, host) else { return Ok(()) };
    let is_unserved = domains.contains(&service) && admin.host_of(&service).is_none();
    if is_unserved && !admin.store.accounts(&service, None, 1).await?.is_empty() {
        return Err(storage_error(host, cause));
    }
    Ok(())
}

/// Deletes the next files in the host's folder. Returns whether there were any.
pub(super) async fn delete_batch(admin: &Admin, host: &str) -> Result<bool> {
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
