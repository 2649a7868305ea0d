//! Metrics of the queues for other servers and components.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use vesta_engine::Timestamp;
use vesta_telemetry::{Family, QueueLevel, label_set};

use super::set::metric_set;
use crate::clock;

const PEER_STATE_LABELS: [&str; 4] = ["connected", "connecting", "failing", "idle"];

label_set! {
    struct OutcomeLabel { outcome: &'static str = ["received", "sent", "bounced"] }
    struct StateLabel { state: &'static str = PEER_STATE_LABELS }
}

metric_set! {
    pub(crate) struct PeerMetrics {
        /// Stanzas from and to other servers and components, by outcome.
        stanzas: Family<OutcomeLabel, Counter> = "vesta_peer_stanzas",
        /// Queues for other servers and components, by the state of their stream.
        queues: Family<StateLabel, Gauge> = "vesta_peer_queues",
        /// Stored messages that no peer has acknowledged yet.
        unacked_messages: Gauge = "vesta_peer_queued_messages",
        /// Age of the oldest stanza that waits for a peer.
        oldest_stanza_age: Gauge = "vesta_peer_oldest_message_seconds",
    }
}

impl PeerMetrics {
    pub(crate) fn count_stanzas(&self, outcome: &'static str, stanzas: usize) {
        self.stanzas.get_or_create(&OutcomeLabel { outcome }).inc_by(stanzas as u64);
    }

    /// Updates the gauges from each queue's state, its number of stored messages, and the time its oldest stanza was
    /// queued. `limit` is the most messages that one queue may store.
    pub(crate) fn update_gauges(&self, queues: &[(&str, u64, Option<Timestamp>)], limit: usize) {
        for state in PEER_STATE_LABELS {
            let count = queues.iter().filter(|(queue_state, ..)| *queue_state == state).count();
            self.queues.get_or_create(&StateLabel { state }).set(count as i64);
        }
        let message_count: u64 = queues.iter().map(|(_, messages, _)| messages).sum();
        self.unacked_messages.set(message_count as i64);
        let oldest_queued_at = queues.iter().filter_map(|(.., oldest)| *oldest).min();
        let oldest_age_ms = oldest_queued_at.map_or(0, |since| clock::now().0.saturating_sub(since.0));
        self.oldest_stanza_age.set((oldest_age_ms / 1000) as i64);
        let levels = queues.iter().map(|(_, messages, _)| QueueLevel::new(*messages as usize, limit));
        super::queues::PEER_QUEUE.report_level(levels.collect());
    }
}
