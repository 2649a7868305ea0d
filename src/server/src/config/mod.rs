//! The configuration: one TOML file, every key with a default and a documentation, every key overridable by the environment.
//!
//! The types are the only source: their doc comments become the generated default ([`mod@document`]), their fields the list that an
//! unknown key is compared with ([`mod@load`]).

pub mod address;
pub mod authentication;
pub mod bridges;
pub mod console;
pub mod document;
pub mod headers;
pub mod live;
pub mod load;
mod normalize;
pub mod peers;
pub mod proxy;
pub mod renamed;
pub mod runtime;
pub mod secrets;
pub mod settings;
mod variables;
pub mod web;

pub use live::LiveSettings;
pub use load::{ConfigError, load};
pub use settings::Settings;
pub use variables::environment;
pub use vesta_common::quantity;
