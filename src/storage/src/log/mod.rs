//! The message log in its tables: `append` writes it, `page` reads it, `waiting` tells for whom something waits, `prune` takes away what is
//! too old.

pub(crate) mod append;
pub(crate) mod page;
pub(crate) mod peer;
#[cfg(test)]
mod plans;
pub(crate) mod prune;
pub(crate) mod waiting;
