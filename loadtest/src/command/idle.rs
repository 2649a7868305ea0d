//! The `idle` command: measures the memory per idle session and the CPU use of all of them.

use std::time::Duration;

use clap::Args;
use futures_util::FutureExt as _;
use tokio::time::sleep;
use vesta_client::Stream;

use super::CommonArguments;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// Arguments of the `idle` command.
#[derive(Debug, Args)]
pub struct IdleScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of sessions. Accounts are used round-robin. Default: one per account.
    #[arg(long)]
    sessions: Option<usize>,
    /// Sends no initial presence.
    #[arg(long)]
    unavailable: bool,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 32)]
    at_once: usize,
    /// Seconds to wait before measuring memory.
    #[arg(long, default_value_t = 5)]
    settle_s: u64,
    /// Seconds over which idle CPU use is measured.
    #[arg(long, default_value_t = 10)]
    hold_s: u64,
}

impl Scenario for IdleScenario {
    const NAME: &'static str = "idle";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let progress = worker.progress.clone();
        let numbers = worker.share.item_range(self.sessions.unwrap_or(accounts.len()));
        let connect = async |number: usize| {
            let account = &accounts[number % accounts.len()];
            let resource = format!("idle{number}");
            let (mut stream, _) = log_in(&target, account, self.common.mechanism, &resource).await?;
            if !self.unavailable {
                stream.send_raw(b"<presence/>").await?;
            }
            Ok(stream)
        };
        worker.wait_at_barrier(Barrier::Start).await?;
        progress.begin_stage("logging in", numbers.len() as u64);
        let mut streams = for_each_concurrently(numbers, self.at_once, &progress, connect).await?;
        worker.wait_at_barrier(Barrier::Connected).await?;

        progress.begin_stage("settling", 0);
        sleep(Duration::from_secs(self.settle_s)).await;
        worker.wait_at_barrier(Barrier::Settled).await?;

        progress.begin_stage("holding", 0);
        worker.wait_at_barrier(Barrier::Begin).await?;
        sleep(Duration::from_secs(self.hold_s)).await;
        worker.wait_at_barrier(Barrier::End).await?;
        let mut tally = Tally::default();
        tally.add("sessions", streams.len() as u64);
        tally.add("sessions_lost", count_disconnected(&mut streams));
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let sessions = run.tally.count("sessions");
        let before = run.memory_bytes(Barrier::Start);
        let after = run.memory_bytes(Barrier::Settled);
        let logins = run.cost_between(Barrier::Start, Barrier::Connected);
        let idle_cost = run.cost();
        let per_second = |amount: f64| amount / idle_cost.elapsed.as_secs_f64();
        Ok(Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("sessions", sessions)
            .with("processes", self.common.processes.count())
            .with("memory_before_bytes", before)
            .with("memory_after_bytes", after)
            .with_number("bytes_per_session", after.saturating_sub(before) as f64 / sessions.max(1) as f64)
            .with_number("idle_cpu_percent", per_second(idle_cost.server_usage.cpu_seconds()) * 100.0)
            .with_number("idle_context_switches_per_second", per_second(idle_cost.server_usage.context_switches as f64))
            .with_number("idle_disk_written_bytes_per_second", per_second(idle_cost.disk_written_bytes as f64))
            .with_number("logins_per_second", sessions as f64 / logins.elapsed.as_secs_f64())
            .with("sessions_lost", run.tally.count("sessions_lost")))
    }
}

fn count_disconnected(streams: &mut [Stream]) -> u64 {
    let mut count = 0;
    for stream in streams {
        if is_disconnected(stream) {
            count += 1;
        }
    }
    count
}

/// Whether the server has closed the connection. Discards any data received, such as presence or whitespace.
fn is_disconnected(stream: &mut Stream) -> bool {
    while let Some(read) = stream.read_raw().now_or_never() {
        let has_data = read.is_ok_and(|bytes| !bytes.is_empty());
        if !has_data {
            return true;
        }
    }
    false
}
