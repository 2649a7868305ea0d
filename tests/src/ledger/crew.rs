//! The clients of the ledger test. Pairs of accounts are contacts and write to each other. Other accounts stay offline and receive
//! messages too. Every client records its events.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;
use vesta_client::xmpp::{BareJid, Envelope, Jid, MessageType, PresenceType, StanzaType, ns};
use vesta_client::{Backoff, Client, Config, Error, Event, Events, Keepalive, Management, stanza};

use super::check::Archives;
use super::history::{self, Account, History, Row};
use super::line::Line;
use crate::deployment::{Access, DOMAIN};
use crate::player::Player;
use crate::{BETWEEN_QUESTIONS, WAIT_TIMEOUT, until, within};

/// The number of accounts in a run, and their message rate.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The number of pairs of online accounts that write to each other.
    pub pairs: u32,
    /// The number of offline accounts, which log in only at the end.
    pub away: u32,
    /// The pause between two messages of one account.
    pub pace: Duration,
}

/// The resource of every client.
const RESOURCE: &str = "ledger";
/// How many archives are read at the same time.
const AUDITORS: usize = 4;
/// One in this many archives is read in both directions.
const BACKWARDS_EVERY: u32 = 4;
/// One in this many messages goes to an offline account.
const AWAY_EVERY: usize = 5;
/// While a client is stalled (not reading), one in this many messages goes to a recipient other than that client.
const NOT_TO_THE_DEAF_EVERY: usize = 4;
/// Means that no client is stalled. No offline account has this number.
const NOBODY: u32 = 0;

/// All clients of a run.
pub struct Crew {
    plan: Plan,
    run: Arc<str>,
    access: Access,
    members: Vec<Member>,
    post: Arc<Post>,
    /// The account whose client is not reading, which receives most messages.
    deaf: Arc<AtomicU32>,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

/// A client of an offline account that has enabled XEP-0198 and reads nothing. Dropping it disconnects the client.
pub struct Deaf {
    _player: Player,
    deaf: Arc<AtomicU32>,
}

impl Drop for Deaf {
    fn drop(&mut self) {
        self.deaf.store(NOBODY, Ordering::Relaxed);
    }
}

/// An online account and its client.
struct Member {
    number: u32,
    client: Client,
    record: Arc<Record>,
}

/// The events that one client has recorded so far.
#[derive(Default)]
struct Record {
    events: Mutex<Vec<history::Event>>,
    /// Messages that the server has acknowledged.
    counted: AtomicUsize,
    /// Messages that the client library has accepted for sending.
    taken: AtomicUsize,
    received: AtomicUsize,
    refused: AtomicUsize,
    disconnections: AtomicUsize,
    new_sessions: AtomicUsize,
    /// Whether its contact's available presence has arrived.
    sees_contact: AtomicBool,
}

/// The end-to-end latencies of messages.
#[derive(Default)]
struct Post {
    /// The send times of the messages in flight.
    under_way: Mutex<HashMap<Line, Instant>>,
    taken: Mutex<Vec<(Line, Duration)>>,
}

impl Post {
    fn sent(&self, line: Line) {
        self.under_way.lock().expect("nobody panics with it").insert(line, Instant::now());
    }

    fn came(&self, line: Line) {
        if let Some(sent) = self.under_way.lock().expect("nobody panics with it").remove(&line) {
            self.taken.lock().expect("nobody panics with it").push((line, sent.elapsed()));
        }
    }
}

impl Record {
    fn add(&self, event: history::Event) {
        self.events.lock().expect("nobody panics with it").push(event);
    }
}

/// Configures a client that knows every server address and prefers the one chosen by `number`. Its timeouts are short, so that it notices
/// faults quickly.
pub(super) fn alert(access: &Access, address: &str, number: usize) -> Config {
    let mut config = access.client(address, number);
    for other in 1..access.starttls.len() {
        let place = access.starttls[(number + other) % access.starttls.len()];
        config = config.with_server(place.ip().to_string(), place.port(), vesta_client::Security::StartTls);
    }
    config.keepalive = Keepalive::Ping(Duration::from_secs(2));
    config.timeouts.connect = Duration::from_secs(2);
    config.timeouts.negotiate = Duration::from_secs(8);
    config.reconnect =
        Some(Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(1), attempts_max: None });
    config
}

pub(super) fn account(number: u32) -> BareJid {
    BareJid::parse(&format!("member-{number}@{DOMAIN}")).expect("a bare JID")
}

fn number_of(jid: &Jid) -> Option<u32> {
    jid.local()?.strip_prefix("member-")?.parse().ok()
}

impl Crew {
    /// Creates the accounts and logs in the online ones. The accounts of each pair see each other's presence. `access` lists the server
    /// addresses. Every client knows all of them, and the clients prefer different ones.
    ///
    /// # Panics
    /// The server refuses a step.
    pub async fn assemble(plan: Plan, run: &str, administered: &Access, access: Access) -> Self {
        for number in 0..plan.pairs * 2 + plan.away {
            administered.add_user(account(number).as_str()).await;
        }
        let (run, stop) = (Arc::<str>::from(run), CancellationToken::new());
        let (members, post, deaf, tasks) = (Vec::new(), Arc::default(), Arc::default(), JoinSet::new());
        let mut crew = Self { plan, run, access, members, post, deaf, stop, tasks };
        for number in 0..plan.pairs * 2 {
            crew.join(number).await;
        }
        until("every member to see its contact", async || {
            crew.members.iter().all(|it| it.record.sees_contact.load(Ordering::Relaxed)).then_some(())
        })
        .await;
        crew
    }

    async fn join(&mut self, number: u32) {
        let config =
            Config { management: Some(Management { resend: true, ..Management::default() }), ..self.config(number) };
        let (client, events) = within("a member to log in", Client::connect(config)).await.expect("it is let in");
        let record = Arc::new(Record::default());
        let contact = account(number ^ 1);
        let notes = (record.clone(), self.post.clone());
        self.tasks.spawn(read(client.clone(), events, contact.clone(), self.run.clone(), notes));
        within("a member's roster", client.roster(None)).await.expect("a roster");
        client.approve_subscription(&contact).await.expect("there is a session");
        client.subscribe(&contact).await.expect("there is a session");
        client.set_available().await.expect("there is a session");
        self.members.push(Member { number, client, record });
    }

    fn config(&self, number: u32) -> Config {
        alert(&self.access, &format!("{}/{RESOURCE}", account(number)), number as usize)
    }

    /// Makes all clients send messages until [`Clients::stop_and_drain`].
    pub fn write(&mut self) {
        for member in &self.members {
            let targets = Targets { own: member.number, plan: self.plan, deaf: self.deaf.clone() };
            let notes = (member.record.clone(), self.post.clone());
            let (run, stop) = (self.run.clone(), self.stop.clone());
            self.tasks.spawn(write(member.client.clone(), targets, run, notes, self.plan.pace, stop));
        }
    }

    /// Logs in an offline account with a client that reads nothing. Most messages then go to that account.
    ///
    /// # Panics
    /// The login fails.
    pub async fn deafen(&self) -> Deaf {
        let number = self.plan.pairs * 2;
        let mut player = Player::logged_in("the deaf one", self.config(number)).await;
        player.send(&format!("<enable xmlns='{}'/><presence/>", ns::STREAM_MANAGEMENT)).await;
        self.deaf.store(number, Ordering::Relaxed);
        Deaf { _player: player, deaf: self.deaf.clone() }
    }

    /// How many messages the server has acknowledged.
    pub fn counted(&self) -> usize {
        self.sum(|record| &record.counted)
    }

    /// How many messages the client library has accepted for sending.
    pub fn taken(&self) -> usize {
        self.sum(|record| &record.taken)
    }

    /// How many clients are online and sending.
    pub fn members(&self) -> usize {
        self.members.len()
    }

    /// How many connections were lost.
    pub fn disconnections(&self) -> usize {
        self.sum(|record| &record.disconnections)
    }

    /// How many times a client bound a new session instead of resuming.
    pub fn new_sessions(&self) -> usize {
        self.sum(|record| &record.new_sessions)
    }

    /// The end-to-end latency of each message that has arrived since the last call.
    pub fn times(&self) -> Vec<Duration> {
        let taken = std::mem::take(&mut *self.post.taken.lock().expect("nobody panics with it"));
        taken.into_iter().map(|(_, time)| time).collect()
    }

    /// The highest latency of each pair of contacts, in ascending order. The samples remain available to [`Clients::take_latencies`].
    pub fn slowest_of_pairs(&self) -> Vec<Duration> {
        let mut slowest = HashMap::<u32, Duration>::new();
        for (line, time) in self.post.taken.lock().expect("nobody panics with it").iter() {
            let slowest = slowest.entry(line.from / 2).or_default();
            *slowest = time.max(slowest).to_owned();
        }
        let mut slowest: Vec<_> = slowest.into_values().collect();
        slowest.sort_unstable();
        slowest
    }

    fn sum(&self, of: impl Fn(&Record) -> &AtomicUsize) -> usize {
        self.members.iter().map(|member| of(&member.record).load(Ordering::Relaxed)).sum()
    }

    /// Waits until the server has acknowledged a new message from every client, and `messages` more in total.
    ///
    /// # Panics
    /// A client makes no progress.
    pub async fn goes_on(&self, messages: usize) {
        let counted = |member: &Member| member.record.counted.load(Ordering::Relaxed);
        let before: Vec<_> = self.members.iter().map(counted).collect();
        let all_before: usize = before.iter().sum();
        let late = || {
            let members = self.members.iter().zip(&before);
            members.filter(|(it, before)| counted(it) <= **before).map(|(it, _)| it.number).collect::<Vec<_>>()
        };
        let everybody = async {
            while !late().is_empty() || self.counted() < all_before + messages {
                tokio::time::sleep(BETWEEN_QUESTIONS).await;
            }
        };
        if tokio::time::timeout(WAIT_TIMEOUT, everybody).await.is_err() {
            panic!("members {:?} made no progress; {} messages were acked", late(), self.counted() - all_before);
        }
    }

    /// Stops sending, and waits until all sent messages are acknowledged and none is still in flight.
    ///
    /// # Panics
    /// A message is never acknowledged.
    pub async fn quiet(&mut self) {
        self.stop.cancel();
        until("all sent messages to be acked", async || (self.counted() >= self.taken()).then_some(())).await;
        // Each client sends a final message to itself. Once that returns, the client has no messages of its own in flight, and those of
        // other senders were handled before they were acknowledged.
        for member in &self.members {
            let before = member.record.received.load(Ordering::Relaxed);
            let own = account(member.number);
            let line = Line { from: member.number, to: member.number, sequence: 1 };
            member.record.add(history::Event::Sent(line));
            member.client.send(message(own.into(), line, &self.run)).await.expect("there is a session");
            until("a message to oneself to come back", async || {
                (member.record.received.load(Ordering::Relaxed) > before).then_some(())
            })
            .await;
        }
    }

    /// Disconnects the clients, logs in the offline accounts, reads every archive, and returns the history.
    ///
    /// # Panics
    /// A login fails, or an archive can't be read.
    pub async fn history(mut self, archives: Archives) -> History {
        let mut history = History::default();
        for number in 0..self.plan.pairs * 2 {
            let record = &self.members[number as usize].record;
            let events = record.events.lock().expect("nobody panics with it").clone();
            history.0.insert(number, Account { events, ..Account::default() });
        }
        for member in self.members.drain(..) {
            within("a member to leave", member.client.close()).await;
        }
        self.tasks.shutdown().await;
        for number in self.plan.pairs * 2..self.plan.pairs * 2 + self.plan.away {
            let (mut open, mut refused) = (HashSet::new(), HashSet::new());
            for event in history.0.values().flat_map(|account| &account.events) {
                match event {
                    history::Event::Counted(line) if line.to == number => drop(open.insert(*line)),
                    history::Event::Refused(line) => drop(refused.insert(*line)),
                    _ => {}
                }
            }
            // Bounced messages are acknowledged too, but will not arrive.
            open.retain(|line| !refused.contains(line));
            let events = self.come_late(number, open).await;
            history.0.insert(number, Account { events, ..Account::default() });
        }
        if archives == Archives::Kept {
            self.read_archives(&mut history).await;
        }
        history
    }

    async fn read_archives(&self, history: &mut History) {
        let turns = Arc::new(Semaphore::new(AUDITORS));
        let mut auditors = JoinSet::new();
        for number in history.0.keys().copied() {
            let config = Config { resource: Some("auditor".into()), ..self.config(number) };
            let (run, turns) = (self.run.clone(), turns.clone());
            auditors.spawn(async move {
                let _turn = turns.acquire().await.expect("it is never closed");
                (number, read_archive(config, &run, number).await)
            });
        }
        while let Some(read) = auditors.join_next().await {
            let (number, (archive, backwards)) = read.expect("an auditor reads to the end");
            let account = history.0.get_mut(&number).expect("it was asked for");
            (account.archive, account.backwards) = (archive, backwards);
        }
    }

    /// Logs in an offline account and records its events until all acknowledged messages and a message to itself have arrived. The checker
    /// reports any that are missing.
    async fn come_late(&self, number: u32, mut open: HashSet<Line>) -> Vec<history::Event> {
        let (client, mut events) =
            within("somebody to log in", Client::connect(self.config(number))).await.expect("it is let in");
        client.set_available().await.expect("there is a session");
        let last = Line { from: number, to: number, sequence: 1 };
        client.send(message(account(number).into(), last, &self.run)).await.expect("there is a session");
        let mut seen = vec![history::Event::Sent(last)];
        open.insert(last);
        let reading = async {
            while !open.is_empty() {
                let Event::Message(message) = events.next().await.expect("the client goes on") else { continue };
                let event = received(&message, &self.run);
                if let history::Event::Received(line) = &event {
                    open.remove(line);
                }
                seen.push(event);
            }
        };
        if timeout(WAIT_TIMEOUT, reading).await.is_err() {
            println!("timed out waiting for {} messages to account {number}", open.len());
        }
        within("somebody to leave", client.close()).await;
        seen
    }
}

/// Reads the whole archive. For some accounts, also reads its ids in reverse order.
async fn read_archive(config: Config, run: &str, number: u32) -> (Vec<Row>, Option<Vec<String>>) {
    let (client, events) = within("an auditor to log in", Client::connect(config)).await.expect("it is let in");
    let mut rows = Vec::new();
    let mut walk = client.archive().page_size(100).catch_up(None);
    while let Some(archived) = within("an archived message", walk.next()).await.expect("an archive") {
        let line = Line::from_text(run, &stanza::body(&archived.message).unwrap_or_default());
        rows.push(Row { id: archived.id, line });
    }
    let mut backwards = None;
    if number.is_multiple_of(BACKWARDS_EVERY) {
        let ids = backwards.insert(Vec::new());
        let mut walk = client.archive().page_size(33).backwards(None);
        while let Some(archived) = within("an archived message", walk.next()).await.expect("an archive") {
            ids.push(archived.id);
        }
    }
    within("an auditor to leave", client.close()).await;
    drop(events);
    (rows, backwards)
}

/// The recipients of one account's messages.
struct Targets {
    own: u32,
    plan: Plan,
    deaf: Arc<AtomicU32>,
}

impl Targets {
    /// The recipient's account and address for `message_number`, counted from 1. Half of the members write to their contact's bare
    /// JID, and half to its full JID.
    fn of(&self, turn: usize) -> (u32, Jid) {
        let deaf = self.deaf.load(Ordering::Relaxed);
        if deaf != NOBODY && !turn.is_multiple_of(NOT_TO_THE_DEAF_EVERY) {
            return (deaf, account(deaf).into());
        }
        if turn.is_multiple_of(AWAY_EVERY) && self.plan.away > 0 {
            let away = self.plan.pairs * 2 + (self.own + (turn / AWAY_EVERY) as u32) % self.plan.away;
            return (away, account(away).into());
        }
        let contact = self.own ^ 1;
        let address = account(contact);
        match self.own % 4 {
            0 | 1 => (contact, address.into()),
            _ => (contact, address.with_resource(RESOURCE).expect("a resource").into()),
        }
    }
}

fn message(to: Jid, line: Line, run: &str) -> Envelope {
    let mut message = stanza::message(MessageType::Chat, to, &line.text(run));
    message.id = Some(line.id().into());
    message
}

fn received(message: &Envelope, run: &str) -> history::Event {
    let text = stanza::body(message).unwrap_or_default();
    match Line::from_text(run, &text) {
        Ok(line) => history::Event::Received(line),
        Err(text) => history::Event::Altered(text),
    }
}

/// Sends one message per tick until `stop` is cancelled.
async fn write(
    client: Client,
    targets: Targets,
    run: Arc<str>,
    (record, post): (Arc<Record>, Arc<Post>),
    pace: Duration,
    stop: CancellationToken,
) {
    let mut ticks = interval(pace);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sequences = HashMap::<u32, u32>::new();
    for turn in 1.. {
        let (to, address) = targets.of(turn);
        let sequence = sequences.entry(to).or_insert(0);
        *sequence += 1;
        let line = Line { from: targets.own, to, sequence: *sequence };
        record.add(history::Event::Sent(line));
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = stop.cancelled() => return,
            }
            post.sent(line);
            match client.send(message(address.clone(), line, &run)).await {
                Ok(()) => break,
                // The client is establishing a new session.
                Err(Error::NotConnected) => {}
                Err(error) => panic!("{} can't send: {error}", targets.own),
            }
        }
        record.taken.fetch_add(1, Ordering::Relaxed);
    }
}

/// Reads a client's events and records those that the checker needs.
async fn read(
    client: Client,
    mut events: Events,
    contact: BareJid,
    run: Arc<str>,
    (record, post): (Arc<Record>, Arc<Post>),
) {
    let of_contact = |stanza: &Envelope| stanza.from_bare().is_some_and(|from| from == contact);
    while let Some(event) = events.next().await {
        match event {
            Event::Message(message) if message.kind == StanzaType::Message(MessageType::Error) => {
                if let Some(line) = message.id.as_deref().and_then(Line::from_id) {
                    if record.refused.fetch_add(1, Ordering::Relaxed) == 0 {
                        let condition = stanza::error(&message).map(|error| error.condition);
                        println!("{} is the first one of its sender that is refused: {condition:?}", line.id());
                    }
                    record.add(history::Event::Refused(line));
                }
            }
            Event::Message(message) => {
                let received = received(&message, &run);
                if let history::Event::Received(line) = received {
                    post.came(line);
                }
                record.add(received);
                record.received.fetch_add(1, Ordering::Relaxed);
            }
            Event::Presence(presence) if of_contact(&presence) => match presence.kind {
                StanzaType::Presence(PresenceType::Available) => record.sees_contact.store(true, Ordering::Relaxed),
                StanzaType::Presence(PresenceType::Unavailable) => {
                    let number = presence.from.as_ref().and_then(number_of).expect("a member");
                    record.add(history::Event::Unavailable(number));
                }
                _ => {}
            },
            Event::Acknowledged(stanza) => {
                if let Some(line) = stanza.id.as_deref().and_then(Line::from_id) {
                    record.add(history::Event::Counted(line));
                    record.counted.fetch_add(1, Ordering::Relaxed);
                }
            }
            Event::Disconnected(error) => {
                if matches!(error, Error::Miscounted(_)) {
                    record.add(history::Event::Miscounted);
                }
                record.add(history::Event::Disconnected);
                record.disconnections.fetch_add(1, Ordering::Relaxed);
            }
            Event::Resumed => record.add(history::Event::Resumed),
            Event::NewSession { resent, .. } => {
                record.add(history::Event::NewSession);
                record.new_sessions.fetch_add(1, Ordering::Relaxed);
                let lines = resent.iter().filter_map(|stanza| stanza.id.as_deref().and_then(Line::from_id));
                lines.for_each(|line| record.add(history::Event::Resent(line)));
                // If this session is already lost too, the next one triggers this event again.
                let _ = client.set_available().await;
            }
            Event::Ended { reason, unacknowledged } => {
                panic!("the contact of {contact} has given up with {} messages open: {reason}", unacknowledged.len());
            }
            _ => {}
        }
    }
}
