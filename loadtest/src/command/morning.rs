//! The `morning` command: everybody logs in as a phone does. Each fetches its roster, block list, bookmarks and
//! archive, asks for its contacts' presence and last items, and joins three rooms.

use std::ops::Range;
use std::time::Duration;

use clap::Args;

use super::CommonArguments;
use crate::error::Error;
use crate::phones::{Fleet, Population, PopulationArguments, stanzas, with_phone_figures};
use crate::process::MonitoredProcesses;
use crate::random::Random;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// The time between two conversation turns of one process's bystanders: the phones that chat while the others log in.
const BYSTANDER_INTERVAL: Duration = Duration::from_millis(200);

/// Arguments of the `morning` command.
#[derive(Debug, Args)]
pub struct PhoneLoginScenario {
    #[command(flatten)]
    common: CommonArguments,
    #[command(flatten)]
    size: PopulationArguments,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 20, value_name = "N")]
    at_once: usize,
    /// Phones per process that are online before, and chat with each other throughout. Their latency is reported as
    /// `message_…`.
    #[arg(long, default_value_t = 0, value_name = "N")]
    bystanders: usize,
    /// Leaves the sessions to time out, which saves time if the server is stopped next.
    #[arg(long)]
    no_logout: bool,
}

impl Scenario for PhoneLoginScenario {
    const NAME: &'static str = "morning";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let population = Population::new(&self.size, self.common.load()?, self.common.mechanism)?;
        let fleet = Fleet::new(&population, &worker.progress);
        let numbers = worker.share.item_range(self.size.users);
        if self.bystanders == 1 || self.bystanders >= numbers.len() {
            return Err(Error::Usage(
                "--bystanders must be 0, or at least 2 and fewer than the users of one process".into(),
            ));
        }
        let bystanders = numbers.start..numbers.start + self.bystanders;
        let measured_phones = bystanders.end..numbers.end;
        worker.wait_at_barrier(Barrier::Start).await?;
        fleet.log_in(bystanders.clone(), self.at_once).await?;
        population.wait_until_idle().await;

        population.start_measurement();
        worker.wait_at_barrier(Barrier::Begin).await?;
        tokio::select! {
            outcome = fleet.log_in(measured_phones, self.at_once) => outcome?,
            () = chat_among(&fleet, &population, bystanders), if self.bystanders > 0 => {}
        }
        worker.wait_at_barrier(Barrier::Connected).await?;
        population.wait_until_idle().await;
        worker.wait_at_barrier(Barrier::End).await?;
        let tally = population.take_tally();
        worker.wait_at_barrier(Barrier::Settled).await?;
        if !self.no_logout {
            fleet.log_out().await?;
        }
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        if run.tally.count("refused") >= run.tally.event_count() {
            return Err(Error::Usage(
                "the server refused at least one request per login; run `populate` with the same sizes first".into(),
            ));
        }
        let growth = run.memory_bytes(Barrier::Settled).saturating_sub(run.memory_bytes(Barrier::Start));
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("users", self.size.users)
            .with("contacts", self.size.contacts)
            .with("at_once", self.at_once)
            .with_cost("logins", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally)
            .with("bytes_per_session", growth / self.size.users as u64)
            .with("lost", run.tally.count("sent").saturating_sub(run.tally.count("markers")));
        Ok(with_phone_figures(report, run))
    }
}

/// Has random bystanders start conversation turns with the next bystander, until the future is dropped.
async fn chat_among(fleet: &Fleet, population: &Population, bystanders: Range<usize>) {
    const SEED: u64 = 1;
    let mut random = Random::new(SEED, bystanders.start as u64);
    let next_turn = |due_us| {
        let sender = bystanders.start + random.next_below(bystanders.len() - 1);
        let recipient = population.jid(sender + 1);
        (sender, stanzas::typing_and_chat_message(&recipient, due_us))
    };
    fleet.send_paced(u32::MAX, BYSTANDER_INTERVAL, next_turn).await;
}
