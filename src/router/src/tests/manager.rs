//! A fake connection manager for tests. It exchanges frames by the rules of `vesta_wire::attach`, and checks that the
//! router follows them too.

mod frames;

use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;
use vesta_engine::module::Module;
use vesta_telemetry::Trace;
use vesta_wire::attach::{
    BoundSession, EndReason, InboundEvent, Leader, PROTOCOL_VERSION, RequestId, ResumedSession, ResumptionDigest,
    ResumptionParameters, ToManager, ToRouter,
};
use vesta_wire::high_water::{HighWaterMarks, ReceivedMessages};
use vesta_wire::{ManagerName, NodeId, Sequence, SessionId, ShardId, StreamId, Term};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::Refusal;
use vesta_xmpp::{BareJid, Envelope, FullJid, PresenceType, StanzaType, ns};

use super::network::Network;
use super::test_cluster::{
    EXTRA_ROUTERS, ROUTER_NAMES, SHARD_COUNT, TestCluster, await_with_timeout, shard_of_account,
};
use crate::cluster::shards::transfer_shard_leadership;
use crate::shard::leader::ShardLeader;

pub(super) const SECRET_DIGEST: ResumptionDigest = ResumptionDigest([7; 32]);

/// A cluster of three routers, and the manager `cm-1`.
pub(super) async fn cluster_and_manager() -> (TestCluster, FakeManager) {
    let cluster = TestCluster::three_routers().await;
    let manager = FakeManager::attach(&cluster, "cm-1").await;
    (cluster, manager)
}

/// Like [`cluster_and_manager`], with these modules instead of the test module.
pub(super) async fn cluster_and_manager_with(modules: Vec<Arc<dyn Module>>) -> (TestCluster, FakeManager) {
    let cluster = TestCluster::with_modules(modules).await;
    let manager = FakeManager::attach(&cluster, "cm-1").await;
    (cluster, manager)
}

/// A connection manager, linked to every router.
pub(super) struct FakeManager {
    name: ManagerName,
    network: Arc<Network>,
    links: HashMap<&'static str, mpsc::Sender<ToRouter>>,
    frames: mpsc::Receiver<(&'static str, Option<ToManager>)>,
    frames_sender: mpsc::Sender<(&'static str, Option<ToManager>)>,
    leaders: HashMap<ShardId, Leader>,
    router_names_by_node: HashMap<NodeId, &'static str>,
    sessions: HashMap<SessionId, Session>,
    replies: HashMap<RequestId, ToManager>,
    last_request_id: u64,
    last_stream_id: u64,
    announcements_sent: u64,
    /// Whether stanzas sent to this manager are dropped.
    drops_deliveries: bool,
    /// Withheld receipts, each with its router. `None` if receipts are sent at once.
    withheld_receipts: Option<Vec<(&'static str, ToRouter)>>,
    /// Sessions whose deliveries are not confirmed.
    stalled_sessions: HashSet<SessionId>,
    /// Sessions whose announcement was refused: they are announced again a little later.
    sessions_to_reannounce: HashSet<SessionId>,
    /// When those sessions are announced again.
    reannounce_at: Instant,
    /// When links to unreachable routers are retried.
    relink_at: Instant,
    tasks: TaskTracker,
}

/// The manager's state of one session.
pub(super) struct Session {
    bound_session: BoundSession,
    stream: StreamId,
    /// The frames that were sent and not accepted yet. They follow `last_accepted_sequence`.
    unaccepted_events: VecDeque<InboundEvent>,
    last_accepted_sequence: u64,
    last_received_sequence: u64,
    received_messages: ReceivedMessages,
    high_water_marks: HighWaterMarks,
    inbox: VecDeque<Envelope>,
    /// The stanzas that its client has not acknowledged, if it uses stream management (XEP-0198).
    unacked_queue: Option<VecDeque<Arc<Envelope>>>,
    /// Whether the session's connection is lost.
    is_detached: bool,
    close_condition: Option<StreamCondition>,
    /// The term of the leader to which the session was announced, until that leader answers.
    announced_term: Option<Term>,
}

impl Session {
    fn new(bound_session: BoundSession, stream: StreamId) -> Self {
        Self {
            bound_session,
            stream,
            unaccepted_events: VecDeque::new(),
            last_accepted_sequence: 0,
            last_received_sequence: 0,
            received_messages: ReceivedMessages::default(),
            high_water_marks: HighWaterMarks::default(),
            inbox: VecDeque::new(),
            unacked_queue: None,
            is_detached: false,
            close_condition: None,
            announced_term: None,
        }
    }

    fn accept_up_to(&mut self, sequence: Sequence) {
        while self.last_accepted_sequence < sequence.0 && self.unaccepted_events.pop_front().is_some() {
            self.last_accepted_sequence += 1;
        }
    }

    /// The sequence number of the last stanza that its client has received.
    fn last_delivered_sequence(&self) -> u64 {
        self.last_received_sequence - self.unacked_queue.as_ref().map_or(0, VecDeque::len) as u64
    }
}

impl FakeManager {
    /// Creates a manager, links it to every reachable router, and waits until it knows the leader of every shard.
    pub(super) async fn attach(cluster: &TestCluster, name: &str) -> Self {
        let mut manager = Self::without_links(cluster, name);
        manager.connect_to_all_routers();
        manager.wait_for_leaders().await;
        manager
    }

    fn without_links(cluster: &TestCluster, name: &str) -> Self {
        static NEXT_INCARNATION: AtomicU64 = AtomicU64::new(1);
        let incarnation = NEXT_INCARNATION.fetch_add(1, Ordering::Relaxed);
        let (frames_sender, frames) = mpsc::channel(1024);
        Self {
            name: ManagerName { name: name.into(), incarnation },
            network: cluster.network.clone(),
            links: HashMap::new(),
            frames,
            frames_sender,
            leaders: HashMap::new(),
            router_names_by_node: HashMap::new(),
            sessions: HashMap::new(),
            replies: HashMap::new(),
            last_request_id: 0,
            last_stream_id: 0,
            announcements_sent: 0,
            drops_deliveries: false,
            withheld_receipts: None,
            stalled_sessions: HashSet::new(),
            sessions_to_reannounce: HashSet::new(),
            reannounce_at: Instant::now(),
            relink_at: Instant::now() + RETRY_INTERVAL,
            tasks: TaskTracker::new(),
        }
    }

    /// Links to every router that can be reached and is not linked.
    pub(super) fn connect_to_all_routers(&mut self) {
        for router in ROUTER_NAMES.into_iter().chain(EXTRA_ROUTERS) {
            if self.links.contains_key(router) {
                continue;
            }
            let Ok(mut link) = self.network.open_manager_link(&self.name.name, router) else { continue };
            let hello =
                ToRouter::Hello { slot: Default::default(), manager: self.name.clone(), version: PROTOCOL_VERSION };
            link.sender.try_send(hello).expect("a new link has capacity");
            self.links.insert(router, link.sender);
            let frames = self.frames_sender.clone();
            self.tasks.spawn(async move {
                while let Some(frame) = link.receiver.recv().await {
                    if frames.send((router, Some(frame))).await.is_err() {
                        return;
                    }
                }
                let _ = frames.send((router, None)).await;
            });
        }
    }

    /// Processes frames until `event` completes.
    pub(super) async fn process_frames_during<T>(&mut self, description: &str, event: impl Future<Output = T>) -> T {
        let mut event = std::pin::pin!(event);
        await_with_timeout(description, async {
            loop {
                tokio::select! {
                    value = &mut event => return value,
                    () = self.process_frame() => {}
                }
            }
        })
        .await
    }

    /// Processes frames until `find` returns a value.
    async fn wait_for<T>(&mut self, description: &str, find: impl Fn(&mut Self) -> Option<T>) -> T {
        await_with_timeout(description, async {
            loop {
                match find(self) {
                    Some(value) => return value,
                    None => self.process_frame().await,
                }
            }
        })
        .await
    }

    /// Processes frames until `is_pending` is false. Checks it whenever no frame has arrived for `idle`.
    pub(super) async fn process_frames_while(&mut self, goal: &str, idle: Duration, is_pending: impl Fn() -> bool) {
        await_with_timeout(goal, async {
            while is_pending() {
                self.process_frames_until_idle(idle).await;
            }
        })
        .await;
    }

    /// Makes a leader hand its shard over, and processes frames meanwhile.
    pub(super) async fn hand_over(&mut self, leader: &Arc<ShardLeader>) {
        let transfer = transfer_shard_leadership(leader.router.node_id(), leader);
        self.process_frames_during("the shard is handed over", transfer).await;
    }

    /// Waits until the leaders of all shards are known and linked.
    pub(super) async fn wait_for_leaders(&mut self) {
        await_with_timeout("all shards have leaders", async {
            while (0..SHARD_COUNT).any(|shard| self.link_to(ShardId(shard)).is_none()) {
                // An unreachable router may be back.
                self.connect_to_all_routers();
                let _ = tokio::time::timeout(RETRY_INTERVAL, self.process_frame()).await;
            }
        })
        .await;
    }

    /// Waits until another router leads a shard.
    pub(super) async fn wait_for_new_leader(&mut self, shard: ShardId, old: &str) -> &'static str {
        self.wait_for("the shard has another leader", |it| it.leader(shard).filter(|leader| *leader != old)).await
    }

    /// The leader of a shard, as far as the manager knows.
    pub(super) fn leader(&self, shard: ShardId) -> Option<&'static str> {
        self.router_names_by_node.get(&self.leaders.get(&shard)?.node?).copied()
    }

    fn link_to(&self, shard: ShardId) -> Option<&mpsc::Sender<ToRouter>> {
        self.links.get(self.leader(shard)?)
    }

    pub(super) fn send(&self, shard: ShardId, frame: ToRouter) {
        if let Some(leader) = self.leader(shard) {
            self.send_to_router(leader, frame);
        }
    }

    /// Processes one frame from any link.
    pub(super) async fn process_frame(&mut self) {
        let (router, frame) = loop {
            tokio::select! {
                frame = self.frames.recv() => break frame.expect("the manager holds a sender"),
                () = tokio::time::sleep_until(self.reannounce_at), if !self.sessions_to_reannounce.is_empty() => {
                    let sessions_to_reannounce = std::mem::take(&mut self.sessions_to_reannounce);
                    return self.announce_where(|id| sessions_to_reannounce.contains(&id));
                }
                () = tokio::time::sleep_until(self.relink_at) => {
                    self.relink_at = Instant::now() + RETRY_INTERVAL;
                    self.connect_to_all_routers();
                }
            }
        };
        self.handle_frame(router, frame);
    }

    /// Makes the manager learn of a shard's next term before the current leader does.
    pub(super) fn learn_next_term(&mut self, shard: ShardId) {
        let known = self.leaders.get_mut(&shard).expect("a leader");
        *known = Leader { shard, term: Term(known.term.0 + 1), node: None };
    }

    fn next_request_id(&mut self) -> RequestId {
        self.last_request_id += 1;
        RequestId(self.last_request_id)
    }

    /// Sends a request to the leader of an account's shard until it is answered.
    pub(super) async fn request(&mut self, account: &BareJid, frame: impl Fn(RequestId) -> ToRouter) -> ToManager {
        await_with_timeout("an answer", async {
            loop {
                match self.request_once(account, &frame).await {
                    Some(ToManager::NotLeader { .. }) | None => {
                        self.connect_to_all_routers();
                        self.process_frames_until_idle(RETRY_INTERVAL).await;
                    }
                    Some(reply) => return reply,
                }
            }
        })
        .await
    }

    /// Sends a request once. Returns `None` if there is no link to the leader, or if the link is lost.
    pub(super) async fn request_once(
        &mut self,
        account: &BareJid,
        frame: impl Fn(RequestId) -> ToRouter,
    ) -> Option<ToManager> {
        let request = self.next_request_id();
        let link = self.link_to(shard_of_account(account))?.clone();
        link.try_send(frame(request)).ok()?;
        while !self.replies.contains_key(&request) {
            if link.is_closed() {
                return None;
            }
            self.process_frame().await;
        }
        self.replies.remove(&request)
    }

    /// Processes frames until none has arrived for `idle_time`.
    pub(super) async fn process_frames_until_idle(&mut self, idle_time: Duration) {
        while tokio::time::timeout(idle_time, self.process_frame()).await.is_ok() {}
    }

    /// Binds a resource on a new stream.
    pub(super) async fn bind(&mut self, jid: &str) -> SessionId {
        let jid = FullJid::parse(jid).expect("a full JID");
        self.bind_as(&jid.to_bare(), Some(jid.resource())).await
    }

    /// Binds a resource. With `None`, the router generates one.
    pub(super) async fn bind_as(&mut self, account: &BareJid, resource: Option<&str>) -> SessionId {
        self.last_stream_id += 1;
        self.bind_stream(account, resource, StreamId(self.last_stream_id)).await
    }

    /// Binds a resource on a given stream, which may be repeating its request.
    pub(super) async fn bind_stream(
        &mut self,
        account: &BareJid,
        resource: Option<&str>,
        stream: StreamId,
    ) -> SessionId {
        let reply = self.request(account, |request| bind_frame(request, account, resource, stream)).await;
        let ToManager::Bound { result: Ok(bound), .. } = reply else { panic!("not bound: {reply:?}") };
        let id = bound.session;
        self.sessions.insert(id, Session::new(bound, stream));
        self.announce_if_leader_changed(id);
        id
    }

    /// Enables resumption for a session, and waits until the router knows. From then on its client acknowledges only
    /// through [`FakeManager::acknowledge`].
    pub(super) async fn enable_resumption(&mut self, id: SessionId, digest: ResumptionDigest) {
        self.enable_resumption_with_timeout(id, digest, 300).await;
    }

    /// Like [`FakeManager::enable_resumption`], with a resumption timeout of `seconds`.
    pub(super) async fn enable_resumption_with_timeout(
        &mut self,
        id: SessionId,
        secret_digest: ResumptionDigest,
        seconds: u32,
    ) {
        let session = self.sessions.get_mut(&id).expect("a session");
        session.unacked_queue = Some(VecDeque::new());
        let sent_before_enable = Sequence(session.last_received_sequence);
        let parameters = ResumptionParameters { secret_digest, timeout_seconds: seconds, sent_before_enable };
        self.submit(id, InboundEvent::Resumable(parameters));
        self.wait_all_accepted(id).await;
    }

    /// Makes a client with stream management acknowledge `count` more stanzas.
    pub(super) fn acknowledge(&mut self, id: SessionId, count: usize) {
        let session = self.sessions.get_mut(&id).expect("a session");
        session.unacked_queue.as_mut().expect("stream management is enabled").drain(..count);
        let epoch = session.bound_session.epoch;
        let sequence = Sequence(session.last_delivered_sequence());
        self.send(id.shard, ToRouter::Delivered { session: id, epoch, sequence });
    }

    /// Makes a client with stream management acknowledge all stanzas so far.
    pub(super) fn acknowledge_all(&mut self, id: SessionId) {
        let count = self.sessions[&id].unacked_queue.as_ref().map_or(0, VecDeque::len);
        self.acknowledge(id, count);
    }

    /// Drops a session that its router has closed, as a real manager does, and returns the stream error.
    pub(super) fn drop_session(&mut self, id: SessionId) -> Option<StreamCondition> {
        self.sessions.remove(&id)?.close_condition
    }

    pub(super) fn set_unresponsive(&mut self, session: SessionId, is_unresponsive: bool) {
        let epoch = self.sessions[&session].bound_session.epoch;
        let state = vesta_xmpp::client_state::ClientState::Active;
        self.send(session.shard, ToRouter::State { session, epoch, state, is_repeated: false, is_unresponsive });
    }

    /// Simulates the loss of a resumable session's connection.
    pub(super) fn lose_connection(&mut self, id: SessionId) {
        let session = self.sessions.get_mut(&id).expect("a session");
        session.is_detached = true;
        let epoch = session.bound_session.epoch;
        self.send(id.shard, ToRouter::Detached { session: id, epoch });
    }

    /// Resumes a session on a new stream of this manager. Returns the session and the count of its handled stanzas.
    pub(super) async fn resume(
        &mut self,
        account: &BareJid,
        session_number: u64,
        secret_digest: ResumptionDigest,
        handled_count: u32,
    ) -> Result<(SessionId, u64), Refusal> {
        self.last_stream_id += 1;
        let stream = StreamId(self.last_stream_id);
        let resume_frame = |request| ToRouter::Resume {
            login_description: Default::default(),
            credential_generation: None,
            request,
            account: account.clone(),
            session_number,
            secret_digest,
            handled_count,
            stream,
        };
        let reply = self.request(account, resume_frame).await;
        let ToManager::Resumed { result, .. } = reply else { panic!("neither resumed nor refused: {reply:?}") };
        let resumed = result?;
        let id = resumed.bound_session.session;
        // The frames that followed the answer have already been processed.
        self.sessions.get_mut(&id).expect("inserted when the answer arrived").stream = stream;
        self.announce_if_leader_changed(id);
        Ok((id, resumed.last_accepted.0 - resumed.received_before_enable.0))
    }

    /// Resumes a session that must be resumable with [`SECRET_DIGEST`].
    pub(super) async fn expect_resumed(&mut self, account: &BareJid, id: SessionId, handled_count: u32) -> SessionId {
        self.resume(account, id.number, SECRET_DIGEST, handled_count).await.expect("the session is resumable").0
    }

    fn insert_resumed(&mut self, resumed: &ResumedSession) {
        let mut session = Session::new(resumed.bound_session.clone(), StreamId(self.last_stream_id));
        session.last_accepted_sequence = resumed.last_accepted.0;
        session.last_received_sequence = resumed.last_delivered.0;
        session.received_messages = resumed.received_messages.clone();
        session.high_water_marks = resumed.high_water_marks.clone();
        session.unacked_queue = Some(VecDeque::new());
        self.sessions.insert(resumed.bound_session.session, session);
    }

    /// Binds a resource and sends its initial presence.
    pub(super) async fn log_in(&mut self, account: &BareJid, resource: &str) -> SessionId {
        let id = self.bind_as(account, Some(resource)).await;
        self.send_xml(id, "<presence/>");
        id
    }

    /// Like [`FakeManager::log_in`], and discards the stanzas received up to the echo of the presence.
    pub(super) async fn bind_available(&mut self, account: &BareJid, resource: &str) -> SessionId {
        let id = self.log_in(account, resource).await;
        let own = self.jid(id).to_string();
        self.receive_until(id, |stanza| is_from(stanza, &own)).await;
        id
    }

    /// All sessions.
    pub(super) fn sessions(&self) -> Vec<SessionId> {
        self.sessions.keys().copied().collect()
    }

    /// A session's address.
    pub(super) fn jid(&self, id: SessionId) -> &FullJid {
        &self.sessions[&id].bound_session.jid
    }

    /// Sets whether stanzas sent to this manager are dropped.
    pub(super) fn set_drop_deliveries(&mut self, drops_deliveries: bool) {
        self.drops_deliveries = drops_deliveries;
    }

    /// Stops sending receipts to routers.
    pub(super) fn withhold_receipts(&mut self) {
        self.withheld_receipts = Some(Vec::new());
    }

    /// Sends the withheld receipts, and later ones at once.
    pub(super) fn release_receipts(&mut self) {
        for (router, receipt) in self.withheld_receipts.take().unwrap_or_default() {
            self.send_to_router(router, receipt);
        }
    }

    fn send_to_router(&self, router: &str, frame: ToRouter) {
        if let Some(link) = self.links.get(router) {
            // A lost link is detected when its receiving side closes.
            let _ = link.try_send(frame);
        }
    }

    /// Fills the link from a shard's leader with pongs. It stays full until the manager processes frames again.
    pub(super) async fn fill_link(&self, shard: ShardId) {
        let link = self.link_to(shard).expect("a link");
        for _ in 0..4 * vesta_wire::link::QUEUED_FRAMES_MAX {
            link.send(ToRouter::Ping).await.expect("the router reads");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }

    /// Makes the session's client stop confirming stanzas.
    pub(super) fn stop_reading(&mut self, id: SessionId) {
        self.stalled_sessions.insert(id);
    }

    /// Sends a stanza from a session's client.
    pub(super) fn send_xml(&mut self, id: SessionId, xml: &str) {
        let mut stanza = parse_stanza(xml);
        stanza.from = Some(self.jid(id).clone().into());
        self.submit(id, InboundEvent::Stanza(Arc::new(stanza), Trace::NONE));
    }

    pub(super) fn send_chat(&mut self, session: SessionId, to: &impl Display, id: &str) {
        self.send_xml(session, &chat_message_xml(to, id));
    }

    pub(super) fn send_chats(&mut self, session: SessionId, to: &BareJid, ids: &[impl AsRef<str>]) {
        ids.iter().for_each(|id| self.send_chat(session, to, id.as_ref()));
    }

    /// Closes a session's stream from the client's side.
    pub(super) fn close_stream(&mut self, id: SessionId) {
        self.submit(id, InboundEvent::Ended(EndReason::Closed));
    }

    fn submit(&mut self, id: SessionId, event: InboundEvent) {
        let session = self.sessions.get_mut(&id).expect("a session");
        session.unaccepted_events.push_back(event.clone());
        let sequence = Sequence(session.last_accepted_sequence + session.unaccepted_events.len() as u64);
        let epoch = session.bound_session.epoch;
        if session.announced_term.is_none() {
            self.send(id.shard, ToRouter::Inbound { session: id, epoch, sequence, event });
        }
    }

    /// The next stanza that the session receives.
    pub(super) async fn next_stanza(&mut self, id: SessionId) -> Envelope {
        self.wait_for("a stanza", |it| it.sessions.get_mut(&id).expect("a session").inbox.pop_front()).await
    }

    /// Skips received stanzas until one matches `predicate`.
    pub(super) async fn receive_until(&mut self, id: SessionId, predicate: impl Fn(&Envelope) -> bool) -> Envelope {
        loop {
            let stanza = self.next_stanza(id).await;
            if predicate(&stanza) {
                return stanza;
            }
        }
    }

    /// Asserts that the session's next messages have these ids. Skips other stanzas.
    pub(super) async fn expect_messages(&mut self, session: SessionId, ids: &[impl AsRef<str>]) {
        for id in ids {
            assert_eq!(self.receive_until(session, is_message).await.id.as_deref(), Some(id.as_ref()));
        }
    }

    /// The ids of the next messages that the session receives.
    pub(super) async fn next_stanza_ids(&mut self, id: SessionId, count: usize) -> Vec<String> {
        let mut ids = Vec::new();
        while ids.len() < count {
            let stanza = self.next_stanza(id).await;
            ids.push(stanza.id.as_deref().unwrap_or_default().to_owned());
        }
        ids
    }

    /// Waits until everything that the session has sent is accepted.
    pub(super) async fn wait_all_accepted(&mut self, id: SessionId) {
        self.wait_for("everything is accepted", |it| (it.unaccepted_count(id) == 0).then_some(())).await;
    }

    /// Waits until the session's stream is closed by the router.
    pub(super) async fn wait_closed(&mut self, id: SessionId) -> StreamCondition {
        self.wait_for("the stream is closed", |it| it.close_condition(id)).await
    }

    /// Asserts that the session receives nothing more except presence, which is discarded.
    pub(super) async fn assert_only_presence(&mut self, id: SessionId) {
        self.process_frames_until_idle(Duration::from_secs(2)).await;
        let inbox = &mut self.sessions.get_mut(&id).expect("a session").inbox;
        inbox.retain(|stanza| !matches!(stanza.kind, StanzaType::Presence(_)));
        self.assert_no_stanzas(id).await;
    }

    /// Asserts that the session receives nothing more.
    pub(super) async fn assert_no_stanzas(&mut self, id: SessionId) {
        self.process_frames_until_idle(Duration::from_secs(2)).await;
        let remaining: Vec<String> = self.sessions[&id].inbox.iter().map(to_xml).collect();
        assert!(remaining.is_empty(), "{}: received unexpected stanzas: {remaining:?}", self.jid(id));
    }

    /// Takes the stanzas that the session has received so far.
    pub(super) fn take_inbox(&mut self, id: SessionId) -> VecDeque<Envelope> {
        std::mem::take(&mut self.sessions.get_mut(&id).expect("a session").inbox)
    }

    /// The stream error with which the router closed the session, if any.
    pub(super) fn close_condition(&self, id: SessionId) -> Option<StreamCondition> {
        self.sessions[&id].close_condition
    }

    /// How many announcements were sent.
    pub(super) fn announcements_sent(&self) -> u64 {
        self.announcements_sent
    }

    /// How many of the session's frames are not accepted.
    pub(super) fn unaccepted_count(&self, id: SessionId) -> usize {
        self.sessions[&id].unaccepted_events.len()
    }
}

/// How long a request waits before it is sent again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

fn parse_stanza(xml: &str) -> Envelope {
    let end = xml.find([' ', '/', '>']).expect("an element");
    let standalone = format!("{} xmlns='{}'{}", &xml[..end], ns::CLIENT, &xml[end..]);
    Envelope::read_standalone(standalone.as_bytes()).unwrap_or_else(|error| panic!("{error}: {xml}"))
}

/// Serializes a stanza for assertion messages.
pub(super) fn to_xml(stanza: &Envelope) -> String {
    let mut out = Vec::new();
    stanza.write(&mut out, None);
    String::from_utf8_lossy(&out).into_owned()
}

/// A chat message.
pub(super) fn chat_message_xml(to: &impl Display, id: &str) -> String {
    format!("<message to='{to}' id='{id}' type='chat'><body>{id}</body></message>")
}

pub(super) fn bind_frame(request: RequestId, account: &BareJid, resource: Option<&str>, stream: StreamId) -> ToRouter {
    let account = account.clone();
    let resource = resource.map(str::to_owned);
    ToRouter::Bind { details: Default::default(), request, account, resource, stream, trace: Trace::NONE }
}

pub(super) fn numbered_ids(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

pub(super) fn is_message(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(_))
}

pub(super) fn is_unavailable(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Presence(PresenceType::Unavailable)
}

pub(super) fn is_from(stanza: &Envelope, sender: &str) -> bool {
    stanza.from.as_ref().is_some_and(|from| from.as_str() == sender)
}
