//! The operator's settings for rooms: the table `[modules.muc]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::account::Account;

pub(super) const MODULE_NAME: &str = "muc";

/// Key `muc`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the room service.
    pub enabled: bool,
    /// The room service runs at this subdomain of each virtual host, as in `coven@rooms.example.com`. Clients find it
    /// by service discovery, so it needs a DNS record and a certificate only for federation.
    pub subdomain: String,
    /// Subdomains of further room services with the same settings, such as `["conference"]`. `vesta import` adds those
    /// of the rooms that it imports.
    pub additional_services: Vec<String>,
    /// Subdomains of the room services that the host's service discovery omits.
    pub hidden_services: Vec<String>,
    /// Who may create rooms: `anyone`, `local` (users of the virtual host) or `nobody`.
    pub creation: Creation,
    /// Accounts that may create rooms whatever `creation` says.
    pub creators: Vec<Account>,
    /// Groups of the virtual host whose members may create rooms whatever `creation` says.
    pub creator_groups: Vec<String>,
    /// Accounts with owner rights in every room, such as `["nurse@example.com"]`. They see hidden rooms, and can create
    /// and destroy rooms with ad-hoc commands (XEP-0050) whatever `creation` says.
    pub administrators: Vec<Account>,
    /// Limits in rooms. Requests beyond a limit are refused. 0 disables a limit, except `occupant_list_max`.
    pub limits: Limits,
}

/// Rate and size limits for rooms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Most existing rooms that one account has created.
    pub rooms_per_account: u32,
    /// Group and private messages per account, room and minute. A message counts once more for each 4 KiB.
    pub messages_per_minute: u32,
    /// Joins, nickname changes and presence changes per account, room and minute.
    pub presences_per_minute: u32,
    /// Invitations, voice requests and registrations per account, room and minute.
    pub requests_per_minute: u32,
    /// Most occupants that a joining user is told about, at most 8000. In a larger room, a new occupant is announced
    /// only on speaking or moderating.
    pub occupant_list_max: u32,
    /// Messages per room and minute, from all occupants together.
    pub room_messages_per_minute: u32,
    /// Joins, nickname changes and presence changes per room and minute, from all occupants together.
    pub room_presences_per_minute: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            rooms_per_account: 200,
            messages_per_minute: 600,
            presences_per_minute: 120,
            requests_per_minute: 30,
            room_messages_per_minute: 30_000,
            room_presences_per_minute: 60_000,
            occupant_list_max: 1_000,
        }
    }
}

/// Who may create rooms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Creation {
    /// Whoever can reach the service.
    Anyone,
    /// Users of the virtual host.
    Local,
    /// Only administrators and the listed creators.
    Nobody,
}

impl Config {
    /// The subdomains of all room services, each once, beginning with the main one.
    pub fn subdomains(&self) -> Vec<String> {
        let mut all = vec![self.subdomain.clone()];
        for subdomain in &self.additional_services {
            if !all.iter().any(|known| known.eq_ignore_ascii_case(subdomain)) {
                all.push(subdomain.clone());
            }
        }
        all
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            subdomain: "rooms".into(),
            additional_services: Vec::new(),
            hidden_services: Vec::new(),
            creation: Creation::Local,
            creators: Vec::new(),
            creator_groups: Vec::new(),
            administrators: Vec::new(),
            limits: Limits::default(),
        }
    }
}
