//! The commands that belong to no module, one file per subject. A new command needs one line in its file's `register`, and a place in
//! `console/pages`.

mod access;
mod analytics;
pub(crate) mod archive;
mod audit;
mod bans;
mod cluster;
mod devices;
mod domains;
mod extensions;
pub(crate) mod federation;
mod identity;
mod personal_data;
pub(crate) mod properties;
mod property_secrets;
mod rosters;
pub(crate) mod sessions;
mod user_import;
mod user_rename;
mod users;

use vesta_xmpp::Element;

use crate::registry::Registry;
pub(crate) use crate::types::Nothing;
use crate::types::{Domain, OneAccount, OneDomain};

pub(crate) fn builtin_registry() -> Registry {
    let mut registry = Registry::default();
    for register in [
        users::register,
        user_rename::register,
        user_import::register,
        personal_data::register,
        rosters::register,
        devices::register,
        sessions::register,
        bans::register,
        archive::register,
        analytics::register,
        cluster::register,
        federation::register,
        domains::register,
        properties::register,
        identity::register,
        extensions::register,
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
