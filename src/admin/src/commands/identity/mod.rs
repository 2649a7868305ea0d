//! Commands for external identity providers.

pub(crate) mod jwt;
pub(crate) mod ldap;
pub(crate) mod oidc;
pub(crate) mod providers;
