//! Commands that list and revoke an account's devices: the clients that have logged in with SASL2.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::NAMESPACE;
use vesta_xmpp::Element;

use crate::command_registry::Role::{UserManager, Viewer};
use crate::command_registry::{Call, Registry};
use crate::commands::common::{attribute_or_empty, require_account};
use crate::error::{Result, none_if_not_found};
use crate::types::{Account, Done, OneAccount, Page, Time};

pub(crate) fn register(registry: &mut Registry) {
    registry.define("user.clients", "GET /users/{account}/clients", Viewer, "Logged-in devices", list_devices);
    let text = "Revoke. The device's tokens and sessions end. It can log in again if it knows the password.";
    registry.define("user.revoke", "DELETE /users/{account}/clients/{id}", UserManager, text, revoke_device);
}

#[derive(Serialize, JsonSchema)]
struct Client {
    id: String,
    software: String,
    device: String,
    connected: bool,
    /// Whether it can log in without a password.
    has_token: bool,
    provider: String,
    first_seen: Time,
    last_seen: Time,
}

async fn list_devices(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Client>> {
    require_account(&call, &account).await?;
    let client = |it: &Element| {
        let [id, software, device, provider] =
            ["id", "software", "name", "provider"].map(|name| attribute_or_empty(it, name));
        let [connected, has_token] = ["connected", "token"].map(|name| it.attribute(name) == Some("true"));
        let [first_seen, last_seen] =
            ["first", "last"].map(|name| Time(attribute_or_empty(it, name).parse().unwrap_or(0)));
        Client { id, software, device, connected, has_token, provider, first_seen, last_seen }
    };
    Ok(call.exchange(&account, false, Element::new(NAMESPACE, "devices")).await?.children().map(client).collect())
}

#[derive(Deserialize, JsonSchema)]
struct OneClient {
    /// The account, as user@domain.
    account: Account,
    /// The device's id in that account's list.
    id: String,
}

async fn revoke_device(call: Call, OneClient { account, id }: OneClient) -> Result<Done> {
    let revoked =
        none_if_not_found(call.exchange(&account, true, Element::new(NAMESPACE, "revoke").with("id", &id)).await)?;
    revoked.ok_or_else(|| not_found!("?", "there is no device {id:?} of {account}", id, account))?;
    done!("?", "Revoked the device {id}.", id)
}
