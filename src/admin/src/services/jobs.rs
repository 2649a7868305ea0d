//! Runs the modules' periodic jobs, for the virtual hosts whose shards this router leads. They pause while a host
//! is suspended.

use std::sync::Arc;
use std::time::Duration;

use vesta_common::jobs::Schedule;
use vesta_management::job::Job;
use vesta_xmpp::BareJid;

use crate::command_registry::CommandSet;
use crate::state::Admin;

const JOB_INTERVAL_MIN: Duration = Duration::from_secs(1);

pub(crate) fn start(admin: &Arc<Admin>) {
    for job in &CommandSet::get().modules.jobs {
        admin.router.spawn(run_periodically(admin.clone(), job));
    }
}

async fn run_periodically(admin: Arc<Admin>, job: &'static Job) {
    admin.router.metrics.declare_module_events(job.module, &["job_done", "job_failed"]);
    let schedule = Schedule::new(&job.module.replace('_', "-"));
    loop {
        schedule.wait(job.interval.max(JOB_INTERVAL_MIN)).await;
        for host in admin.hosts().iter().filter_map(|host| BareJid::parse(host).ok()) {
            let is_enabled = admin.router.engine().hooks(host.as_str()).is_some_and(|it| it.has_module(job.module));
            if is_enabled && !admin.is_suspended(host.as_str()) && admin.router.leads_shard_of(&host) {
                run_for_host(&admin, job, &host).await;
            }
        }
    }
}

/// Runs a job once, and records its outcome.
async fn run_for_host(admin: &Arc<Admin>, job: &'static Job, host: &BareJid) {
    let outcome = (job.run)(admin.unrestricted_module_call(), host.clone()).await;
    let event = if outcome.is_ok() { "job_done" } else { "job_failed" };
    admin.router.metrics.count_module_event(job.module, event, 1);
    if let Err(error) = outcome {
        tracing::warn!(module = job.module, %host, %error, "a module's periodic job has failed; it runs again later");
    }
}
