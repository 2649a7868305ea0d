//! Adapts statements to a distributed archive: the `location` of an account, `settings` for workers, and a `call` that
//! writes a batch.

pub(crate) mod call;
pub(crate) mod location;
pub(crate) mod settings;
