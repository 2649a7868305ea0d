//! The work of operators' commands on a whole database.

pub mod backup;
pub mod citus_setup;
pub(crate) mod copy;
pub mod import;
pub mod status;
