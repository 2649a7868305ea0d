//! The store's errors.

/// Why a store operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The database is unavailable or too slow. No write is known to have happened, and a retry may succeed:
    /// `wait / resource-constraint`.
    #[error("the database does not answer: {0}")]
    Unavailable(String),
    /// A newer leader has written for the shard. This leader must stop writing and step down.
    #[error("a newer leader owns the shard")]
    Fenced,
    /// A bug, or unexpected database contents: `internal-server-error`.
    #[error("the database rejected the request: {0}")]
    Broken(String),
}
