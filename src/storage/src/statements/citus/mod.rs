//! Adapts statements to a distributed archive: the `location` of an account, `settings` for workers, and an `insert` per Citus shard.

pub(crate) mod insert;
pub(crate) mod location;
pub(crate) mod settings;
