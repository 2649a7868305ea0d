//! Lets a module show more in an account's nodes than they store.

use async_trait::async_trait;
use vesta_engine::hooks::{Context, IqRequest};
use vesta_xmpp::{Element, Jid};

use super::Pep;
use crate::refusal::Refusal;
use crate::xep0060_pubsub::Notification;

/// Takes over the requests to some of an account's nodes.
#[async_trait]
pub(crate) trait NodeOverlay: Send + Sync {
    /// Whether the overlay takes over the requests to this node.
    fn covers(&self, node: &str) -> bool;

    /// Whether the overlay also gets other users' requests, and not only the account's own.
    fn serves_other_readers(&self) -> bool {
        false
    }

    /// Answers a request whose payload is `pubsub`, and appends the notifications to send after the answer.
    async fn process_request(
        &self,
        pep: &Pep,
        context: &mut Context<'_>,
        request: &IqRequest<'_>,
        pubsub: &Element,
        notifications: &mut Vec<Notification>,
    ) -> Result<Option<Element>, Refusal>;

    /// Sends a node's last item to one of the account's sessions. Returns `false` if it has nothing to add, and has
    /// sent nothing.
    async fn send_last_item(&self, _: &Pep, _: &mut Context<'_>, _node: &str, _to: &Jid) -> Result<bool, Refusal> {
        Ok(false)
    }
}
