//! A domain's lists of blocked and allowed addresses. They apply to all stanzas of its users, its rooms and its other
//! services.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{AddressPolicy, Hooks};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::Jid;

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "access-lists", rank: 1 }])
        .with_granting_keys(&["allowed"]);

/// Key `access_lists`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// Addresses and domains with which this domain's users and services exchange no stanzas. A domain includes its
    /// subdomains.
    pub blocked: Vec<String>,
    /// If not empty, the only addresses and domains outside this domain with which they can.
    pub allowed: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, blocked: Vec::new(), allowed: Vec::new() }
    }
}

/// The module that applies a domain's lists of blocked and allowed addresses.
pub struct AccessLists(pub Config);

impl Module for AccessLists {
    fn name(&self) -> &'static str {
        "access_lists"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if !self.0.blocked.is_empty() || !self.0.allowed.is_empty() {
            hooks.add_address_policy(self);
        }
    }
}

/// Whether a list's entry is the address itself, its domain, or a parent of its domain.
fn entry_matches(entry: &str, jid: &Jid) -> bool {
    let entry = entry.to_lowercase();
    entry == jid.bare_str()
        || jid.domain().strip_suffix(&entry).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

impl AddressPolicy for AccessLists {
    fn admits(&self, _host: &str, address: &Jid) -> bool {
        !self.0.blocked.iter().any(|entry| entry_matches(entry, address))
    }

    fn version(&self) -> String {
        format!("{:?}", self.0)
    }

    fn admits_outsider(&self, _host: &str, address: &Jid) -> bool {
        let allowed = &self.0.allowed;
        allowed.is_empty() || allowed.iter().any(|entry| entry_matches(entry, address))
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::{assert_receives, online_users, send_chat, world};

    #[test]
    fn listed_addresses_are_blocked_in_both_directions() {
        let world = world("[access_lists]\nblocked = ['Tybalt@example.com']\nallowed = ['verona.example']");
        let [romeo, juliet, tybalt] = online_users(&world, ["romeo", "juliet", "tybalt"]);
        world.add_remote_domain("mantua.example");
        world.forget_received();
        for (sender, to) in
            [(&romeo, "tybalt@example.com"), (&tybalt, "romeo@example.com"), (&romeo, "a@mantua.example")]
        {
            send_chat(sender, to);
            assert_receives(sender, &["policy-violation"]);
        }
        send_chat(&romeo, "juliet@example.com");
        assert_receives(&juliet, &["words"]);
    }
}
