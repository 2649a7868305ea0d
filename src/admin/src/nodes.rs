//! Stores the status reports that each connection manager sends to every router, and defines the routers' responses.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::settings::Entry;
use crate::types::{Time, now};

/// How often a connection manager reports.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// A connection manager's status report expires after this time.
const REPORT_LIFETIME_MS: u64 = 7_000;
/// The maximum number of load samples that are kept: five minutes at one per report interval.
const LOAD_SAMPLES_MAX: usize = 150;

/// A warning or error from a node's log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// When it was logged.
    pub time: Time,
    /// `warn` or `error`.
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
    /// The 99th percentile of delivery latency, in milliseconds. For the cluster, that of the slowest connection manager.
    pub latency_ms: f64,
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
    /// Each certificate's name and expiry, in seconds since 1970.
    pub certificates: Vec<(String, i64)>,
    /// Banned addresses, with the ban's end in milliseconds since 1970.
    pub bans: Vec<(String, u64)>,
    /// The most recent warnings. Empty if the connection manager shares a process with the router.
    pub warnings: Vec<Warning>,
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
}

#[derive(Default)]
pub(crate) struct Nodes(Mutex<State>);

#[derive(Default)]
struct State {
    reports: BTreeMap<String, (u64, Report, Option<Order>)>,
    samples: VecDeque<(u64, Load)>,
}

impl State {
    fn remove_expired(&mut self) {
        self.reports.retain(|_, (at, ..)| *at + REPORT_LIFETIME_MS > now());
    }

    fn total_load(&self) -> Load {
        self.reports.values().map(|(_, report, _)| &report.load).fold(Load::default(), |total, load| Load {
            sessions: total.sessions + load.sessions,
            messages_per_second: total.messages_per_second + load.messages_per_second,
            logins_per_second: total.logins_per_second + load.logins_per_second,
            errors_per_second: total.errors_per_second + load.errors_per_second,
            latency_ms: total.latency_ms.max(load.latency_ms),
        })
    }
}

impl Nodes {
    /// Stores a report, and returns the pending order for that connection manager, if any.
    pub(crate) fn receive_report(&self, manager: &str, report: Report) -> Option<Order> {
        let (mut state, now) = (self.0.lock(), now());
        let order = state.reports.insert(manager.to_owned(), (now, report, None)).and_then(|(.., order)| order);
        if state.samples.back().is_none_or(|(at, _)| at + REPORT_INTERVAL.as_millis() as u64 * 9 / 10 <= now) {
            state.remove_expired();
            let total = state.total_load();
            if state.samples.len() == LOAD_SAMPLES_MAX {
                state.samples.pop_front();
            }
            state.samples.push_back((now, total));
        }
        order
    }

    /// Queues an order for one manager, or for all, to be sent in the answer to its next report. Returns the number of managers.
    pub(crate) fn queue_order(&self, manager: Option<&str>, order: Order) -> usize {
        let mut state = self.0.lock();
        state.remove_expired();
        let targets = state.reports.iter_mut().filter(|(name, _)| manager.is_none_or(|manager| manager == *name));
        targets.fold(0, |count, (_, (.., pending))| {
            *pending = Some(order);
            count + 1
        })
    }

    pub(crate) fn reports(&self) -> Vec<(String, Report)> {
        let mut state = self.0.lock();
        state.remove_expired();
        state.reports.iter().map(|(name, (_, report, _))| (name.clone(), report.clone())).collect()
    }

    /// Whether a connection manager reports an active ban of this network.
    pub(crate) fn is_ban_reported(&self, network: &str) -> bool {
        let (mut state, now) = (self.0.lock(), now());
        state.remove_expired();
        let mut bans = state.reports.values().flat_map(|(_, report, _)| &report.bans);
        bans.any(|(banned, until)| banned == network && *until > now)
    }

    pub(crate) fn total_load(&self) -> Load {
        let mut state = self.0.lock();
        state.remove_expired();
        state.total_load()
    }

    pub(crate) fn samples(&self) -> Vec<(u64, Load)> {
        self.0.lock().samples.iter().cloned().collect()
    }
}
