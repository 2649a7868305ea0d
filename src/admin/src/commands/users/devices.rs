//! Commands that list and revoke an account's devices: the clients that have logged in with SASL2.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::{DeviceSummary, ListDevices, RevokeDevice};

use crate::command_registry::Role::{UserManager, Viewer};
use crate::command_registry::{Call, Registry};
use crate::commands::common::require_account;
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
    let client =
        |DeviceSummary { id, software, name: device, provider, first_seen, last_seen, connected, has_token }| {
            let first_seen = Time(first_seen.0);
            let last_seen = Time(last_seen.0);
            Client { id, software, device, connected, has_token, provider, first_seen, last_seen }
        };
    Ok(call.request(&account, ListDevices {}).await?.devices.into_iter().map(client).collect())
}

#[derive(Deserialize, JsonSchema)]
struct OneClient {
    /// The account, as user@domain.
    account: Account,
    /// The device's id in that account's list.
    id: String,
}

async fn revoke_device(call: Call, OneClient { account, id }: OneClient) -> Result<Done> {
    let revoked = none_if_not_found(call.request(&account, RevokeDevice { id: id.clone() }).await)?;
    revoked.ok_or_else(|| not_found!("device-not-found", "there is no device {id:?} of {account}", id, account))?;
    done!("device-revoked", "Revoked the device {id}.", id)
}
