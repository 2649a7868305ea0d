//! The server: command line, configuration, telemetry, and the composition of the roles.
//!
//! | module | subject |
//! |---|---|
//! | [`command`] | `vesta …`: what each command does |
//! | [`config`] | the configuration file, its documentation, its checks |
//! | [`compose`] | builds the connection manager and the router from the configuration |
//! | [`extension`] | custom binaries with additional modules |
//! | `chat_page` | the installation of Converse.js |
//! | `kubernetes` | the calls to the Kubernetes API |
//! | [`probe`] | the client that monitors logins and delivery |
//! | [`telemetry`] | logs, and the export of traces, metrics and logs |

mod chat_page;
mod clock;
pub mod command;
mod compat;
pub mod compose;
pub mod config;
pub mod extension;
mod kubernetes;
pub mod probe;
mod program;
mod signals;
pub mod telemetry;

pub use extension::{Builder, Extension};
