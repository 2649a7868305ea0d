//! A common interface to SQLite and PostgreSQL. The same SQL with the same parameters runs on both, and only this
//! module knows the difference.
//!
//! Reads take a connection from a pool. Each writer has its own [`Connection`]. The writer keeps it after a rejected
//! statement and drops it after any other error, which makes the database roll back.
//!
//! With Citus, the coordinator's `Server` holds a further `Server` for each worker (`citus_layout`).
//!
//! Frequent statements write `LIMIT $n + 0`. With a plain parameter there, SQLite parses and plans the statement again
//! for each execution.

mod activity;
mod bulk;
pub(crate) mod catch_up;
pub(crate) mod citus_layout;
mod citus_link;
mod citus_locations;
mod citus_workers;
pub(crate) mod durability;
mod interface;
pub(crate) mod migrations;
mod named;
pub(crate) mod pool;
pub(crate) mod postgres;
pub(crate) mod reads;
mod repeated;
mod requirements;
pub(crate) mod retry;
mod schema;
pub(crate) mod session;
mod status_line;
pub(crate) mod write_failures;

pub(crate) use bulk::{BulkStatement, ColumnType};
pub(crate) use citus_layout::ArchiveLayout;
pub(crate) use citus_link::Link;
pub(crate) use citus_locations::{Claim, Location};
pub(crate) use citus_workers::{Worker, WorkerId};
pub(crate) use interface::{Connection, Database, OPERATION_TIMEOUT, Row, Value, read_account_jid};
use interface::{bind, fetch_on_pooled_connection, with_timeout};
pub(crate) use named::{BoundStatement, bind_by_name};
pub use postgres::PostgresOptions;
pub(crate) use repeated::RepeatedStatement;
pub(crate) use schema::{Readiness, SQLITE_MIGRATIONS};
pub use session::PoolMode;
pub(crate) use session::Profile;
pub use status_line::StatusLine;
