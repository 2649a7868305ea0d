//! `SqlStore` and its methods, by subject. `sql_store` opens and closes it, and `port` implements the engine's `Store`.

pub(crate) mod accounts;
pub mod administration;
pub mod audit;
mod backfills;
pub(crate) mod cache_epoch;
mod catalog;
mod due_domains;
pub(crate) mod erasure;
mod groups;
mod inbox_index;
mod load;
mod login_appender;
pub(crate) mod message_holders;
pub(crate) mod partitions;
mod port;
mod pruning;
mod query;
mod rename;
pub mod rollback;
pub mod search;
pub mod secrets;
mod settings_cache;
mod sql_store;
mod values_by_key;
mod worker_values;

pub use sql_store::SqlStore;
