//! Commands for clients' sessions, banned addresses and other servers.

pub(crate) mod bans;
pub(crate) mod federation;
pub(crate) mod sessions;
