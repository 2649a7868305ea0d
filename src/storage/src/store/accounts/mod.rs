//! Accounts' ids and rights.

pub(crate) mod access;
pub(crate) mod grants;
pub(crate) mod ids;
pub mod roles;
pub mod tokens;
