//! Erases what others have stored about an account: `conversations`, `relayed`, then `mentions`. `purge` removes the deleted text from
//! SQLite's files.

pub(crate) mod conversations;
pub mod mentions;
pub(crate) mod purge;
pub mod relayed;
