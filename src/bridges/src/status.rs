//! The problems, last errors and message counts of a bridge and its links.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::Notify;
use vesta_common::text::{strip_invalid_xml_chars, truncated};
use vesta_xmpp::Element;

use crate::link::{Direction, DropReason, LinkId, Origin};
use crate::metrics::{BridgeMetrics, LinkMetrics};

pub(crate) const NAMESPACE: &str = "urn:vesta:bridge";
const ERROR_BYTES_MAX: usize = 400;
/// The size limit of the list of all problems in a report.
const PROBLEMS_BYTES_MAX: usize = 2_000;

/// The part of a link, or of the whole bridge, that has a problem.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// The connection to the XMPP server, or a link's room or node.
    Xmpp,
    /// The connection to the other network, or a link's channel, subscription or room there.
    Remote,
    /// Messages wait for a retry.
    Queue(Direction),
    /// The last message was refused.
    Delivery(Direction),
}

/// The status of one link, or of the bridge as a whole. `xmpp` and `remote` name its two ends.
struct Entry {
    xmpp: String,
    remote: String,
    problems: BTreeMap<Part, String>,
    /// The text, and its time in milliseconds since 1970. It stays after the problem has ended.
    last_error: Option<(String, u64)>,
    received: u64,
    sent: u64,
    metrics: LinkMetrics,
}

struct Entries {
    /// The connections, and the messages that belong to no link.
    bridge: Entry,
    links: Vec<Entry>,
}

/// The state of one bridge.
pub struct Status {
    domain: String,
    pub(crate) protocol: &'static str,
    pub(crate) metrics: BridgeMetrics,
    entries: Mutex<Entries>,
    /// Notified when a problem begins or ends, and after an error.
    pub(crate) changed: Notify,
}

#[allow(clippy::disallowed_methods, reason = "a bridge is outside the deterministic core")]
pub(crate) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |it| it.as_millis() as u64)
}

/// Makes another server's text fit for a report or a notice.
pub(crate) fn printable(text: &str) -> String {
    strip_invalid_xml_chars(&truncated(text, ERROR_BYTES_MAX).replace(char::is_control, " "))
}

impl Entry {
    fn new(xmpp: &str, remote: &str, pending: &[Part], metrics: LinkMetrics) -> Self {
        let problems = pending.iter().map(|part| (*part, "not connected yet".to_owned())).collect();
        Self {
            xmpp: printable(xmpp),
            remote: printable(remote),
            problems,
            last_error: None,
            received: 0,
            sent: 0,
            metrics,
        }
    }

    /// Prefixes a problem with the end of the link at which it has occurred.
    fn describe(&self, part: Part, problem: &str) -> String {
        match part {
            // The refusal names its recipient.
            Part::Delivery(Direction::ToXmpp) => problem.into(),
            Part::Xmpp => format!("{}: {problem}", self.xmpp),
            Part::Queue(Direction::ToXmpp) => format!("delivery to XMPP: {}: {problem}", self.xmpp),
            _ => format!("{}: {problem}", self.remote),
        }
    }

    fn describe_problems(&self) -> impl Iterator<Item = String> {
        self.problems.iter().map(|(part, problem)| self.describe(*part, problem))
    }

    /// Adds the last error and the drop counts to a report or to one of its links.
    fn add_errors(&self, mut element: Element) -> Element {
        if let Some((text, time)) = &self.last_error {
            element = element.with("error", text).with("error-time", time.to_string());
        }
        let counts = DropReason::LABELS.into_iter().zip(&self.metrics.dropped).filter(|(_, count)| count.get() > 0);
        element.with_children(counts.map(|(reason, count)| {
            Element::new(NAMESPACE, "dropped").with("reason", reason).with("count", count.get().to_string())
        }))
    }

    fn to_link_element(&self, bridge: &Entry) -> Element {
        let problems = Vec::from_iter(bridge.describe_problems().chain(self.describe_problems()));
        let link = Element::new(NAMESPACE, "link")
            .with("xmpp", &self.xmpp)
            .with("remote", &self.remote)
            .with("status", if problems.is_empty() { "connected" } else { "failing" })
            .with("received", self.received.to_string())
            .with("sent", self.sent.to_string());
        self.add_errors(link.with("problems", problems.join("\n")))
    }
}

impl Entries {
    /// Returns the entry of a link, or the bridge's entry if there is no such link.
    fn get(&mut self, link: Option<LinkId>) -> &mut Entry {
        link.and_then(|it| self.links.get_mut(it)).unwrap_or(&mut self.bridge)
    }

    fn all(&self) -> impl Iterator<Item = &Entry> {
        std::iter::once(&self.bridge).chain(&self.links)
    }
}

impl Status {
    /// Creates a bridge's status, and its metric series.
    pub fn new(domain: &str, protocol: &'static str, remote: &str) -> Self {
        let bridge = Entry::new("XMPP", remote, &[Part::Xmpp, Part::Remote], LinkMetrics::new(domain, ""));
        let entries = Mutex::new(Entries { bridge, links: Vec::new() });
        Self { domain: domain.into(), protocol, metrics: BridgeMetrics::new(domain), entries, changed: Notify::new() }
    }

    /// Adds the next link. It is failing until its `pending` parts have reported success.
    pub(crate) fn add_link(&mut self, xmpp: &str, remote: &str, pending: &[Part]) {
        let metrics = LinkMetrics::new(&self.domain, &format!("{} {}", printable(xmpp), printable(remote)));
        self.entries.get_mut().links.push(Entry::new(xmpp, remote, pending, metrics));
    }

    pub(crate) fn mark_connected(&self) {
        let was_disconnected = self.metrics.remote_connected.set(1) == 0;
        if was_disconnected {
            let remote = self.entries.lock().bridge.remote.clone();
            tracing::info!(bridge = self.domain, remote, "the bridge is connected");
        }
        self.set_problem(None, Part::Remote, None);
    }

    pub(crate) fn mark_disconnected(&self, reason: String) {
        self.metrics.remote_connected.set(0);
        self.set_problem(None, Part::Remote, Some(reason));
    }

    /// Sets or clears a problem of a link or of the whole bridge, and logs it if it is new.
    pub(crate) fn set_problem(&self, link: Option<LinkId>, part: Part, problem: Option<String>) {
        let mut entries = self.entries.lock();
        let problem = problem.as_deref().map(printable);
        let entry = entries.get(link);
        if entry.problems.get(&part) == problem.as_ref() {
            return;
        }
        match problem {
            None => {
                entry.problems.remove(&part);
            }
            Some(problem) => {
                // `count_dropped` logs refusals, at a limited rate.
                if !matches!(part, Part::Delivery(_)) {
                    let problem = entry.describe(part, &problem);
                    tracing::warn!(bridge = self.domain, problem, "the bridge has a problem; it keeps trying");
                }
                entry.last_error = Some((problem.clone(), now_ms()));
                entry.problems.insert(part, problem);
            }
        }
        for entry in entries.all() {
            let is_up = entry.problems.is_empty() && entries.bridge.problems.is_empty();
            entry.metrics.up.set(is_up.into());
        }
        self.changed.notify_one();
    }

    /// Records an error that does not stop the link.
    pub(crate) fn record_error(&self, link: Option<LinkId>, error: &str) {
        self.entries.lock().get(link).last_error = Some((printable(error), now_ms()));
        self.changed.notify_one();
    }

    /// Counts a message that the receiving server has confirmed.
    pub(crate) fn count_delivered(&self, origin: &Origin) {
        {
            // The block releases the lock before `set_problem` takes it.
            let mut entries = self.entries.lock();
            let entry = entries.get(origin.link);
            match origin.direction {
                Direction::ToXmpp => {
                    entry.received += 1;
                    self.metrics.received.inc();
                }
                Direction::ToRemote => {
                    entry.sent += 1;
                    self.metrics.sent.inc();
                }
            }
        }
        if !origin.is_incidental {
            self.set_problem(origin.link, Part::Delivery(origin.direction), None);
        }
    }

    /// Counts and logs a dropped message for `XmppHandle::drop_message`.
    pub(crate) fn count_dropped(&self, origin: &Origin, reason: DropReason, cause: &str) {
        self.metrics.dropped.inc();
        let count = self.entries.lock().get(origin.link).metrics.dropped[reason as usize].inc() + 1;
        let link = self.entries.lock().get(origin.link).remote.clone();
        tracing::warn!(bridge = self.domain, link, reason = cause, count, "the bridge has dropped a message");
        if reason == DropReason::Refused && origin.link.is_some() && !origin.is_incidental {
            self.set_problem(origin.link, Part::Delivery(origin.direction), Some(cause.into()));
        }
        self.record_error(origin.link, cause);
    }

    /// The report for the server. It has as many links as fit into `link_bytes_max`, the failing ones first.
    pub(crate) fn to_report_element(&self, link_bytes_max: usize) -> Element {
        let entries = self.entries.lock();
        let problems = Vec::from_iter(entries.all().flat_map(Entry::describe_problems));
        let report = Element::new(NAMESPACE, "report")
            .with("protocol", self.protocol)
            .with("remote", &entries.bridge.remote)
            .with("received", self.metrics.received.get().to_string())
            .with("sent", self.metrics.sent.get().to_string())
            .with("dropped", self.metrics.dropped.get().to_string())
            .with("status", if problems.is_empty() { "connected" } else { "failing" })
            .with_text(truncated(&problems.join("\n"), PROBLEMS_BYTES_MAX));
        let mut links = Vec::from_iter(&entries.links);
        links.sort_by_key(|link| link.problems.is_empty());
        let mut link_elements = Vec::new();
        let mut bytes = 0;
        for link in links {
            let element = link.to_link_element(&entries.bridge);
            bytes += element.to_bytes(NAMESPACE).len();
            if bytes > link_bytes_max {
                break;
            }
            link_elements.push(element);
        }
        entries.bridge.add_errors(report).with_children(link_elements)
    }
}
