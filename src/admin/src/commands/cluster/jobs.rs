//! Commands for the routers' periodic jobs.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_wire::levels;

use crate::command_registry::Role::{Administrator, Operator, Viewer};
use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::services::routers::jobs::{Action, JobStatus};
use crate::services::routers::requests::Request;
use crate::types::{Nothing, Page};

/// A postponement is limited, because jobs must create partitions before they are needed, and delete expired data soon.
const POSTPONEMENT_MINUTES_MAX: u64 = 12 * 60;

pub(crate) fn register(registry: &mut Registry) {
    registry.define("cluster.jobs", "GET /cluster/jobs", Viewer, "Periodic jobs", list);
    registry.define(
        "cluster.run-job",
        "POST /cluster/jobs/{name}/run",
        Operator,
        "Run job. Starts a periodic job now.",
        run,
    );
    registry.define(
        "cluster.postpone-job",
        "POST /cluster/jobs/{name}/postpone",
        Administrator,
        "Postpone job. Suspends a periodic job for a time, or until its router restarts.",
        postpone,
    );
}

#[derive(Deserialize, JsonSchema)]
struct OneJob {
    /// The job's name.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
struct Postponement {
    /// The job's name.
    name: String,
    /// At most 720. 0 ends a postponement.
    minutes: u64,
}

async fn list(call: Call, _: Nothing) -> Result<Page<JobStatus>> {
    apply(&call, Action::List).await
}

async fn run(call: Call, OneJob { name }: OneJob) -> Result<Page<JobStatus>> {
    apply(&call, Action::Run(name)).await
}

async fn postpone(call: Call, Postponement { name, minutes }: Postponement) -> Result<Page<JobStatus>> {
    if minutes > POSTPONEMENT_MINUTES_MAX {
        let max = POSTPONEMENT_MINUTES_MAX;
        return Err(invalid!("job-postponed-too-long", "a job can wait at most {max} minutes", max).at("minutes"));
    }
    apply(&call, Action::Postpone(name, Duration::from_secs(60 * minutes))).await
}

/// Sends an action to all routers, and lists the jobs that it has affected.
async fn apply(call: &Call, action: Action) -> Result<Page<JobStatus>> {
    if !call.router.config.is_single_node() && call.router.feature_level() < levels::JOBS {
        return Err(failure!(Conflict, "jobs-need-upgrade", "jobs can be managed once all routers are upgraded"));
    }
    let answers: Vec<Vec<JobStatus>> = call.query_all_routers(Request::Jobs(action)).await?;
    let mut jobs = Vec::from_iter(answers.into_iter().flatten());
    if jobs.is_empty() {
        return Err(not_found!("job-not-found", "no job has this name").at("name"));
    }
    jobs.sort_by(|a, b| (&a.name, &a.router).cmp(&(&b.name, &b.router)));
    Ok(jobs.into_iter().collect())
}
