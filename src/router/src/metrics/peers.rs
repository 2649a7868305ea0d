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
    /// queued.
    pub(crate) fn update_gauges(&self, queues: &[(&str, u64, Option<Timestamp>)], limit: usize) {
        for state in PEER_STATE_LABELS {
            self.queues
                .get_or_create(&StateLabel { state })
                .set(queues.iter().filter(|(queue_state, ..)| *queue_state == state).count() as i64);
        }
        self.unacked_messages.set(queues.iter().map(|(_, messages, _)| messages).sum::<u64>() as i64);
        let oldest = queues.iter().filter_map(|(.., oldest)| *oldest).min();
        self.oldest_stanza_age.set(oldest.map_or(0, |since| clock::now().0.saturating_sub(since.0) / 1000) as i64);
        super::queues::PEER_QUEUE
            .report_level(queues.iter().map(|(_, messages, _)| QueueLevel::new(*messages as usize, limit)).collect());
    }
}
