//! Implements the engine's [`Store`](vesta_engine::Store) trait on SQL: SQLite for one process, PostgreSQL for a
//! cluster.
//!
//! The modules of each layer use only those listed below them, and a test checks that no import cycle crosses a folder.
//!
//! - `tools`, `compat`: work on a whole database: [`backup`], [`import`], [`citus`], [`status`]; the former names of
//!   methods
//! - `store`: [`SqlStore`] and its methods: the engine's port, [`administration`], [`audit`], [`search`], [`secrets`],
//!   erasure
//! - `writes`: the write queue and group commit: many writes, one transaction, one fsync
//! - `statements`: the SQL of accounts, fences and the message store, on a connection or a reader
//! - `database`: a common interface to SQLite and PostgreSQL: pools, retries, replicas and migrations
//! - `connector`: PostgreSQL's URLs and TLS
//! - `fault`, [`metrics`]: errors, classified by how to handle them; metrics
//!
//! The tables are defined in `migrations/`, once for each dialect. Most other statements are written once and run on
//! both.
//!
//! **Fences.** The table `fences` holds the (generation, term) of each shard's newest leader. A transaction advances
//! the row of each shard that it writes to, and a write from an older leader fails with `StoreError::Fenced`. The row
//! stays locked until the commit, so that two leaders of one shard never interleave.
//!
//! **While the database is unavailable,** reads and writes wait for it, so that a restart or failover causes no errors.
//! After [`PostgresOptions::patience`] they fail with `Unavailable`, and further ones fail immediately. Connections are
//! re-established automatically.

mod compat;
mod connector;
mod database;
mod fault;
pub mod metrics;
mod statements;
mod store;
mod tools;
mod writes;

pub use connector::PostgresConnector;
pub use database::durability::Durability;
pub use database::{PoolMode, PostgresOptions};
pub use fault::OpenError;
pub use store::accounts::{roles, tokens};
pub use store::erasure::mentions as traces;
pub use store::erasure::relayed;
pub use store::message_holders::cleanup::MarkedHolders;
pub use store::partitions::{ArchiveSample, MaintenanceReport};
pub use store::{SqlStore, administration, audit, rollback, search, secrets};
pub use tools::copy::{CopyError, SqliteCopy, snapshot};
pub use tools::{backup, citus_setup as citus, import, status};
