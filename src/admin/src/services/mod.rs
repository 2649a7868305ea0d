//! The logic that commands and front ends share, and the background tasks.

pub mod access;
pub(crate) mod audit;
pub(crate) mod cache_epoch;
pub(crate) mod directory;
pub mod domains;
pub(crate) mod erasure;
pub(crate) mod jobs;
pub mod listed_names;
pub(crate) mod logins;
pub(crate) mod module_port;
pub(crate) mod peers;
pub(crate) mod plugins;
pub(crate) mod rename;
pub(crate) mod secrets;
pub(crate) mod statistics;
pub(crate) mod user_index;
