//! Stores the status reports that each connection manager sends to every router, and defines the routers' responses.

mod changes;
mod history;
pub mod outcomes;
pub mod process;
pub mod report_parts;
mod settings_feed;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_notice::Notice;

use self::changes::Changes;
use self::history::LoadHistory;
pub(crate) use self::history::TimeRange;
use self::outcomes::Outcomes;
use self::process::Process;
use self::report_parts::Part;
pub use self::settings_feed::SettingsRequest;
use self::settings_feed::{RowKey, SettingsFeed};
use super::settings::Entry;
use crate::types::{Time, now};

/// How often a connection manager reports.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// A connection manager's status report expires after this time.
const REPORT_LIFETIME_MS: u64 = 7_000;
/// A connection manager is *lost* if it stops reporting without a drain. These limit how long, and how many, are
/// remembered.
const LOST_LIFETIME_MS: u64 = 600_000;
const LOST_MANAGERS_MAX: usize = 100;

/// A line of any level from a node's log.
pub type LogLine = Warning;

/// A warning or error from a node's log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// When it was logged.
    pub time: Time,
    /// `warn` or `error`. `cluster.log` also has `info`.
    pub level: String,
    /// The node that logged it. The code that collects the warnings fills this in.
    pub node: String,
    /// The message and its fields.
    pub message: String,
}

/// The load of a connection manager, or of all of them. Rates are for the last report interval.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Load {
    /// Bound sessions.
    pub sessions: u64,
    /// Messages from clients.
    pub messages_per_second: f64,
    /// New and resumed sessions.
    pub logins_per_second: f64,
    /// Error stanzas to clients.
    pub errors_per_second: f64,
    /// The 99th percentile of delivery latency, in milliseconds. For the cluster, that of the slowest connection
    /// manager.
    pub latency_ms: f64,
}

impl Load {
    /// Adds the sessions and rates, and keeps the higher latency.
    fn plus(&self, other: &Load) -> Load {
        Load {
            sessions: self.sessions + other.sessions,
            messages_per_second: self.messages_per_second + other.messages_per_second,
            logins_per_second: self.logins_per_second + other.logins_per_second,
            errors_per_second: self.errors_per_second + other.errors_per_second,
            latency_ms: self.latency_ms.max(other.latency_ms),
        }
    }
}

/// A connection manager's periodic status report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Vesta's version.
    pub version: String,
    /// The [`Directive::settings_hash`] of the settings that the connection manager has.
    pub settings_hash: String,
    /// The connection manager's load.
    pub load: Load,
    /// The outcomes of messages in the last [`outcomes::WINDOW`]. Zero from an earlier release.
    pub messages: Outcomes,
    /// The outcomes of logins in the same period.
    pub logins: Outcomes,
    /// Each certificate's name and expiry, in seconds since 1970.
    pub certificates: Vec<(String, i64)>,
    /// Each certificate's contents and source. A manager of an earlier release omits them.
    pub certificate_details: Vec<super::certificates::CertificateReport>,
    /// The cause and the remedy, while the store of uploaded files fails.
    #[serde(default)]
    pub file_store_problem: Option<String>,
    /// Banned addresses, with the ban's end in milliseconds since 1970.
    pub bans: Vec<(String, u64)>,
    /// The most recent warnings. Empty if the connection manager shares a process with the router.
    pub warnings: Vec<Warning>,
    /// The connection manager's process. Empty if it shares that with the router.
    pub process: Process,
    /// Whether it is moving its clients away, or has been ordered to.
    pub is_draining: bool,
    /// The state of its rebalancing. `None` if that is off.
    pub rebalancing: Option<String>,
    /// Its load report for the other connection managers, which routers do not read. Null from an earlier release.
    pub load_report: serde_json::Value,
}

/// A [`Report`] with the fields that it cannot gain, because all of its own are public.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExtendedReport {
    /// The fields that every release reads.
    #[serde(flatten)]
    pub report: Report,
    /// The cause of each name's last failed ACME order, with its code.
    #[serde(default)]
    pub acme_errors: BTreeMap<String, Notice>,
    /// The version of the [parts](report_parts) that a report can leave out. Empty from an earlier release.
    #[serde(default)]
    parts_version: String,
    /// Set if the report has only these parts.
    #[serde(default)]
    changed_parts: Option<Changes<Part>>,
    /// Which settings the answer should have.
    #[serde(default)]
    pub settings_request: SettingsRequest,
}

/// An administrator's order to stop or restart a connection manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Shut down gracefully, as on SIGTERM.
    Stop,
    /// Shut down gracefully, and then start again.
    Restart,
}

/// A router's answer to a connection manager's status report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Directive {
    /// A hash of the run-time settings. Empty while the router has not read them.
    pub settings_hash: String,
    /// The run-time settings, included only if the report's settings hash differs from the router's.
    pub settings: Option<Vec<Entry>>,
    /// A pending order to stop or restart.
    pub order: Option<Order>,
    /// Pending requests of `certificate.retry`.
    pub acme_retries: AcmeRetries,
    /// Whether the router is ready and knows of no moving shard. False from an earlier release, and if rebalancing is
    /// off.
    pub is_router_stable: bool,
    /// The [`Report::load_report`] of each other connection manager, if this one has rebalancing on.
    pub load_reports: Vec<serde_json::Value>,
}

/// A [`Directive`] with the fields that it cannot gain, because all of its own are public.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ExtendedDirective {
    /// The fields that every release reads.
    #[serde(flatten)]
    pub(crate) directive: Directive,
    /// The version of the report's [parts](report_parts) that the router has now. `None` from an earlier release.
    #[serde(default)]
    pub parts_version: Option<String>,
    /// Set if [`Directive::settings`] has only these rows.
    #[serde(default)]
    changed_settings: Option<Changes<RowKey>>,
}

/// Names of certificates, each with the time of the failed order to repeat, in milliseconds since 1970.
pub type AcmeRetries = BTreeMap<String, Option<u64>>;

/// This router's knowledge of the connection managers.
#[derive(Default)]
pub(crate) struct Nodes(Mutex<State>);

#[derive(Default)]
struct State {
    /// The last report of each connection manager.
    reports: BTreeMap<String, ReceivedReport>,
    acme_retries_by_manager: BTreeMap<String, AcmeRetries>,
    settings: SettingsFeed,
    history: LoadHistory,
    /// The connection managers that stopped reporting while they had sessions, with the time of their last report.
    lost: VecDeque<(String, u64)>,
}

#[derive(Default)]
struct ReceivedReport {
    received_at: u64,
    report: Report,
    acme_errors: BTreeMap<String, Notice>,
    parts_version: String,
    /// The order that goes into the answer to the manager's next report.
    pending_order: Option<Order>,
}

impl State {
    /// Forgets the managers that have stopped reporting. One that had sessions and was not draining is listed as lost.
    fn remove_expired(&mut self) {
        let now = now();
        self.reports.retain(|name, ReceivedReport { received_at, report, .. }| {
            let is_current = *received_at + REPORT_LIFETIME_MS > now;
            if !is_current && !report.is_draining && report.load.sessions > 0 {
                self.lost.push_front((name.clone(), *received_at));
            }
            is_current
        });
        self.lost.retain(|(name, at)| at + LOST_LIFETIME_MS > now && !self.reports.contains_key(name));
        self.lost.truncate(LOST_MANAGERS_MAX);
        self.acme_retries_by_manager.retain(|name, _| self.reports.contains_key(name));
    }

    fn total_load(&self) -> Load {
        self.reports.values().fold(Load::default(), |total, received| total.plus(&received.report.load))
    }
}

impl Nodes {
    /// Locks the state, and removes the expired reports.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock();
        state.remove_expired();
        state
    }

    /// The part of an answer that concerns the settings. `hash` and `entries` are those that this router has applied.
    pub(crate) fn answer_with_settings(
        &self,
        report: &ExtendedReport,
        hash: &str,
        entries: &[Entry],
    ) -> ExtendedDirective {
        let feed = &mut self.0.lock().settings;
        feed.update(hash, entries);
        feed.answer(report.settings_request, &report.report.settings_hash)
    }

    /// Stores a report. Returns the pending order for that connection manager, if any, and the version of the report's
    /// parts that this router has now.
    pub(crate) fn receive_report(&self, manager: &str, mut extended: ExtendedReport) -> (Option<Order>, String) {
        let mut state = self.0.lock();
        let now = now();
        let previous = state.reports.remove(manager).unwrap_or_default();
        let ReceivedReport { report, acme_errors, parts_version, pending_order: order, .. } = previous;
        extended.complete(ExtendedReport { report, acme_errors, parts_version, ..ExtendedReport::default() });
        let ExtendedReport { mut report, acme_errors, parts_version, .. } = extended;
        // The manager gets the order only in this answer, so its report cannot show the drain yet.
        report.is_draining |= order.is_some();
        let received = ReceivedReport {
            received_at: now,
            report,
            acme_errors,
            parts_version: parts_version.clone(),
            pending_order: None,
        };
        state.reports.insert(manager.to_owned(), received);
        state.remove_expired();
        let total = state.total_load();
        state.history.record(now, &total);
        (order, parts_version)
    }

    /// Queues an order for one manager, or for all, to be sent in the answer to its next report. Returns the number of
    /// managers.
    pub(crate) fn queue_order(&self, manager: Option<&str>, order: Order) -> usize {
        let mut state = self.current();
        let targets = state.reports.iter_mut().filter(|(name, _)| manager.is_none_or(|manager| manager == *name));
        let mut count = 0;
        for (_, received) in targets {
            received.report.is_draining = true;
            received.pending_order = Some(order);
            count += 1;
        }
        count
    }

    /// Queues the retries for every manager, to be sent in the answer to its next report.
    pub(crate) fn queue_acme_retries(&self, retries: &AcmeRetries) {
        let state = &mut *self.0.lock();
        for manager in state.reports.keys() {
            state.acme_retries_by_manager.entry(manager.clone()).or_default().extend(retries.clone());
        }
    }

    pub(crate) fn take_acme_retries(&self, manager: &str) -> AcmeRetries {
        self.0.lock().acme_retries_by_manager.remove(manager).unwrap_or_default()
    }

    pub(crate) fn acme_error(&self, manager: &str, name: &str) -> Option<Notice> {
        self.0.lock().reports.get(manager)?.acme_errors.get(name).cloned()
    }

    pub(crate) fn reports(&self) -> Vec<(String, Report)> {
        self.current().reports.iter().map(|(name, received)| (name.clone(), received.report.clone())).collect()
    }

    pub(crate) fn load_reports<'a>(&self, managers: impl Iterator<Item = &'a str>) -> Vec<serde_json::Value> {
        let state = self.current();
        managers.filter_map(|name| state.reports.get(name)).map(|it| it.report.load_report.clone()).collect()
    }

    /// Whether a connection manager reports an active ban of this network.
    pub(crate) fn is_ban_reported(&self, network: &str) -> bool {
        let state = self.current();
        let now = now();
        let mut bans = state.reports.values().flat_map(|received| &received.report.bans);
        bans.any(|(banned, until)| banned == network && *until > now)
    }

    pub(crate) fn total_load(&self) -> Load {
        self.current().total_load()
    }

    /// The recent outcomes of all connection managers' messages and logins.
    pub(crate) fn total_outcomes(&self) -> (Outcomes, Outcomes) {
        let state = self.current();
        let mut messages = Outcomes::default();
        let mut logins = Outcomes::default();
        for ReceivedReport { report, .. } in state.reports.values() {
            messages = messages.plus(report.messages);
            logins = logins.plus(report.logins);
        }
        (messages, logins)
    }

    pub(crate) fn lost_managers(&self) -> Vec<String> {
        self.current().lost.iter().map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn samples(&self, range: TimeRange) -> Vec<(u64, Load)> {
        self.0.lock().history.samples(range, now())
    }
}
