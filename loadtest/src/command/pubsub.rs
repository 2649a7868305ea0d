//! `pubsub`: one subscriber of each node publishes stored items, and the notifications at all subscribers are counted.

use std::num::NonZeroUsize;
use std::sync::Arc;

use clap::Args;
use vesta_client::Stream;
use vesta_xmpp::{Element, Envelope, IqType, Jid, PresenceType, StanzaType, ns};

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

/// Concurrent logins.
const CONCURRENT_SUBSCRIBES: usize = 8;
/// Only the first subscriber of a node, which also creates it, publishes.
const PUBLISHERS_PER_NODE: usize = 1;

#[derive(Debug, Args)]
pub struct PubsubScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of nodes.
    #[arg(long, default_value_t = 1)]
    nodes: usize,
    /// Subscribers per node. Each takes an account, and subscribes its bare JID.
    #[arg(long, default_value = "1000")]
    subscribers: NonZeroUsize,
    /// Items in flight per node.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    window: u64,
    /// Items published to each node during the measurement.
    #[arg(long, default_value_t = 300)]
    items: u64,
    /// Items published before the measurement.
    #[arg(long, default_value_t = 30)]
    warm_up: u64,
    /// Size of a publish request, in bytes.
    #[arg(long, default_value_t = 400)]
    bytes: usize,
    /// The service's domain. Default: `pubsub.` and the server's domain.
    #[arg(long, value_name = "DOMAIN")]
    service: Option<String>,
}

/// The address of a pubsub node.
struct Node<'a> {
    service: &'a Jid,
    name: String,
}

/// Sends `verb`, such as `<subscribe/>`, to the service and waits for the result.
async fn send_pubsub_request(stream: &mut Stream, service: &Jid, verb: Element) -> Result<(), Error> {
    let pubsub = Element::new(ns::PUBSUB, "pubsub").with_child(verb);
    stream.send(&Envelope::iq(IqType::Set, "pubsub", Some(&pubsub)).with_to(service.clone())).await?;
    wait_for_stanza(stream, "a pubsub result", |stanza| stanza.kind == StanzaType::Iq(IqType::Result)).await
}

impl Scenario for PubsubScenario {
    const NAME: &'static str = "pubsub";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let size = self.subscribers.get();
        if self.nodes.saturating_mul(size) > accounts.len() {
            return Err(Error::Usage(format!(
                "{} nodes with {size} subscribers each need one account per subscriber",
                self.nodes
            )));
        }
        let service = self.service_jid(&target)?;
        let progress = worker.progress.clone();
        let recorder = Arc::new(Recorder::default());
        worker.wait_at_barrier(Barrier::Start).await?;
        let nodes = worker.share.item_range(self.nodes);
        let mut subscribers = Vec::new();
        progress.begin_stage("subscribing", (nodes.len() * size) as u64);
        for number in nodes {
            let node = Node { service: &service, name: format!("load{}-{number}", std::process::id()) };
            let node_accounts = &accounts[number * size..(number + 1) * size];
            subscribers.extend(self.populate_node(&target, &node, node_accounts, &recorder, &progress).await?);
        }
        worker.wait_at_barrier(Barrier::Connected).await?;

        let subscribers = exchange_messages(subscribers, self.warm_up, "warming up", &progress).await?;
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let subscribers = exchange_messages(subscribers, self.items, "publishing", &progress).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        recorder.end_measurement();
        let mut tally = recorder.take_tally();
        subscribers.chunks(size).for_each(|node| tally_audience(node, &mut tally));
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("nodes", self.nodes)
            .with("subscribers", self.subscribers.get())
            .with("window", self.window)
            .with("bytes", self.bytes)
            .with_cost("deliveries", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally);
        Ok(report.with_counts(&["lost", "doubled", "overtaken", "disordered"], &run.tally))
    }
}

impl PubsubScenario {
    fn service_jid(&self, target: &Target) -> Result<Jid, Error> {
        let service = self.service.clone().unwrap_or_else(|| format!("pubsub.{}", target.domain()));
        Jid::parse(&service).map_err(|error| Error::Usage(format!("{service}: {error}")))
    }

    /// Creates a node and subscribes `accounts` to it.
    async fn populate_node(
        &self,
        target: &Target,
        node: &Node<'_>,
        accounts: &[Account],
        recorder: &Arc<Recorder>,
        progress: &Progress,
    ) -> Result<Vec<Participant>, Error> {
        let subscribe = |index: usize| self.add_subscriber(target, node, &accounts[index], index, recorder);
        // The first subscriber creates the node, so the others wait for it.
        let mut subscribers = vec![Box::pin(subscribe(0)).await?];
        subscribers.extend(for_each_concurrently(1..accounts.len(), CONCURRENT_SUBSCRIBES, progress, subscribe).await?);
        Ok(subscribers)
    }

    /// Logs in and subscribes to `node`. The subscriber with index 0 creates the node first.
    async fn add_subscriber(
        &self,
        target: &Target,
        node: &Node<'_>,
        account: &Account,
        index: usize,
        recorder: &Arc<Recorder>,
    ) -> Result<Participant, Error> {
        let (mut stream, jid) = log_in(target, account, self.common.mechanism, "pubsub").await?;
        stream.send(&Envelope::new(StanzaType::Presence(PresenceType::Available))).await?;
        if index == 0 {
            let create = Element::new(ns::PUBSUB, "create").with("node", &node.name);
            send_pubsub_request(&mut stream, node.service, create).await?;
        }
        let subscribe = Element::new(ns::PUBSUB, "subscribe").with("node", &node.name).with("jid", jid.bare_str());
        send_pubsub_request(&mut stream, node.service, subscribe).await?;
        let writer = ProbeWriter::for_pubsub_items(node.service.as_str(), &node.name, self.bytes);
        Ok(Participant::new(stream, (index, PUBLISHERS_PER_NODE), self.window, writer, recorder.clone()))
    }
}
