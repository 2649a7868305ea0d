//! The virtual hosts' certificates, DNS records, suspension and deletion.
//!
//! | file | subject |
//! |---|---|
//! | [`deployment`] | the parts of the configuration that the checks need |
//! | [`certificates`], `certificate_status` | the connection managers' reports on their certificates; merges them |
//! | `certificate_files`, `upload` | read uploaded files; check them and build the chain |
//! | [`dns`], `dns_cache` | check a host's records; keep the last outcome |
//! | `suspension` | what a suspension means for administration; ends the sessions |
//! | `stored_data` | finds the data under a host's name |
//! | [`deletion`] | deletes a host with that data |

mod certificate_files;
pub(crate) mod certificate_status;
pub mod deletion;
pub mod dns;
pub(crate) mod dns_cache;
pub(crate) mod stored_data;
pub(crate) mod suspension;
pub(crate) mod upload;

pub use crate::state::{certificates, deployment};
