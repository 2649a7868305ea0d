//! An in-memory store for tests. It supports fault injection and records its calls.
//!
//! | file | subject |
//! |---|---|
//! | `account_row` | one account's data |
//! | `state` | the store's contents, fences and recorded calls |
//! | `controls` | the methods with which a test injects faults and inspects the store |
//! | `port` | the implementation of [`Store`](crate::Store) |

mod account_row;
mod controls;
mod port;
mod state;

pub use self::state::{Bug, MemoryStore};
