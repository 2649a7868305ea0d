//! Administration: one registry of commands, and the front ends that call it.
//!
//! | module | subject |
//! |---|---|
//! | [`registry`] | command definitions, and the authorization and audit entry of each call |
//! | `commands` | the commands that belong to no module |
//! | `module_port`, `jobs` | the server interface for modules' commands; modules' periodic jobs |
//! | [`access`] | roles, tokens and logins |
//! | `rest`, `openfire`, `console`, [`xep0133`], [`grpc`] | the front ends |
//! | [`account`], [`mail`] | the pages for users; their emails |
//! | `pages` | templates and translations |
//! | [`listener`] | the HTTP and HTTPS listeners of the console and the two REST APIs |
//! | `secrets` | turns the encryption of stored secrets on, and logs a lost key |
//! | [`settings`] | hosts, settings and bans that change at run time |
//! | [`setting_details`] | a configuration key's type, value and source, without secrets |
//! | [`domains`] | the hosts' certificates and DNS records |
//! | [`nodes`], `peers` | connection managers' reports; queries to all routers |
//! | `plugins`, [`bridges`] | the tasks of plug-ins, webhooks and rules; bridges' status reports |
//! | `audit` | the audit log: its entries, their subjects, pseudonyms and retention |
//! | `erasure`, `mentions` | deletes an account's traces; finds its address in text |
//! | `rename` | runs the steps of a rename, and completes interrupted ones |
//! | [`listed_names`] | updates the settings and rules that name a renamed or removed account |
//! | `cache_epoch` | drops the router's caches after an import |
//! | `user_index` | keeps the index of users' names up to date |
//! | `logins` | the login history, and the diagnosis of failed logins |
//! | `statistics` | the daily roll-ups |
//! | [`health`], [`http`] | `/readyz` and `/metrics`, which every node serves on another port |

pub mod command_registry;
mod commands;
mod error;
mod front_ends;
mod services;
mod state;
mod support;
pub mod types;

pub use command_registry as registry;
pub use commands::extensions::bridges;
pub use front_ends::account;
pub use front_ends::grpc;
pub use front_ends::listener;
pub use front_ends::xep0133;
pub use services::access;
pub use services::domains;
pub use services::listed_names;
pub use state::admin::{Admin, Config, Parts};
pub use state::nodes;
pub use state::setting_details;
pub use state::settings;
pub use support::health;
pub use support::health::{Check, Health};
pub use support::http;
pub use support::http::serve;
pub use support::mail;
pub use vesta_management::{Error, ErrorKind};
