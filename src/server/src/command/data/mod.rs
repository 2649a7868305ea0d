//! The commands that access the database directly.

pub(crate) mod backup;
mod copied_secrets;
mod database;
pub(crate) mod database_admin;
pub(crate) mod export;
pub(crate) mod idle;
pub(crate) mod import;
