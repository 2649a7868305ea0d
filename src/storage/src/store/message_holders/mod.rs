//! Reads and cleans the index of who holds messages about an account, which `statements/message_store/holders` maintains.
//!
//! `stores` lists all message stores, `backfill` indexes their messages and knows whether the index is complete, and `lookup` uses it.

pub(crate) mod backfill;
mod lookup;
pub(crate) mod stores;
