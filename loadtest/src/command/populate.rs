//! The `populate` command: gives accounts the contacts, personal nodes and rooms that `morning` and `day` need.

use std::sync::Arc;

use clap::Args;

use super::CommonArguments;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::phones::{Phone, Population, PopulationArguments, stanzas};
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// Arguments of the `populate` command.
#[derive(Debug, Args)]
pub struct PopulateScenario {
    #[command(flatten)]
    common: CommonArguments,
    #[command(flatten)]
    size: PopulationArguments,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 20, value_name = "N")]
    at_once: usize,
    /// Creates only the rooms, because the server has imported the file from `export-phones`.
    #[arg(long)]
    rooms_only: bool,
}

impl Scenario for PopulateScenario {
    const NAME: &'static str = "populate";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let population = Population::new(&self.size, self.common.load()?, self.common.mechanism)?;
        if !self.rooms_only {
            // Use two rounds, so that all subscription requests are stored before the first is approved.
            for presence_type in ["subscribe", "subscribed"] {
                self.run_contact_round(worker, &population, presence_type).await?;
            }
        }
        self.create_rooms(worker, &population).await?;
        Ok(population.take_tally())
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        match run.tally.count("refused") {
            0 => Ok(Report::new(Self::NAME).with("users", self.size.users).with("contacts", self.size.contacts)),
            refused => Err(Error::Usage(format!(
                "the server refused {refused} requests; check --room-service and the server's limits"
            ))),
        }
    }
}

impl PopulateScenario {
    /// Has each phone send presence of `presence_type` to its contacts and publish its personal nodes. Returns when all
    /// processes have finished the round.
    async fn run_contact_round(
        &self,
        worker: &mut Worker,
        population: &Arc<Population>,
        presence_type: &str,
    ) -> Result<(), Error> {
        // Reset the counts, so that only the second round's error replies count: ejabberd sometimes refuses the publish
        // request that creates a node.
        population.start_measurement();
        let numbers = worker.share.item_range(self.size.users);
        worker.progress.begin_stage("making contacts", numbers.len() as u64);
        let set_up = |number| self.set_up_phone(population, number, presence_type);
        for_each_concurrently(numbers, self.at_once, &worker.progress, set_up).await?;
        population.wait_until_idle().await;
        worker.wait_at_barrier(Barrier::Connected).await
    }

    /// Performs one phone's part of a round, in a session of its own.
    async fn set_up_phone(
        &self,
        population: &Arc<Population>,
        number: usize,
        presence_type: &str,
    ) -> Result<(), Error> {
        let mut phone = Phone::connect(population, number).await?;
        let presence = |contact| format!("<presence type='{presence_type}' to='{}'/>", population.jid(contact));
        phone.send(self.size.contacts_of(number).map(presence).collect()).await?;

        let [(first_room, _), ..] = self.size.rooms_of(number, population.target.domain());
        let items = stanzas::pep_items(&first_room);
        let publish_requests = items.iter().map(|(node, item)| stanzas::publish_iq(node, item)).collect();
        phone.request(publish_requests).await?;
        phone.log_out().await
    }

    /// Creates the rooms whose owners are in this worker's share.
    async fn create_rooms(&self, worker: &Worker, population: &Arc<Population>) -> Result<(), Error> {
        let domain = population.target.domain();
        let numbers = worker.share.item_range(self.size.users);
        let owners: Vec<usize> = numbers.filter(|number| !self.rooms_owned_by(*number, domain).is_empty()).collect();
        let create_own_rooms = async |number: usize| {
            let mut phone = Phone::connect(population, number).await?;
            for room in self.rooms_owned_by(number, domain) {
                phone.create_room(&room).await?;
            }
            phone.log_out().await
        };
        worker.progress.begin_stage("making rooms", owners.len() as u64);
        for_each_concurrently(owners, self.at_once, &worker.progress, create_own_rooms).await?;
        Ok(())
    }

    /// The addresses of the rooms that phone `number` creates.
    fn rooms_owned_by(&self, number: usize, domain: &str) -> Vec<String> {
        let rooms = self.size.rooms_of(number, domain);
        rooms.into_iter().filter(|(_, is_owner)| *is_owner).map(|(room, _)| room).collect()
    }
}
