//! Observes a router's traffic for the administration layer: usage counts, the stanzas of traced accounts, and
//! undelivered messages.

mod tap;
mod undelivered;
mod usage;

use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwapOption;
use async_trait::async_trait;
use bytes::Bytes;
use vesta_wire::ShardId;
use vesta_wire::administration::AdministrationError;
use vesta_xmpp::{BareJid, Envelope, FullJid};

pub use self::tap::{StanzaTracer, TracedStanza};
pub use self::undelivered::{RECORDS_PER_SENDER_MAX, UndeliveredMessage, UndeliveredMessages};
pub use self::usage::{UsageCounters, UsageCounts};

/// Answers other nodes' administrative requests, whose payloads are opaque to the router.
#[async_trait]
pub trait InspectionHandler: Send + Sync {
    /// Answers another router's request.
    async fn handle_peer_call(&self, request: Bytes) -> Result<Bytes, AdministrationError>;

    /// Answers a connection manager's periodic report. It runs on the link's task, so it must be fast.
    fn handle_manager_report(&self, manager: &str, report: &[u8]) -> Bytes;

    /// Answers a request for the [account pages](vesta_wire::pages). `None` makes the connection manager ask another
    /// router.
    async fn handle_page_request(self: Arc<Self>, _request: Bytes) -> Option<Bytes> {
        None
    }
}

/// A router's usage counts and the stanzas of its traced accounts.
#[derive(Default)]
pub struct Inspection {
    /// Counts for the statistics.
    pub usage: UsageCounters,
    /// The stanzas of traced accounts.
    pub stanza_tracer: StanzaTracer,
    /// The newest messages that were bounced or dropped.
    pub undelivered: UndeliveredMessages,
    handler: OnceLock<Weak<dyn InspectionHandler>>,
    probe_account: ArcSwapOption<BareJid>,
}

impl Inspection {
    /// Sets the handler of administrative requests. Later calls have no effect.
    pub fn set_handler(&self, handler: Weak<dyn InspectionHandler>) {
        self.handler.get_or_init(|| handler);
    }

    pub(crate) fn handler(&self) -> Option<Arc<dyn InspectionHandler>> {
        self.handler.get()?.upgrade()
    }

    /// Names the account of `vesta probe`. Its logins and messages do not count as usage, and its logins emit no
    /// events.
    pub fn set_probe_account(&self, account: BareJid) {
        self.probe_account.store(Some(Arc::new(account)));
    }

    /// Whether a session is the probe's.
    pub fn is_probe(&self, session: &FullJid) -> bool {
        self.probe_account.load().as_ref().is_some_and(|account| account.as_str() == session.bare_str())
    }

    pub(crate) fn record_client_stanza(&self, shard: ShardId, session: &FullJid, stanza: &Envelope) {
        if !self.is_probe(session) {
            self.usage.count_message(shard, session, stanza);
        }
        if self.stanza_tracer.is_active() {
            let is_from_client = true;
            self.stanza_tracer.record(session, is_from_client, stanza);
        }
    }
}
