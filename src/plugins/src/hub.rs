//! The state that all engines of a process share, and the queues to the tasks that do the I/O.

use std::collections::{BTreeMap, HashMap, HashSet};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tokio::sync::{broadcast, mpsc};
use vesta_engine::extension::{EventData, EventKind};
use vesta_xmpp::Envelope;

use crate::metrics;

/// The most events that wait for one receiver, and the most stanzas that wait to be routed (P7).
const QUEUED_MAX: usize = 8_192;

/// An event on its way out.
#[derive(Clone, Debug)]
pub struct Event {
    /// Its kind.
    pub kind: EventKind,
    /// Milliseconds since 1970.
    pub time: u64,
    /// Its fields.
    pub data: EventData,
}

/// What one router has seen of a plug-in.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PluginStatus {
    /// The number of calls.
    pub calls: u64,
    /// How many of them failed.
    pub failures: u64,
    /// Why the last call or the stream failed, unless something has succeeded since.
    pub error: Option<String>,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Hub {
    events: broadcast::Sender<Event>,
    stanzas: mpsc::Sender<Envelope>,
    outbox: Mutex<Option<mpsc::Receiver<Envelope>>>,
    groups: RwLock<HashMap<String, HashSet<String>>>,
    statuses: Mutex<BTreeMap<String, PluginStatus>>,
}

impl Default for Hub {
    fn default() -> Self {
        let ((stanzas, outbox), (groups, statuses)) = (mpsc::channel(QUEUED_MAX), Default::default());
        Self { events: broadcast::Sender::new(QUEUED_MAX), stanzas, outbox: Mutex::new(Some(outbox)), groups, statuses }
    }
}

/// One receiver's view of the events.
pub struct Events(broadcast::Receiver<Event>);

impl Events {
    /// The next event. A receiver that falls too far behind loses the oldest ones.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            match self.0.recv().await {
                Err(broadcast::error::RecvError::Lagged(count)) => metrics::dropped("event", count),
                received => return received.ok(),
            }
        }
    }

    /// Whether more events wait.
    pub fn has_more(&self) -> bool {
        !self.0.is_empty()
    }
}

impl Hub {
    /// The events from now on.
    pub fn events(&self) -> Events {
        Events(self.events.subscribe())
    }

    #[allow(clippy::disallowed_methods, reason = "an event's time decides nothing")]
    pub(crate) fn publish(&self, kind: EventKind, data: EventData) {
        let time =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |it| it.as_millis() as u64);
        if self.events.send(Event { kind, time, data }).is_err() {
            metrics::dropped("event", 1);
        }
    }

    /// The stanzas that rules and plug-ins send. Only the first call gets them.
    pub fn take_outbox(&self) -> Option<mpsc::Receiver<Envelope>> {
        self.outbox.lock().take()
    }

    pub(crate) fn send(&self, stanza: Envelope) {
        if self.stanzas.try_send(stanza).is_err() {
            metrics::dropped("stanza", 1);
        }
    }

    pub(crate) async fn send_or_wait(&self, stanza: Envelope) -> Result<(), String> {
        self.stanzas.send(stanza).await.map_err(|_| "the router is stopping".into())
    }

    /// Replaces the members of the groups that rules name.
    pub fn set_groups(&self, groups: HashMap<String, HashSet<String>>) {
        *self.groups.write() = groups;
    }

    pub(crate) fn is_member(&self, group: &str, account: &str) -> bool {
        self.groups.read().get(group).is_some_and(|members| members.contains(account))
    }

    /// What this router has seen of each plug-in.
    pub fn statuses(&self) -> BTreeMap<String, PluginStatus> {
        self.statuses.lock().clone()
    }

    /// Records the outcome of a call, or of a stream. A change between working and failing is logged.
    pub(crate) fn note(&self, plugin: &str, is_call: bool, error: Option<&String>) {
        let mut statuses = self.statuses.lock();
        let status = statuses.entry(plugin.to_owned()).or_default();
        status.calls += u64::from(is_call);
        status.failures += u64::from(is_call && error.is_some());
        match (std::mem::replace(&mut status.error, error.cloned()), error) {
            (None, Some(error)) => {
                tracing::warn!(plugin, error, "a plug-in is failing; check its process, or disable it")
            }
            (Some(_), None) => tracing::info!(plugin, "a plug-in works again"),
            _ => {}
        }
    }
}
