//! The server's configuration: one TOML file in which every key has a default, documentation and an environment
//! override.
//!
//! The types are the single source of truth. Their doc comments become the generated default file ([`mod@document`]),
//! and their fields are the list of known keys ([`mod@load`]).

pub mod account_pages;
pub mod address;
pub mod authentication;
#[cfg_attr(not(feature = "bridges"), path = "without_bridges.rs")]
pub mod bridges;
pub mod console;
pub(crate) mod descriptions;
pub(crate) mod destinations;
pub mod document;
pub(crate) mod extensions;
pub(crate) mod first_admin;
pub mod headers;
mod host_changes;
mod hosts;
#[cfg(feature = "importers")]
mod installation;
pub(crate) mod key_types;
pub mod live;
pub mod load;
pub(crate) mod node;
mod normalize;
mod paths;
pub mod peers;
pub mod proxy;
pub mod rebalancing;
pub(crate) mod record;
mod redact;
pub(crate) mod reloadable;
pub mod renamed;
pub mod runtime;
pub mod secrets;
pub mod settings;
mod syntax;
mod variables;
pub mod web;

pub use live::LiveSettings;
pub use load::{ConfigError, load};
pub use settings::Settings;
pub use variables::environment;
pub use vesta_common::quantity;
