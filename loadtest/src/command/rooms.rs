//! The `rooms` command: occupants send messages to rooms, and the messages that reach each occupant are counted.
//!
//! A room's messages are numbered, and its occupants send them in turn. On receiving message n, an occupant sends message n + window if
//! that one is theirs. Each room thus has a constant number of messages in flight without a coordinator. In a very large room, only some
//! occupants send, and all receive.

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

use super::Common;
use super::audience::{Participant, answer, count, talk};
use super::offline::with_stretch;
use crate::account::Account;
use crate::crew::{Gate, Run, Scenario, Worker};
use crate::error::Error;
use crate::for_each::for_each;
use crate::login::log_in;
use crate::probe::Writer;
use crate::process::Processes;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::Target;

/// The number of rooms that each process fills concurrently, and of occupants that join one room concurrently.
const AT_ONCE: usize = 8;

/// Arguments of the `rooms` command.
#[derive(Debug, Args)]
pub struct Rooms {
    #[command(flatten)]
    common: Common,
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

impl Scenario for Rooms {
    const NAME: &'static str = "rooms";

    fn processes(&self) -> &Processes {
        &self.common.processes
    }

    async fn work(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.open()?;
        if self.rooms * self.occupants > accounts.len() || self.occupants == 0 {
            return Err(Error::Usage(format!("{} rooms of {} need as many accounts", self.rooms, self.occupants)));
        }
        let (progress, recorder) = (worker.progress.clone(), Arc::new(Recorder::default()));
        worker.meet(Gate::Start).await?;
        let rooms = worker.share.range(self.rooms);
        progress.begin("entering rooms", (rooms.len() * self.occupants) as u64);
        let fill = |room: usize| {
            let accounts = &accounts[room * self.occupants..(room + 1) * self.occupants];
            self.fill(&target, room, accounts, &recorder, &progress)
        };
        let uncounted = Progress::default();
        let occupants = for_each(rooms, AT_ONCE, &uncounted, fill).await?.into_iter().flatten().collect();
        worker.meet(Gate::Connected).await?;
        let occupants = talk(occupants, self.warm_up, "warming up", &progress).await?;
        worker.meet(Gate::Begin).await?;
        recorder.begin();
        let occupants = talk(occupants, self.messages, "talking", &progress).await?;
        worker.meet(Gate::End).await?;
        recorder.end();
        let mut tally = recorder.tally();
        occupants.chunks(self.occupants).for_each(|room| count(room, &mut tally));
        Ok(tally)
    }

    fn report(&self, run: &Run) -> Result<Report, Error> {
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("rooms", self.rooms)
            .with("occupants", self.occupants)
            .with("window", self.window)
            .with("bytes", self.bytes)
            .with_cost("deliveries", run.tally.events(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally);
        let entered = (self.rooms * self.occupants) as u64;
        let report = with_stretch(report, "entered", entered, &run.cost_between(Gate::Start, Gate::Connected));
        // Omit `speakers` unless it is set, so that reports stay comparable with those that lack the field.
        let report = match self.speakers {
            Some(_) => report.with("speakers", self.speakers()),
            None => report,
        };
        let counts = ["lost", "doubled", "overtaken", "disordered"];
        Ok(counts.into_iter().fold(report, |report, name| report.with(name, run.tally.count(name))))
    }
}

impl Rooms {
    /// The number of speakers in each room. They are the first occupants.
    fn speakers(&self) -> usize {
        self.speakers.map_or(self.occupants, |speakers| speakers.get().min(self.occupants))
    }

    /// Creates a room and joins its occupants.
    async fn fill(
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
        let (all_are_in, _) = watch::channel(false);
        let listening = Mutex::new(JoinSet::new());
        let come = async |place: usize| {
            let (mut stream, _) = log_in(target, &accounts[place], self.common.mechanism, "room").await?;
            enter(&mut stream, &address, &format!("occupant{place}")).await?;
            if place == 0 {
                open(&mut stream, &address).await?;
            }
            progress.add(1);
            let listener = listen(place, stream, all_are_in.subscribe());
            listening.lock().unwrap_or_else(PoisonError::into_inner).spawn(listener);
            Ok::<_, Error>(())
        };
        Box::pin(come(0)).await?;
        for_each(1..accounts.len(), AT_ONCE, &Progress::default(), come).await?;
        all_are_in.send_replace(true);
        let mut listening = listening.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut streams = Vec::with_capacity(accounts.len());
        while let Some(ended) = listening.join_next().await {
            streams.push(ended.map_err(Error::task)??);
        }
        streams.sort_by_key(|(place, _)| *place);
        let occupant = |(place, stream)| {
            let writer = Writer::to_room(address.as_str(), self.bytes);
            Participant::new(stream, (place, self.speakers()), self.window, writer, recorder.clone())
        };
        Ok(streams.into_iter().map(occupant).collect())
    }
}

/// Reads an occupant's stream while the others join, because the server disconnects a client that stops reading.
async fn listen(
    place: usize,
    mut stream: Stream,
    mut all_are_in: watch::Receiver<bool>,
) -> Result<(usize, Stream), Error> {
    loop {
        tokio::select! {
            _ = all_are_in.wait_for(|all| *all) => return Ok((place, stream)),
            item = stream.next() => {
                if matches!(item?, Item::Close) {
                    return Err(vesta_client::Error::Closed.into());
                }
            }
        }
    }
}

/// Joins a room without history, and waits for the subject, which the room sends last (XEP-0045 §7.2.15).
async fn enter(stream: &mut Stream, room: &BareJid, nick: &str) -> Result<(), Error> {
    let address = room.with_resource(nick).map_err(|error| Error::Usage(error.to_string()))?;
    let mut presence = Envelope::new(StanzaType::Presence(PresenceType::Available)).with_to(address);
    presence.append(&Join { history: HistoryRequest::NONE, ..Join::default() }.to_element());
    stream.send(&presence).await?;
    answer(stream, "the subject of a room", |stanza| {
        stanza.kind == StanzaType::Message(MessageType::Groupchat) && stanza.flags.has(Flags::SUBJECT)
    })
    .await
}

/// Unlocks a newly created room (XEP-0045 §10.1.2).
async fn open(stream: &mut Stream, room: &BareJid) -> Result<(), Error> {
    let query = Query::Configure(Some(Form::new(FormKind::Submit))).to_element();
    stream.send(&Envelope::iq(IqType::Set, "open", Some(&query)).with_to(room.clone())).await?;
    answer(stream, "an open room", |stanza| stanza.kind == StanzaType::Iq(IqType::Result)).await
}
