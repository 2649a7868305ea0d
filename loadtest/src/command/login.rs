//! The `login` command: repeatedly connects, authenticates, binds a resource and closes the stream.

use std::ops::Range;

use clap::Args;
use vesta_client::Stream;

use super::CommonArguments;
use crate::account::Account;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::process::MonitoredProcesses;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// Arguments of the `login` command.
#[derive(Debug, Args)]
pub struct LoginScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of logins to measure. Accounts are used round-robin.
    #[arg(long, default_value_t = 10_000)]
    logins: usize,
    /// Warm-up logins before the measurement.
    #[arg(long, default_value_t = 1_000)]
    warm_up: usize,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 32)]
    at_once: usize,
}

impl Scenario for LoginScenario {
    const NAME: &'static str = "login";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let share = worker.share;
        let progress = worker.progress.clone();
        let recorder = Recorder::default();
        let context = LoginContext { target, accounts };
        progress.begin_stage("warming up", share.item_count(self.warm_up as u64));
        self.run_logins(&context, share.item_range(self.warm_up), &recorder, &progress).await?;
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        progress.begin_stage("logging in and out", share.item_count(self.logins as u64));
        self.run_logins(&context, share.item_range(self.logins), &recorder, &progress).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        Ok(recorder.take_tally())
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        Ok(Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("mechanism", self.common.mechanism.name())
            .with("at_once", self.at_once)
            .with_cost("logins", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally))
    }
}

/// The accounts that log in, and the target server.
struct LoginContext {
    target: Target,
    accounts: Vec<Account>,
}

impl LoginScenario {
    /// Performs one login for each number, timed until the resource is bound.
    async fn run_logins(
        &self,
        context: &LoginContext,
        numbers: Range<usize>,
        recorder: &Recorder,
        progress: &Progress,
    ) -> Result<(), Error> {
        let log_in_and_out = async |number: usize| {
            let account = &context.accounts[number % context.accounts.len()];
            let began_us = recorder.now_us();
            let resource = format!("login{number}");
            let (stream, _) = log_in(&context.target, account, self.common.mechanism, &resource).await?;
            recorder.record(recorder.now_us(), [began_us]);
            log_out(stream).await
        };
        for_each_concurrently(numbers, self.at_once, progress, log_in_and_out).await.map(drop)
    }
}

/// Closes the stream and waits until the connection ends, cleanly or not.
pub async fn log_out(mut stream: Stream) -> Result<(), Error> {
    stream.send_closing_tag().await?;
    while stream.read_raw().await.is_ok_and(|bytes| !bytes.is_empty()) {}
    Ok(())
}
