//! The load generator's error type.

use std::path::{Path, PathBuf};

use vesta_client::xmpp::scan::Item;

/// Why a run produced no results.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection failed, or its data was invalid.
    #[error(transparent)]
    Client(#[from] vesta_client::Error),
    /// The server sent an unexpected response.
    #[error("expected {expected}, the server sent {got}")]
    Unexpected {
        /// The expected response.
        expected: &'static str,
        /// The actual response.
        got: String,
    },
    /// The server took too long.
    #[error("{0} took too long")]
    TimedOut(&'static str),
    /// A worker process exited without results.
    #[error("a worker process failed; see its error above")]
    WorkerFailed,
    /// The process that started this one has ended.
    #[error("the coordinator process has exited")]
    CoordinatorExited,
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// A file can't be read or written.
    #[error("{path}: {reason}")]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
    /// A system operation failed.
    #[error("{operation}: {reason}")]
    System {
        /// The operation.
        operation: &'static str,
        /// The underlying I/O error.
        reason: std::io::Error,
    },
}

impl Error {
    /// The error for an unexpected item from the server.
    pub fn unexpected(expected: &'static str, got: &Item) -> Self {
        Error::Unexpected { expected, got: format!("{got:?}") }
    }

    /// The error for a task that panicked or was cancelled.
    pub fn from_join_error(error: tokio::task::JoinError) -> Self {
        Error::System { operation: "a task", reason: error.into() }
    }

    /// Returns a function that wraps an I/O error on `path`.
    pub fn file(path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.to_owned();
        move |reason| Error::File { path, reason }
    }

    /// Returns a function that wraps an I/O error of the operation `operation`.
    pub fn system(operation: &'static str) -> impl FnOnce(std::io::Error) -> Self {
        move |reason| Error::System { operation, reason }
    }
}
