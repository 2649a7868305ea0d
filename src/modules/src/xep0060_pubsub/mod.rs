//! XEP-0060: Publish-Subscribe (version 1.30.0), for a service and for [PEP](crate::xep0163_pep).
//!
//! Nodes belong to an account (PEP) or to the pubsub service. Each node of the service has its own internal JID, made
//! from the hash of its name, so the nodes are distributed over the shards. A request is one `Transaction`: its changes
//! are durable before it is answered, and its notifications are delivered as state updates.
//!
//! - `settings`, `errors`: the configuration; the error conditions
//! - `options`, `access`, `node`: a node's configuration; access control; a node's members and stored form
//! - `transaction`: loads nodes, dispatches a request, and commits
//! - `lifecycle`: creates, configures and deletes nodes (§8.1 to §8.4)
//! - `items`: retrieves, publishes and retracts items (§6.5, §7)
//! - `publishers`: which account has published a stored item
//! - `subscriptions`: a subscriber's requests (§5.6 to §6.4)
//! - `members`: an owner's requests about subscriptions and affiliations (§8.6 to §8.9)
//! - `quota`: the limits on stored bytes and on the number of personal nodes
//! - `notifications`, `discovery`: event notifications and their recipients; disco for nodes
//! - `last_items`: sends and caches the nodes' newest items
//! - `logins`: tells the service of a local user's login, so that nodes send their newest items
//! - `owner_view`: items that only a personal node's account sees
//! - `service`, `directory`: the service's domain; the catalog of its nodes
//! - `commands`, `configuration`, `requests`: the administrators' commands; their typed fields; their requests to nodes
//! - `stored`, `personal_data`: whole nodes, for imports and exports; an account's data in other owners' nodes
//!
//! There are no collection nodes, and a JID has at most one subscription per node.

mod access;
pub(crate) mod commands;
mod configuration;
mod directory;
mod discovery;
mod errors;
mod items;
mod last_items;
mod lifecycle;
mod logins;
mod members;
mod node;
mod notifications;
mod options;
mod owner_view;
pub(crate) mod personal_data;
pub(crate) mod publishers;
mod quota;
pub(crate) mod requests;
mod service;
mod settings;
pub(crate) mod stored;
mod subscriptions;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;

use vesta_engine::hooks::{DiscoItem, Hooks, Order, Privilege};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::{BareJid, Jid};

use crate::entity;
use crate::manifest::{ConsolePage, Manifest, SettingsPlace};

pub(crate) use directory::needs_approval;
pub(crate) use discovery::FEATURES;
pub(crate) use errors::presence_subscription_required;
pub use items::Item;
pub(crate) use members::authorization_form;
pub(crate) use node::item_collection;
pub(crate) use notifications::Notification;
pub(crate) use options::Preset;
pub(crate) use owner_view::answer_from_items;
pub use settings::{Config, Creation, Limits};
pub(crate) use transaction::{ServiceProfile, Transaction, action_element, pubsub_payload};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "pubsub", section: "pubsub", rank: 1 }])
        .with_events(&["last_item_hit", "last_item_miss", "notified", "published"])
        .with_declarations(commands::declare_commands)
        .with_granting_keys(&["administrators"])
        .with_pages(&[ConsolePage {
            name: "nodes",
            section: "rooms",
            rank: 3,
            command: "pubsub.list",
            detail_pages: &["node"],
        }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 60,
    title: "Publish-Subscribe",
    version: "1.30.0",
    status: Status::Partial,
    since: "0.1.1",
    note: "optional and missing: collection nodes, and several subscriptions of one JID to a node",
};

/// The publish-subscribe service module.
pub struct Pubsub {
    config: Config,
    profile: ServiceProfile,
    node_check: Arc<logins::NodeCheck>,
    /// The shared block lists, if the host has any.
    pub(crate) block_lists: Option<Arc<crate::block_lists::BlockLists>>,
}

impl Pubsub {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        let administrators = config.administrators.iter().map(|it| it.0.clone()).collect();
        Self {
            config: config.clone(),
            node_check: Arc::default(),
            block_lists: None,
            profile: ServiceProfile { limits: config.limits, is_pep: false, administrators, presets: Vec::new() },
        }
    }
}

/// Registers stored `outcast` affiliations as bans, so that they survive the removal of the banned account, and makes
/// subscriptions and creators follow a rename.
pub(crate) fn register_stored_addresses(hooks: &mut Hooks) {
    hooks.add_ban_predicate(node::MEMBER_KEY_PREFIX, node::is_ban);
    hooks.add_rename_rewriter(None, |rename, _, values| {
        crate::rename::rewrite_xml(rename, values, &node::member_key(&rename.new), "jid");
        crate::rename::rewrite_xml(rename, values, node::NODES_KEY, "creator");
    });
}

/// The internal JID under which the service keeps a node, for administrators' requests.
pub fn node_address(service: &BareJid, node: &str) -> Option<BareJid> {
    Jid::from_parts(Some(&entity::hash_name(node)), service.domain(), None).ok()?.as_bare()
}

impl Module for Pubsub {
    fn name(&self) -> &'static str {
        "pubsub"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        let Some(address) = entity::service_address(None, &self.config.subdomain, &hooks.host().domain) else {
            return tracing::error!(
                "the pubsub service is disabled because modules.pubsub.subdomain does not form a valid domain; correct it"
            );
        };
        hooks.server.item(DiscoItem {
            jid: address.clone().into(),
            node: None,
            name: Some("Publish-subscribe".into()),
        });
        register_stored_addresses(hooks);
        let logins = logins::Logins { service: address.clone(), node_check: self.node_check.clone() };
        hooks.session_available(Order::Copies, Arc::new(logins));
        for account in &self.profile.administrators {
            hooks.grant_privilege(account.clone(), Privilege::Operator);
        }
        hooks.service(address.domain().to_owned(), self);
    }
}
