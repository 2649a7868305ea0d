//! Runs the modules' periodic jobs, for the virtual hosts whose shards this router leads. They pause while a host
//! is suspended.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use vesta_common::jobs::Schedule;
use vesta_engine::Store;
use vesta_management::job::{FindDue, Job, hosts_with_module};
use vesta_xmpp::BareJid;

use crate::command_registry::CommandSet;
use crate::state::Admin;
use crate::state::per_engine::PerEngine;

const JOB_INTERVAL_MIN: Duration = Duration::from_secs(1);

pub(crate) fn start(admin: &Arc<Admin>) {
    for job in &CommandSet::get().modules.jobs {
        admin.router.spawn(run_periodically(admin.clone(), job));
    }
}

async fn run_periodically(admin: Arc<Admin>, job: &'static Job) {
    admin.router.metrics.declare_module_events(job.module, &["job_done", "job_failed"]);
    let schedule = Schedule::new(&job.module.replace('_', "-"));
    let mut enabled_hosts = PerEngine::<BTreeSet<String>>::default();
    loop {
        schedule.wait(job.interval.max(JOB_INTERVAL_MIN)).await;
        let enabled = enabled_hosts
            .get(&admin.router.engine(), |engine| BTreeSet::from_iter(hosts_with_module(engine, job.module)));
        if enabled.is_empty() {
            continue;
        }
        let hosts = match &job.find_due {
            Some(find_due) => due_hosts(&admin, job, find_due, enabled).await,
            None => enabled.clone(),
        };
        for host in hosts.iter().filter_map(|host| BareJid::parse(host).ok()) {
            if !admin.is_suspended(host.as_str()) && admin.router.leads_shard_of(&host) {
                run_for_host(&admin, job, &host).await;
            }
        }
    }
}

/// Those of the `enabled` hosts at which the job may have work. Records the run's outcome if it ends here.
async fn due_hosts(admin: &Arc<Admin>, job: &Job, find_due: &FindDue, enabled: &BTreeSet<String>) -> BTreeSet<String> {
    let mut hosts = BTreeSet::new();
    // The store logs a database outage itself.
    if admin.store.is_away() {
        return hosts;
    }
    match find_due(admin.unrestricted_module_call()).await {
        Ok(domains) => {
            hosts.extend(domains.iter().filter_map(|domain| admin.host_of(domain)));
            hosts.retain(|host| enabled.contains(host));
            if hosts.is_empty() {
                admin.router.metrics.count_module_event(job.module, "job_done", 1);
            }
        }
        Err(error) => {
            admin.router.metrics.count_module_event(job.module, "job_failed", 1);
            tracing::warn!(module = job.module, %error, "a module's periodic job cannot find its work; it runs again later");
        }
    }
    hosts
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
