//! Reads and cleans the index of who holds messages about an account, which `statements/message_store/holders`
//! maintains.
//!
//! `stores` lists all message stores, `backfill` indexes their messages and knows whether the index is complete,
//! `lookup` uses it, and `cleanup` deletes obsolete rows. `workers` has their statements for Citus.

pub(crate) mod backfill;
pub(crate) mod cleanup;
mod lookup;
pub(crate) mod stores;
mod workers;
