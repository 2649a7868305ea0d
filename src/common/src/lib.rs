//! What the parts of the server that talk to other systems share.
//!
//! | module | subject |
//! |---|---|
//! | [`quantity`] | durations and sizes in the configuration |
//! | [`secret`] | secrets in the configuration, and files that hold them |
//! | [`address`] | address ranges, and which addresses are public |
//! | [`text`] | text from other systems |
//! | [`tls`] | trust for outbound TLS |
//! | [`http`] | the HTTP client for outbound requests |

pub mod address;
pub mod http;
pub mod quantity;
pub mod secret;
pub mod text;
pub mod tls;
