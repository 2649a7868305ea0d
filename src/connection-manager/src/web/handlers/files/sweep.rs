//! Deletes stored files for which the routers have no metadata record: the file has expired, its account was removed, or its upload was not
//! completed.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ListResult, ObjectStoreExt};
use vesta_requests::upload::List;

use super::SUBDOMAIN;
use crate::state::shared_state::SharedState;
use crate::web::file_store::Files;
use crate::web::file_store::diagnosis::{Operation, is_missing_object};
use crate::web::state::WebServer;

/// How often each manager tries to acquire the lease that lets one manager run the sweep.
const LEASE_ATTEMPT_INTERVAL: Duration = Duration::from_secs(60);

type Error = Box<dyn std::error::Error + Send + Sync>;

pub(crate) async fn sweep(web: Arc<WebServer>) {
    let Some(files) = &web.files else { return };
    loop {
        tokio::time::sleep(files.sweep_interval.min(LEASE_ATTEMPT_INTERVAL)).await;
        match SharedState::new(&web.shared).try_lease("file sweep", files.sweep_interval).await {
            Ok(true) => {}
            Ok(false) => continue,
            Err(error) => {
                tracing::debug!(%error, "cannot take the lease for deleting expired files; retrying");
                continue;
            }
        }
        for host in &web.shared.feature_offer().hosts {
            let mut sweep = HostSweep { web: &web, files, host, deleted: 0, failures: 0, first_error: None };
            sweep.run().await;
            sweep.report();
        }
    }
}

/// One pass over a host's files. An object or a folder that fails is counted and skipped.
struct HostSweep<'a> {
    web: &'a WebServer,
    files: &'a Files,
    host: &'a str,
    deleted: u64,
    failures: u64,
    first_error: Option<String>,
}

impl HostSweep<'_> {
    async fn run(&mut self) {
        let root = Path::from_iter([self.host]);
        let folders = match self.list(&root).await {
            Ok(listed) => listed.common_prefixes,
            Err(error) => return self.record_failure(&root, error),
        };
        for folder in folders {
            if let Err(error) = self.sweep_folder(&folder).await {
                self.record_failure(&folder, error);
            }
        }
    }

    async fn sweep_folder(&mut self, folder: &Path) -> Result<(), Error> {
        // List the stored objects before the router's file metadata. Metadata is created before its object, so the second list covers every
        // object that must stay.
        let objects = self.list(folder).await?.objects;
        let list = self.web.shared.uplink.call_service((folder.filename(), SUBDOMAIN, self.host), List {}).await?;
        let live: HashSet<_> = list.ids.into_iter().collect();
        for object in objects.iter().filter(|it| it.location.filename().is_some_and(|id| !live.contains(id))) {
            match self.files.store.delete(&object.location).await {
                Ok(()) => self.deleted += 1,
                Err(error) if is_missing_object(&error) => {}
                Err(error) => self.record_failure(&object.location, Operation::Delete.explain(&error)),
            }
        }
        Ok(())
    }

    async fn list(&self, folder: &Path) -> Result<ListResult, String> {
        self.files.store.list_with_delimiter(Some(folder)).await.map_err(|error| Operation::List.explain(&error))
    }

    fn record_failure(&mut self, path: &Path, error: impl std::fmt::Display) {
        self.failures += 1;
        self.first_error.get_or_insert_with(|| format!("{path}: {error}"));
    }

    fn report(self) {
        let Self { web, files, host, deleted, failures, first_error } = self;
        web.shared.metrics.file_sweep_failures.inc_by(failures);
        if deleted > 0 {
            tracing::info!(host, count = deleted, "deleted expired files");
        }
        if let Some(error) = first_error {
            tracing::warn!(host, failures, %error, "cannot delete expired files; retrying at the next sweep");
            files.health.request_check();
        }
    }
}
