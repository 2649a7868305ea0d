//! The object store for uploaded files: a directory or an S3 bucket.

pub(super) mod diagnosis;
mod health;
mod s3;

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use object_store::ObjectStore;
use object_store::local::LocalFileSystem;

use self::diagnosis::Operation;
use self::health::Health;
use super::error::HttpError;
use crate::config::web::{FilesConfig, Storage};

/// How long a client or the storage may make no progress.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The smallest part that S3 accepts.
const S3_PART_BYTES: usize = 5 << 20;
const DIRECTORY_PART_BYTES: usize = 256 << 10;

/// The open object store for uploaded files, with its settings.
#[derive(Debug)]
pub(crate) struct Files {
    pub(super) store: Arc<dyn ObjectStore>,
    /// An upload is written in parts of this size.
    pub(super) part_bytes: usize,
    pub(super) sweep_interval: Duration,
    pub(super) health: Health,
}

impl Storage {
    /// Opens the object store, and creates its directory if needed.
    ///
    /// # Errors
    /// A message that says why the storage is unusable.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, String> {
        Ok(match self {
            Storage::Directory(path) => {
                std::fs::create_dir_all(path).map_err(|error| format!("{}: {error}", path.display()))?;
                let store = LocalFileSystem::new_with_prefix(path).map_err(|error| error.to_string())?;
                Arc::new(store.with_automatic_cleanup(true).with_fsync(true))
            }
            Storage::S3(config) => Arc::new(s3::open(config)?),
        })
    }

    /// Writes, reads, lists and deletes a small object.
    ///
    /// # Errors
    /// The cause of the failure, and its remedy.
    pub async fn check(&self) -> Result<(), String> {
        Health::new().check(&*self.open()?).await
    }
}

impl FilesConfig {
    pub(crate) fn open(&self) -> Result<Files, String> {
        let store = self.storage.open()?;
        let part_bytes = if matches!(self.storage, Storage::S3(_)) { S3_PART_BYTES } else { DIRECTORY_PART_BYTES };
        Ok(Files { store, part_bytes, sweep_interval: self.sweep_interval, health: Health::new() })
    }
}

impl Files {
    /// Logs a failed request to the store, and returns the response for the client.
    pub(super) fn report_failure(&self, operation: Operation, error: &(dyn std::error::Error + 'static)) -> HttpError {
        tracing::error!(problem = %operation.explain(error), "cannot use the storage for uploaded files");
        self.health.request_check();
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "The file storage is unavailable.")
    }
}
