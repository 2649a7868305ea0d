//! Sweeps one account's folder. The leader of the folder's shard says which files must stay, and the manager deletes
//! the others.

use std::collections::HashSet;
use std::time::Duration;

use futures_util::future::join_all;
use object_store::path::Path;
use object_store::{ListResult, ObjectStoreExt};
use tokio::time::Instant;
use vesta_requests::upload::{List, Swept};
use vesta_xmpp::stanza_error::Condition;

use super::SUBDOMAIN;
use crate::web::file_store::Files;
use crate::web::file_store::diagnosis::{Operation, is_missing_object};
use crate::web::state::WebServer;

/// The deletions that one folder has under way.
const CONCURRENT_DELETIONS_MAX: usize = 4;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// What the sweep of one folder has done.
#[derive(Default)]
pub(super) struct FolderOutcome {
    pub(super) deleted: u64,
    /// The objects that were skipped, or the folder itself, each with the reason.
    pub(super) failures: Vec<(Path, String)>,
    /// Whether the folder's router schedules no sweeps.
    pub(super) has_older_router: bool,
    /// How long the router took for its slowest answer.
    pub(super) router_latency: Duration,
}

pub(super) async fn list_folder(files: &Files, folder: &Path) -> Result<ListResult, String> {
    files.store.list_with_delimiter(Some(folder)).await.map_err(|error| Operation::List.explain(&error))
}

/// Deletes the objects in one folder that have no metadata record. If none fails, reports the folder as swept.
pub(super) async fn sweep_folder(web: &WebServer, files: &Files, host: &str, folder: &Path) -> FolderOutcome {
    let mut outcome = FolderOutcome::default();
    if let Err(error) = outcome.sweep(web, files, host, folder).await {
        outcome.failures.push((folder.clone(), error.to_string()));
    }
    outcome
}

impl FolderOutcome {
    async fn sweep(&mut self, web: &WebServer, files: &Files, host: &str, folder: &Path) -> Result<(), Error> {
        // List the stored objects before the router's file metadata. Metadata is created before its object, so the
        // second list covers every object that must stay.
        let objects = list_folder(files, folder).await?.objects;
        let owner = (folder.filename(), SUBDOMAIN, host);
        let list = self.timed(web.shared.uplink.call_service(owner, List {})).await?;
        let live: HashSet<_> = list.ids.into_iter().collect();
        let mut orphans = Vec::from_iter(objects.into_iter().map(|object| object.location));
        orphans.retain(|path| path.filename().is_some_and(|id| !live.contains(id)));
        self.delete(files, &orphans).await;
        if !self.failures.is_empty() {
            return Ok(());
        }
        match self.timed(web.shared.uplink.call_service(owner, Swept { kept: live.len() as u64 })).await {
            // A router of an earlier release does not know the request.
            Err(error) if error.condition == Condition::BadRequest => self.has_older_router = true,
            outcome => outcome?,
        }
        Ok(())
    }

    /// Awaits a request to a router, and records how long it took.
    async fn timed<T>(&mut self, request: impl Future<Output = T>) -> T {
        let started = Instant::now();
        let response = request.await;
        self.router_latency = self.router_latency.max(started.elapsed());
        response
    }

    async fn delete(&mut self, files: &Files, paths: &[Path]) {
        for batch in paths.chunks(CONCURRENT_DELETIONS_MAX) {
            let deletions = Vec::from_iter(batch.iter().map(|path| files.store.delete(path)));
            for (path, outcome) in batch.iter().zip(join_all(deletions).await) {
                match outcome {
                    Ok(()) => self.deleted += 1,
                    Err(error) if is_missing_object(&error) => {}
                    Err(error) => self.failures.push((path.clone(), Operation::Delete.explain(&error))),
                }
            }
        }
    }
}
