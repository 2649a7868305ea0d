//! The message of the day and the welcome message. Each account gets a text once, at its next initial presence.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Order, SessionAvailable};
use vesta_engine::module::{Module, Spec};
use vesta_engine::store::Change;
use vesta_xmpp::{Element, Envelope, Flags, MessageType, StanzaType, ns};

use crate::entity::hash_name;
use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0012_last_activity;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "messages", section: "announcements", rank: 1 }]);

/// The store key for the hash of the last message of the day that the account received. If it exists, the account has
/// been welcomed.
const LAST_MOTD_KEY: &str = "announced";

/// Key `announcements`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// The message of the day. Each user gets it once.
    pub motd: String,
    /// A message for users who come online for the first time.
    pub welcome: String,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, motd: String::new(), welcome: String::new() }
    }
}

/// The module that sends the message of the day and the welcome message.
pub struct Announcements(pub Config);

impl Module for Announcements {
    fn name(&self) -> &'static str {
        "announcements"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if !self.0.motd.is_empty() || !self.0.welcome.is_empty() {
            hooks.session_available(Order::Copies, self);
        }
    }
}

#[async_trait]
impl Hook<SessionAvailable> for Announcements {
    fn applies(&self, event: &SessionAvailable) -> bool {
        event.is_initial()
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut SessionAvailable) -> Flow {
        if let Err(error) = self.send_unseen_texts(context, event).await {
            tracing::warn!(%error, "cannot send the message of the day; will retry at the user's next login");
        }
        Flow::Continue
    }
}

impl Announcements {
    /// Sends the message of the day unless the account has received this text. A new account first gets the welcome
    /// message.
    async fn send_unseen_texts(&self, context: &mut Context<'_>, event: &SessionAvailable) -> Result<(), StoreError> {
        let last_hash = context.read_value(LAST_MOTD_KEY).await?;
        let current = hash_name(&self.0.motd);
        if last_hash.as_deref() == Some(current.as_bytes()) {
            return Ok(());
        }
        // An account with a last activity has been online before, so it gets no welcome.
        let is_new = last_hash.is_none() && context.read_value(xep0012_last_activity::STORAGE_KEY).await?.is_none();
        context.write(vec![Change::DataPut { key: LAST_MOTD_KEY.into(), value: current.into() }]).await?;
        let welcome = if is_new { self.0.welcome.as_str() } else { "" };
        for text in [welcome, self.0.motd.as_str()].into_iter().filter(|it| !it.is_empty()) {
            let mut message =
                Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Headline)) };
            message.append(&Element::new(ns::CLIENT, "body").with_text(text));
            context.deliver(event.session.key, message.with_from(context.account.jid.to_domain()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::{take_received_xml, world};

    #[test]
    fn each_announcement_is_sent_once() {
        let world = world("[announcements]\nmotd = 'News'\nwelcome = 'Hello'");
        let texts = || {
            let romeo = world.connect("romeo@example.com/pc");
            romeo.sends("<presence/>");
            let all = take_received_xml(&romeo).concat();
            romeo.disconnects();
            ["Hello", "News"].map(|text| all.matches(text).count())
        };
        assert_eq!([texts(), texts()], [[1, 1], [0, 0]]);
    }
}
