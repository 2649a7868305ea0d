//! The uplink: links to all routers, and the sessions whose frames use them.
//!
//! | file | subject |
//! |---|---|
//! | [`discovery`] | router discovery |
//! | [`peer`] | dials and redials one router |
//! | [`routes`] | which router leads which shard |
//! | [`requests`] | SASL steps, binding and registration, retried until answered |
//! | [`relay`] | requests to other connection managers |
//! | [`session`] | sessions, their registry, and the established links that they send on |
//! | [`window`] | client input that no router has accepted yet |
//! | [`outgoing`] | output queued for a client |
//! | [`stream_management`], [`resumption`] | XEP-0198: acks and ack requests; resumption ids |
//! | [`backoff`] | pauses between retries |
//! | [`frames`] | frames from routers |
//!
//! After a leader change or a lost link, the manager *announces* each session to its shard's leader: it reports the
//! session and its sequence numbers, which *attaches* the session to that leader's link. Frames that no router has
//! accepted are retransmitted in order, before any new ones. While there is no leader, sessions stay open and their
//! frames wait in a bounded queue (the window). A full window stops reads from the session's socket.

mod discovery;
mod frames;
pub(crate) mod outgoing;
mod peer;
pub(crate) mod relay;
mod requests;
mod resumption;
mod routes;
pub(crate) mod session;
mod stream_management;
pub(crate) mod window;

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_wire::attach::{BoundSession, Leader, ResumedSession, RouterInfo};
use vesta_wire::link::AttachDialer;
use vesta_wire::{ManagerName, ShardId, StreamId, Term};
use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use crate::clock::Clock;
use crate::config::Config;
use crate::metrics::Metrics;
use outgoing::OutgoingLimits;
use routes::{Routes, ShardCountUpdate};
use session::Session;
use session::link::RouterLink;
pub(crate) use session::registry::BoundSessionHandle;
use session::registry::Registry;

/// The manager's links to the routers, and its sessions.
pub(crate) struct Uplink {
    manager_name: ManagerName,
    dialer: Arc<dyn AttachDialer>,
    metrics: Metrics,
    clock: Clock,
    request_timeout: Duration,
    outgoing_limits: OutgoingLimits,
    routes: RwLock<Routes>,
    /// Counts route changes, so that tasks can wait for one.
    route_changes: watch::Sender<u64>,
    sessions: Arc<Registry>,
    relays: relay::RelayDispatcher,
    /// Receives the routers' requests to open streams to other servers.
    dial_request_sender: std::sync::OnceLock<tokio::sync::mpsc::Sender<vesta_xmpp::BareJid>>,
    /// Shards whose presumed leader denied being the leader. Their sessions are announced again when that router
    /// reports that it leads, or after a short delay.
    shards_to_reannounce: Mutex<HashSet<ShardId>>,
    /// Shards without a reachable leader, whose clients are asked to reconnect elsewhere.
    unreachable_shards: RwLock<HashSet<ShardId>>,
    /// The most recently reported list of routers.
    routers: Mutex<Vec<RouterInfo>>,
    /// The router addresses for which a [`peer`] task is already running.
    dialed_addresses: Mutex<HashSet<Arc<str>>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// A summary of the links to the routers.
pub(crate) struct RouterLinks {
    /// The number of linked routers.
    pub(crate) count: usize,
    /// Whether every router of the cluster is linked, and every shard has a leader.
    pub(crate) are_complete: bool,
    /// The sum of all shards' terms.
    pub(crate) term_sum: u64,
}

impl fmt::Debug for Uplink {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Uplink").field("manager", &self.manager_name).finish_non_exhaustive()
    }
}

impl Uplink {
    /// Starts linking to the configured routers.
    pub(crate) fn start(config: &Config, dialer: Arc<dyn AttachDialer>, metrics: Metrics, clock: Clock) -> Arc<Self> {
        let uplink = Arc::new(Self {
            manager_name: ManagerName { name: config.name.clone(), incarnation: crate::random::next_u64() },
            dialer,
            sessions: Arc::new(Registry::new(metrics.sessions.clone())),
            metrics,
            clock,
            request_timeout: config.request_timeout,
            outgoing_limits: OutgoingLimits {
                bytes_max: config.limits.outgoing_bytes_max,
                stanzas_max: config.limits.outgoing_stanzas_max,
            },
            routes: RwLock::default(),
            route_changes: watch::Sender::new(0),
            relays: Default::default(),
            dial_request_sender: Default::default(),
            shards_to_reannounce: Mutex::default(),
            unreachable_shards: RwLock::default(),
            routers: Mutex::default(),
            dialed_addresses: Mutex::default(),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        });
        let discovery = uplink.clone().discover_routers(config.router_addresses.clone());
        uplink.tasks.spawn(uplink.stop.clone().run_until_cancelled_owned(discovery));
        uplink
    }

    /// Whether every shard's leader is known and linked.
    pub(crate) fn reaches_all_leaders(&self) -> bool {
        self.routes.read().reaches_all_leaders()
    }

    /// Whether any shard has a known and linked leader.
    pub(crate) fn reaches_any_leader(&self) -> bool {
        self.routes.read().reaches_any_leader()
    }

    /// The shards whose leader is unknown or not linked. Empty until a router has reported the number of shards.
    pub(crate) fn leaderless_shards(&self) -> Vec<ShardId> {
        self.routes.read().leaderless_shards()
    }

    /// Summarizes the current links to the routers.
    pub(crate) fn router_links(&self) -> RouterLinks {
        let routers = self.routers.lock().clone();
        let routes = self.routes.read();
        RouterLinks {
            count: routes.links().len(),
            are_complete: routes.reaches_all_leaders() && routers.iter().all(|router| routes.is_linked(router.node)),
            term_sum: routes.term_sum(),
        }
    }

    /// Whether the session has been resumed at this manager.
    pub(crate) fn has_newer_stream(&self, session: &Session) -> bool {
        self.sessions.find(session.id).is_some_and(|current| current.epoch > session.epoch)
    }

    /// Samples the links and the reachability of the shards for the metrics.
    pub(crate) fn report_metrics(&self) {
        let routes = self.routes.read();
        crate::metrics::ROUTER_LINK_QUEUE.report_level(routes.queue_level());
        self.metrics.unreachable_shards.set(routes.leaderless_shards().len() as i64);
    }

    /// Replaces the set of shards that have been unreachable for too long. Logins on those shards fail quickly, so that
    /// clients try elsewhere.
    pub(crate) fn set_unreachable_shards(&self, shards: HashSet<ShardId>) {
        *self.unreachable_shards.write() = shards;
    }

    /// Waits until [`Uplink::reaches_all_leaders`].
    pub(crate) async fn wait_for_all_leaders(&self) {
        let mut changes = self.route_changes.subscribe();
        while !self.reaches_all_leaders() {
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Visits all sessions, including ended ones whose end no router has confirmed yet.
    pub(crate) fn for_each_session(&self, visit: impl FnMut(&Arc<Session>)) {
        self.sessions.for_each(visit);
    }

    /// The sessions of one shard, including ended ones whose end no router has confirmed yet.
    pub(crate) fn sessions_of_shard(&self, shard: ShardId) -> Vec<Arc<Session>> {
        self.sessions.sessions_of_shard(shard)
    }

    /// Removes a session that expired long ago without any router ending it.
    pub(crate) fn remove_expired(&self, session: &Arc<Session>) {
        self.sessions.remove(session);
    }

    /// Closes all links. Frames that no router has accepted are lost when this process exits.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Applies the number of shards that a router has reported. `generation` rises with each resharding. If the number
    /// has changed, all sessions end. Returns `false` if the reported number is out of date, and was therefore not
    /// applied.
    fn update_shard_count(&self, shards: u32, generation: u64) -> bool {
        let update = self.routes.write().set_shard_count(shards, generation);
        if update == ShardCountUpdate::Changed {
            tracing::info!(shards, "the number of shards has changed");
            // The routers have ended every session. Some remain here if this manager was cut off.
            self.sessions.for_each(|session| {
                session.handle_close(StreamError::new(StreamCondition::Reset).with_text("The session was lost."));
                self.sessions.remove(session);
            });
        }
        update != ShardCountUpdate::Refused
    }

    /// Applies leader updates, and announces sessions to their shard's new leader.
    fn update_leaders(&self, updates: impl IntoIterator<Item = Leader>) {
        let changed_shards = self.record_leaders(updates);
        // In a new term the sessions must be announced again, even if the same router leads.
        let force = true;
        for shard in &changed_shards {
            self.attach_shard(*shard, force);
        }
        if !changed_shards.is_empty() {
            self.notify_route_change();
        }
    }

    /// Writes leader updates to the routing table. Returns the shards whose entry has changed.
    fn record_leaders(&self, updates: impl IntoIterator<Item = Leader>) -> Vec<ShardId> {
        let mut routes = self.routes.write();
        let mut changed_shards = Vec::new();
        for leader in updates {
            let has_changed = routes.update_leader(leader);
            if has_changed {
                changed_shards.push(leader.shard);
            }
        }
        changed_shards
    }

    /// Wakes the tasks that wait for a change of the routes.
    fn notify_route_change(&self) {
        self.route_changes.send_modify(|count| *count += 1);
    }

    /// Calls `attach` for each session of a shard. Returns the number of sessions.
    fn attach_shard(&self, shard: ShardId, force: bool) -> usize {
        let sessions = self.sessions.sessions_of_shard(shard);
        for session in &sessions {
            self.attach(session, force);
        }
        sessions.len()
    }

    /// Announces a session to its shard's leader. Without `force`, a session that already uses that leader's link is
    /// left alone.
    fn attach(&self, session: &Arc<Session>, force: bool) {
        session.attach(force, || {
            let routes = self.routes.read();
            let link = routes.leader_link(session.id.shard)?;
            Some((link.clone(), routes.term(session.id.shard)))
        });
    }

    /// Registers a session that a router has just bound.
    fn add_session(&self, bound: BoundSession, link: &Arc<RouterLink>) -> BoundSessionHandle {
        let term = bound.term;
        self.register_session(Session::new(bound, link, self.clock.now_seconds()), term)
    }

    /// Registers a session that a router has just resumed on a stream of this manager.
    fn add_resumed(&self, resumed: ResumedSession, link: &Arc<RouterLink>) -> BoundSessionHandle {
        let term = resumed.bound_session.term;
        self.register_session(Session::from_resumed(resumed, link, self.clock.now_seconds()), term)
    }

    /// Registers a session. `term` is the term of the leader that bound or resumed it.
    fn register_session(&self, session: Arc<Session>, term: Term) -> BoundSessionHandle {
        let replaced = self.sessions.insert(&session);
        if let Some(older) = replaced {
            // The client has resumed the session at this manager, so its earlier stream must end.
            let error = StreamError::new(StreamCondition::Conflict);
            older.handle_close(error);
        }
        // The leader may have changed before the session was registered. In a newer Raft term the session must be
        // announced again, even if the same router leads.
        let has_newer_term = term < self.routes.read().term(session.id.shard);
        self.attach(&session, has_newer_term);
        BoundSessionHandle::new(session, self.sessions.clone())
    }
}

/// Allocates the id of a new stream.
pub(crate) fn next_stream_id() -> StreamId {
    use std::sync::atomic::{AtomicU64, Ordering};
    static NEXT_STREAM_ID: AtomicU64 = AtomicU64::new(1);
    StreamId(NEXT_STREAM_ID.fetch_add(1, Ordering::Relaxed))
}
