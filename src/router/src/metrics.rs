//! What a router counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

/// Why something was refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Reason {
    reason: &'static str,
}

/// What may happen to the database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Loss {
    loss: &'static str,
}

/// Counts how often messages of rooms go over one link: frames that follow each other with the same one carry it once.
#[derive(Debug, Default)]
pub struct Copies {
    count: Counter,
    /// Where the last stanza for many lay, and its id in the room's log: the next one may come to lie in the same place.
    last: AtomicU64,
}

impl Copies {
    /// A frame with this stanza goes over the link.
    pub fn sent(&self, stanza: &Arc<Envelope>) {
        let name = Arc::as_ptr(stanza) as u64 ^ stanza.logged;
        if stanza.to.is_none() && self.last.swap(name, Ordering::Relaxed) != name && is_said_in_room(stanza) {
            self.count.inc();
        }
    }
}

/// Not so who comes and goes, nor what is told to who enters.
fn is_said_in_room(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Groupchat) && stanza.logged > 0 && !stanza.flags.has(Flags::COPY)
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct RouterMetrics {
    bound: Counter,
    resumed: Counter,
    resumptions_refused: Family<Reason, Counter>,
    pruned: Counter,
    routed: Counter,
    forwarded: Counter,
    spread: Counter,
    copies: Counter,
    bounced: Counter,
    overflowed: Counter,
    recognised: Counter,
    refused: Family<Reason, Counter>,
    authentications: Family<Reason, Counter>,
    durable: Family<Loss, Gauge<i64, AtomicI64>>,
    moved: Counter,
    handed_over: Counter,
    reopened: Counter,
    /// Shards that are getting other voters, as the leader of `meta` knows; 0 elsewhere.
    pub moving_shards: Gauge<i64, AtomicI64>,
    /// Shards that this node leads.
    pub led_shards: Gauge<i64, AtomicI64>,
    /// Sessions in the shards that this node leads.
    pub sessions: Gauge<i64, AtomicI64>,
    /// Those of them that wait for their client to resume them.
    pub detached: Gauge<i64, AtomicI64>,
    /// Connection managers attached.
    pub managers: Gauge<i64, AtomicI64>,
    /// Stanzas that wait for the leader of another shard, or are on their way to it.
    pub forward_queue: Gauge<i64, AtomicI64>,
}

impl RouterMetrics {
    /// Puts everything into a registry.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("vesta_router");
        registry.register("sessions_bound", "Sessions bound since start", self.bound.clone());
        registry.register("sessions_resumed", "Sessions resumed over another stream since start", self.resumed.clone());
        registry.register(
            "resumptions_refused",
            "Resumptions refused by a shard's leader, by reason",
            self.resumptions_refused.clone(),
        );
        registry.register("archive_entries_pruned", "Entries of archives that were too old", self.pruned.clone());
        registry.register("stanzas_routed", "Stanzas given to the owner of their address", self.routed.clone());
        registry.register("stanzas_forwarded", "Stanzas sent to other routers", self.forwarded.clone());
        registry.register("stanzas_spread", "Messages that rooms have sent to their occupants", self.spread.clone());
        registry.register(
            "stanzas_spread_copies",
            "Copies of them that went to other routers and to connection managers",
            self.copies.clone(),
        );
        registry.register("stanzas_bounced", "Stanzas that came back as an error", self.bounced.clone());
        registry.register(
            "outbox_overflows",
            "Sessions ended because their client was too slow",
            self.overflowed.clone(),
        );
        registry.register("stanzas_recognised", "Stanzas that came twice and were taken once", self.recognised.clone());
        registry.register("events_refused", "Events refused by a full queue, by kind", self.refused.clone());
        registry.register("authentications", "SASL questions answered, by outcome", self.authentications.clone());
        registry.register(
            "database_durable",
            "1 if all that is acknowledged survives this loss with the database's settings, 0 if not",
            self.durable.clone(),
        );
        registry.register("shards_moved", "Shards that this node has given other voters", self.moved.clone());
        registry.register("shards_moving", "Shards that are getting other voters", self.moving_shards.clone());
        registry.register(
            "shards_handed_over",
            "Shards that this node has handed to another leader to spread them evenly",
            self.handed_over.clone(),
        );
        registry.register(
            "shards_reopened",
            "Shards that this node had begin anew because a majority of their voters was lost",
            self.reopened.clone(),
        );
        registry.register("led_shards", "Shards that this node leads", self.led_shards.clone());
        registry.register("sessions", "Sessions in the shards that this node leads", self.sessions.clone());
        registry.register(
            "sessions_detached",
            "Sessions that wait for their client to resume them, in the shards that this node leads",
            self.detached.clone(),
        );
        registry.register("managers", "Connection managers attached", self.managers.clone());
        registry.register(
            "forward_queue",
            "Stanzas waiting for or on their way to other routers",
            self.forward_queue.clone(),
        );
    }

    /// A session was bound.
    pub fn bound(&self) {
        self.bound.inc();
    }

    /// A session went on over another stream.
    pub fn resumed(&self) {
        self.resumed.inc();
    }

    /// A resumption was refused.
    pub fn resumption_refused(&self, reason: &'static str) {
        self.resumptions_refused.get_or_create(&Reason { reason }).inc();
    }

    /// So many entries of archives were taken away.
    pub fn pruned(&self, entries: u64) {
        self.pruned.inc_by(entries);
    }

    /// A stanza was given to the owner of its address.
    pub fn routed(&self) {
        self.routed.inc();
    }

    /// A stanza was sent to another router.
    pub fn forwarded(&self) {
        self.forwarded.inc();
    }

    /// A stanza goes to many.
    pub fn spread(&self, stanza: &Envelope) {
        if is_said_in_room(stanza) {
            self.spread.inc();
        }
    }

    /// For a new link.
    pub fn copies(&self) -> Copies {
        Copies { count: self.copies.clone(), last: AtomicU64::default() }
    }

    /// A stanza came back as an error.
    pub fn bounced(&self) {
        self.bounced.inc();
    }

    /// A session was ended because its outbox was full.
    pub fn overflowed(&self) {
        self.overflowed.inc();
    }

    /// A stanza came for the second time.
    pub fn recognised(&self) {
        self.recognised.inc();
    }

    /// A shard has got other voters.
    pub fn moved(&self) {
        self.moved.inc();
    }

    /// A shard was handed to another leader, though this node goes on.
    pub fn handed_over(&self) {
        self.handed_over.inc();
    }

    /// A shard begins anew.
    pub fn reopened(&self) {
        self.reopened.inc();
    }

    /// An event found its account's queue full.
    pub fn refused(&self, reason: &'static str) {
        self.refused.get_or_create(&Reason { reason }).inc();
    }

    /// Whether all that is acknowledged survives a loss: the database's `crash`, or that of its machine with a `failover`.
    pub fn durable(&self, loss: &'static str, survives: bool) {
        self.durable.get_or_create(&Loss { loss }).set(survives.into());
    }

    /// A SASL question was answered.
    pub fn authentication(&self, reason: &'static str) {
        self.authentications.get_or_create(&Reason { reason }).inc();
    }
}
