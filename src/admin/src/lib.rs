//! Administration: one registry of commands, and the front ends that call it.
//!
//! | module | subject |
//! |---|---|
//! | [`registry`] | what a command is, and the checks and the audit entry around each call |
//! | `commands` | the commands that belong to no module |
//! | `module_port`, `jobs` | what modules' commands can use; their periodic jobs |
//! | [`access`] | roles, tokens and logins |
//! | `rest`, `openfire`, `console`, [`xep0133`], [`grpc`] | the front ends |
//! | [`listener`] | the HTTP and HTTPS listeners of the first three |
//! | [`settings`] | hosts, settings and bans that change at run time |
//! | [`nodes`], `peers` | what connection managers report; what other routers contribute |
//! | `plugins`, [`bridges`] | the tasks of plug-ins, webhooks and rules; what bridges report |
//! | `audit` | the audit log: its entries, their subjects, pseudonyms and retention |
//! | `erasure`, `mentions` | deletes an account's traces; finds its address in text |
//! | `statistics` | the daily roll-ups |
//! | [`health`], [`http`] | `/readyz` and `/metrics`, which every node serves on another port |

pub mod access;
mod admin;
mod audit;
pub mod bridges;
mod commands;
mod console;
mod directory;
mod erasure;
pub mod grpc;
pub mod health;
pub mod http;
mod jobs;
pub mod listener;
mod mentions;
mod module_port;
pub mod nodes;
mod openfire;
mod peers;
mod plugins;
pub mod registry;
mod rest;
pub mod settings;
mod statistics;
pub mod types;
pub mod xep0133;

pub use admin::{Admin, Config, Parts};
pub use health::{Check, Health};
pub use http::serve;
use vesta_management::error;
pub use vesta_management::{Error, ErrorKind};
