//! The commands that belong to no module, one file per subject. A new command needs one line in its file's `register`, and a place in
//! `console/pages`.

mod access;
mod analytics;
pub(crate) mod archive;
mod audit;
mod bans;
mod certificates;
mod checklist;
mod cluster;
mod devices;
mod domain_status;
mod domains;
mod extensions;
pub(crate) mod federation;
mod identity;
mod jwt;
mod ldap;
mod nodes;
mod oidc;
pub(crate) mod online_users;
mod personal_data;
mod problems;
pub(crate) mod properties;
mod property_secrets;
pub(crate) mod room_services;
mod rosters;
mod secrets;
pub(crate) mod sessions;
mod setting_topics;
mod time_range;
mod user_import;
mod user_list;
mod user_rename;
mod users;

use vesta_xmpp::Element;

use crate::registry::Registry;
pub(crate) use crate::types::Nothing;
use crate::types::{Domain, OneAccount, OneDomain};

pub(crate) fn builtin_registry() -> Registry {
    let mut registry = Registry::default();
    for register in [
        user_list::register,
        users::register,
        user_rename::register,
        user_import::register,
        personal_data::register,
        rosters::register,
        devices::register,
        crate::logins::commands::register,
        sessions::register,
        bans::register,
        archive::register,
        analytics::register,
        cluster::register,
        nodes::register,
        problems::register,
        secrets::register,
        federation::register,
        domains::register,
        domain_status::register,
        certificates::register,
        checklist::register,
        setting_topics::register,
        properties::register,
        room_services::register,
        ldap::register,
        oidc::register,
        jwt::register,
        extensions::register,
        crate::account::commands::register,
        crate::bridges::register,
        access::register,
    ] {
        register(&mut registry);
    }
    registry
}

fn attribute_or_empty(element: &Element, name: &str) -> String {
    element.attribute(name).unwrap_or_default().to_owned()
}

/// Converts an optional domain to its database form, in which `None` is the empty string.
fn domain_or_empty(domain: &Option<Domain>) -> &str {
    domain.as_ref().map_or("", |domain| domain.as_str())
}
