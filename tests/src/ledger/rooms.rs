//! The room occupants of the ledger test. They send messages while processes are killed, and each room's history is then checked for each
//! occupant.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};
use tokio_util::sync::CancellationToken;
use vesta_client::xmpp::payload::data_form::{Form, FormKind};
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::xmpp::{BareJid, MessageType, StanzaType};
use vesta_client::{Client, Config, Error, Event, Events, LoginCache, Management, Room, RoomEvent, Timeouts, stanza};

use super::check::{Rule, Violation, check};
use super::crew::alert;
use super::history::{self, History, Row};
use super::line::Line;
use crate::deployment::{Access, DOMAIN};
use crate::{WAIT_TIMEOUT, until, within};

/// The first ledger number of a room. Lower numbers are accounts.
const ROOMS_FROM: u32 = 1_000_000;
/// The sender number of the probe messages, which every occupant of a room must receive.
const CRIER: u32 = ROOMS_FROM - 1;
/// How many rooms are filled at the same time, and how many occupants leave.
const AT_ONCE: usize = 16;

/// All rooms, with their occupants.
pub struct Rooms {
    rooms: Vec<Vec<Occupant>>,
    run: Arc<str>,
    /// How many probe messages were sent to each room.
    cries: u32,
    stop: CancellationToken,
    talking: JoinSet<()>,
}

struct Occupant {
    number: u32,
    room: Room,
    client: Client,
    record: Arc<Record>,
    _reading: JoinSet<()>,
}

/// The events that an occupant has recorded so far.
#[derive(Default)]
struct Record {
    events: Mutex<Vec<history::Event>>,
    /// Join and leave events, which must not occur while no occupant leaves.
    movements: Mutex<Vec<String>>,
    /// Whether all occupants have joined and none should join or leave. Before that, every occupant sees every join, which is too much to
    /// record.
    is_settled: AtomicBool,
    counted: AtomicUsize,
    taken: AtomicUsize,
    /// The sequence number of the last probe message received.
    cry: watch::Sender<u32>,
}

impl Record {
    fn add(&self, event: history::Event) {
        self.events.lock().expect("nobody panics with it").push(event);
    }

    fn hears(&self, line: Line) {
        self.add(history::Event::Received(line));
        if line.from == CRIER {
            self.cry.send_replace(line.sequence);
        }
    }
}

fn number_of(room: usize) -> u32 {
    ROOMS_FROM + room as u32
}

impl Rooms {
    /// Creates the rooms and joins all occupants to theirs. Each occupant has an account `occupant-N`, counted from 0.
    ///
    /// # Panics
    /// An occupant can't log in or join.
    pub async fn fill(rooms: usize, occupants: usize, run: &str, access: &Access) -> Self {
        let (run, began): (Arc<str>, _) = (run.into(), Instant::now());
        // The accounts are copies of one account and share its salt, so their keys are derived once.
        let known = &LoginCache::default();
        let filling = (0..rooms).map(|room| fill(room, occupants, run.clone(), access, known));
        let rooms = stream::iter(filling).buffered(AT_ONCE).collect().await;
        let mut all = Self { rooms, run, cries: 0, stop: CancellationToken::new(), talking: JoinSet::new() };
        // After this probe, every occupant has seen every join. Any later join or leave is unexpected.
        all.goes_on().await;
        for occupant in all.rooms.iter().flatten() {
            occupant.record.movements.lock().expect("nobody panics with it").clear();
        }
        all.set_settled(true);
        println!("everybody is in after {} ms", began.elapsed().as_millis());
        all
    }

    fn set_settled(&self, is_settled: bool) {
        self.rooms.iter().flatten().for_each(|it| it.record.is_settled.store(is_settled, Ordering::Relaxed));
    }

    /// Makes every occupant send one message per `message_interval`, until [`Rooms::stop_and_check`]. Start times are spread over the
    /// interval in whole seconds, so that thousands of occupants do not send in one burst.
    pub fn talk(&mut self, pace: Duration) {
        let (began, rooms) = (Instant::now(), self.rooms.len());
        let all: usize = self.rooms.iter().map(Vec::len).sum();
        for (number, inside) in self.rooms.iter().enumerate() {
            for (place, Occupant { number: from, room, client, record, .. }) in inside.iter().enumerate() {
                let line = Line { from: *from, to: number_of(number), sequence: 1 };
                let turn = pace.mul_f64((place * rooms + number) as f64 / all as f64);
                let first = began + Duration::from_secs(turn.as_secs());
                let (client, room, record) = (client.clone(), room.clone(), record.clone());
                let talking = talk(client, room, line, self.run.clone(), record, (first, pace), self.stop.clone());
                self.talking.spawn(talking);
            }
        }
    }

    /// Sends a probe message in each room and waits until all occupants have it. Earlier messages have then arrived or never will. Returns
    /// the time taken in the slowest room.
    ///
    /// # Panics
    /// An occupant does not receive the probe.
    pub async fn goes_on(&mut self) -> Duration {
        self.cries += 1;
        let (began, run, sequence) = (Instant::now(), &self.run, self.cries);
        let cry = async |(room, inside): (usize, &Vec<Occupant>)| {
            let line = Line { from: CRIER, to: number_of(room), sequence };
            let Some(speaker) = inside.first() else { return };
            speaker.record.add(history::Event::Sent(line));
            say(&speaker.client, &speaker.room, line, run).await.expect("there is a session");
            let all_hear = async {
                for occupant in inside {
                    let mut cry = occupant.record.cry.subscribe();
                    cry.wait_for(|last| *last >= sequence).await.expect("somebody reads");
                }
            };
            if timeout(WAIT_TIMEOUT, all_hear).await.is_err() {
                panic!("room {room}: timed out waiting for all occupants to receive {line:?}: {}", deaf(inside, line));
            }
        };
        join_all(self.rooms.iter().enumerate().map(cry)).await;
        began.elapsed()
    }

    fn sum(&self, of: fn(&Record) -> &AtomicUsize) -> usize {
        self.rooms.iter().flatten().map(|it| of(&it.record).load(Ordering::Relaxed)).sum()
    }

    /// Stops the messages and checks each room's history for each occupant. Also checks that all occupants received the same messages in
    /// the same order.
    ///
    /// # Panics
    /// A message is never acknowledged, or an archive can't be read.
    pub async fn judge(mut self) -> Vec<Violation> {
        self.stop.cancel();
        until("all sent messages to be acked", async || {
            (self.sum(|it| &it.counted) >= self.sum(|it| &it.taken)).then_some(())
        })
        .await;
        self.goes_on().await;
        println!("{} messages were counted", self.sum(|it| &it.counted));
        let mut violations = Vec::new();
        for (room, inside) in self.rooms.iter().enumerate() {
            let archive = archive_of(&inside[0].room, &self.run).await;
            let lines: Vec<_> = archive.iter().filter_map(|row| row.line.clone().ok()).collect();
            // One check covers all occupants that received exactly the archived messages.
            violations.extend(check(&history(number_of(room), inside, &lines, &archive)));
            for listener in inside {
                let heard = heard(&listener.record);
                if heard != lines {
                    let what = format!("{} has heard another order than the archive of room {room}", listener.number);
                    violations.push(Violation { rule: Rule::InOrder, what });
                    violations.extend(check(&history(number_of(room), inside, &heard, &archive)));
                }
                let movements = listener.record.movements.lock().expect("nobody panics with it").clone();
                let seen = |what: String| format!("{} has seen in room {room}: {what}", listener.number);
                violations
                    .extend(movements.into_iter().map(|what| Violation { rule: Rule::PresenceKept, what: seen(what) }));
            }
        }
        self.set_settled(false);
        let all = stream::iter(self.rooms.iter().flatten());
        all.for_each_concurrent(AT_ONCE, |it| within("an occupant to leave", it.client.close())).await;
        self.talking.shutdown().await;
        violations
    }
}

/// Describes for a failure message whether the probe was acknowledged, and which occupants did not receive it.
fn deaf(inside: &[Occupant], cry: Line) -> String {
    let seen = |occupant: &Occupant, is: &dyn Fn(&history::Event) -> bool| {
        occupant.record.events.lock().expect("nobody panics with it").iter().any(is)
    };
    let is_counted = seen(&inside[0], &|event| matches!(event, history::Event::Counted(line) if *line == cry));
    let deaf = inside.iter().filter(|it| *it.record.cry.borrow() < cry.sequence).map(|it| {
        let (heard, seen) = (heard(&it.record), it.record.movements.lock().expect("nobody panics with it").clone());
        format!(
            "\n  {} has heard {} messages, at last {:?}, and has seen {seen:?}",
            it.number,
            heard.len(),
            heard.last()
        )
    });
    format!("{}{}", if is_counted { "it was counted" } else { "it was not counted" }, deaf.collect::<String>())
}

/// Creates a room, and joins its occupants one after the other.
async fn fill(room: usize, occupants: usize, run: Arc<str>, access: &Access, known: &LoginCache) -> Vec<Occupant> {
    let address = BareJid::parse(&format!("room-{room}@rooms.{DOMAIN}")).expect("a bare JID");
    let mut inside = Vec::with_capacity(occupants);
    for place in 0..occupants {
        let occupant = enter(&address, (room * occupants + place) as u32, run.clone(), access, known).await;
        if place == 0 {
            within("a room to open", occupant.room.configure(Form::new(FormKind::Submit))).await.expect("it opens");
        }
        inside.push(occupant);
    }
    inside
}

async fn enter(address: &BareJid, number: u32, run: Arc<str>, access: &Access, known: &LoginCache) -> Occupant {
    let account = format!("occupant-{number}@{DOMAIN}");
    let management = Some(Management { resend: true, ..Management::default() });
    let config = alert(access, &format!("{account}/ledger"), number as usize);
    // No server hangs in this test. When thousands reconnect at once, each must wait for login admission instead of starting again.
    let timeouts = Timeouts { negotiate: WAIT_TIMEOUT, ..config.timeouts };
    let config = Config { management, timeouts, known: known.clone(), ..config };
    let (client, events) = within("an occupant to log in", Client::connect(config)).await.expect("it is let in");
    let record = Arc::new(Record::default());
    let reading = JoinSet::from_iter([read(events, run, record.clone())]);
    client.set_available().await.expect("there is a session");
    let nick = format!("occupant-{number}");
    let entering = client.join(address, &nick, Join::default());
    let room = within("an occupant to enter", entering).await.expect("it is let in");
    Occupant { number, room, client, record, _reading: reading }
}

/// The messages that an occupant has received, in order.
fn heard(record: &Record) -> Vec<Line> {
    let events = record.events.lock().expect("nobody panics with it");
    let line = |event: &history::Event| match event {
        history::Event::Received(line) => Some(*line),
        _ => None,
    };
    events.iter().filter_map(line).collect()
}

/// A room's history from one occupant's view.
fn history(room: u32, inside: &[Occupant], heard: &[Line], archive: &[Row]) -> History {
    let events = |occupant: &Occupant| occupant.record.events.lock().expect("nobody panics with it").clone();
    let seen = heard.iter().copied().map(history::Event::Received).collect();
    History::of_room(room, inside.iter().flat_map(events), seen, archive)
}

async fn archive_of(room: &Room, run: &str) -> Vec<Row> {
    let mut walk = room.archive().page_size(100).catch_up(None);
    let mut rows = Vec::new();
    while let Some(archived) = within("an archived message", walk.next()).await.expect("an archive") {
        let line = Line::from_text(run, &stanza::body(&archived.message).unwrap_or_default());
        rows.push(Row { id: archived.id, line });
    }
    rows
}

async fn say(client: &Client, room: &Room, line: Line, run: &str) -> Result<(), Error> {
    let mut message = stanza::message(MessageType::Groupchat, room.jid().clone(), &line.text(run));
    message.id = Some(line.id().into());
    client.send(message).await
}

/// Sends one message per tick, starting at `first`, until `stop` is cancelled.
async fn talk(
    client: Client,
    room: Room,
    mut line: Line,
    run: Arc<str>,
    record: Arc<Record>,
    (first, pace): (Instant, Duration),
    stop: CancellationToken,
) {
    let mut ticks = interval_at(first, pace);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = stop.cancelled() => return,
        }
        record.add(history::Event::Sent(line));
        say(&client, &room, line, &run).await.unwrap_or_else(|error| panic!("{} can't speak: {error}", line.from));
        record.taken.fetch_add(1, Ordering::Relaxed);
        line.sequence += 1;
    }
}

/// Reads an occupant's events and records those that the checker needs.
async fn read(mut events: Events, run: Arc<str>, record: Arc<Record>) {
    while let Some(event) = events.next().await {
        match event {
            Event::Room { event: RoomEvent::Message { message, .. }, .. } => {
                let text = stanza::body(&message).unwrap_or_default();
                match Line::from_text(&run, &text) {
                    Ok(line) => record.hears(line),
                    Err(text) => record.add(history::Event::Altered(text)),
                }
            }
            Event::Room { event: RoomEvent::Subject { .. }, .. } => {}
            Event::Room { event, .. } if record.is_settled.load(Ordering::Relaxed) => {
                record.movements.lock().expect("nobody panics with it").push(format!("{event:?}"));
            }
            Event::Message(message) if message.kind == StanzaType::Message(MessageType::Error) => {
                println!("refused: {:?}", stanza::error(&message));
                if let Some(line) = message.id.as_deref().and_then(Line::from_id) {
                    record.add(history::Event::Refused(line));
                }
            }
            Event::Acknowledged(stanza) => {
                if let Some(line) = stanza.id.as_deref().and_then(Line::from_id) {
                    record.add(history::Event::Counted(line));
                    record.counted.fetch_add(1, Ordering::Relaxed);
                }
            }
            Event::NewSession { jid, .. } => {
                record.movements.lock().expect("nobody panics with it").push(format!("{jid} is bound anew"));
            }
            Event::Ended { reason, .. } => println!("an occupant's client has ended: {reason}"),
            _ => {}
        }
    }
}
