//! Erases what others have stored about an account: `conversations`, `relayed`, `items`, `values` and other `mentions`.
//! `purge` removes the deleted text from SQLite's files.

pub(crate) mod conversations;
mod items;
pub mod mentions;
pub(crate) mod purge;
pub mod relayed;
mod values;
