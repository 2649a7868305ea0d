//! Isolates a virtual host: its users and services exchange stanzas only with each other.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{AddressPolicy, Hooks};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::Jid;

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "access-lists", rank: 2 }]);

/// Key `isolation`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Keeps the domain's users, rooms and other services from exchanging stanzas with any other domain, local or
    /// remote. The access lists make no exception to it.
    pub enabled: bool,
}

/// The module that isolates a virtual host.
pub struct Isolation;

impl Module for Isolation {
    fn name(&self) -> &'static str {
        "isolation"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.add_address_policy(self);
    }
}

impl AddressPolicy for Isolation {
    fn admits(&self, _host: &str, _address: &Jid) -> bool {
        true
    }

    fn admits_outsider(&self, _host: &str, _address: &Jid) -> bool {
        false
    }
}
