//! The certificates and DNS records of the virtual hosts.
//!
//! | file | subject |
//! |---|---|
//! | [`deployment`] | the parts of the configuration that the checks need |
//! | [`certificates`], `certificate_status` | the connection managers' reports on their certificates; merges them |
//! | `certificate_files`, `upload` | read uploaded files; check them and build the chain |
//! | [`dns`], `dns_cache` | check a host's records; keep the last outcome |

mod certificate_files;
pub(crate) mod certificate_status;
pub mod dns;
pub(crate) mod dns_cache;
pub(crate) mod upload;

pub use crate::state::{certificates, deployment};
