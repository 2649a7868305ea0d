//! The `subscriptions` command: subscribers of rooms (MUC/Sub) send messages without joining, while most of the others
//! are offline.

use std::num::NonZeroUsize;
use std::sync::Arc;

use clap::Args;
use vesta_client::Stream;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, PresenceType, StanzaType};

use super::CommonArguments;
use super::audience::{Participant, exchange_messages, tally_audience, wait_for_stanza};
use crate::account::Account;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::probe::ProbeWriter;
use crate::process::MonitoredProcesses;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

const NAMESPACE: &str = "urn:xmpp:mucsub:0";
const MESSAGES_NODE: &str = "urn:xmpp:mucsub:nodes:messages";
const CONCURRENT_LOGINS: usize = 8;

/// Arguments of the `subscriptions` command.
#[derive(Debug, Args)]
pub struct SubscriptionsScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of rooms.
    #[arg(long, default_value_t = 5)]
    rooms: usize,
    /// Subscribers per room. Each needs an account.
    #[arg(long, default_value_t = 200)]
    subscribers: usize,
    /// Subscribers per room that stay online, and take turns to send.
    #[arg(long, default_value = "20")]
    online: NonZeroUsize,
    /// Messages in flight per room.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    window: u64,
    /// Messages sent to each room during the measurement.
    #[arg(long, default_value_t = 200)]
    messages: u64,
    /// Messages sent to each room before the measurement.
    #[arg(long, default_value_t = 20)]
    warm_up: u64,
    /// Size of a message, in bytes.
    #[arg(long, default_value_t = 300)]
    bytes: usize,
    /// The room service's domain. Default: `rooms.` and the server's domain.
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
}

impl Scenario for SubscriptionsScenario {
    const NAME: &'static str = "subscriptions";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        if self.online.get() > self.subscribers {
            return Err(Error::Usage("--online must not exceed --subscribers".into()));
        }
        let (target, accounts) = self.common.load()?;
        if self.rooms.saturating_mul(self.subscribers) > accounts.len() {
            return Err(Error::Usage(format!(
                "{} rooms with {} subscribers each need one account per subscriber",
                self.rooms, self.subscribers
            )));
        }
        let progress = worker.progress.clone();
        let recorder = Arc::new(Recorder::default());
        worker.wait_at_barrier(Barrier::Start).await?;
        let rooms = worker.share.item_range(self.rooms);
        let mut online = Vec::new();
        progress.begin_stage("subscribing", (rooms.len() * self.subscribers) as u64);
        for number in rooms {
            let accounts = &accounts[number * self.subscribers..(number + 1) * self.subscribers];
            online.extend(self.populate_room(&target, number, accounts, &recorder, &progress).await?);
        }
        worker.wait_at_barrier(Barrier::Connected).await?;

        let online = exchange_messages(online, self.warm_up, "warming up", &progress).await?;
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let online = exchange_messages(online, self.messages, "sending messages", &progress).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        recorder.end_measurement();
        let mut tally = recorder.take_tally();
        online.chunks(self.online.get()).for_each(|room| tally_audience(room, &mut tally));
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("rooms", self.rooms)
            .with("subscribers", self.subscribers)
            .with("online", self.online.get())
            .with("window", self.window)
            .with("bytes", self.bytes)
            .with_cost("messages", run.tally.event_count() / self.online.get() as u64, &run.cost())
            .with_latencies(&run.tally.latencies);
        Ok(report.with_counts(&["lost", "doubled", "overtaken", "disordered"], &run.tally))
    }
}

impl SubscriptionsScenario {
    /// Subscribes the accounts to a new room, and returns those that stay online.
    async fn populate_room(
        &self,
        target: &Target,
        number: usize,
        accounts: &[Account],
        recorder: &Arc<Recorder>,
        progress: &Progress,
    ) -> Result<Vec<Participant>, Error> {
        let service = self.service.clone().unwrap_or_else(|| format!("rooms.{}", target.domain()));
        let room = format!("load{}-{number}@{service}", std::process::id());
        let room = BareJid::parse(&room).map_err(|error| Error::Usage(format!("{room}: {error}")))?;
        let add_subscriber = async |index: usize| {
            let (mut stream, _) = log_in(target, &accounts[index], self.common.mechanism, "app").await?;
            stream.send(&Envelope::new(StanzaType::Presence(PresenceType::Available))).await?;
            subscribe(&mut stream, &room, &format!("subscriber{index}")).await?;
            if index >= self.online.get() {
                // Dropping the stream takes this subscriber offline.
                return Ok::<_, Error>(None);
            }
            let writer = ProbeWriter::for_room_messages(room.as_str(), self.bytes);
            Ok(Some(Participant::new(stream, (index, self.online.get()), self.window, writer, recorder.clone())))
        };
        // The first subscription creates the room.
        let owner = Box::pin(add_subscriber(0)).await?;
        let others = for_each_concurrently(1..accounts.len(), CONCURRENT_LOGINS, progress, add_subscriber).await?;
        Ok(owner.into_iter().chain(others.into_iter().flatten()).collect())
    }
}

async fn subscribe(stream: &mut Stream, room: &BareJid, nick: &str) -> Result<(), Error> {
    let event = Element::new(NAMESPACE, "event").with("node", MESSAGES_NODE);
    let request = Element::new(NAMESPACE, "subscribe").with("nick", nick).with_child(event);
    stream.send(&Envelope::iq(IqType::Set, "subscribe", Some(&request)).with_to(room.clone())).await?;
    wait_for_stanza(stream, "a subscription", |stanza| stanza.kind == StanzaType::Iq(IqType::Result)).await
}
