//! The SQL of the message store. `append` writes entries, `page` reads them, `offline` finds accounts with offline
//! messages, and `prune` deletes expired entries. `updates` changes entries, and `state` loads the last id. `owners`
//! adapts statements to a distributed archive. `cutoffs` and `partition_plan` decide which entries expire with their
//! partition instead, `due` finds the stores to prune, and `part` divides them among the routers. `holders` indexes
//! whom the entries are about.
//!
//! Deduplication keys have no unique index: the owner's shard is the only writer, and a new leader reloads the newest
//! keys.

pub(crate) mod append;
pub(crate) mod cutoffs;
pub(crate) mod due;
pub(crate) mod fenced_append;
pub(crate) mod holders;
pub(crate) mod offline;
pub(crate) mod owners;
pub(crate) mod page;
mod part;
pub(crate) mod partition_plan;
pub(crate) mod peer;
pub(crate) mod prune;
pub(crate) mod state;
pub(crate) mod updates;
