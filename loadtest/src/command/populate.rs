//! The `populate` command: gives accounts the contacts, personal nodes and rooms that `morning` and `day` need.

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
        let numbers = worker.share.item_range(self.size.users);
        let progress = worker.progress.clone();
        let domain = population.target.domain();
        // Use two rounds, so that all subscription requests are stored before the first is approved.
        if !self.rooms_only {
            for kind in ["subscribe", "subscribed"].into_iter() {
                // Reset the counts, so that only the second round's error replies count: ejabberd sometimes refuses the
                // publish request that creates a node.
                population.start_measurement();
                let send_to_contacts = async |number| {
                    let mut phone = Phone::connect(&population, number).await?;
                    let presence = |contact| format!("<presence type='{kind}' to='{}'/>", population.jid(contact));
                    phone.send(self.size.contacts_of(number).map(presence).collect()).await?;
                    let items = stanzas::pep_items(&self.size.rooms_of(number, domain)[0].0);
                    phone.request(items.iter().map(|(node, item)| stanzas::publish_iq(node, item)).collect()).await?;
                    phone.log_out().await
                };
                progress.begin_stage("making contacts", numbers.len() as u64);
                for_each_concurrently(numbers.clone(), self.at_once, &progress, send_to_contacts).await?;
                population.wait_until_idle().await;
                worker.wait_at_barrier(Barrier::Connected).await?;
            }
        }
        let own_rooms = |number| self.size.rooms_of(number, domain).into_iter().filter(|(_, creates)| *creates);
        let creators: Vec<_> = numbers.filter(|number| own_rooms(*number).next().is_some()).collect();
        let create_rooms = async |number| {
            let mut phone = Phone::connect(&population, number).await?;
            for (room, _) in own_rooms(number) {
                phone.create_room(&room).await?;
            }
            phone.log_out().await
        };
        progress.begin_stage("making rooms", creators.len() as u64);
        for_each_concurrently(creators, self.at_once, &progress, create_rooms).await?;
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
