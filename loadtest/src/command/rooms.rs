//! The `rooms` command: occupants send messages to rooms, and the messages that reach each occupant are counted.
//!
//! A room's messages are numbered, and its occupants send them in turn. On receiving message n, an occupant sends
//! message n + window if that one is theirs. Each room thus has a constant number of messages in flight without a
//! coordinator. In a very large room, only some occupants send, and all receive.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use clap::Args;
use tokio::sync::watch;
use tokio::task::JoinSet;
use vesta_client::Stream;
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::payload::muc::join::{HistoryRequest, Join};
use vesta_xmpp::payload::muc::owner::Query;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{BareJid, Envelope, Flags, IqType, MessageType, PresenceType, StanzaType};

use super::CommonArguments;
use super::audience::{Participant, exchange_messages, tally_audience, wait_for_stanza};
use super::offline::with_phase_figures;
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

/// The number of rooms that each process fills concurrently, and of occupants that join one room concurrently.
const SETUP_CONCURRENCY: usize = 8;

/// Arguments of the `rooms` command.
#[derive(Debug, Args)]
pub struct RoomsScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// How many rooms.
    #[arg(long, default_value_t = 10)]
    rooms: usize,
    /// Occupants per room. Each needs an account.
    #[arg(long, default_value_t = 100)]
    occupants: usize,
    /// Occupants per room that send messages. The others only receive. Default: all.
    #[arg(long, value_name = "N")]
    speakers: Option<NonZeroUsize>,
    /// Messages in flight per room.
    #[arg(long, default_value_t = 5)]
    window: u64,
    /// Messages sent to each room during the measurement.
    #[arg(long, default_value_t = 500)]
    messages: u64,
    /// Warm-up messages sent to each room before the measurement.
    #[arg(long, default_value_t = 50)]
    warm_up: u64,
    /// Size of a message, in bytes.
    #[arg(long, default_value_t = 300)]
    bytes: usize,
    /// The room service's domain. Default: `rooms.` and the server's domain.
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
}

impl Scenario for RoomsScenario {
    const NAME: &'static str = "rooms";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        if self.rooms * self.occupants > accounts.len() || self.occupants == 0 {
            return Err(Error::Usage(format!(
                "{} rooms with {} occupants each need one account per occupant",
                self.rooms, self.occupants
            )));
        }
        let progress = worker.progress.clone();
        let recorder = Arc::new(Recorder::default());
        worker.wait_at_barrier(Barrier::Start).await?;
        let rooms = worker.share.item_range(self.rooms);
        progress.begin_stage("joining rooms", (rooms.len() * self.occupants) as u64);
        let fill = |room: usize| {
            let accounts = &accounts[room * self.occupants..(room + 1) * self.occupants];
            self.populate_room(&target, room, accounts, &recorder, &progress)
        };
        let hidden_progress = Progress::default();
        let filled_rooms = for_each_concurrently(rooms, SETUP_CONCURRENCY, &hidden_progress, fill).await?;
        let occupants = filled_rooms.into_iter().flatten().collect();
        worker.wait_at_barrier(Barrier::Connected).await?;

        let occupants = exchange_messages(occupants, self.warm_up, "warming up", &progress).await?;
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let occupants = exchange_messages(occupants, self.messages, "sending messages", &progress).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        recorder.end_measurement();
        let mut tally = recorder.take_tally();
        occupants.chunks(self.occupants).for_each(|room| tally_audience(room, &mut tally));
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("rooms", self.rooms)
            .with("occupants", self.occupants)
            .with("window", self.window)
            .with("bytes", self.bytes)
            .with_cost("deliveries", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally);
        let join_count = (self.rooms * self.occupants) as u64;
        let report =
            with_phase_figures(report, "entered", join_count, &run.cost_between(Barrier::Start, Barrier::Connected));
        // Omit `speakers` unless it is set, so that reports stay comparable with those that lack the field.
        let report = match self.speakers {
            Some(_) => report.with("speakers", self.speaker_count()),
            None => report,
        };
        Ok(report.with_counts(&["lost", "doubled", "overtaken", "disordered"], &run.tally))
    }
}

impl RoomsScenario {
    /// The number of occupants of each room that send messages. They are the first occupants.
    fn speaker_count(&self) -> usize {
        self.speakers.map_or(self.occupants, |speakers| speakers.get().min(self.occupants))
    }

    /// Creates a room and joins its occupants.
    async fn populate_room(
        &self,
        target: &Target,
        room: usize,
        accounts: &[Account],
        recorder: &Arc<Recorder>,
        progress: &Progress,
    ) -> Result<Vec<Participant>, Error> {
        let service = self.service.clone().unwrap_or_else(|| format!("rooms.{}", target.domain()));
        let address = format!("load{}-{room}@{service}", std::process::id());
        let address = BareJid::parse(&address).map_err(|error| Error::Usage(format!("{address}: {error}")))?;
        let streams = self.join_occupants(target, &address, accounts, progress).await?;
        let occupant = |(index, stream)| {
            let writer = ProbeWriter::for_room_messages(address.as_str(), self.bytes);
            Participant::new(stream, (index, self.speaker_count()), self.window, writer, recorder.clone())
        };
        Ok(streams.into_iter().map(occupant).collect())
    }

    /// Has all `accounts` join the room. Returns their streams, each with its index in `accounts`, in that order.
    async fn join_occupants(
        &self,
        target: &Target,
        address: &BareJid,
        accounts: &[Account],
        progress: &Progress,
    ) -> Result<Vec<(usize, Stream)>, Error> {
        let (all_joined, _) = watch::channel(false);
        let drain_tasks = Mutex::new(JoinSet::new());
        let join_occupant = async |index: usize| {
            let (mut stream, _) = log_in(target, &accounts[index], self.common.mechanism, "room").await?;
            join_room(&mut stream, address, &format!("occupant{index}")).await?;
            if index == 0 {
                unlock_room(&mut stream, address).await?;
            }
            progress.add_completed(1);
            let listener = drain_until_all_joined(index, stream, all_joined.subscribe());
            drain_tasks.lock().unwrap_or_else(PoisonError::into_inner).spawn(listener);
            Ok::<_, Error>(())
        };
        // The first occupant creates and unlocks the room, so the others wait for it.
        Box::pin(join_occupant(0)).await?;
        for_each_concurrently(1..accounts.len(), SETUP_CONCURRENCY, &Progress::default(), join_occupant).await?;

        // Stop the tasks that drain the streams, and take the streams back.
        all_joined.send_replace(true);
        let mut drain_tasks = drain_tasks.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut streams = Vec::with_capacity(accounts.len());
        while let Some(ended) = drain_tasks.join_next().await {
            streams.push(ended.map_err(Error::from_join_error)??);
        }
        streams.sort_by_key(|(index, _)| *index);
        Ok(streams)
    }
}

/// Reads an occupant's stream while the others join, because the server disconnects a client that stops reading.
async fn drain_until_all_joined(
    index: usize,
    mut stream: Stream,
    mut all_joined: watch::Receiver<bool>,
) -> Result<(usize, Stream), Error> {
    loop {
        tokio::select! {
            _ = all_joined.wait_for(|all| *all) => return Ok((index, stream)),
            item = stream.next() => {
                if matches!(item?, Item::Close) {
                    return Err(vesta_client::Error::Closed.into());
                }
            }
        }
    }
}

/// Joins a room without history, and waits for the subject, which the room sends last (XEP-0045 §7.2.15).
async fn join_room(stream: &mut Stream, room: &BareJid, nick: &str) -> Result<(), Error> {
    let address = room.with_resource(nick).map_err(|error| Error::Usage(error.to_string()))?;
    let mut presence = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_to(address);
    presence.append(&Join { history: HistoryRequest::NONE, ..Join::default() }.to_element());
    stream.send(&presence).await?;
    wait_for_stanza(stream, "the subject of a room", |stanza| {
        stanza.kind == StanzaType::Message(MessageType::Groupchat) && stanza.flags.has(Flags::SUBJECT)
    })
    .await
}

/// Unlocks a newly created room (XEP-0045 §10.1.2).
async fn unlock_room(stream: &mut Stream, room: &BareJid) -> Result<(), Error> {
    let query = Query::Configure(Some(Form::new(FormKind::Submit))).to_element();
    stream.send(&Envelope::iq(IqType::Set, "open", Some(&query)).with_to(room.clone())).await?;
    wait_for_stanza(stream, "an open room", |stanza| stanza.kind == StanzaType::Iq(IqType::Result)).await
}
