//! Accounts' ids and rights: locks, grants, administrators' roles and tokens.

pub(crate) mod access;
mod earlier_renames;
pub(crate) mod grants;
pub(crate) mod ids;
pub mod roles;
pub mod tokens;
