//! The certificates and DNS records of the virtual hosts.
//!
//! | file | subject |
//! |---|---|
//! | [`deployment`] | the parts of the configuration that the checks need |
//! | [`certificates`] | merges the connection managers' reports on their certificates |
//! | `certificate_files`, `upload` | read uploaded files; check them and build the chain |
//! | [`dns`], `dns_cache` | check a host's records; keep the last outcome |

mod certificate_files;
pub mod dns;
pub(crate) mod dns_cache;
pub(crate) mod upload;

pub use crate::state::certificates;
pub use crate::state::deployment;
