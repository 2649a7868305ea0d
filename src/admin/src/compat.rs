//! The names that earlier releases have published.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use vesta_management::command::DeclaredCommand;
use vesta_management::{Result, Role};
use vesta_xmpp::{BareJid, Element};

use crate::command_registry::{Call, Caller, Command, Input, Registry};
use crate::state::Admin;
use crate::state::settings::{BAN_KEY, HOST_KEY, PLUGIN_LIST_KEYS, SECRET_KEYS};

/// The former name of [`HOST_KEY`].
#[deprecated(note = "renamed to `HOST_KEY`")]
pub const HOST: &str = HOST_KEY;

/// The former name of [`BAN_KEY`].
#[deprecated(note = "renamed to `BAN_KEY`")]
pub const BAN: &str = BAN_KEY;

/// The LDAP and OpenID Connect keys of [`SECRET_KEYS`]. The length is part of the released type.
#[deprecated(note = "use `SECRET_KEYS`, which is complete")]
pub const SECRETS: [&str; 2] = [SECRET_KEYS[0], SECRET_KEYS[1]];

/// The former name of [`PLUGIN_LIST_KEYS`].
#[deprecated(note = "renamed to `PLUGIN_LIST_KEYS`")]
pub const PLUGIN_LISTS: [&str; 3] = PLUGIN_LIST_KEYS;

impl Admin {
    /// The former name of `send_iq`.
    #[deprecated(note = "renamed to `send_iq`")]
    pub async fn ask(&self, to: &BareJid, is_set: bool, payload: Element) -> Result<Element> {
        self.send_iq(to, is_set, payload).await
    }

    /// Sends an IQ with all rights to an account, a service, or a service entity such as a room. An empty result is an
    /// empty element.
    pub async fn send_iq(&self, to: &BareJid, is_set: bool, payload: Element) -> Result<Element> {
        Ok(self.exchange(to, is_set, payload).await?)
    }

    /// Sends a message from a virtual host.
    pub async fn send_message(&self, host: &str, body: &str, to: &[String]) -> Result<()> {
        Ok(self.announce(host, body, to).await?)
    }

    /// [`Admin::run`] with the output in English, and a plain error.
    pub async fn call(self: &Arc<Self>, caller: &Caller, name: &str, input: Input) -> Result<Value> {
        Ok(vesta_notice::in_english(self.run(caller, name, input).await?))
    }
}

impl Registry {
    /// Registers a command, as [`Declarations::define`](vesta_management::Declarations::define) does.
    pub fn add<I, O, F>(
        &mut self,
        name: &'static str,
        route: &'static str,
        role: Role,
        text: &'static str,
        function: fn(Call, I) -> F,
    ) -> &mut Command
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema,
        F: Future<Output = Result<O>> + Send + 'static,
    {
        self.insert(DeclaredCommand::define(name, route, role, text, function), |call| call)
    }
}

/// The command with this name.
pub fn command(name: &str) -> Result<&'static Command> {
    Ok(crate::commands::all::command(name)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::configuration::IdentitySettings;

    #[test]
    #[allow(deprecated)]
    fn released_items_keep_their_types() {
        let _ = IdentitySettings { ldap: Default::default(), oidc: Default::default() };
        assert_eq!(SECRETS, ["authentication.ldap.bind_password", "authentication.oidc.client_secret"]);
    }
}
