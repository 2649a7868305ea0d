//! Commands that list, add and lift bans of IP addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::command_registry::Role::{Operator, Viewer};
use crate::command_registry::{Call, Effect, Registry};
use crate::error::Result;
use crate::state::settings::BAN_KEY;
use crate::types::{Done, Page, Paging, Period, Time, now};

/// For this long, a lifted ban still overrides the connection managers' reports, which lag behind.
const REPORT_LAG_MS: u64 = 10_000;
const DEFAULT_BAN_MS: u64 = 3_600_000;

pub(crate) fn register(registry: &mut Registry) {
    registry.define("ban.list", "GET /bans", Viewer, "Banned addresses", list_bans);
    registry.define(
        "ban.add",
        "POST /bans",
        Operator,
        "Ban address. New connections are refused, and open ones stay.",
        ban_network,
    );
    registry.define("ban.lift", "DELETE /bans/{network}", Operator, "Lift", lift_ban).effect = Effect::Change;
}

#[derive(Serialize, JsonSchema)]
struct Ban {
    network: String,
    until: Time,
    /// `administrator`, or `automatic` after failed logins.
    source: &'static str,
}

/// Merges the managers' automatic bans with the stored ones, which take precedence.
async fn list_bans(call: Call, paging: Paging) -> Result<Page<Ban>> {
    let reported = call.nodes.reports().into_iter().flat_map(|(_, report)| report.bans);
    let mut bans: BTreeMap<_, _> = reported.map(|(network, until)| (network, (until, "automatic"))).collect();
    for entry in call.load_setting_entries().await?.into_iter().filter(|entry| entry.key == BAN_KEY) {
        let until = entry.value.parse().unwrap_or(0);
        let overrides_reports = until > now() || entry.changed_at + REPORT_LAG_MS > now();
        if overrides_reports {
            bans.insert(entry.scope, (until, "administrator"));
        }
    }
    let active = bans.into_iter().filter(|(_, (until, _))| *until > now());
    let rows = active.map(|(network, (until, source))| Ban { network, until: Time(until), source });
    Ok(paging.sort_and_page(rows, |it| it.network.clone()))
}

#[derive(Deserialize, JsonSchema)]
struct Network {
    /// An IPv4 address, or any address of an IPv6 /64 network.
    network: String,
}

impl Network {
    /// Stores a ban that ends at `until`, in milliseconds since the Unix epoch. Returns the banned network.
    async fn ban_until(&self, call: &Call, until: u64) -> Result<IpAddr> {
        let error =
            || invalid!("ip-address-invalid", "{text:?} is not an IP address", text = self.network).at("network");
        let network = vesta_common::client_address::network_of(self.network.trim().parse().map_err(|_| error())?);
        call.put_entry(&network.to_string(), BAN_KEY, Some(&until.to_string())).await?;
        Ok(network)
    }
}

#[derive(Deserialize, JsonSchema)]
struct NewBan {
    #[serde(flatten)]
    network: Network,
    /// How long the ban lasts, such as 12h. Default: one hour.
    duration: Option<Period>,
}

async fn ban_network(call: Call, NewBan { network, duration }: NewBan) -> Result<Done> {
    let until = now() + duration.map_or(DEFAULT_BAN_MS, |duration| duration.as_millis() as u64);
    let network = network.ban_until(&call, until).await?;
    done!("ban-added", "Banned {network} until {until}.", network, until = Time(until))
}

async fn lift_ban(call: Call, network: Network) -> Result<Done> {
    // A ban is lifted by storing one that ends now.
    let network = network.ban_until(&call, now()).await?;
    done!("ban-lifted", "{network} is not banned.", network)
}
