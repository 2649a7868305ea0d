//! XEP-0490: Message Displayed Synchronization (version 1.0.1), with server assist: a `<displayed/>` in an outgoing
//! message is taken out and published to the sender's PEP node.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Order, OutboundMessage};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::rename::Rename;
use vesta_xmpp::Flags;

use crate::entity::take_child;
use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0163_pep::{Conversions, Pep, Publication};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "messages", section: "devices", rank: 2 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 490,
    title: "Message Displayed Synchronization",
    version: "1.0.1",
    status: Status::Complete,
    since: "0.1.1",
    note: "with server assist, which is announced only with `announce_server_assist`",
};

pub(crate) const NODE: &str = "urn:xmpp:mds:displayed:0";

/// Key `displayed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. While it is disabled, its requests get `service-unavailable`.
    pub enabled: bool,
    /// Tells clients that they can send their read state inside a chat marker (server assist). Vesta accepts that
    /// either way. Gajim 2.1 crashes when its user reads a message if this is on.
    pub announce_server_assist: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, announce_server_assist: false }
    }
}

/// The module that synchronizes displayed markers between an account's clients.
pub struct DisplayedSync {
    pub(crate) pep: Arc<Pep>,
    pub(crate) config: Config,
}

/// Gives PEP the node's default options: only its owner reads it, and it keeps as many items as PEP allows.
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
        if self.config.announce_server_assist {
            hooks.account.feature("urn:xmpp:mds:server-assist:0");
        }
        hooks.account_renamed(Order::Changes, self.clone());
        hooks.outbound_message(Order::Changes, self);
    }
}

/// Moves the read marker for a renamed contact, so that the conversation stays read under its new address.
#[async_trait]
impl Hook<Rename> for DisplayedSync {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        self.pep.follow_rename(context, NODE, rename).await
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
            let nodes = self.pep.open_transaction(context).await?;
            self.pep.publish(context, nodes, vec![publication]).await
        };
        outcome.await.map_or_else(|refusal| Flow::Reject(refusal.into()), |()| Flow::Continue)
    }
}
