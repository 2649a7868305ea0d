//! Passes a local user's initial presence to the service, whose nodes then send their last items (§6.1.7).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::{Context, Flow, Hook, SessionAvailable};
use vesta_xmpp::BareJid;

use super::node::NODES_KEY;
use super::service::forward_presence;

/// How long a service that has no nodes is assumed to stay so.
const NODE_CHECK_INTERVAL_MS: u64 = 100;

/// A time in the past, which makes the next login query the database.
const NOT_KNOWN_EMPTY: u64 = 0;

/// Remembers briefly that the service has no nodes, which saves each login a database query.
#[derive(Debug, Default)]
pub(super) struct NodeCheck {
    /// The time in milliseconds until which the service is assumed to have no nodes, or `NOT_KNOWN_EMPTY`.
    empty_until: AtomicU64,
}

impl NodeCheck {
    /// Forgets that the service had no nodes.
    pub(super) fn reset(&self) {
        self.empty_until.store(NOT_KNOWN_EMPTY, Ordering::Relaxed);
    }

    async fn has_nodes(&self, context: &Context<'_>, service: &BareJid) -> Result<bool, StoreError> {
        let now = context.now().0;
        let empty_until = self.empty_until.load(Ordering::Relaxed);
        // A time more than one interval ahead was stored before the clock was set back, and is ignored.
        let is_known_empty = now < empty_until && empty_until <= now + NODE_CHECK_INTERVAL_MS;
        if is_known_empty {
            return Ok(false);
        }
        let has_nodes = context.store().catalog_size(service.domain(), NODES_KEY).await? > 0;
        let empty_until = if has_nodes { NOT_KNOWN_EMPTY } else { now + NODE_CHECK_INTERVAL_MS };
        self.empty_until.store(empty_until, Ordering::Relaxed);
        Ok(has_nodes)
    }
}

/// The hook that reports each login to the pubsub service at `service`.
pub(super) struct Logins {
    pub(super) service: BareJid,
    pub(super) node_check: Arc<NodeCheck>,
}

impl Logins {
    /// Forwards the presence, unless the database is unavailable or the service has no nodes.
    async fn announce(&self, context: &Context<'_>, event: &SessionAvailable) -> Result<(), StoreError> {
        if !context.store().is_away() && self.node_check.has_nodes(context, &self.service).await? {
            forward_presence(context, &self.service, &event.session.jid).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Hook<SessionAvailable> for Logins {
    fn applies(&self, event: &SessionAvailable) -> bool {
        event.is_initial()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        if let Err(error) = self.announce(context, event).await {
            tracing::warn!(account = %context.account.jid, %error, "cannot request the last items of subscribed nodes; check the database");
        }
        Flow::Continue
    }
}
