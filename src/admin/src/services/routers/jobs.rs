//! Lists, starts and postpones this router's periodic jobs.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use vesta_common::jobs;

use crate::state::Admin;
use crate::types::{Time, now};

/// How long a request waits for the job that it has started. Other routers must answer before their call times out.
const RUN_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub(crate) enum Action {
    List,
    Run(String),
    Postpone(String, Duration),
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct JobStatus {
    pub(crate) name: String,
    pub(crate) router: String,
    running: bool,
    /// Runs since the router started. Its log has their errors.
    runs: u64,
    postponed_until: Option<Time>,
}

/// Carries out the action at this router. Returns the status of the job that it names, or of all jobs.
pub(super) async fn apply_locally(admin: &Admin, action: &Action) -> Vec<JobStatus> {
    let name = match action {
        Action::List => None,
        Action::Run(name) => {
            jobs::run(name, RUN_TIMEOUT).await;
            Some(name.as_str())
        }
        Action::Postpone(name, duration) => {
            jobs::postpone(name, *duration);
            Some(name.as_str())
        }
    };
    let status = |job: jobs::Status| {
        let remaining = job.postponed_until.and_then(|it| it.checked_duration_since(Instant::now()));
        JobStatus {
            router: admin.router.config.name.clone(),
            running: job.is_busy(),
            runs: job.runs,
            postponed_until: remaining.map(|it| Time(now() + it.as_millis() as u64)),
            name: job.name,
        }
    };
    jobs::list(name).into_iter().map(status).collect()
}
