//! A domain's lists of blocked and allowed addresses. They apply to messages, subscription requests, and its rooms and
//! other services.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{
    AddressPolicy, Context, Flow, Hook, Hooks, InboundMessage, InboundSubscription, Order, OutboundMessage,
};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Jid, StanzaError};

use crate::entity::mediated_sender;
use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "access-lists", rank: 1 }])
        .with_granting_keys(&["allowed"]);

/// Key `access_lists`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Addresses and domains with which this domain's users cannot exchange messages. A domain includes its subdomains.
    pub blocked: Vec<String>,
    /// If not empty, the only addresses and domains outside this domain with which they can.
    pub allowed: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, blocked: Vec::new(), allowed: Vec::new() }
    }
}

/// The module that applies a domain's lists of blocked and allowed addresses.
pub struct AccessLists(pub Config);

impl Module for AccessLists {
    fn name(&self) -> &'static str {
        "access_lists"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if !self.0.blocked.is_empty() || !self.0.allowed.is_empty() {
            hooks.add_address_policy(self.clone());
            hooks.outbound_message(Order::Filters, self.clone());
            hooks.inbound_message(Order::Filters, self.clone());
            hooks.unsolicited_groupchat(Order::Filters, self.clone());
            hooks.inbound_subscription(Order::Filters, self);
        }
    }
}

/// Whether a list's entry is the address itself, its domain, or a parent of its domain.
fn entry_matches(entry: &str, jid: &Jid) -> bool {
    let entry = entry.to_lowercase();
    entry == jid.bare_str()
        || jid.domain().strip_suffix(&entry).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

impl AddressPolicy for AccessLists {
    fn admits(&self, host: &str, jid: &Jid) -> bool {
        let Config { blocked, allowed, .. } = &self.0;
        let listed = |list: &[String]| list.iter().any(|entry| entry_matches(entry, jid));
        if listed(blocked) {
            return false;
        }
        // The allow list restricts only addresses outside the host's own domain and its subdomains.
        allowed.is_empty() || listed(allowed) || entry_matches(host, jid)
    }
}

impl AccessLists {
    /// Refuses a stanza if the lists exclude its sender, its recipient, or the user on whose behalf a room relays it.
    fn check_stanza(&self, context: &Context<'_>, stanza: &Envelope) -> Flow {
        if mediated_sender(stanza).is_some_and(|it| !self.admits(&context.host.domain, &it)) {
            // The stanza is dropped silently, because the room would take an error as a sign that the recipient has
            // left.
            return Flow::Handled;
        }
        if stanza.from.iter().chain(&stanza.to).all(|it| self.admits(&context.host.domain, it)) {
            Flow::Continue
        } else {
            Flow::Reject(StanzaError::new(Condition::PolicyViolation).with_text("The server blocks this address."))
        }
    }
}

#[async_trait]
impl Hook<OutboundMessage> for AccessLists {
    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        self.check_stanza(context, &event.stanza)
    }
}

#[async_trait]
impl Hook<InboundMessage> for AccessLists {
    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        self.check_stanza(context, &event.stanza)
    }
}

#[async_trait]
impl Hook<InboundSubscription> for AccessLists {
    async fn on(&self, context: &mut Context<'_>, event: &mut InboundSubscription) -> Flow {
        self.check_stanza(context, &event.stanza)
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::{assert_receives, online_users, send_chat, world};

    #[test]
    fn listed_addresses_are_blocked_in_both_directions() {
        let world = world("[access_lists]\nblocked = ['Tybalt@example.com']\nallowed = ['verona.example']");
        let [romeo, juliet, tybalt] = online_users(&world, ["romeo", "juliet", "tybalt"]);
        world.add_remote_domain("mantua.example");
        world.forget_received();
        for (sender, to) in
            [(&romeo, "tybalt@example.com"), (&tybalt, "romeo@example.com"), (&romeo, "a@mantua.example")]
        {
            send_chat(sender, to);
            assert_receives(sender, &["policy-violation"]);
        }
        send_chat(&romeo, "juliet@example.com");
        assert_receives(&juliet, &["words"]);
    }
}
