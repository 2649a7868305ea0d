//! Maintains `message_holders`, the index of who holds messages about an account.
//!
//! A row pairs a [`Key`] with a message store. It commits with the first such message. It stays until its store is
//! deleted, the account is erased, or some time after its messages have expired, so readers check the messages
//! themselves. On Citus, each row is on its store's worker.
//!
//! `keys` derives the rows from messages, `cache` remembers the stored ones, and `insert` writes the others.

mod cache;
mod insert;
mod keys;

pub(crate) use cache::{COUNT_DELETION, HolderCache};
pub(crate) use insert::{ADD_BY_NUMBER, ADD_ON_WORKERS, IndexedInsert, WIDEN_ON_CONFLICT, row_values};
pub(crate) use keys::{Holders, Ids, Key, occupant_id};
