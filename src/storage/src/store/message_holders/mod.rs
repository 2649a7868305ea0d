//! Reads and cleans the index of who holds messages about an account, which `statements/message_store/holders`
//! maintains.
//!
//! `stores` lists all message stores, `backfill` indexes their messages and knows whether the index is complete,
//! `lookup` uses it, `cleanup` deletes the rows of erased accounts, and `expiry` those of expired messages. `workers`
//! has their statements for Citus.

pub(crate) mod backfill;
pub(crate) mod cleanup;
mod expiry;
mod lookup;
pub(crate) mod stores;
mod workers;
