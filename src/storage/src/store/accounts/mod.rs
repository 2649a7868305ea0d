//! Accounts' ids and rights: locks, grants, administrators' roles and tokens.

pub(crate) mod access;
pub(crate) mod grants;
pub(crate) mod ids;
pub mod roles;
pub mod tokens;
