//! The settings and rules that grant or send something to the names that they list.

use serde_json::json;
use vesta_tests::deployment::DOMAIN;

use super::{Site, quoted, sources};
use crate::administration::OTHER_DOMAIN;

/// Each setting that makes an account as powerful as a role of the setting's domain, with that role.
pub const PRIVILEGES: [(&str, &str); 4] = [
    ("modules.invitations.administrators", "user-manager"),
    ("modules.spam_reports.notify", "user-manager"),
    ("modules.muc.administrators", "operator"),
    ("modules.pubsub.administrators", "operator"),
];

/// The settings that only protect a free name. They show an account no other user's data: a contact address gets only
/// what its senders choose to write to it.
pub const LISTS: [&str; 10] = [
    "modules.access_lists.allowed",
    "modules.broadcast.senders",
    "modules.muc.creators",
    "modules.contact_addresses.abuse",
    "modules.contact_addresses.admin",
    "modules.contact_addresses.feedback",
    "modules.contact_addresses.sales",
    "modules.contact_addresses.security",
    "modules.contact_addresses.status",
    "modules.contact_addresses.support",
];

/// A place that lists names of [`DOMAIN`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Listing {
    Nowhere,
    Setting {
        key: &'static str,
        domain: &'static str,
    },
    /// The senders of a rule that allows their stanzas.
    RuleSenders,
    /// The accounts that get a rule's reports.
    RuleReports,
}

impl Listing {
    /// A setting of the names' own domain, and the same setting of another.
    pub fn of_both_domains(key: &'static str) -> [Self; 2] {
        [DOMAIN, OTHER_DOMAIN].map(|domain| Self::Setting { key, domain })
    }

    /// The role that the listing amounts to, and the domain that it is limited to.
    pub fn privilege(self) -> Option<(&'static str, Option<&'static str>)> {
        match self {
            Self::Setting { key, domain } => {
                PRIVILEGES.iter().find(|(known, _)| *known == key).map(|(_, role)| (*role, Some(domain)))
            }
            Self::RuleReports => Some(("administrator", None)),
            Self::Nowhere | Self::RuleSenders => None,
        }
    }

    pub async fn store(self, site: &Site, accounts: &[String]) {
        let (route, input) = match self {
            Self::Nowhere => return,
            Self::Setting { key, domain } => {
                let scheme = if key.contains("contact_addresses") { "xmpp:" } else { "" };
                let items = Vec::from_iter(accounts.iter().map(|account| format!("{scheme}{account}")));
                (format!("PUT /settings/{key}"), json!({ "domain": domain, "value": items.join(",") }))
            }
            Self::RuleSenders => {
                ("POST /rules".into(), json!({ "name": "trusted", "action": "allow", "senders": accounts }))
            }
            Self::RuleReports => {
                let rule = json!({ "name": "watch", "action": "report", "pattern": "poison", "notify": accounts });
                ("POST /rules".into(), rule)
            }
        };
        site.root.request_ok(&route, input).await;
    }
}

#[tokio::test]
async fn the_table_knows_every_setting_that_lists_accounts() {
    let known = Vec::from_iter(PRIVILEGES.iter().map(|(key, _)| *key).chain(LISTS));
    let site = Site::start("").await;
    for setting in site.root.get("/configuration").await["items"].as_array().unwrap() {
        let key = setting["key"].as_str().unwrap();
        // The configured administrators have a role, which the table covers.
        if setting["kind"] == "accounts" && key != "administration.admins" {
            assert!(known.contains(&key), "add {key} to PRIVILEGES or LISTS");
        }
    }
    let mut declared_keys = 0;
    let mut privileges = 0;
    for (_, code) in sources("src/modules/src") {
        privileges += code.matches("hooks.grant_privilege(").count();
        for call in code.split(".with_granting_keys(").skip(1) {
            declared_keys += quoted(call.split(')').next().unwrap()).len();
        }
    }
    assert_eq!(declared_keys, known.len(), "add the manifests' new granting key to PRIVILEGES or LISTS");
    assert_eq!(privileges, PRIVILEGES.len(), "add the modules' new privilege to PRIVILEGES");
}
