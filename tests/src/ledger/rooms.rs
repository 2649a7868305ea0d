//! The room occupants of the ledger test. They send messages while processes are killed, and each room's history is
//! then checked for each occupant.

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
use vesta_client::{
    Client, Config, Error, Event, Events, LoginCache, Room, RoomEvent, StreamManagementConfig, Timeouts, stanza,
};

use super::check::{Rule, Violation, find_violations};
use super::clients::failover_config;
use super::history::{self, ArchivedMessage, History};
use super::test_message::TestMessage;
use crate::deployment::{DOMAIN, Endpoints};
use crate::{WAIT_TIMEOUT, poll_until, with_timeout};

/// Histories identify accounts and rooms by number. Rooms are numbered from this value, and accounts below it.
const FIRST_ROOM_NUMBER: u32 = 1_000_000;
/// The sender number of the probe messages, which every occupant of a room must receive.
const PROBE_SENDER: u32 = FIRST_ROOM_NUMBER - 1;
/// How many rooms are populated concurrently, and how many occupants log out concurrently.
const CONCURRENT_TASKS_MAX: usize = 16;

/// All rooms, with their occupants.
pub struct RoomWorkload {
    occupants_by_room: Vec<Vec<Occupant>>,
    run_id: Arc<str>,
    /// How many probe messages were sent to each room.
    probes_sent: u32,
    stop: CancellationToken,
    send_tasks: JoinSet<()>,
}

struct Occupant {
    account_number: u32,
    room: Room,
    client: Client,
    recorder: Arc<EventRecorder>,
    _reader_task: JoinSet<()>,
}

/// The events that an occupant has recorded so far.
#[derive(Default)]
struct EventRecorder {
    events: Mutex<Vec<history::Event>>,
    /// The joins and leaves that the occupant saw after all had joined. There must be none, because no occupant leaves.
    membership_changes: Mutex<Vec<String>>,
    /// Whether all occupants have joined and none should join or leave. Before that, every occupant sees every join,
    /// which is too much to record.
    all_joined: AtomicBool,
    acked_count: AtomicUsize,
    submitted_count: AtomicUsize,
    /// The sequence number of the last probe message received.
    last_probe_sequence: watch::Sender<u32>,
}

impl EventRecorder {
    fn add(&self, event: history::Event) {
        self.events.lock().expect("the mutex is not poisoned").push(event);
    }

    fn record_received(&self, test_message: TestMessage) {
        self.add(history::Event::Received(test_message));
        if test_message.from == PROBE_SENDER {
            self.last_probe_sequence.send_replace(test_message.sequence);
        }
    }
}

fn room_number(room: usize) -> u32 {
    FIRST_ROOM_NUMBER + room as u32
}

impl RoomWorkload {
    /// Creates the rooms and joins all occupants to theirs. Each occupant has an account `occupant-N`, counted from 0.
    ///
    /// # Panics
    /// An occupant can't log in or join.
    pub async fn create_and_join(occupants_by_room: usize, occupants: usize, run_id: &str, access: &Endpoints) -> Self {
        let run_id: Arc<str> = run_id.into();
        let started_at = Instant::now();
        // The accounts are copies of one account and share its salt, so their keys are derived once.
        let login_cache = &LoginCache::default();
        let filling =
            (0..occupants_by_room).map(|room| populate_room(room, occupants, run_id.clone(), access, login_cache));
        let occupants_by_room = stream::iter(filling).buffered(CONCURRENT_TASKS_MAX).collect().await;
        let mut all = Self {
            occupants_by_room,
            run_id,
            probes_sent: 0,
            stop: CancellationToken::new(),
            send_tasks: JoinSet::new(),
        };
        // Once this probe message has reached every occupant, each has seen every join. Any later join or leave is
        // unexpected.
        all.probe_all_rooms().await;
        for occupant in all.occupants_by_room.iter().flatten() {
            occupant.recorder.membership_changes.lock().expect("the mutex is not poisoned").clear();
        }
        all.set_all_joined(true);
        println!("all occupants joined in {} ms", started_at.elapsed().as_millis());
        all
    }

    fn set_all_joined(&self, all_joined: bool) {
        self.occupants_by_room
            .iter()
            .flatten()
            .for_each(|it| it.recorder.all_joined.store(all_joined, Ordering::Relaxed));
    }

    /// Makes every occupant send one message per `message_interval`, until [`RoomWorkload::stop_and_check`]. Start
    /// times are spread over the interval in whole seconds, so that thousands of occupants do not send in one burst.
    pub fn start_sending(&mut self, message_interval: Duration) {
        let started_at = Instant::now();
        let rooms = self.occupants_by_room.len();
        let all: usize = self.occupants_by_room.iter().map(Vec::len).sum();
        for (number, members) in self.occupants_by_room.iter().enumerate() {
            for (position, Occupant { account_number: from, room, client, recorder, .. }) in members.iter().enumerate()
            {
                let test_message = TestMessage { from: *from, to: room_number(number), sequence: 1 };
                let offset = message_interval.mul_f64((position * rooms + number) as f64 / all as f64);
                let first = started_at + Duration::from_secs(offset.as_secs());
                let client = client.clone();
                let room = room.clone();
                let recorder = recorder.clone();
                let send_tasks = send_messages(
                    client,
                    room,
                    test_message,
                    self.run_id.clone(),
                    recorder,
                    (first, message_interval),
                    self.stop.clone(),
                );
                self.send_tasks.spawn(send_tasks);
            }
        }
    }

    /// Sends a probe message in each room and waits until all occupants have it. Earlier messages have then arrived or
    /// never will. Returns the time taken in the slowest room.
    ///
    /// # Panics
    /// An occupant does not receive the probe.
    pub async fn probe_all_rooms(&mut self) -> Duration {
        self.probes_sent += 1;
        let started_at = Instant::now();
        let run_id = &self.run_id;
        let sequence = self.probes_sent;
        let probe_room = async |(room, members): (usize, &Vec<Occupant>)| {
            let test_message = TestMessage { from: PROBE_SENDER, to: room_number(room), sequence };
            let Some(sender) = members.first() else { return };
            sender.recorder.add(history::Event::Sent(test_message));
            send_groupchat(&sender.client, &sender.room, test_message, run_id).await.expect("there is a session");
            let all_received = async {
                for occupant in members {
                    let mut last_probe_sequence = occupant.recorder.last_probe_sequence.subscribe();
                    last_probe_sequence.wait_for(|last| *last >= sequence).await.expect("the reader task is running");
                }
            };
            if timeout(WAIT_TIMEOUT, all_received).await.is_err() {
                panic!(
                    "room {room}: timed out waiting for all occupants to receive {test_message:?}: {}",
                    describe_missed_probe(members, test_message)
                );
            }
        };
        join_all(self.occupants_by_room.iter().enumerate().map(probe_room)).await;
        started_at.elapsed()
    }

    fn sum_counter(&self, counter: fn(&EventRecorder) -> &AtomicUsize) -> usize {
        self.occupants_by_room.iter().flatten().map(|it| counter(&it.recorder).load(Ordering::Relaxed)).sum()
    }

    /// Stops sending and checks each room's history for each occupant. Also checks that all occupants received the same
    /// messages in the same order.
    ///
    /// # Panics
    /// A message is never acknowledged, or an archive can't be read.
    pub async fn stop_and_check(mut self) -> Vec<Violation> {
        self.stop.cancel();
        poll_until("all sent messages to be acked", async || {
            (self.sum_counter(|it| &it.acked_count) >= self.sum_counter(|it| &it.submitted_count)).then_some(())
        })
        .await;
        self.probe_all_rooms().await;
        println!("{} messages were acked", self.sum_counter(|it| &it.acked_count));
        let mut violations = Vec::new();
        for (room, members) in self.occupants_by_room.iter().enumerate() {
            let archive = read_archive(&members[0].room, &self.run_id).await;
            let archived_messages: Vec<_> = archive.iter().filter_map(|row| row.test_message.clone().ok()).collect();
            let check =
                |received: &[_]| find_violations(&occupant_history(room_number(room), members, received, &archive));
            // One check covers all occupants that received exactly the archived messages.
            violations.extend(check(&archived_messages));
            for listener in members {
                let received = received_messages(&listener.recorder);
                if received != archived_messages {
                    let description = format!(
                        "{} received other messages or another order than the archive of room {room}",
                        listener.account_number
                    );
                    violations.push(Violation { rule: Rule::InOrder, description });
                    violations.extend(check(&received));
                }
                let membership_changes =
                    listener.recorder.membership_changes.lock().expect("the mutex is not poisoned").clone();
                let seen =
                    |description: String| format!("{} has seen in room {room}: {description}", listener.account_number);
                violations.extend(
                    membership_changes
                        .into_iter()
                        .map(|description| Violation { rule: Rule::PresenceKept, description: seen(description) }),
                );
            }
        }
        self.set_all_joined(false);
        let all = stream::iter(self.occupants_by_room.iter().flatten());
        all.for_each_concurrent(CONCURRENT_TASKS_MAX, |it| with_timeout("an occupant to leave", it.client.close()))
            .await;
        self.send_tasks.shutdown().await;
        violations
    }
}

/// Describes for a failure message whether the probe was acknowledged, and which occupants did not receive it.
fn describe_missed_probe(members: &[Occupant], probe: TestMessage) -> String {
    let has_event = |occupant: &Occupant, predicate: &dyn Fn(&history::Event) -> bool| {
        occupant.recorder.events.lock().expect("the mutex is not poisoned").iter().any(predicate)
    };
    let is_acked =
        has_event(&members[0], &|event| matches!(event, history::Event::Acked(test_message) if *test_message == probe));
    let missed = members.iter().filter(|it| *it.recorder.last_probe_sequence.borrow() < probe.sequence).map(|it| {
        let received = received_messages(&it.recorder);
        let seen = it.recorder.membership_changes.lock().expect("the mutex is not poisoned").clone();
        format!(
            "\n  {} received {} messages, the last being {:?}, and saw {seen:?}",
            it.account_number,
            received.len(),
            received.last()
        )
    });
    format!(
        "{}{}",
        if is_acked { "the probe was acked" } else { "the probe was not acked" },
        missed.collect::<String>()
    )
}

/// Creates a room, and joins its occupants one after the other.
async fn populate_room(
    room: usize,
    occupants: usize,
    run_id: Arc<str>,
    access: &Endpoints,
    login_cache: &LoginCache,
) -> Vec<Occupant> {
    let address = BareJid::parse(&format!("room-{room}@rooms.{DOMAIN}")).expect("a bare JID");
    let mut members = Vec::with_capacity(occupants);
    for position in 0..occupants {
        let occupant =
            log_in_and_join(&address, (room * occupants + position) as u32, run_id.clone(), access, login_cache).await;
        if position == 0 {
            with_timeout("a room to open", occupant.room.configure(Form::new(FormKind::Submit)))
                .await
                .expect("the room is unlocked");
        }
        members.push(occupant);
    }
    members
}

async fn log_in_and_join(
    address: &BareJid,
    number: u32,
    run_id: Arc<str>,
    access: &Endpoints,
    login_cache: &LoginCache,
) -> Occupant {
    let account = format!("occupant-{number}@{DOMAIN}");
    let management = Some(StreamManagementConfig { resend: true, ..StreamManagementConfig::default() });
    let config = failover_config(access, &format!("{account}/ledger"), number as usize);
    // Use a long login timeout, since no server hangs in this test. When thousands of clients reconnect at once, each
    // must wait until the server admits its login, instead of timing out and starting again.
    let timeouts = Timeouts { negotiate: WAIT_TIMEOUT, ..config.timeouts };
    let config = Config { management, timeouts, known: login_cache.clone(), ..config };
    let (client, events) =
        with_timeout("an occupant to log in", Client::connect(config)).await.expect("the server accepts the client");
    let recorder = Arc::new(EventRecorder::default());
    let reading = JoinSet::from_iter([record_events(events, run_id, recorder.clone())]);
    client.set_available().await.expect("there is a session");
    let nick = format!("occupant-{number}");
    let joining = client.join(address, &nick, Join::default());
    let room = with_timeout("an occupant to join", joining).await.expect("the server accepts the client");
    Occupant { account_number: number, room, client, recorder, _reader_task: reading }
}

/// The messages that an occupant has received, in order.
fn received_messages(record: &EventRecorder) -> Vec<TestMessage> {
    let events = record.events.lock().expect("the mutex is not poisoned");
    events.iter().filter_map(history::Event::received).collect()
}

/// A room's history from one occupant's view.
fn occupant_history(room: u32, members: &[Occupant], received: &[TestMessage], archive: &[ArchivedMessage]) -> History {
    let events = |occupant: &Occupant| occupant.recorder.events.lock().expect("the mutex is not poisoned").clone();
    let seen = received.iter().copied().map(history::Event::Received).collect();
    History::for_room(room, members.iter().flat_map(events), seen, archive)
}

async fn read_archive(room: &Room, run_id: &str) -> Vec<ArchivedMessage> {
    let mut pager = room.archive().page_size(100).catch_up(None);
    let mut rows = Vec::new();
    while let Some(archived) = with_timeout("an archived message", pager.next()).await.expect("an archive") {
        let test_message = TestMessage::from_text(run_id, &stanza::body(&archived.message).unwrap_or_default());
        rows.push(ArchivedMessage { id: archived.id, test_message });
    }
    rows
}

async fn send_groupchat(client: &Client, room: &Room, test_message: TestMessage, run_id: &str) -> Result<(), Error> {
    let mut message = stanza::message(MessageType::Groupchat, room.jid().clone(), &test_message.text(run_id));
    message.id = Some(test_message.id().into());
    client.send(message).await
}

/// Sends one message per tick, starting at `first`, until `stop` is cancelled.
async fn send_messages(
    client: Client,
    room: Room,
    mut test_message: TestMessage,
    run_id: Arc<str>,
    record: Arc<EventRecorder>,
    (first, message_interval): (Instant, Duration),
    stop: CancellationToken,
) {
    let mut ticks = interval_at(first, message_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = stop.cancelled() => return,
        }
        record.add(history::Event::Sent(test_message));
        send_groupchat(&client, &room, test_message, &run_id)
            .await
            .unwrap_or_else(|error| panic!("{} can't send: {error}", test_message.from));
        record.submitted_count.fetch_add(1, Ordering::Relaxed);
        test_message.sequence += 1;
    }
}

/// Reads an occupant's events and records those that the checker needs.
async fn record_events(mut events: Events, run_id: Arc<str>, record: Arc<EventRecorder>) {
    while let Some(event) = events.next().await {
        match event {
            Event::Room { event: RoomEvent::Message { message, .. }, .. } => {
                let text = stanza::body(&message).unwrap_or_default();
                match TestMessage::from_text(&run_id, &text) {
                    Ok(test_message) => record.record_received(test_message),
                    Err(text) => record.add(history::Event::Altered(text)),
                }
            }
            Event::Room { event: RoomEvent::Subject { .. }, .. } => {}
            Event::Room { event, .. } if record.all_joined.load(Ordering::Relaxed) => {
                record.membership_changes.lock().expect("the mutex is not poisoned").push(format!("{event:?}"));
            }
            Event::Message(message) if message.kind == StanzaType::Message(MessageType::Error) => {
                println!("refused: {:?}", stanza::error(&message));
                if let Some(test_message) = message.id.as_deref().and_then(TestMessage::from_id) {
                    record.add(history::Event::Bounced(test_message));
                }
            }
            Event::Acknowledged(stanza) => {
                if let Some(test_message) = stanza.id.as_deref().and_then(TestMessage::from_id) {
                    record.add(history::Event::Acked(test_message));
                    record.acked_count.fetch_add(1, Ordering::Relaxed);
                }
            }
            Event::NewSession { jid, .. } => {
                record
                    .membership_changes
                    .lock()
                    .expect("the mutex is not poisoned")
                    .push(format!("{jid} has a new session"));
            }
            Event::Ended { reason, .. } => println!("an occupant's client has ended: {reason}"),
            _ => {}
        }
    }
}
