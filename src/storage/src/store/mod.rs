//! `SqlStore` and its methods, by subject. `sql_store` has its state, `open` starts it, and `port` implements the engine's `Store`.

pub(crate) mod accounts;
pub mod administration;
pub mod audit;
pub(crate) mod cache_epoch;
pub(crate) mod erasure;
pub(crate) mod partitions;
pub(crate) mod port;
pub(crate) mod query;
pub(crate) mod rename;
pub mod rollback;
pub mod search;
pub mod secrets;
