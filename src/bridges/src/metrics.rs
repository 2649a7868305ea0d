//! The metrics of all bridges in this process.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use vesta_telemetry::{Family, configured, label_set};

use crate::link::DropReason;

const OUTCOMES: [&str; 3] = ["received", "sent", "dropped"];
const SIDES: [&str; 2] = ["xmpp", "remote"];

label_set! {
    struct MessageLabels { bridge: String = configured(), outcome: &'static str = OUTCOMES }
    struct SideLabels { bridge: String = configured(), side: &'static str = SIDES }
    struct LinkLabels { bridge: String = configured(), link: String = configured() }
    struct DropLabels { bridge: String = configured(), link: String = configured(), reason: &'static str = DropReason::LABELS }
}

static MESSAGES: LazyLock<Family<MessageLabels, Counter>> = LazyLock::new(Family::default);
static CONNECTED: LazyLock<Family<SideLabels, Gauge>> = LazyLock::new(Family::default);
static DROPPED: LazyLock<Family<DropLabels, Counter>> = LazyLock::new(Family::default);
static LINK_UP: LazyLock<Family<LinkLabels, Gauge>> = LazyLock::new(Family::default);

/// Registers the metrics of all bridges in this process.
pub fn register_metrics(registry: &mut Registry) {
    registry.register(
        "vesta_bridge_messages",
        "Messages that a bridge has received for XMPP, sent to its network, or dropped",
        MESSAGES.clone(),
    );
    registry.register(
        "vesta_bridge_connected",
        "1 while a bridge is connected to this side: xmpp or remote",
        CONNECTED.clone(),
    );
    registry.register(
        "vesta_bridge_dropped_messages",
        "Messages that a bridge has dropped. The link is empty for a message that belongs to none",
        DROPPED.clone(),
    );
    registry.register(
        "vesta_bridge_link_up",
        "1 while a link has no problem. The empty link stands for the bridge's connections",
        LINK_UP.clone(),
    );
}

/// Escapes a label's value, which the Prometheus encoder writes as it is.
fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', " ")
}

pub(crate) struct BridgeMetrics {
    pub(crate) received: Counter,
    pub(crate) sent: Counter,
    pub(crate) dropped: Counter,
    pub(crate) xmpp_connected: Gauge,
    pub(crate) remote_connected: Gauge,
}

impl BridgeMetrics {
    pub(crate) fn new(bridge: &str) -> Self {
        let [received, sent, dropped] =
            OUTCOMES.map(|outcome| MESSAGES.get_or_create_owned(&MessageLabels { bridge: escape(bridge), outcome }));
        let [xmpp_connected, remote_connected] =
            SIDES.map(|side| CONNECTED.get_or_create_owned(&SideLabels { bridge: escape(bridge), side }));
        Self { received, sent, dropped, xmpp_connected, remote_connected }
    }
}

pub(crate) struct LinkMetrics {
    pub(crate) up: Gauge,
    /// Indexed by [`DropReason`].
    pub(crate) dropped: [Counter; DropReason::LABELS.len()],
}

impl LinkMetrics {
    pub(crate) fn new(bridge: &str, link: &str) -> Self {
        let drop_labels = |reason| DropLabels { bridge: escape(bridge), link: escape(link), reason };
        Self {
            up: LINK_UP.get_or_create_owned(&LinkLabels { bridge: escape(bridge), link: escape(link) }),
            dropped: DropReason::LABELS.map(|reason| DROPPED.get_or_create_owned(&drop_labels(reason))),
        }
    }
}
