//! The clients of the ledger test. Pairs of accounts are contacts and write to each other. Other accounts stay offline
//! and receive messages too. Every client records its events.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;
use vesta_client::xmpp::{BareJid, Envelope, Jid, MessageType, PresenceType, StanzaType, ns};
use vesta_client::{
    Backoff, Client, Config, Error, Event, Events, Keepalive, Security, StreamManagementConfig, stanza,
};

use super::check::ArchiveMode;
use super::history::{self, AccountHistory, ArchivedMessage, History};
use super::test_message::TestMessage;
use crate::deployment::{DOMAIN, Endpoints};
use crate::player::TestClient;
use crate::{POLL_INTERVAL, WAIT_TIMEOUT, poll_until, with_timeout};

/// The number of accounts in a run, and their message rate.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The number of pairs of online accounts that write to each other.
    pub account_pairs: u32,
    /// The number of offline accounts, which log in only at the end.
    pub offline_accounts: u32,
    /// The pause between two messages of one account.
    pub message_interval: Duration,
}

/// The resource of every client.
const RESOURCE: &str = "ledger";
/// How many archives are read at the same time.
const CONCURRENT_ARCHIVE_READS: usize = 4;
/// One in this many archives is read in both directions.
const REVERSE_READ_EVERY_NTH_ARCHIVE: u32 = 4;
/// One in this many messages goes to an offline account.
const OFFLINE_RECIPIENT_EVERY_NTH_MESSAGE: usize = 5;
/// While a client is stalled (not reading), one in this many messages goes to a recipient other than that client.
const OTHER_RECIPIENT_EVERY_NTH_MESSAGE: usize = 4;
/// The value of `stalled_account` while no client is stalled. No offline account has this number.
const NO_ACCOUNT: u32 = 0;

/// All clients of a run.
pub struct WorkloadClients {
    workload: Workload,
    run_id: Arc<str>,
    endpoints: Endpoints,
    online_accounts: Vec<OnlineAccount>,
    latencies: Arc<LatencyTracker>,
    /// The account whose client is not reading, which receives most messages.
    stalled_account: Arc<AtomicU32>,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

/// An online account and its client.
struct OnlineAccount {
    account_number: u32,
    client: Client,
    recorder: Arc<EventRecorder>,
}

/// The sends, acks, deliveries and connection changes that one client has recorded so far.
#[derive(Default)]
struct EventRecorder {
    events: Mutex<Vec<history::Event>>,
    /// Messages that the server has acknowledged.
    acked_count: AtomicUsize,
    /// Messages that the client library has accepted for sending.
    submitted_count: AtomicUsize,
    received_count: AtomicUsize,
    bounced_count: AtomicUsize,
    disconnections: AtomicUsize,
    /// Why the last connection was lost.
    disconnection_reason: Mutex<Option<String>>,
    new_sessions: AtomicUsize,
    /// Whether the client has received its contact's available presence.
    has_contact_presence: AtomicBool,
}

/// The end-to-end latencies of messages.
#[derive(Default)]
struct LatencyTracker {
    /// The send times of the messages in flight.
    in_flight: Mutex<HashMap<TestMessage, Instant>>,
    samples: Mutex<Vec<(TestMessage, Duration)>>,
}

impl LatencyTracker {
    fn record_send(&self, test_message: TestMessage) {
        self.in_flight.lock().expect("the mutex is not poisoned").insert(test_message, Instant::now());
    }

    fn record_arrival(&self, test_message: TestMessage) {
        if let Some(sent) = self.in_flight.lock().expect("the mutex is not poisoned").remove(&test_message) {
            self.samples.lock().expect("the mutex is not poisoned").push((test_message, sent.elapsed()));
        }
    }
}

impl EventRecorder {
    fn add(&self, event: history::Event) {
        self.events.lock().expect("the mutex is not poisoned").push(event);
    }

    fn describe_state(&self) -> String {
        let [submitted, acked, received, disconnections] =
            [&self.submitted_count, &self.acked_count, &self.received_count, &self.disconnections]
                .map(|count| count.load(Ordering::Relaxed));
        let reason = self.disconnection_reason.lock().expect("the mutex is not poisoned");
        format!(
            "{submitted} sent, {acked} acked, {received} received, {disconnections} disconnections, last: {reason:?}"
        )
    }
}

/// Configures a client that knows every server address and prefers the one chosen by `number`. Its timeouts are short,
/// so that it notices faults quickly.
pub(super) fn failover_config(access: &Endpoints, address: &str, number: usize) -> Config {
    let mut config = config_preferring_manager(access, address, number);
    config.keepalive = Keepalive::Ping(Duration::from_secs(2));
    config.timeouts.connect = Duration::from_secs(2);
    config.timeouts.negotiate = Duration::from_secs(8);
    config.reconnect =
        Some(Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(1), attempts_max: None });
    config
}

/// A client configuration that tries the address at index `manager` first, then the others.
pub(super) fn config_preferring_manager(access: &Endpoints, account: &str, manager: usize) -> Config {
    let config = access.client_config(account, manager);
    let others = (1..access.starttls_addresses.len())
        .map(|other| access.starttls_addresses[(manager + other) % access.starttls_addresses.len()]);
    others.fold(config, |config, other| config.with_server(other.ip().to_string(), other.port(), Security::StartTls))
}

pub(super) fn account_jid(number: u32) -> BareJid {
    BareJid::parse(&format!("member-{number}@{DOMAIN}")).expect("a bare JID")
}

fn account_number(jid: &Jid) -> Option<u32> {
    jid.local()?.strip_prefix("member-")?.parse().ok()
}

impl WorkloadClients {
    /// Creates the accounts and logs in the online ones. The accounts of each pair see each other's presence. `access`
    /// lists the server addresses. Every client knows all of them, and the clients prefer different ones.
    ///
    /// # Panics
    /// The server refuses a step.
    pub async fn start(workload: Workload, run_id: &str, admin_access: &Endpoints, access: Endpoints) -> Self {
        for number in 0..workload.account_pairs * 2 + workload.offline_accounts {
            admin_access.add_user(account_jid(number).as_str()).await;
        }
        let run_id = Arc::<str>::from(run_id);
        let stop = CancellationToken::new();
        let online_accounts = Vec::new();
        let latencies = Arc::default();
        let stalled_account = Arc::default();
        let tasks = JoinSet::new();
        let mut clients =
            Self { workload, run_id, endpoints: access, online_accounts, latencies, stalled_account, stop, tasks };
        for number in 0..workload.account_pairs * 2 {
            clients.log_in_account(number).await;
        }
        poll_until("every member to see its contact", async || {
            clients
                .online_accounts
                .iter()
                .all(|it| it.recorder.has_contact_presence.load(Ordering::Relaxed))
                .then_some(())
        })
        .await;
        clients
    }

    async fn log_in_account(&mut self, account_number: u32) {
        let config = Config {
            management: Some(StreamManagementConfig { resend: true, ..StreamManagementConfig::default() }),
            ..self.config(account_number)
        };
        let (client, events) =
            with_timeout("a member to log in", Client::connect(config)).await.expect("the server accepts the client");
        let recorder = Arc::new(EventRecorder::default());
        let contact = account_jid(account_number ^ 1);
        let recorders = (recorder.clone(), self.latencies.clone());
        self.tasks.spawn(record_events(client.clone(), events, contact.clone(), self.run_id.clone(), recorders));
        with_timeout("a member's roster", client.roster(None)).await.expect("a roster");
        client.approve_subscription(&contact).await.expect("there is a session");
        client.subscribe(&contact).await.expect("there is a session");
        client.set_available().await.expect("there is a session");
        self.online_accounts.push(OnlineAccount { account_number, client, recorder });
    }

    fn config(&self, number: u32) -> Config {
        failover_config(&self.endpoints, &format!("{}/{RESOURCE}", account_jid(number)), number as usize)
    }

    /// Makes all clients send messages until [`WorkloadClients::stop_and_drain`].
    pub fn start_sending(&mut self) {
        for member in &self.online_accounts {
            let recipients = RecipientSelector {
                sender: member.account_number,
                workload: self.workload,
                stalled_account: self.stalled_account.clone(),
            };
            let recorders = (member.recorder.clone(), self.latencies.clone());
            let run_id = self.run_id.clone();
            let stop = self.stop.clone();
            self.tasks.spawn(send_messages(
                member.client.clone(),
                recipients,
                run_id,
                recorders,
                self.workload.message_interval,
                stop,
            ));
        }
    }

    /// Logs in a new account with a client that enables XEP-0198 and reads nothing. Most messages then go to that
    /// account, which later counts as an offline one. Returns the account and the client.
    ///
    /// An account with many offline messages would not do: new messages are stored behind them, so its outbox never
    /// fills.
    ///
    /// # Panics
    /// The login fails.
    pub async fn start_stalled_client(&mut self, admin_access: &Endpoints) -> (String, TestClient) {
        let number = self.workload.account_pairs * 2 + self.workload.offline_accounts;
        self.workload.offline_accounts += 1;
        admin_access.add_user(account_jid(number).as_str()).await;
        let mut player = TestClient::new_logged_in("the stalled client", self.config(number)).await;
        player.send(&format!("<enable xmlns='{}'/><presence/>", ns::STREAM_MANAGEMENT)).await;
        self.stalled_account.store(number, Ordering::Relaxed);
        (account_jid(number).to_string(), player)
    }

    /// Sends messages to the usual recipients again.
    pub fn stop_flooding_stalled_client(&self) {
        self.stalled_account.store(NO_ACCOUNT, Ordering::Relaxed);
    }

    /// How many messages the server has acknowledged.
    pub fn acked_count(&self) -> usize {
        self.sum_counter(|record| &record.acked_count)
    }

    /// How many messages the client library has accepted for sending.
    pub fn submitted_count(&self) -> usize {
        self.sum_counter(|record| &record.submitted_count)
    }

    /// How many clients are online and sending.
    pub fn online_count(&self) -> usize {
        self.online_accounts.len()
    }

    /// How many connections were lost.
    pub fn disconnections(&self) -> usize {
        self.sum_counter(|record| &record.disconnections)
    }

    /// How many times a client bound a new session instead of resuming.
    pub fn new_sessions(&self) -> usize {
        self.sum_counter(|record| &record.new_sessions)
    }

    /// The end-to-end latency of each message that has arrived since the last call.
    pub fn take_latencies(&self) -> Vec<Duration> {
        let samples = std::mem::take(&mut *self.latencies.samples.lock().expect("the mutex is not poisoned"));
        samples.into_iter().map(|(_, time)| time).collect()
    }

    /// The highest latency of each pair of contacts, in ascending order. The samples remain available to
    /// [`WorkloadClients::take_latencies`].
    pub fn max_latency_per_pair(&self) -> Vec<Duration> {
        let mut slowest = HashMap::<u32, Duration>::new();
        for (test_message, time) in self.latencies.samples.lock().expect("the mutex is not poisoned").iter() {
            let slowest = slowest.entry(test_message.from / 2).or_default();
            *slowest = time.max(slowest).to_owned();
        }
        let mut slowest: Vec<_> = slowest.into_values().collect();
        slowest.sort_unstable();
        slowest
    }

    fn sum_counter(&self, counter: impl Fn(&EventRecorder) -> &AtomicUsize) -> usize {
        self.online_accounts.iter().map(|member| counter(&member.recorder).load(Ordering::Relaxed)).sum()
    }

    /// Waits until the server has acknowledged a new message from every client, and `messages` more in total.
    ///
    /// # Panics
    /// A client makes no progress.
    pub async fn wait_for_progress(&self, messages: usize) {
        let acked = |member: &OnlineAccount| member.recorder.acked_count.load(Ordering::Relaxed);
        let before: Vec<_> = self.online_accounts.iter().map(acked).collect();
        let all_before: usize = before.iter().sum();
        let stuck_members = || {
            let members = self.online_accounts.iter().zip(&before);
            members.filter(|(it, before)| acked(it) <= **before).map(|(it, _)| it.account_number).collect::<Vec<_>>()
        };
        let progress = async {
            while !stuck_members().is_empty() || self.acked_count() < all_before + messages {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(WAIT_TIMEOUT, progress).await.is_err() {
            for member in &self.online_accounts {
                println!("member {}: {}", member.account_number, member.recorder.describe_state());
            }
            panic!(
                "members {:?} made no progress; {} messages were acked",
                stuck_members(),
                self.acked_count() - all_before
            );
        }
    }

    /// Stops sending, and waits until all sent messages are acknowledged and none is still in flight.
    ///
    /// # Panics
    /// A message is never acknowledged.
    pub async fn stop_and_drain(&mut self) {
        self.stop.cancel();
        poll_until("all sent messages to be acked", async || {
            (self.acked_count() >= self.submitted_count()).then_some(())
        })
        .await;
        // Each client sends a final message to itself. Once that message arrives, the client has no messages of its own
        // in flight. Other senders' messages were already handled before the server acknowledged them.
        for member in &self.online_accounts {
            let before = member.recorder.received_count.load(Ordering::Relaxed);
            let own_jid = account_jid(member.account_number);
            let test_message = TestMessage { from: member.account_number, to: member.account_number, sequence: 1 };
            member.recorder.add(history::Event::Sent(test_message));
            member
                .client
                .send(build_chat_message(own_jid.into(), test_message, &self.run_id))
                .await
                .expect("there is a session");
            poll_until("a message to oneself to come back", async || {
                (member.recorder.received_count.load(Ordering::Relaxed) > before).then_some(())
            })
            .await;
        }
    }

    /// Disconnects the clients, logs in the offline accounts, reads every archive, and returns the history.
    ///
    /// # Panics
    /// A login fails, or an archive can't be read.
    pub async fn into_history(mut self, archives: ArchiveMode) -> History {
        let mut history = History::default();
        for number in 0..self.workload.account_pairs * 2 {
            let record = &self.online_accounts[number as usize].recorder;
            let events = record.events.lock().expect("the mutex is not poisoned").clone();
            history.0.insert(number, AccountHistory { events, ..AccountHistory::default() });
        }
        for member in self.online_accounts.drain(..) {
            with_timeout("a member to leave", member.client.close()).await;
        }
        self.tasks.shutdown().await;
        for number in self.workload.account_pairs * 2..self.workload.account_pairs * 2 + self.workload.offline_accounts
        {
            let mut expected = HashSet::new();
            let mut bounced = HashSet::new();
            for event in history.0.values().flat_map(|account| &account.events) {
                match event {
                    history::Event::Acked(test_message) if test_message.to == number => {
                        expected.insert(*test_message);
                    }
                    history::Event::Bounced(test_message) => drop(bounced.insert(*test_message)),
                    _ => {}
                }
            }
            // Bounced messages are acknowledged too, but will not arrive.
            expected.retain(|test_message| !bounced.contains(test_message));
            let events = self.receive_offline_messages(number, expected).await;
            history.0.insert(number, AccountHistory { events, ..AccountHistory::default() });
        }
        if archives == ArchiveMode::Enabled {
            self.read_archives(&mut history).await;
        }
        history
    }

    async fn read_archives(&self, history: &mut History) {
        let permits = Arc::new(Semaphore::new(CONCURRENT_ARCHIVE_READS));
        let mut readers = JoinSet::new();
        for number in history.0.keys().copied() {
            let config = Config { resource: Some("auditor".into()), ..self.config(number) };
            let run_id = self.run_id.clone();
            let permits = permits.clone();
            readers.spawn(async move {
                let _permit = permits.acquire().await.expect("the semaphore is never closed");
                (number, read_archive(config, &run_id, number).await)
            });
        }
        while let Some(read) = readers.join_next().await {
            let (number, (archive, backwards)) = read.expect("the archive reader finishes");
            let account = history.0.get_mut(&number).expect("the account is in the history");
            account.archive = archive;
            account.archive_ids_newest_first = backwards;
        }
    }

    /// Logs in an offline account and records its events until all acknowledged messages and a message to itself have
    /// arrived. The checker reports any that are missing.
    async fn receive_offline_messages(&self, number: u32, mut expected: HashSet<TestMessage>) -> Vec<history::Event> {
        let (client, mut events) = with_timeout("an offline account to log in", Client::connect(self.config(number)))
            .await
            .expect("the server accepts the client");
        client.set_available().await.expect("there is a session");
        let last = TestMessage { from: number, to: number, sequence: 1 };
        client
            .send(build_chat_message(account_jid(number).into(), last, &self.run_id))
            .await
            .expect("there is a session");
        let mut seen = vec![history::Event::Sent(last)];
        expected.insert(last);
        let reading = async {
            while !expected.is_empty() {
                let Event::Message(message) = events.next().await.expect("the client keeps running") else { continue };
                let event = received_event(&message, &self.run_id);
                if let history::Event::Received(test_message) = &event {
                    expected.remove(test_message);
                }
                seen.push(event);
            }
        };
        if timeout(WAIT_TIMEOUT, reading).await.is_err() {
            println!("timed out waiting for {} messages to account {number}", expected.len());
        }
        with_timeout("an offline account to log out", client.close()).await;
        seen
    }
}

/// Reads the whole archive. For some accounts, also reads its ids in reverse order.
async fn read_archive(config: Config, run_id: &str, number: u32) -> (Vec<ArchivedMessage>, Option<Vec<String>>) {
    let (client, events) =
        with_timeout("an auditor to log in", Client::connect(config)).await.expect("the server accepts the client");
    let mut rows = Vec::new();
    let mut pager = client.archive().page_size(100).catch_up(None);
    while let Some(archived) = with_timeout("an archived message", pager.next()).await.expect("an archive") {
        let test_message = TestMessage::from_text(run_id, &stanza::body(&archived.message).unwrap_or_default());
        rows.push(ArchivedMessage { id: archived.id, test_message });
    }
    let mut backwards = None;
    if number.is_multiple_of(REVERSE_READ_EVERY_NTH_ARCHIVE) {
        let ids = backwards.insert(Vec::new());
        let mut pager = client.archive().page_size(33).backwards(None);
        while let Some(archived) = with_timeout("an archived message", pager.next()).await.expect("an archive") {
            ids.push(archived.id);
        }
    }
    with_timeout("an auditor to leave", client.close()).await;
    drop(events);
    (rows, backwards)
}

/// The recipients of one account's messages.
struct RecipientSelector {
    sender: u32,
    workload: Workload,
    stalled_account: Arc<AtomicU32>,
}

impl RecipientSelector {
    /// The recipient's account and address for `message_number`, counted from 1. Half of the online accounts write to
    /// their contact's bare JID, and half to its full JID.
    fn recipient(&self, message_number: usize) -> (u32, Jid) {
        let stalled_account = self.stalled_account.load(Ordering::Relaxed);
        if stalled_account != NO_ACCOUNT && !message_number.is_multiple_of(OTHER_RECIPIENT_EVERY_NTH_MESSAGE) {
            return (stalled_account, account_jid(stalled_account).into());
        }
        if message_number.is_multiple_of(OFFLINE_RECIPIENT_EVERY_NTH_MESSAGE) && self.workload.offline_accounts > 0 {
            let offline = self.workload.account_pairs * 2
                + (self.sender + (message_number / OFFLINE_RECIPIENT_EVERY_NTH_MESSAGE) as u32)
                    % self.workload.offline_accounts;
            return (offline, account_jid(offline).into());
        }
        let contact = self.sender ^ 1;
        let address = account_jid(contact);
        match self.sender % 4 {
            0 | 1 => (contact, address.into()),
            _ => (contact, address.with_resource(RESOURCE).expect("a resource").into()),
        }
    }
}

fn build_chat_message(to: Jid, test_message: TestMessage, run_id: &str) -> Envelope {
    let mut message = stanza::message(MessageType::Chat, to, &test_message.text(run_id));
    message.id = Some(test_message.id().into());
    message
}

fn received_event(message: &Envelope, run_id: &str) -> history::Event {
    let text = stanza::body(message).unwrap_or_default();
    match TestMessage::from_text(run_id, &text) {
        Ok(test_message) => history::Event::Received(test_message),
        Err(text) => history::Event::Altered(text),
    }
}

/// Sends one message per tick until `stop` is cancelled.
async fn send_messages(
    client: Client,
    recipients: RecipientSelector,
    run_id: Arc<str>,
    (record, latencies): (Arc<EventRecorder>, Arc<LatencyTracker>),
    message_interval: Duration,
    stop: CancellationToken,
) {
    let mut ticks = interval(message_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sequences = HashMap::<u32, u32>::new();
    for message_number in 1.. {
        let (to, address) = recipients.recipient(message_number);
        let sequence = sequences.entry(to).or_insert(0);
        *sequence += 1;
        let test_message = TestMessage { from: recipients.sender, to, sequence: *sequence };
        record.add(history::Event::Sent(test_message));
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = stop.cancelled() => return,
            }
            latencies.record_send(test_message);
            match client.send(build_chat_message(address.clone(), test_message, &run_id)).await {
                Ok(()) => break,
                // The client is establishing a new session.
                Err(Error::NotConnected) => {}
                Err(error) => panic!("{} can't send: {error}", recipients.sender),
            }
        }
        record.submitted_count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Reads a client's events and records those that the checker needs.
async fn record_events(
    client: Client,
    mut events: Events,
    contact: BareJid,
    run_id: Arc<str>,
    (record, latencies): (Arc<EventRecorder>, Arc<LatencyTracker>),
) {
    let is_from_contact = |stanza: &Envelope| stanza.sender_bare_jid().is_some_and(|from| from == contact);
    while let Some(event) = events.next().await {
        match event {
            Event::Message(message) if message.kind == StanzaType::Message(MessageType::Error) => {
                if let Some(test_message) = message.id.as_deref().and_then(TestMessage::from_id) {
                    if record.bounced_count.fetch_add(1, Ordering::Relaxed) == 0 {
                        let error = stanza::error(&message);
                        println!("{} is its sender's first bounced message: {error:?}", test_message.id());
                    }
                    record.add(history::Event::Bounced(test_message));
                }
            }
            Event::Message(message) => {
                let received = received_event(&message, &run_id);
                if let history::Event::Received(test_message) = received {
                    latencies.record_arrival(test_message);
                }
                record.add(received);
                record.received_count.fetch_add(1, Ordering::Relaxed);
            }
            Event::Presence(presence) if is_from_contact(&presence) => match presence.kind {
                StanzaType::Presence(PresenceType::Available) => {
                    record.has_contact_presence.store(true, Ordering::Relaxed)
                }
                StanzaType::Presence(PresenceType::Unavailable) => {
                    let number = presence.from.as_ref().and_then(account_number).expect("a member");
                    record.add(history::Event::Unavailable(number));
                }
                _ => {}
            },
            Event::Acknowledged(stanza) => {
                if let Some(test_message) = stanza.id.as_deref().and_then(TestMessage::from_id) {
                    record.add(history::Event::Acked(test_message));
                    record.acked_count.fetch_add(1, Ordering::Relaxed);
                }
            }
            Event::Disconnected(error) => {
                if matches!(error, Error::Miscounted(_)) {
                    record.add(history::Event::InvalidAck);
                }
                record.add(history::Event::Disconnected);
                record.disconnections.fetch_add(1, Ordering::Relaxed);
                *record.disconnection_reason.lock().expect("the mutex is not poisoned") = Some(error.to_string());
            }
            Event::Resumed => record.add(history::Event::Resumed),
            Event::NewSession { resent, .. } => {
                record.add(history::Event::NewSession);
                record.new_sessions.fetch_add(1, Ordering::Relaxed);
                let test_messages =
                    resent.iter().filter_map(|stanza| stanza.id.as_deref().and_then(TestMessage::from_id));
                test_messages.for_each(|test_message| record.add(history::Event::Resent(test_message)));
                // Ignore errors: if the new session is already lost too, the next `NewSession` event sends the presence
                // again.
                let _ = client.set_available().await;
            }
            Event::Ended { reason, unacknowledged } => {
                panic!("the contact of {contact} gave up with {} unacked messages: {reason}", unacknowledged.len());
            }
            _ => {}
        }
    }
}
