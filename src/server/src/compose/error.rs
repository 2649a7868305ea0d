//! The errors of starting a role.

use std::path::PathBuf;

/// Why a role cannot start. Every variant needs action by the operator.
#[derive(Debug, thiserror::Error)]
pub enum ComposeError {
    /// A key that this role needs is missing or invalid for the role.
    #[error("{key}: {reason}")]
    Setting {
        /// The configuration key.
        key: &'static str,
        /// The problem and its remedy.
        reason: String,
    },
    /// The Kubernetes API is configured but unusable.
    #[error(transparent)]
    Kubernetes(#[from] crate::kubernetes::ApiError),
    /// A directory cannot be created or removed.
    #[error("cannot create or remove the directory {path}: {reason}")]
    Directory {
        /// The path that could not be used.
        path: PathBuf,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
    /// A listener cannot bind its address.
    #[error("{key}: cannot listen on {address}: {reason}")]
    Listen {
        /// The configuration key.
        key: &'static str,
        /// The network address.
        address: String,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
    /// The database cannot be opened.
    #[error(transparent)]
    Store(#[from] vesta_storage::OpenError),
    /// A required database query failed.
    #[error("the database does not answer: {0}")]
    Database(#[from] vesta_engine::StoreError),
    /// TLS between nodes cannot be set up.
    #[error(transparent)]
    NodeTls(#[from] vesta_wire::tls::TlsError),
    /// The Raft log cannot be opened.
    #[error(transparent)]
    Log(#[from] vesta_router::raft::OpenError),
    /// The connection manager cannot start.
    #[error(transparent)]
    Manager(#[from] vesta_connection_manager::StartError),
    /// The router cannot join the cluster.
    #[error(transparent)]
    Join(#[from] vesta_router::cluster::join::JoinError),
}
