//! Composition: the one place that names concrete stores and transports, and puts the roles together from the configuration.

mod administration;
pub mod authentication;
mod console;
mod console_tls;
mod engine;
mod expiry;
mod identity;
mod in_process;
mod manager;
mod metrics;
mod node;
mod open_files;
mod peers;
mod readiness;
mod recovery;
mod redis;
mod reporting;
mod router;
mod scaling;
mod web;

use std::path::PathBuf;

pub use self::redis::RedisReputation;
pub use console_tls::check_console_certificate;
pub use engine::{check_addresses, plugins};
pub use expiry::CertificateExpiry;
pub use identity::{node_name, node_tls_files};
pub use manager::{CERTIFICATES, host_certificates};
pub use metrics::{MetricSources, queues};
pub use node::{Node, SOCKET};
pub use peers::trust;
pub use router::{DATABASE, forget_cluster, make_directory, migrate, open_store, uses_sqlite};
pub use web::{chat, files};

/// Why a role can't be started. All of them are for the operator to put right.
#[derive(Debug, thiserror::Error)]
pub enum ComposeError {
    /// A key that this role needs is missing or makes no sense here.
    #[error("{key}: {reason}")]
    Setting {
        /// The key.
        key: &'static str,
        /// What to do.
        reason: String,
    },
    /// The Kubernetes API is configured but unusable.
    #[error(transparent)]
    Kubernetes(#[from] crate::kubernetes::ApiError),
    /// A directory can't be made or removed.
    #[error("cannot create or remove the directory {path}: {reason}")]
    Directory {
        /// Which.
        path: PathBuf,
        /// Why.
        reason: std::io::Error,
    },
    /// An address can't be listened at.
    #[error("{key}: cannot listen on {address}: {reason}")]
    Listen {
        /// The key.
        key: &'static str,
        /// Which.
        address: String,
        /// Why.
        reason: std::io::Error,
    },
    /// The configuration's own fault.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
    /// The database.
    #[error(transparent)]
    Store(#[from] vesta_storage::OpenError),
    /// The database does not answer where it must.
    #[error("the database does not answer: {0}")]
    Database(#[from] vesta_engine::StoreError),
    /// The nodes' certificates.
    #[error(transparent)]
    NodeTls(#[from] vesta_wire::tls::TlsError),
    /// Raft's log.
    #[error(transparent)]
    Log(#[from] vesta_router::raft::OpenError),
    /// The connection manager.
    #[error(transparent)]
    Manager(#[from] vesta_connection_manager::StartError),
    /// The way into the cluster.
    #[error(transparent)]
    Join(#[from] vesta_router::cluster::join::JoinError),
}

/// Which roles a process has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Roles {
    /// Everything in one process.
    All,
    /// Holds clients' connections.
    ConnectionManager,
    /// Leads shards.
    SessionRouter,
}
