//! Defines and registers a router's Prometheus metrics.
//!
//! | file | subject |
//! |---|---|
//! | [`queues`] | the bounded queues |
//! | `raft` | commits, the log and snapshots of all Raft groups |
//! | `cache` | the caches of offline accounts |
//! | `health`, `peers` | the cluster's health; the queues for other servers |

pub(crate) mod cache;
pub(crate) mod health;
mod peers;
pub mod queues;
pub(crate) mod raft;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, GaugeFamily, Histogram, configured, label_set};
use vesta_xmpp::sasl::SaslCondition;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

/// Stanzas dropped from hibernating sessions.
pub(crate) static HIBERNATION_DROPS: LazyLock<Counter> = LazyLock::new(Counter::default);

label_set! {
    struct RefusedResumptionLabel {
        reason: &'static str =
            ["ended", "unknown", "state_lost", "unsettled", "revoked", "unchecked", "superseded", "handled_count_too_high"],
    }
    struct RefusedEventLabel {
        reason: &'static str = ["stanza", "bind", "login", "register", "resume", "administer", "session"],
    }
    struct AuthenticationLabel {
        reason: &'static str =
            SaslCondition::ALL.iter().map(|it| it.name()).chain(["salt", "accepted", "redirected", "overloaded"]),
    }
    struct ModuleEventLabels {
        module: &'static str = configured(),
        event: &'static str = configured(),
    }
}

/// Counts the copies of broadcast messages sent on one link. Consecutive frames with the same message count once, because the link
/// transmits it once.
#[derive(Debug, Default)]
pub struct BroadcastCopyCounter {
    count: Counter,
    /// A fingerprint of the last broadcast message: its memory address XOR its id in the message store, because a memory address alone may
    /// be reused.
    last_fingerprint: AtomicU64,
}

impl BroadcastCopyCounter {
    /// Counts a stanza that is sent over the link, if it is a new broadcast message.
    pub fn count_sent(&self, stanza: &Arc<Envelope>) {
        let fingerprint = Arc::as_ptr(stanza) as u64 ^ stanza.stored_id();
        if stanza.to.is_none()
            && self.last_fingerprint.swap(fingerprint, Ordering::Relaxed) != fingerprint
            && is_broadcast_message(stanza)
        {
            self.count.inc();
        }
    }
}

/// Whether this is a live groupchat message. Presence and the history sent to joining occupants do not count.
fn is_broadcast_message(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Groupchat)
        && stanza.stored_id() > 0
        && !stanza.flags.has(Flags::SESSION_COPY)
}

/// Histograms of the number of recipients per broadcast stanza.
#[derive(Debug)]
struct FanOutHistograms {
    message: Histogram,
    presence: Histogram,
}

impl Default for FanOutHistograms {
    fn default() -> Self {
        Self { message: Histogram::with_count_buckets(), presence: Histogram::with_count_buckets() }
    }
}

/// The counters and gauges of one router.
#[derive(Debug, Default)]
pub struct RouterMetrics {
    fan_out: FanOutHistograms,
    pub(crate) peers: peers::PeerMetrics,
    pub(crate) health_gauges: health::HealthGauges,
    /// Shard leaderships that began on this router.
    pub leaderships_started: Counter,
    /// How long a session was detached before its client resumed it.
    pub detached_duration: Histogram,
    sessions_bound: Counter,
    sessions_resumed: Counter,
    resumptions_refused: Family<RefusedResumptionLabel, Counter>,
    archive_entries_pruned: Counter,
    stanzas_routed: Counter,
    stanzas_forwarded: Counter,
    messages_broadcast: Counter,
    broadcast_copies: Counter,
    stanzas_bounced: Counter,
    stanzas_dropped: Counter,
    stanzas_lost: Counter,
    backpressure_waits: Counter,
    module_events: Family<ModuleEventLabels, Counter>,
    outbox_overflows: Counter,
    duplicates_dropped: Counter,
    events_refused: Family<RefusedEventLabel, Counter>,
    authentications: Family<AuthenticationLabel, Counter>,
    database_durable: GaugeFamily<[(&'static str, &'static str); 1]>,
    shards_moved: Counter,
    leadership_transfers: Counter,
    quorum_recoveries: Counter,
    /// Shards whose voters are changing. Set on the leader of `meta`, and 0 on other routers.
    pub moving_shards: Gauge<i64, AtomicI64>,
    /// Shards that this node leads.
    pub led_shards: Gauge<i64, AtomicI64>,
    /// Sessions in the shards that this node leads.
    pub sessions: Gauge<i64, AtomicI64>,
    /// The subset of `sessions` that wait for their client to resume them.
    pub sessions_detached: Gauge<i64, AtomicI64>,
    /// The subset of `sessions_detached` that are hibernating.
    pub sessions_hibernating: Gauge<i64, AtomicI64>,
    /// Connection managers attached.
    pub managers_linked: Gauge<i64, AtomicI64>,
    /// Stanzas that are queued for, or in flight to, the leader of another shard.
    pub forward_queue_length: Gauge<i64, AtomicI64>,
}

impl RouterMetrics {
    /// Adds all metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let help = "Events of protocol modules, such as published items, push notifications and spam reports";
        registry.register("vesta_module_events", help, self.module_events.clone());
        raft::register(registry);
        cache::register(registry);
        self.health_gauges.register(registry);
        self.peers.register(registry);
        let registry = registry.sub_registry_with_prefix("vesta_router");
        let counters = [
            ("sessions_bound", "Sessions bound", &self.sessions_bound),
            ("sessions_resumed", "Sessions resumed", &self.sessions_resumed),
            (
                "archive_entries_pruned",
                "Archived messages deleted after their retention period",
                &self.archive_entries_pruned,
            ),
            ("stanzas_routed", "Stanzas routed to their recipient's shard", &self.stanzas_routed),
            ("stanzas_forwarded", "Stanzas forwarded to other routers", &self.stanzas_forwarded),
            (
                "stanzas_spread",
                "Messages that services have broadcast, such as group chat messages",
                &self.messages_broadcast,
            ),
            (
                "stanzas_spread_copies",
                "Copies of broadcast messages sent to other routers and connection managers",
                &self.broadcast_copies,
            ),
            (
                "stanzas_bounced",
                "Stanzas returned with an error because they could not be routed",
                &self.stanzas_bounced,
            ),
            ("stanzas_dropped", "Best-effort stanzas dropped under load", &self.stanzas_dropped),
            ("stanzas_lost", "Deliveries given up for an unreachable or overloaded destination", &self.stanzas_lost),
            ("backpressure_waits", "Pauses of rooms and nodes that wait for their fan-out", &self.backpressure_waits),
            ("outbox_overflows", "Sessions ended because their client read too slowly", &self.outbox_overflows),
            (
                "stanzas_thinned",
                "Superseded presence and old room messages dropped from hibernating sessions",
                &*HIBERNATION_DROPS,
            ),
            ("stanzas_recognised", "Duplicate stanzas dropped", &self.duplicates_dropped),
            ("leaderships", "Times that this router became a shard's leader", &self.leaderships_started),
            ("shards_moved", "Shards that this router has moved to other voters", &self.shards_moved),
            (
                "shards_handed_over",
                "Shard leaderships that this router has transferred for rebalancing",
                &self.leadership_transfers,
            ),
            (
                "shards_reopened",
                "Shards that this router has recovered after permanent loss of their quorum",
                &self.quorum_recoveries,
            ),
        ];
        counters.into_iter().for_each(|(name, help, counter)| registry.register(name, help, counter.clone()));
        let gauges = [
            (
                "shards_moving",
                "Shards that are moving to other voters. Only the leader of meta reports them",
                &self.moving_shards,
            ),
            ("led_shards", "Shards that this router leads", &self.led_shards),
            ("sessions", "Sessions in the shards that this router leads", &self.sessions),
            (
                "sessions_detached",
                "Sessions awaiting resumption in the shards that this router leads",
                &self.sessions_detached,
            ),
            (
                "sessions_hibernating",
                "Detached sessions that are kept for push notifications",
                &self.sessions_hibernating,
            ),
            ("managers", "Connection managers linked to this router", &self.managers_linked),
            ("forward_queue", "Stanzas queued for, or in flight to, shard leaders", &self.forward_queue_length),
        ];
        gauges.into_iter().for_each(|(name, help, gauge)| registry.register(name, help, gauge.clone()));
        let help = "Resumptions refused by a shard's leader, by reason";
        registry.register("resumptions_refused", help, self.resumptions_refused.clone());
        let help = "Events refused by an account's full queue, by kind";
        registry.register("events_refused", help, self.events_refused.clone());
        registry.register("authentications", "SASL steps answered, by outcome", self.authentications.clone());
        let help = "1 if the database's settings keep acknowledged data through a crash or a failover, 0 if not";
        registry.register("database_durable", help, self.database_durable.clone());
        let help = "Time from the loss of a session's connection to its resumption";
        registry.register("resumption_age_seconds", help, self.detached_duration.clone());
        let help = "Recipients of one broadcast message";
        registry.register("message_fan_out_recipients", help, self.fan_out.message.clone());
        let help = "Recipients of one presence broadcast by a client or a service";
        registry.register("presence_fan_out_recipients", help, self.fan_out.presence.clone());
    }

    /// Starts the series of a module's events at 0.
    pub fn declare_module_events(&self, module: &'static str, events: &[&'static str]) {
        events.iter().for_each(|event| self.module_events.declare(&ModuleEventLabels { module, event }));
    }

    /// Records the number of recipients of a broadcast message or presence.
    pub fn observe_fan_out(&self, kind: StanzaType, recipients: usize) {
        match kind {
            StanzaType::Message(_) => self.fan_out.message.observe_count(recipients),
            StanzaType::Presence(_) => self.fan_out.presence.observe_count(recipients),
            StanzaType::Iq(_) => {}
        }
    }

    /// Counts a bound session.
    pub fn count_bound_session(&self) {
        self.sessions_bound.inc();
    }

    /// Counts a session that was resumed on another stream.
    pub fn count_resumed_session(&self) {
        self.sessions_resumed.inc();
    }

    /// Counts a refused resumption.
    pub fn count_refused_resumption(&self, reason: &'static str) {
        self.resumptions_refused.get_or_create(&RefusedResumptionLabel { reason }).inc();
    }

    /// Counts pruned archive entries.
    pub fn count_pruned_entries(&self, entries: u64) {
        self.archive_entries_pruned.inc_by(entries);
    }

    /// Counts a stanza that was routed to its recipient's shard.
    pub fn count_routed_stanza(&self) {
        self.stanzas_routed.inc();
    }

    /// Counts a stanza that was forwarded to another router.
    pub fn count_forwarded_stanza(&self) {
        self.stanzas_forwarded.inc();
    }

    /// Counts a stanza that fans out, if it is a broadcast message.
    pub fn count_broadcast(&self, stanza: &Envelope) {
        if is_broadcast_message(stanza) {
            self.messages_broadcast.inc();
        }
    }

    /// Creates the counter of broadcast copies for a new link.
    pub fn new_copy_counter(&self) -> BroadcastCopyCounter {
        BroadcastCopyCounter { count: self.broadcast_copies.clone(), last_fingerprint: AtomicU64::default() }
    }

    /// Counts a stanza that bounced with an error.
    pub fn count_bounced_stanza(&self) {
        self.stanzas_bounced.inc();
    }

    /// Counts a module's event.
    pub fn count_module_event(&self, module: &'static str, event: &'static str, times: u64) {
        self.module_events.get_or_create(&ModuleEventLabels { module, event }).inc_by(times);
    }

    /// Counts deliveries of an accepted stanza that were given up.
    pub fn count_lost_stanzas(&self, count: usize) {
        self.stanzas_lost.inc_by(count as u64);
    }

    /// Counts a pause of a service entity that has no credit.
    pub fn count_backpressure_wait(&self) {
        self.backpressure_waits.inc();
    }

    /// Counts a best-effort stanza that was dropped.
    pub fn count_best_effort_drop(&self) {
        self.stanzas_dropped.inc();
    }

    /// Counts a session that was ended because its outbox was full.
    pub fn count_outbox_overflow(&self) {
        self.outbox_overflows.inc();
        queues::OUTBOX_QUEUE.record_overflow();
    }

    /// Counts a duplicate stanza.
    pub fn count_duplicate(&self) {
        self.duplicates_dropped.inc();
    }

    /// Counts a completed change of a shard's voters.
    pub fn count_shard_move(&self) {
        self.shards_moved.inc();
    }

    /// Counts a transfer of a shard's leadership while this node keeps running.
    pub fn count_leadership_transfer(&self) {
        self.leadership_transfers.inc();
    }

    /// Counts a shard's quorum recovery.
    pub fn count_quorum_recovery(&self) {
        self.quorum_recoveries.inc();
    }

    /// Counts a stanza or other work for an account that was refused because the account's queue was full.
    pub fn count_refused_event(&self, reason: &'static str) {
        self.events_refused.get_or_create(&RefusedEventLabel { reason }).inc();
        queues::ACCOUNT_QUEUE.record_overflow();
    }

    /// Records whether all acknowledged data survives a failure: a database `crash`, or a `failover` after the loss of its machine.
    pub fn set_database_durability(&self, loss: &'static str, survives: bool) {
        self.database_durable.get_or_create(&[("loss", loss)]).set(survives.into());
    }

    /// Counts an answered SASL step.
    pub fn count_authentication(&self, reason: &'static str) {
        self.authentications.get_or_create(&AuthenticationLabel { reason }).inc();
    }
}
