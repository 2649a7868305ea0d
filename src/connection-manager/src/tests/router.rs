//! A scripted router that sends and expects raw frames on a link.

use std::collections::HashMap;
use std::sync::Arc;
use vesta_telemetry::Trace;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use vesta_wire::attach::{
    BoundSession, DeliveryTarget, InboundEvent, Leader, PROTOCOL_VERSION, RouterInfo, ToManager, ToRouter,
};
use vesta_wire::link::{AttachDialer, LinkError, ManagerLink, RouterLink, pair};
use vesta_wire::{Epoch, NodeId, Sequence, SessionId, ShardId, Term};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery};
use vesta_xmpp::{BareJid, Envelope, MessageType, StanzaType};

/// The test cluster has one shard, which holds every account.
pub(super) const SHARD_COUNT: u32 = 1;
pub(super) const SHARD: ShardId = ShardId(0);

/// Gives the test the router's end of each link that the manager dials.
#[derive(Default)]
pub(super) struct Dialer {
    links_by_address: Mutex<HashMap<String, LinkQueue>>,
}

type LinkQueue = (mpsc::UnboundedSender<RouterLink>, Option<mpsc::UnboundedReceiver<RouterLink>>);

impl Dialer {
    /// Waits for the manager to dial `address`.
    pub(super) async fn accept(&self, address: &str) -> Router {
        let mut ends = self.with_queue(address, |ends| ends.1.take()).expect("only one task accepts links at a time");
        let link = ends.recv().await.expect("the dialer is still running");
        self.with_queue(address, |entry| entry.1 = Some(ends));
        Router { link, term: Term(1) }
    }

    fn with_queue<R>(&self, address: &str, action: impl FnOnce(&mut LinkQueue) -> R) -> R {
        let mut links_by_address = self.links_by_address.lock();
        action(links_by_address.entry(address.to_owned()).or_insert_with(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            (sender, Some(receiver))
        }))
    }
}

#[async_trait]
impl AttachDialer for Dialer {
    async fn attach(&self, router: &RouterInfo) -> Result<ManagerLink, LinkError> {
        let (manager, link) = pair();
        self.with_queue(&router.address, |ends| ends.0.send(link)).expect("the receiver is kept");
        Ok(manager)
    }
}

/// The router's end of a link.
pub(super) struct Router {
    link: RouterLink,
    /// The term in which this router binds sessions.
    pub(super) term: Term,
}

pub(super) fn session_id(number: u64) -> SessionId {
    SessionId { shard: SHARD, number }
}

pub(super) fn leader(term: u64, node: u64) -> Leader {
    Leader { shard: SHARD, term: Term(term), node: Some(NodeId(node)) }
}

pub(super) fn welcome(version: u32, node: u64, routers: Vec<RouterInfo>, leaders: Vec<Leader>) -> ToManager {
    ToManager::Welcome {
        version,
        node: NodeId(node),
        shard_count: SHARD_COUNT,
        generation: 0,
        routers,
        leaders,
        pool_size: 1,
    }
}

pub(super) fn delivery(term: u64, targets: Vec<DeliveryTarget>, stanza: Arc<Envelope>, receipt: u64) -> ToManager {
    ToManager::Deliver { shard: SHARD, term: Term(term), targets, stanza, receipt_number: receipt, trace: Trace::NONE }
}

/// A chat message from Romeo, without `to`.
pub(super) fn chat_message(body: &str) -> Arc<Envelope> {
    let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
    stanza.from = Some(BareJid::parse("romeo@montague.example").expect("a JID").into());
    stanza.content = format!("<body>{body}</body>").into();
    Arc::new(stanza)
}

impl Router {
    /// Answers the manager's hello as node `node`. The routers at `addresses` are numbered from 1, and node 1 leads in
    /// term 1.
    pub(super) async fn send_welcome(&mut self, node: u64, addresses: &[&str]) {
        let ToRouter::Hello { version: PROTOCOL_VERSION, .. } = self.next_frame().await else { panic!("no hello") };
        let info = |(at, address): (usize, &&str)| RouterInfo {
            node: NodeId(at as u64 + 1),
            name: (*address).into(),
            address: (*address).into(),
        };
        let routers = addresses.iter().enumerate().map(info).collect();
        self.send(welcome(PROTOCOL_VERSION, node, routers, vec![leader(1, 1)])).await;
    }

    pub(super) async fn send(&self, frame: ToManager) {
        self.link.sender.send(frame).await.expect("the manager listens");
    }

    /// Returns the next frame, after answering any pings.
    pub(super) async fn next_frame(&mut self) -> ToRouter {
        loop {
            match self.link.receiver.recv().await.expect("the manager is still running") {
                ToRouter::Ping => self.send(ToManager::Pong).await,
                frame => return frame,
            }
        }
    }

    /// Expects one password check from the manager, and accepts it.
    pub(super) async fn answer_auth_request(&mut self) {
        let ToRouter::Ask { request, question: CredentialQuery::Password { password, .. }, .. } =
            self.next_frame().await
        else {
            panic!("no password")
        };
        assert!(password.matches(b"r0m30"));
        let answer = CredentialAnswer::Accepted { server_signature: Vec::new() };
        self.send(ToManager::Answered { request, answer, credential_generation: None }).await;
    }

    /// Accepts one password and binds the requested resource as session `number`, epoch 1.
    pub(super) async fn answer_login(&mut self, number: u64) {
        self.answer_auth_request().await;
        self.answer_bind_request(number).await;
    }

    /// Binds the requested resource as session `number`, epoch 1.
    pub(super) async fn answer_bind_request(&mut self, number: u64) {
        let ToRouter::Bind { request, account, resource, .. } = self.next_frame().await else { panic!("no bind") };
        let jid = account.with_resource(&resource.expect("a resource")).expect("a full JID");
        let bound = BoundSession { session: session_id(number), epoch: Epoch(1), jid, term: self.term };
        self.send(ToManager::Bound { request, result: Ok(bound) }).await;
    }

    /// Sends `stanza` to session `number` as frame `sequence` of term `term`.
    pub(super) async fn deliver(&self, number: u64, term: u64, sequence: u64, stanza: Arc<Envelope>) {
        self.deliver_in_epoch(1, number, term, sequence, stanza).await;
    }

    /// Like [`Router::deliver`], but addresses the session in `epoch`.
    pub(super) async fn deliver_in_epoch(
        &self,
        epoch: u32,
        number: u64,
        term: u64,
        sequence: u64,
        stanza: Arc<Envelope>,
    ) {
        let target = DeliveryTarget { session_number: number, epoch: Epoch(epoch), sequence: Sequence(sequence) };
        self.send(delivery(term, vec![target], stanza, 0)).await;
    }

    pub(super) async fn send_accepted(&self, number: u64, sequence: u64) {
        let sequence = Sequence(sequence);
        self.send(ToManager::Accepted { session: session_id(number), epoch: Epoch(1), sequence, uncommitted_count: 0 })
            .await;
    }

    /// Expects an inbound event of session `number`, and returns its sequence number and the event.
    pub(super) async fn expect_inbound(&mut self, number: u64) -> (u64, InboundEvent) {
        match self.next_frame().await {
            ToRouter::Inbound { session: id, sequence, event, .. } if id == session_id(number) => (sequence.0, event),
            other => panic!("no inbound event of {number}: {other:?}"),
        }
    }

    /// Expects a stanza of session `number`, and returns its sequence number and the stanza.
    pub(super) async fn expect_stanza(&mut self, number: u64) -> (u64, Arc<Envelope>) {
        match self.expect_inbound(number).await {
            (sequence, InboundEvent::Stanza(stanza, _)) => (sequence, stanza),
            other => panic!("no stanza of {number}: {other:?}"),
        }
    }

    /// Expects a `Delivered` frame of session `number`, and returns its sequence number.
    pub(super) async fn expect_delivered(&mut self, number: u64) -> u64 {
        match self.next_frame().await {
            ToRouter::Delivered { session: id, sequence, .. } if id == session_id(number) => sequence.0,
            other => panic!("nothing delivered to {number}: {other:?}"),
        }
    }

    /// Whether only pings have arrived.
    pub(super) fn received_only_pings(&mut self) -> bool {
        loop {
            match self.link.receiver.try_recv() {
                Ok(ToRouter::Ping) => {}
                Ok(_) => return false,
                Err(_) => return true,
            }
        }
    }
}
