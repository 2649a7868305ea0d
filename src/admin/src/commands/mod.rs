//! The commands, one file per subject. A new command needs one line in its file's `register`, and a place in `console/pages`.

mod access;
mod analytics;
pub(crate) mod archive;
mod audit;
mod cluster;
mod devices;
mod domains;
mod extensions;
pub(crate) mod federation;
mod forms;
mod groups;
mod identity;
mod moderation;
mod personal_data;
mod profiles;
mod pubsub;
mod rooms;
pub(crate) mod sessions;
mod user_import;
mod users;

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_xmpp::Element;

use crate::registry::Registry;
use crate::types::{Account, Domain, Paging};

pub(crate) fn all() -> Registry {
    let mut registry = Registry::default();
    for register in [
        users::register,
        user_import::register,
        personal_data::register,
        profiles::register,
        devices::register,
        groups::register,
        sessions::register,
        rooms::register,
        pubsub::register,
        moderation::register,
        archive::register,
        analytics::register,
        cluster::register,
        federation::register,
        domains::register,
        identity::register,
        extensions::register,
        crate::bridges::register,
        access::register,
    ] {
        register(&mut registry);
    }
    registry
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Nothing {}

#[derive(Deserialize, JsonSchema)]
struct OneAccount {
    /// The account, as user@domain.
    account: Account,
}

#[derive(Deserialize, JsonSchema)]
struct OneDomain {
    /// The domain.
    domain: Domain,
}

#[derive(Deserialize, JsonSchema)]
struct Search {
    /// The domain.
    domain: Domain,
    /// Text to look for in the name.
    search: Option<String>,
    #[serde(flatten)]
    paging: Paging,
}

fn attribute(element: &Element, name: &str) -> String {
    element.attribute(name).unwrap_or_default().to_owned()
}

fn grandchildren(element: &Element) -> impl Iterator<Item = &Element> {
    element.children().flat_map(Element::children)
}

/// An optional domain as the tables have it.
fn or_empty(domain: &Option<Domain>) -> &str {
    domain.as_ref().map_or("", |domain| domain.as_str())
}
