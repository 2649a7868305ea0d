//! Commands for roles, API tokens and the audit log.

pub(crate) mod audit;
pub(crate) mod roles;
