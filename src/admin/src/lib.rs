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

pub mod access;
pub mod account;
mod admin;
mod audit;
pub mod bridges;
mod cache_epoch;
mod commands;
mod console;
mod directory;
pub mod domains;
mod erasure;
pub mod grpc;
pub mod health;
pub mod http;
mod jobs;
pub mod listed_names;
pub mod listener;
mod logins;
pub mod mail;
mod mentions;
mod module_port;
pub mod nodes;
mod openfire;
mod pages;
mod peers;
mod plugins;
pub mod registry;
mod rename;
mod rest;
mod secrets;
pub mod setting_details;
pub mod settings;
mod statistics;
mod total_cache;
pub mod types;
mod user_index;
pub mod xep0133;

pub use admin::{Admin, Config, Parts};
pub use health::{Check, Health};
pub use http::serve;
use vesta_management::error;
pub use vesta_management::{Error, ErrorKind};
