//! Logins. An attempt is verified outside the account's queue, so that a slow provider delays no stanza. What a login changes then
//! happens in the account's event.
//!
//! | file | subject |
//! |---|---|
//! | `provider` | the [`Authenticator`] port, and a host's [`Policy`] |
//! | `verification` | the first step: who the client is |
//! | `internal` | the stored verifiers as a provider |
//! | `admission` | the second step: locks, new accounts, devices, upgrades |
//! | `access` | whether an account and a derived credential may be used now |
//! | `revocation` | ends an account's derived credentials |
//! | `ownership` | which provider owns an account |
//! | `identity` | an account's link to a provider |
//! | `devices` | an account's clients, and their FAST tokens |

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod devices;
pub(crate) mod identity;
pub(crate) mod internal;
pub(crate) mod ownership;
mod provider;
pub(crate) mod revocation;
#[cfg(test)]
mod tests;
pub(crate) mod verification;

pub use access::{Access, Denial, Generation, INTERNAL, SELF_REGISTERED};
pub use devices::{Device, SessionLogin};
pub use identity::{Identity, Lookup, identity_key};
pub use internal::verify_password;
pub use provider::{Authenticator, Outcome, PasswordRules, Policy, Provider};
pub use revocation::Cause;
pub use verification::{Verification, Verified};
