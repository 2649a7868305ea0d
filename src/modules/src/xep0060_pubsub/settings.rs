//! The configuration of the pubsub service.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::account::Account;

/// Key `pubsub`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the service. Personal nodes are `modules.pep`.
    pub enabled: bool,
    /// The service's subdomain. For example, `pubsub` on the host `example.org` gives `pubsub.example.org`.
    pub subdomain: String,
    /// Who may create nodes.
    pub creation: Creation,
    /// Accounts that own every node.
    pub administrators: Vec<Account>,
    /// Most nodes in the service.
    pub nodes_max: u64,
    /// Most nodes of the service that one account may be subscribed to or affiliated with.
    pub subscriptions_per_account: u64,
    /// Quotas. A request beyond one is refused.
    pub limits: Limits,
}

impl Default for Config {
    fn default() -> Self {
        let subdomain = "pubsub".into();
        let creation = Creation::Local;
        let administrators = Vec::new();
        Self {
            enabled: true,
            subdomain,
            creation,
            administrators,
            nodes_max: 10_000,
            subscriptions_per_account: 1_000,
            limits: Limits::default(),
        }
    }
}

/// Who may create nodes, besides administrators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Creation {
    /// Everyone.
    Anyone,
    /// The accounts of the service's host.
    Local,
    /// Only administrators.
    Nobody,
}

/// Quotas for nodes, items and subscribers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Most nodes that one account may create. In PEP, it may have as many again for encryption keys, its profile and
    /// its bookmarks.
    pub nodes_per_account: u64,
    /// Most items per node, which is also what `max_items = max` means.
    pub items_max: u64,
    /// Largest payload of an item, in bytes.
    pub item_bytes_max: u64,
    /// Most bytes of items, with their ids and their nodes' names and options: per node in the service, per account in
    /// PEP. Subscriptions and affiliations have a separate quota of the same size. In PEP, the profile and bookmarks
    /// may use a sixteenth more, and encryption keys an eighth.
    pub bytes_max: u64,
    /// Most subscribers and affiliates: per node in the service, per account in PEP.
    pub subscribers_max: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            nodes_per_account: 256,
            items_max: 10_000,
            item_bytes_max: 256 * 1024,
            bytes_max: 32 * 1024 * 1024,
            subscribers_max: 10_000,
        }
    }
}
