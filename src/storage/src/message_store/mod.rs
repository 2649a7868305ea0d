//! The SQL of the message store. `append` writes entries, `page` reads them, `offline` finds accounts with offline messages, and `prune`
//! deletes expired entries.

pub(crate) mod append;
pub(crate) mod fenced_append;
pub(crate) mod offline;
pub(crate) mod page;
pub(crate) mod peer;
#[cfg(test)]
mod plans;
pub(crate) mod prune;
