//! Commands that list and revoke an account's devices: the clients that have logged in with SASL2.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::NAMESPACE;
use vesta_xmpp::Element;

use super::{OneAccount, attribute, users};
use crate::access::Role::{UserManager, Viewer};
use crate::error::{Result, missing, optional};
use crate::registry::{Call, Registry};
use crate::types::{Account, Done, Page, Time, done};

pub(super) fn register(registry: &mut Registry) {
    registry.add("user.clients", "GET /users/{account}/clients", Viewer, "Logged-in devices", list);
    let text = "Revoke. The device's tokens and sessions end. It can log in again if it knows the password.";
    registry.add("user.revoke", "DELETE /users/{account}/clients/{id}", UserManager, text, revoke);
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

async fn list(call: Call, OneAccount { account }: OneAccount) -> Result<Page<Client>> {
    users::require_account(&call, &account).await?;
    let client = |it: &Element| {
        let [id, software, device, provider] = ["id", "software", "name", "provider"].map(|name| attribute(it, name));
        let [connected, has_token] = ["connected", "token"].map(|name| it.attribute(name) == Some("true"));
        let [first_seen, last_seen] = ["first", "last"].map(|name| Time(attribute(it, name).parse().unwrap_or(0)));
        Client { id, software, device, connected, has_token, provider, first_seen, last_seen }
    };
    Ok(call.send_iq(&account, false, Element::new(NAMESPACE, "devices")).await?.children().map(client).collect())
}

#[derive(Deserialize, JsonSchema)]
struct OneClient {
    /// The account, as user@domain.
    account: Account,
    /// The device's id in that account's list.
    id: String,
}

async fn revoke(call: Call, OneClient { account, id }: OneClient) -> Result<Done> {
    let revoked = optional(call.send_iq(&account, true, Element::new(NAMESPACE, "revoke").with("id", &id)).await)?;
    revoked.ok_or_else(|| missing(format!("device {id:?} of {account}")))?;
    done(format!("Revoked the device {id}."))
}
