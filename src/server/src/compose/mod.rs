//! Assembles the roles from the configuration. This is the only module that names concrete stores and transports.

mod account_pages;
mod administration;
pub mod authentication;
mod console;
mod console_tls;
mod distribution;
mod domains;
mod engine;
mod error;
mod expiry;
mod identity;
mod in_process;
pub(crate) mod kerberos;
mod last_backup;
mod manager;
mod manager_hosts;
mod metrics;
mod node;
mod open_files;
mod peers;
pub(crate) mod preflight;
pub(crate) mod push;
mod readiness;
mod recovery;
mod redis;
pub(crate) mod replicas;
mod report_exchange;
mod reporting;
mod rollback;
mod router;
mod scaling;
mod web;

pub use self::redis::RedisReputation;
pub use crate::config::node::{Roles, node_name, node_tls_files};
pub use account_pages::account_pages_config;
pub use console_tls::check_console_certificate;
pub use domains::{BACKUP_RECORD_FILE, dns_services};
pub use engine::{check_addresses_unique, plugins};
pub use error::ComposeError;
pub use expiry::CertificateExpiry;
pub use manager::{CERTIFICATES_DIRECTORY, host_certificates};
pub use metrics::{MetricSources, queues};
pub use node::{ADMIN_SOCKET_FILE, Node};
pub use peers::load_trust_store;
pub(crate) use router::postgres_options;
pub use router::{SQLITE_FILE_NAME, forget_cluster, make_directory, migrate, open_store, uses_sqlite};
pub(crate) use web::upload_storage;
pub use web::{chat_page_config, open_upload_storage};

/// The former name of [`ADMIN_SOCKET_FILE`].
#[deprecated(note = "renamed to `ADMIN_SOCKET_FILE`")]
pub const SOCKET: &str = ADMIN_SOCKET_FILE;

/// The former name of [`load_trust_store`].
#[deprecated(note = "renamed to `load_trust_store`")]
pub use load_trust_store as trust;

/// The former name of [`SQLITE_FILE_NAME`].
#[deprecated(note = "renamed to `SQLITE_FILE_NAME`")]
pub const DATABASE: &str = SQLITE_FILE_NAME;

/// The former name of [`open_upload_storage`].
#[deprecated(note = "renamed to `open_upload_storage`")]
pub use open_upload_storage as files;

/// The former name of [`chat_page_config`].
#[deprecated(note = "renamed to `chat_page_config`")]
pub use chat_page_config as chat;
