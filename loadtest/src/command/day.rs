//! The `day` command: simulated phones that are online chat with their contacts. Each conversation turn is a chat
//! state, a message, a receipt and a read marker.

use std::num::NonZeroU32;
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

/// Arguments of the `day` command.
#[derive(Debug, Args)]
pub struct PhoneConversationsScenario {
    #[command(flatten)]
    common: CommonArguments,
    #[command(flatten)]
    size: PopulationArguments,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 20, value_name = "N")]
    at_once: usize,
    /// Turns per second, over all processes.
    #[arg(long, default_value = "200")]
    rate: NonZeroU32,
    /// Duration of the measurement.
    #[arg(long, default_value_t = 10)]
    seconds: u32,
}

impl PhoneConversationsScenario {
    /// Starts this worker's share of the turns at a fixed rate, each from a random phone to a random contact.
    async fn send_turns(&self, worker: &Worker, fleet: &Fleet, population: &Population) {
        const SEED: u64 = 1;
        let numbers = worker.share.item_range(self.size.users);
        let total_turns = self.rate.get().saturating_mul(self.seconds);
        let turns = worker.share.item_count(total_turns.into()) as u32;
        let interval = Duration::from_secs(self.seconds.into()) / turns.max(1);
        let mut random = Random::new(SEED, numbers.start as u64);
        let next_turn = |due_us| {
            let sender = numbers.start + random.next_below(numbers.len());
            let contact_index = random.next_below(self.size.contacts);
            let contact = self.size.contacts_of(sender).nth(contact_index).unwrap_or(sender);
            (sender, stanzas::typing_and_chat_message(&population.jid(contact), due_us))
        };
        fleet.send_paced(turns, interval, next_turn).await;
    }
}

impl Scenario for PhoneConversationsScenario {
    const NAME: &'static str = "day";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let population = Population::new(&self.size, self.common.load()?, self.common.mechanism)?;
        let fleet = Fleet::new(&population, &worker.progress);
        let numbers = worker.share.item_range(self.size.users);
        if numbers.is_empty() || self.size.contacts == 0 {
            return Err(Error::Usage("each process needs a user, and each user needs contacts".into()));
        }
        fleet.log_in(numbers, self.at_once).await?;
        worker.wait_at_barrier(Barrier::Connected).await?;
        population.wait_until_idle().await;

        population.start_measurement();
        worker.wait_at_barrier(Barrier::Begin).await?;
        self.send_turns(worker, &fleet, &population).await;
        // Wait for the other processes to finish sending, because their messages also reach this process's phones.
        worker.wait_at_barrier(Barrier::Connected).await?;
        population.wait_until_idle().await;
        worker.wait_at_barrier(Barrier::End).await?;
        let tally = population.take_tally();
        fleet.log_out().await?;
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        // A turn is complete when its read marker has reached the sender.
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("users", self.size.users)
            .with("contacts", self.size.contacts)
            .with("rate", self.rate.get())
            .with_cost("turns", run.tally.count("markers"), &run.cost())
            .with("lost", run.tally.count("sent").saturating_sub(run.tally.count("markers")));
        Ok(with_phone_figures(report, run))
    }
}
