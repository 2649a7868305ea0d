//! Accounts and logins. A login attempt is verified outside the account's event queue, so that a slow provider delays
//! no stanza. The login's changes to the account are then made in that queue.
//!
//! | file | subject |
//! |---|---|
//! | `lifecycle` | creates and removes accounts, and sets their passwords |
//! | `verification` | the first step of a login: verifies the credential |
//! | `internal` | the stored verifiers as a provider |
//! | `admission` | the second step: locks, new accounts, devices, upgrades |
//! | `access_checks` | whether a stream may bind or resume now |
//! | `revocation` | ends an account's derived credentials |
//! | `app_tokens` | which JWTs of the host's app are revoked |
//! | `ownership`, `provisioning` | which provider owns an account; the accounts of a provider's users |
//! | `kerberos` | whether a Kerberos principal may use the account of its name |
//! | `devices` | an account's clients, and their FAST tokens |
//! | [`grants`] | revokes what others have granted to a removed account |
//! | `services` | reports a removal to the services that may refer to the account |
//! | `renaming` | the shard leaders' steps of a rename |
//! | [`admin_requests`], `admin_handler` | administrators' requests to an account, and their handler |

pub(crate) mod access_checks;
pub(crate) mod admin_handler;
pub mod admin_requests;
pub(crate) mod admission;
mod app_tokens;
pub(crate) mod devices;
pub mod grants;
pub(crate) mod internal;
mod kerberos;
pub(crate) mod lifecycle;
mod ownership;
mod provisioning;
mod renaming;
pub(crate) mod revocation;
mod services;
#[cfg(test)]
mod tests;
pub(crate) mod verification;
