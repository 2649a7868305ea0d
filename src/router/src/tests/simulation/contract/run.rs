//! One run: a sender writes to every kind of recipient through one source.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use vesta_engine::Store;
use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::Change;
use vesta_tests::ledger::history::Event;
use vesta_tests::ledger::test_message::TestMessage;
use vesta_xmpp::BareJid;

use super::party::{Link, Party};
use super::peer::{self, Listeners};
use super::sources;
use super::table::{Disturbance, Recipient, Row, Source};
use crate::QueueLimits;
use crate::tests::simulation::chat_user::ChatUser;
use crate::tests::simulation::harness::Harness;
use crate::tests::simulation::managers::SimulatedManagers;
use crate::tests::simulation::runs::{RuleViolation, RunOutcome};
use crate::tests::test_cluster::{HOST_DOMAIN, PEER_SETTINGS, QUEUE_LIMITS, ROUTER_NAMES, TEST_FENCE, TestCluster};

/// A send window that the steady traffic exceeds.
const SMALL_SEND_WINDOW: usize = 100;
const RESUME_TIMEOUT: Duration = Duration::from_secs(300);
/// The phone asks for less, so that it soon hibernates.
const PHONE_RESUME_SECONDS: u32 = 5;
/// The sender writes a stanza in each step. A slow recipient reads one in every other step, and two when the sender has
/// finished.
const STEP: Duration = Duration::from_millis(50);
const QUIET_TIME: Duration = Duration::from_secs(15);
const FINISH_TIMEOUT: Duration = Duration::from_secs(600);
/// The addressee of the messages that all recipients share.
const EVERYBODY: u32 = 1_000;

pub(super) struct Run {
    pub(super) row: Row,
    pub(super) harness: Harness<ChatUser>,
    pub(super) are_links_slow: bool,
    sender: Party,
    /// In the order of [`Recipient::ALL`].
    recipients: Vec<Party>,
    sent_count: u32,
    step_count: u32,
    /// The stanzas that a slow recipient reads in two steps.
    slow_rate: u32,
}

pub(in crate::tests::simulation) async fn run(seed: u64) -> RunOutcome {
    let start = Instant::now();
    let row = Row::for_seed(seed);
    println!("seed {seed}: {row:?}");
    let mut run = Run::new(row, seed).await;
    run.subscribe().await;
    run.leave().await;
    run.slow_rate = 1;
    run.send_for(Duration::from_secs(2)).await;
    run.disturb().await;
    run.send_for(Duration::from_secs(4)).await;
    run.slow_rate = 4;
    run.finish().await;
    let acked_count = run.sender.events.iter().filter(|event| matches!(event, Event::Acked(_))).count();
    let observed: Vec<_> = run.recipients.iter().map(|party| &party.events).collect();
    RunOutcome::new(seed, start, run.violations(), acked_count, &observed)
}

impl Run {
    async fn new(row: Row, seed: u64) -> Self {
        let is_chat = matches!(row.source, Source::Chat { .. });
        if row.disturbance != Disturbance::Burst || is_chat {
            QUEUE_LIMITS.set(QueueLimits { send_window: SMALL_SEND_WINDOW, ..QueueLimits::DEFAULT });
        }
        PEER_SETTINGS.set(peer::router_settings());
        let cluster = TestCluster::with_disks(&ROUTER_NAMES, sources::modules(row.source)).await;
        if row.disturbance == Disturbance::Burst {
            // Random delays would spread the burst over minutes.
            cluster.network.frame_delay.get_or_init(|| Box::new(|| Duration::ZERO));
        }
        let listeners = Arc::new(Listeners::default());
        let managers = SimulatedManagers::new(cluster.network.clone(), RESUME_TIMEOUT)
            .with_peers(peer::manager_config(), listeners.clone());
        let run = Self {
            row,
            harness: Harness::with_managers(cluster, seed, None, managers),
            are_links_slow: false,
            sender: Party::sender(),
            recipients: Recipient::ALL.map(|recipient| Party::recipient(recipient, &listeners)).into(),
            sent_count: 0,
            step_count: 0,
            slow_rate: 100,
        };
        run.create_accounts().await;
        run
    }

    async fn create_accounts(&self) {
        let is_local = |party: &&Party| matches!(party.link, Link::Client(_));
        for party in self.recipients.iter().chain([&self.sender]).filter(is_local) {
            self.harness.create_account(&party.jid.to_bare()).await;
        }
        if self.row.source == Source::Presence {
            for party in self.recipients.iter() {
                self.add_contact(self.sender.jid.to_bare(), party.jid.to_bare()).await;
                if is_local(&party) {
                    self.add_contact(party.jid.to_bare(), self.sender.jid.to_bare()).await;
                }
            }
        }
    }

    async fn add_contact(&self, owner: BareJid, contact: BareJid) {
        let item = RosterItem { subscription: Subscription::Both, listed: true, ..RosterItem::new(contact) };
        let changes = vec![Change::RosterPut { version: 1, item }];
        self.harness.cluster.store.write(TEST_FENCE, &owner, changes).await.expect("the store works");
    }

    pub(super) fn party(&mut self, recipient: Recipient) -> &mut Party {
        &mut self.recipients[recipient as usize]
    }

    pub(super) fn is_chat(&self) -> bool {
        matches!(self.row.source, Source::Chat { .. })
    }

    async fn subscribe(&mut self) {
        self.party(Recipient::Hibernating).client().resume_seconds_max = Some(PHONE_RESUME_SECONDS);
        self.settle().await;
        for xml in sources::creation(self.row.source) {
            self.sender.send_xml(&xml);
        }
        self.settle().await;
        for recipient in Recipient::ALL {
            let party = &mut self.recipients[recipient as usize];
            let Some((service, xml)) = sources::subscription(self.row.source, recipient, &party.jid) else { continue };
            if let Link::Peer(peer) = &mut party.link
                && recipient != Recipient::Component
            {
                peer.connect(self.harness.managers.handle(recipient as usize % 2), service);
            }
            party.send_xml(&xml);
        }
        let push = "<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='push.invalid' node='n'/></iq>";
        self.party(Recipient::Hibernating).send_xml(push);
        self.settle().await;
    }

    /// Waits until all clients have sessions, and the sender its acks.
    async fn settle(&mut self) {
        let is_pending = |party: &Party| matches!(&party.link, Link::Client(client) if !client.is_ready());
        while self.recipients.iter().any(is_pending) || !self.sender.client().is_fully_acked() {
            self.step().await;
        }
        self.wait(Duration::from_secs(5)).await;
    }

    /// Lets the phone fall asleep, and logs the subscriber out.
    async fn leave(&mut self) {
        for recipient in [Recipient::Hibernating, Recipient::Offline] {
            self.party(recipient).is_away = true;
        }
        self.party(Recipient::Hibernating).client().drop_connection();
        self.party(Recipient::Offline).client().log_out();
        self.wait(Duration::from_secs(u64::from(PHONE_RESUME_SECONDS) + 2)).await;
    }

    /// Returns whether anybody has read a stanza.
    async fn step(&mut self) -> bool {
        self.harness.advance(STEP).await;
        self.step_count += 1;
        let running = self.harness.managers.running_indexes();
        for party in self.recipients.iter_mut().chain([&mut self.sender]).filter(|party| !party.is_away) {
            let manager = running[self.harness.rng.next_below(running.len())];
            match &mut party.link {
                Link::Client(client) if client.manager_index().is_none() => {
                    client.connect(manager, self.harness.managers.connect(manager));
                }
                Link::Peer(peer) if peer.is_disconnected_component() => {
                    peer.connect(self.harness.managers.handle(manager), HOST_DOMAIN);
                }
                Link::Client(_) | Link::Peer(_) => {}
            }
        }
        let slow_budget = ((self.slow_rate + self.step_count % 2) / 2) as usize;
        let mut has_read = self.sender.read(usize::MAX);
        if has_read {
            self.sender.client().send_ack();
        }
        for (recipient, party) in Recipient::ALL.into_iter().zip(&mut self.recipients) {
            let is_slow = recipient == Recipient::Slow || self.are_links_slow;
            has_read |= party.read(if is_slow { slow_budget } else { usize::MAX });
        }
        has_read
    }

    async fn wait(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.step().await;
        }
    }

    fn addressee_for(&self, recipient: Recipient) -> u32 {
        if self.is_chat() { recipient.number() } else { EVERYBODY }
    }

    /// Sends the next message, for chat to each recipient.
    fn send_next(&mut self) {
        self.sent_count += 1;
        let count = if self.is_chat() { Recipient::ALL.len() } else { 1 };
        for (recipient, party) in Recipient::ALL.into_iter().zip(&self.recipients).take(count) {
            let message = TestMessage { from: 0, to: self.addressee_for(recipient), sequence: self.sent_count };
            self.sender.events.push(Event::Sent(message));
            self.sender.send_xml(&sources::stanza(self.row.source, message, &party.jid));
        }
    }

    /// Whether the sender's socket would take more.
    fn may_send(&mut self) -> bool {
        self.sender.client().unacked_count() < 1_000
    }

    pub(super) async fn send_for(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            if self.may_send() {
                self.send_next();
            }
            self.step().await;
        }
    }

    pub(super) async fn send_at_once(&mut self, count: usize) {
        for _ in 0..count {
            while !self.may_send() {
                self.step().await;
            }
            self.send_next();
        }
    }

    /// Brings the absent recipients back, and waits until nothing more arrives.
    async fn finish(&mut self) {
        let start = Instant::now();
        let mut active_at = start;
        while Instant::now() < active_at + QUIET_TIME {
            assert!(start.elapsed() < FINISH_TIMEOUT, "the traffic never ends: {:?}", self.sender.client());
            let is_sending = !self.sender.client().is_fully_acked();
            if !is_sending {
                self.recipients.iter_mut().for_each(|party| party.is_away = false);
            }
            if self.step().await || is_sending {
                active_at = Instant::now();
            }
        }
    }

    fn violations(&self) -> Vec<RuleViolation> {
        let mut violations = self.harness.cluster_violations();
        if self.sender.session_count > 1 || self.sender.was_removed_from_room {
            violations.push(RuleViolation::new("SessionKept", "the sender has lost its session or its room"));
        }
        for (recipient, party) in Recipient::ALL.into_iter().zip(&self.recipients) {
            let addressee = self.addressee_for(recipient);
            violations.extend(super::check::violations(self.row, &self.sender, recipient, party, addressee));
        }
        violations
    }
}
