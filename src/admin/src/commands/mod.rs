//! The commands that belong to no module, one file per subject. A new command needs one line in its file's `register`, and a place in
//! `console/pages`.

pub(crate) mod access;
pub(crate) mod archive;
pub(crate) mod cluster;
pub(crate) mod configuration;
pub(crate) mod connections;
pub(crate) mod extensions;
pub(crate) mod identity;
mod time_range;
pub(crate) mod users;

use vesta_xmpp::Element;

use crate::command_registry::Registry;
use crate::types::Domain;

pub(crate) fn builtin_registry() -> Registry {
    let mut registry = Registry::default();
    for register in [
        users::list::register,
        users::accounts::register,
        users::rename::register,
        users::import::register,
        users::personal_data::register,
        users::rosters::register,
        users::devices::register,
        users::logins::register,
        connections::sessions::register,
        connections::bans::register,
        archive::register,
        cluster::analytics::register,
        cluster::control::register,
        cluster::nodes::register,
        cluster::problems::register,
        configuration::secrets::register,
        connections::federation::register,
        configuration::domains::register,
        configuration::domain_status::register,
        configuration::certificates::register,
        configuration::checklist::register,
        configuration::setting_topics::register,
        configuration::properties::register,
        configuration::room_services::register,
        identity::ldap::register,
        identity::oidc::register,
        identity::jwt::register,
        extensions::register,
        users::account_pages::register,
        extensions::bridges::register,
        access::roles::register,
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
