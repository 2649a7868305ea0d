//! The `hall` command: phones join one large room, and then some of them send a message each.

use std::num::{NonZeroU32, NonZeroUsize};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;

use super::CommonArguments;
use crate::error::Error;
use crate::phones::{Fleet, Phone, Population, PopulationArguments, stanzas, with_phone_figures};
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// The number of the phone that creates the room.
const OWNER: usize = 0;

/// Arguments of the `hall` command.
#[derive(Debug, Args)]
pub struct LargeRoomScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 20, value_name = "N")]
    at_once: usize,
    /// Phones in the room.
    #[arg(long, default_value = "1000")]
    occupants: NonZeroUsize,
    /// Messages to the room.
    #[arg(long, default_value_t = 100)]
    messages: u32,
    /// Messages per second.
    #[arg(long, default_value = "5")]
    rate: NonZeroU32,
    /// The subdomain of the room service.
    #[arg(long, default_value = "rooms", value_name = "SUBDOMAIN")]
    room_service: String,
    /// Leaves the sessions to time out, which saves time if the server is stopped next.
    #[arg(long)]
    no_logout: bool,
}

impl Scenario for LargeRoomScenario {
    const NAME: &'static str = "hall";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let size =
            PopulationArguments { users: self.occupants.get(), contacts: 0, room_service: self.room_service.clone() };
        let population = Population::new(&size, self.common.load()?, self.common.mechanism)?;
        let fleet = Fleet::new(&population, &worker.progress);
        let numbers = worker.share.item_range(size.users);
        let room = format!("hall@{}.{}", self.room_service, population.target.domain());
        // The process that has the room's owner creates the room, and sends all messages.
        let has_owner = numbers.contains(&OWNER);
        if has_owner {
            create_room(&population, &room).await?;
        }

        population.start_measurement();
        worker.wait_at_barrier(Barrier::Start).await?;
        let join = async |number| {
            let mut phone = Phone::connect(&population, number).await?;
            phone.join_room(&room).await?;
            Ok::<_, Error>(phone)
        };
        fleet.bring_online(numbers.clone(), self.at_once, join).await?;
        worker.wait_at_barrier(Barrier::Connected).await?;
        population.wait_until_idle().await;
        worker.wait_at_barrier(Barrier::Settled).await?;

        worker.wait_at_barrier(Barrier::Begin).await?;
        if has_owner {
            self.send_messages(&fleet, numbers, &room).await;
        }
        // The other processes wait here until all messages are sent.
        worker.wait_at_barrier(Barrier::Connected).await?;
        population.wait_until_idle().await;
        worker.wait_at_barrier(Barrier::End).await?;
        let tally = population.take_tally();
        if !self.no_logout {
            fleet.log_out().await?;
        }
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let occupants = self.occupants.get() as u64;
        let deliveries = run.tally.count("messages");
        let joins = run.cost_between(Barrier::Start, Barrier::Settled);
        let growth = run.memory_bytes(Barrier::Settled).saturating_sub(run.memory_bytes(Barrier::Start));
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("occupants", occupants)
            .with("rate", self.rate.get())
            .with_cost("deliveries", deliveries, &run.cost())
            .with_number("join_cpu_ms", joins.server_usage.cpu_seconds() * 1000.0 / occupants as f64)
            .with_number("join_p50_ms", run.tally.latencies.percentile_ms(50.0))
            .with("bytes_per_session", growth / occupants)
            .with("lost", (run.tally.count("sent") * occupants).saturating_sub(deliveries));
        Ok(with_phone_figures(report, run))
    }
}

impl LargeRoomScenario {
    /// Sends the messages at a fixed rate, from the phones in `speakers` in turn.
    async fn send_messages(&self, fleet: &Fleet, speakers: Range<usize>, room: &str) {
        let mut speakers = speakers.cycle();
        let next_message = |due_us| {
            let speaker = speakers.next().unwrap_or(OWNER);
            (speaker, vec![stanzas::room_message(room, due_us)])
        };
        let interval = Duration::from_secs(1) / self.rate.get();
        fleet.send_paced(self.messages, interval, next_message).await;
    }
}

/// Creates the persistent room in a separate session of its owner.
async fn create_room(population: &Arc<Population>, room: &str) -> Result<(), Error> {
    let mut owner = Phone::connect(population, OWNER).await?;
    owner.create_room(room).await?;
    owner.log_out().await
}
