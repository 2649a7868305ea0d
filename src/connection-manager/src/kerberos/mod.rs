//! Verifies Kerberos tickets for SASL GSSAPI (RFC 4752). That needs a keytab, and no connection to the KDC. All
//! functions may block.
//!
//! Connection managers verify tickets instead of routers, because a GSS-API context lasts several round trips.
//!
//! | module | subject |
//! |---|---|
//! | `acceptor` | a domain's settings, and the exchange with one client |
//! | `names` | principals, accounts and authorization identities |
//! | `keytab` | the principals and key versions in a keytab |
//! | `library` | MIT's GSS-API library, which does all cryptography |

mod acceptor;
mod keytab;
mod library;
mod names;

pub use acceptor::Acceptor;
pub(crate) use acceptor::{Exchange, Progress, Refusal};
