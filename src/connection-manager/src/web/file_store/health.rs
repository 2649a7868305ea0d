//! Checks the file store at start-up, periodically, and after a failed request.
//!
//! A failure does not affect readiness. All managers share the store, so a failing store would take all of them out
//! of service, and messaging would stop too.

use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use vesta_common::backoff::Backoff;
use vesta_wire::administration::FILE_STORE_FAILING;

use super::diagnosis::Operation;
use crate::metrics::Metrics;
use crate::random;

const CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// The shortest time between checks. It doubles while they fail.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// The start of the probe object's path. No virtual host has this name, so it cannot collide with an upload.
const PROBE_PREFIX: &str = ".vesta-check";
const PROBE_CONTENT: &str = "Vesta checks its file store with this object. It can be deleted.\n";

/// The state of the checks of the file store.
#[derive(Debug)]
pub(crate) struct Health {
    /// The path of the object that the checks write. It is the same for all checks,
    /// so that a store that refuses deletions does not fill up.
    probe: Path,
    problem: Mutex<Option<String>>,
    check_requested: Notify,
    /// Cancelled once the first check has ended.
    pub checked: CancellationToken,
}

impl Health {
    pub fn new() -> Self {
        let probe = Path::from(format!("{PROBE_PREFIX}-{}", random::encode_hex(&random::bytes::<8>())));
        Self { probe, problem: Mutex::default(), check_requested: Notify::new(), checked: CancellationToken::new() }
    }

    /// The cause and remedy, if the last check failed.
    pub fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// Brings the next check forward. That check shows whether the whole store fails, or only one request did.
    pub fn request_check(&self) {
        self.check_requested.notify_one();
    }

    /// Repeats the check, and reports each change of its outcome. It never returns.
    pub async fn monitor(&self, store: &dyn ObjectStore, metrics: &Metrics) {
        let mut backoff = Backoff::new(2 * MIN_INTERVAL, MAX_INTERVAL);
        loop {
            let problem = self.check(store).await.err();
            let is_failing = problem.is_some();
            metrics.file_store_failing.set(is_failing.into());
            self.record_outcome(problem);
            self.checked.cancel();
            let interval = if is_failing {
                backoff.next_delay()
            } else {
                backoff.reset();
                MAX_INTERVAL
            };
            // A requested check shortens the pause, but not below `MIN_INTERVAL`.
            sleep(MIN_INTERVAL).await;
            tokio::select! {
                () = sleep(interval - MIN_INTERVAL) => {}
                () = self.check_requested.notified() => {}
            }
        }
    }

    /// Stores the outcome of a check, and logs it if it differs from the previous outcome.
    fn record_outcome(&self, problem: Option<String>) {
        let previous = std::mem::replace(&mut *self.problem.lock(), problem.clone());
        if problem == previous {
            return;
        }
        match &problem {
            Some(problem) => tracing::error!(%problem, "{FILE_STORE_FAILING}"),
            None => tracing::info!("the file store works again"),
        }
    }

    /// Writes, reads, lists and deletes the probe object. The error gives the cause of a failure and its remedy.
    pub async fn check(&self, store: &dyn ObjectStore) -> Result<(), String> {
        let steps = async {
            store.put(&self.probe, PROBE_CONTENT.into()).await.map_err(|error| Operation::Write.explain(&error))?;
            let read = self.read_and_list(store).await;
            // The probe is deleted even if reading it has failed.
            let deleted = store.delete(&self.probe).await.map_err(|error| Operation::Delete.explain(&error));
            read.and(deleted)
        };
        timeout(CHECK_TIMEOUT, steps).await.map_err(|_| {
            format!(
                "no answer within {CHECK_TIMEOUT:?}. Check the network path to the S3 server, or the directory's disk"
            )
        })?
    }

    async fn read_and_list(&self, store: &dyn ObjectStore) -> Result<(), String> {
        let content = async { store.get(&self.probe).await?.bytes().await };
        if content.await.map_err(|error| Operation::Read.explain(&error))? != PROBE_CONTENT {
            return Err("a file was read back with other content. Check that files.s3_endpoint is an S3 API".into());
        }
        let listed = store.list_with_delimiter(Some(&Path::from(PROBE_PREFIX))).await;
        listed.map(drop).map_err(|error| Operation::List.explain(&error))
    }
}
