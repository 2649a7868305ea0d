//! Deletes stored files for which the routers have no metadata record: the file has expired, its account was removed,
//! or its upload was not completed.
//!
//! Each account has one folder. The job `file-sweep` visits the folders that the routers name as *due*, because a file
//! in them may have to be deleted. The rare job `file-scan` visits all folders. It finds the objects that the database
//! does not know, as after a restore, and makes the routers schedule the files of earlier releases and of imports.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use object_store::path::Path;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_common::pacing::{Concurrency, rest_after};
use vesta_requests::upload::Due;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

use super::folder::{list_folder, sweep_folder};
use super::{SUBDOMAIN, due_hosts};
use crate::state::shared_state::SharedState;
use crate::web::file_store::Files;
use crate::web::state::WebServer;

/// How often each manager tries to acquire the lease that lets one manager run the sweep.
const LEASE_ATTEMPT_INTERVAL: Duration = Duration::from_secs(60);
/// How many sweep intervals pass between two scans. With the default interval, that is a week.
const SWEEPS_PER_SCAN: u64 = 168;
/// The shared value with the Unix time of the last scan that had no failure.
const LAST_SCAN_KEY: &str = "last file scan";

/// The folders that a job visits. Each account that has uploaded files has one folder.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Folders {
    /// The folders that the routers name as due (`file-sweep`).
    Due,
    /// Every folder in the store (`file-scan`).
    All,
}

/// Runs both jobs until the task is cancelled.
pub(crate) async fn sweep(web: Arc<WebServer>) {
    let Some(files) = &web.files else { return };
    tokio::join!(run_job(&web, files, "file-sweep", Folders::Due), run_job(&web, files, "file-scan", Folders::All));
}

async fn run_job(web: &WebServer, files: &Files, name: &str, folders: Folders) {
    let schedule = Schedule::new(name);
    loop {
        let trigger = schedule.wait(files.sweep_interval.min(LEASE_ATTEMPT_INTERVAL)).await;
        if let Err(error) = sweep_if_due(web, files, folders, trigger).await {
            tracing::debug!(%error, "cannot coordinate the deletion of expired files; retrying");
        }
    }
}

/// Sweeps `folders` on all hosts, if an administrator has requested the job, or if it is due and this manager gets its
/// lease.
async fn sweep_if_due(web: &WebServer, files: &Files, folders: Folders, trigger: Trigger) -> Result<(), StanzaError> {
    let state = SharedState::new(&web.shared);
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    if trigger != Trigger::Request {
        let has_lease = match folders {
            Folders::Due => state.try_lease("file sweep", files.sweep_interval).await?,
            Folders::All => {
                let last_scan = state.get(LAST_SCAN_KEY).await?.and_then(|it| it.parse().ok()).unwrap_or(0);
                // A scan is due `SWEEPS_PER_SCAN` sweep intervals after the last one.
                let is_scan_due = now.abs_diff(last_scan) / SWEEPS_PER_SCAN >= files.sweep_interval.as_secs();
                if !is_scan_due {
                    return Ok(());
                }
                state.try_lease("file scan", files.sweep_interval).await?
            }
        };
        if !has_lease {
            return Ok(());
        }
    }
    let SweepOutcome { has_failed, has_older_router } = sweep_hosts(web, files, folders).await;
    if has_older_router {
        // A router of an earlier release schedules no sweeps. Clearing the time of the last scan makes a scan due.
        state.put(LAST_SCAN_KEY, "").await
    } else if folders == Folders::All && !has_failed {
        state.put(LAST_SCAN_KEY, &now.to_string()).await
    } else {
        Ok(())
    }
}

/// The combined outcome of the passes over all hosts.
struct SweepOutcome {
    has_failed: bool,
    has_older_router: bool,
}

async fn sweep_hosts(web: &WebServer, files: &Files, folders: Folders) -> SweepOutcome {
    let mut has_failed = false;
    let mut has_older_router = false;
    let offer = web.shared.feature_offer();
    let hosts = match folders {
        Folders::Due => due_hosts::select(&web.shared, &offer.hosts).await,
        Folders::All => Vec::from_iter(&offer.hosts),
    };
    for host in hosts {
        let mut sweep = HostSweep {
            web,
            files,
            host,
            deleted: 0,
            failures: 0,
            first_error: None,
            concurrency: Concurrency::default(),
            has_older_router: false,
        };
        sweep.run(folders).await;
        has_failed |= sweep.failures > 0;
        has_older_router |= sweep.has_older_router;
        sweep.report();
    }
    SweepOutcome { has_failed, has_older_router }
}

/// One pass over a host's files. An object or a folder that fails is counted and skipped.
struct HostSweep<'a> {
    web: &'a WebServer,
    files: &'a Files,
    host: &'a str,
    deleted: u64,
    failures: u64,
    first_error: Option<String>,
    concurrency: Concurrency,
    /// Whether a router schedules no sweeps, so that a scan must follow.
    has_older_router: bool,
}

impl HostSweep<'_> {
    async fn run(&mut self, folders: Folders) {
        let root = Path::from_iter([self.host]);
        match folders {
            Folders::All => match list_folder(self.files, &root).await {
                Ok(listed) => self.sweep_folders(listed.common_prefixes).await,
                Err(error) => self.record_failure(&root, error),
            },
            Folders::Due => match self.sweep_due_folders().await {
                Ok(()) => {}
                // The host has no upload service.
                Err(error) if error.condition == Condition::ServiceUnavailable => {}
                // A router of an earlier release does not know the request.
                Err(error) if error.condition == Condition::BadRequest => self.has_older_router = true,
                Err(error) => self.record_failure(&root, error),
            },
        }
    }

    /// Asks the routers for the due folders, one page at a time, and sweeps them.
    async fn sweep_due_folders(&mut self) -> Result<(), StanzaError> {
        let mut after = None;
        loop {
            let page = self.web.shared.uplink.call_service((None, SUBDOMAIN, self.host), Due { after }).await?;
            let folders = page.owners.iter().map(|owner| Path::from_iter([self.host, owner.as_str()])).collect();
            self.sweep_folders(folders).await;
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Sweeps the folders in rounds, which grow for as long as the routers answer promptly.
    async fn sweep_folders(&mut self, folders: Vec<Path>) {
        let Self { web, files, host, .. } = *self;
        let mut remaining = folders.as_slice();
        while !remaining.is_empty() {
            let (round, rest) = remaining.split_at(self.concurrency.get().min(remaining.len()));
            remaining = rest;
            let sweeps = Vec::from_iter(round.iter().map(|folder| sweep_folder(web, files, host, folder)));
            let earlier_failures = self.failures;
            let mut latency = Duration::ZERO;
            for outcome in join_all(sweeps).await {
                self.deleted += outcome.deleted;
                self.has_older_router |= outcome.has_older_router;
                latency = latency.max(outcome.router_latency);
                for (path, error) in outcome.failures {
                    self.record_failure(&path, error);
                }
            }
            self.concurrency.adapt(latency, self.failures > earlier_failures);
            rest_after(latency).await;
        }
    }

    fn record_failure(&mut self, path: &Path, error: impl std::fmt::Display) {
        self.failures += 1;
        self.first_error.get_or_insert_with(|| format!("{path}: {error}"));
    }

    fn report(self) {
        let Self { web, files, host, deleted, failures, first_error, .. } = self;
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
