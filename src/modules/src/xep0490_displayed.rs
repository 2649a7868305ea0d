//! XEP-0490: Message Displayed Synchronization (version 1.0.1), with server assist: a `<displayed/>` in an outgoing message is taken
//! out and published to the sender's PEP node.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Order, OutboundMessage};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::Flags;

use crate::entity::take_child;
use crate::manifest::Manifest;
use crate::xep0163_pep::{Conversions, Pep, Publication};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[("", "messages", "devices", 2)]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 490,
    title: "Message Displayed Synchronization",
    version: "1.0.1",
    status: Status::Complete,
    since: "0.1.1",
    note: "with server assist",
};

pub(crate) const NODE: &str = "urn:xmpp:mds:displayed:0";

/// The module that synchronizes displayed markers between an account's clients.
pub struct DisplayedSync(pub(crate) Arc<Pep>);

pub(crate) fn add_conversions(conversions: &mut Conversions) {
    conversions
        .presets
        .push((NODE, &[("access_model", "whitelist"), ("max_items", "max"), ("send_last_published_item", "never")]));
}

impl Module for DisplayedSync {
    fn name(&self) -> &'static str {
        "displayed"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature("urn:xmpp:mds:server-assist:0");
        hooks.outbound_message(Order::Changes, self);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for DisplayedSync {
    fn applies(&self, OutboundMessage { stanza, .. }: &OutboundMessage) -> bool {
        stanza.flags.has(Flags::OTHER)
            && !stanza.kind.is_error()
            && memchr::memmem::find(&stanza.content, NODE.as_bytes()).is_some()
    }

    async fn on(&self, context: &mut Context<'_>, OutboundMessage { stanza, .. }: &mut OutboundMessage) -> Flow {
        let payload = take_child(Arc::make_mut(stanza), NODE, "displayed");
        let (Some(payload), Some(to)) = (payload, &stanza.to) else { return Flow::Continue };
        let publication = Publication { node: NODE, options: &[], id: to.to_string(), payload };
        let outcome = async {
            let nodes = self.0.open_transaction(context).await?;
            self.0.publish(context, nodes, vec![publication]).await
        };
        outcome.await.map_or_else(|refusal| Flow::Reject(refusal.into()), |()| Flow::Continue)
    }
}
