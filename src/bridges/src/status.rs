//! A bridge's metrics and problems.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use vesta_common::text::{strip_invalid_xml_chars, truncated};
use vesta_xmpp::Element;

use crate::xmpp::NAMESPACE;

type Labels = [(&'static str, String); 2];

static MESSAGE_COUNTERS: LazyLock<Family<Labels, Counter>> = LazyLock::new(Family::default);
static CONNECTION_GAUGES: LazyLock<Family<Labels, Gauge>> = LazyLock::new(Family::default);

/// Registers the metrics of all bridges in this process.
pub fn register_metrics(registry: &mut Registry) {
    registry.register(
        "vesta_bridge_messages",
        "Messages that a bridge has received for XMPP, sent to its network, or dropped",
        MESSAGE_COUNTERS.clone(),
    );
    registry.register(
        "vesta_bridge_connected",
        "1 while a bridge is connected to this side: xmpp or remote",
        CONNECTION_GAUGES.clone(),
    );
}

/// The state of one bridge.
pub struct Status {
    domain: String,
    pub(crate) protocol: &'static str,
    remote_address: String,
    pub(crate) received_messages: Counter,
    pub(crate) sent_messages: Counter,
    dropped_messages: Counter,
    pub(crate) xmpp_connected: Gauge,
    remote_connected: Gauge,
    /// The current problems, keyed by the affected server, room or channel.
    pub(crate) problems: watch::Sender<BTreeMap<String, String>>,
}

impl Status {
    /// Creates a bridge's status, and its metric series.
    pub fn new(domain: &str, protocol: &'static str, remote: &str) -> Self {
        let labels = |name, value: &str| [("bridge", domain.to_owned()), (name, value.to_owned())];
        let [received_messages, sent_messages, dropped_messages] =
            ["received", "sent", "dropped"].map(|it| MESSAGE_COUNTERS.get_or_create_owned(&labels("outcome", it)));
        let [xmpp_connected, remote_connected] =
            ["xmpp", "remote"].map(|it| CONNECTION_GAUGES.get_or_create_owned(&labels("side", it)));
        let problems = watch::Sender::new([(remote.to_owned(), "not connected yet".to_owned())].into());
        Self {
            domain: domain.into(),
            protocol,
            remote_address: remote.into(),
            received_messages,
            sent_messages,
            dropped_messages,
            xmpp_connected,
            remote_connected,
            problems,
        }
    }

    pub(crate) fn mark_connected(&self) {
        tracing::info!(bridge = self.domain, remote = self.remote_address, "the bridge is connected");
        self.remote_connected.set(1);
        self.set_problem(&self.remote_address, None);
    }

    pub(crate) fn mark_disconnected(&self, reason: String) {
        self.remote_connected.set(0);
        self.set_problem(&self.remote_address, Some(reason));
    }

    /// Sets or clears the problem of `subject`, and logs it if it is new.
    pub(crate) fn set_problem(&self, subject: &str, problem: Option<String>) {
        self.problems.send_if_modified(|problems| match problem {
            None => problems.remove(subject).is_some(),
            Some(problem) if problems.get(subject) == Some(&problem) => false,
            Some(problem) => {
                tracing::warn!(bridge = self.domain, subject, problem, "the bridge has a problem; it keeps trying");
                problems.insert(subject.into(), problem);
                true
            }
        });
    }

    /// Counts a dropped message. Logs the first ten, and after that only when the count is a power of two.
    pub(crate) fn record_dropped_message(&self, reason: &str) {
        let count = self.dropped_messages.inc() + 1;
        if count <= 10 || count.is_power_of_two() {
            tracing::warn!(bridge = self.domain, reason, count, "the bridge has dropped a message");
        }
    }

    pub(crate) fn to_report_element(&self) -> Element {
        let problems =
            Vec::from_iter(self.problems.borrow().iter().map(|(subject, problem)| format!("{subject}: {problem}")));
        let report =
            Element::new(NAMESPACE, "report").with("protocol", self.protocol).with("remote", &self.remote_address);
        let counts =
            [("received", &self.received_messages), ("sent", &self.sent_messages), ("dropped", &self.dropped_messages)];
        let report =
            counts.into_iter().fold(report, |report, (name, count)| report.with(name, count.get().to_string()));
        report
            .with("status", if problems.is_empty() { "connected" } else { "failing" })
            .with_text(strip_invalid_xml_chars(truncated(&problems.join("\n"), 2_000)))
    }
}
