//! Code shared by the parts of the server that talk to other systems.
//!
//! | module | subject |
//! |---|---|
//! | [`quantity`] | durations and sizes in the configuration |
//! | [`secret`] | secrets in the configuration, and files that hold them |
//! | [`address`] | address ranges, and which addresses are public |
//! | [`client_address`], [`proxy_protocol`] | how listeners identify a client's address, also behind a proxy |
//! | [`rate`], [`per_address`] | token buckets, and per-address connection limits |
//! | [`pool`] | resource pools with a quota per address, account or server |
//! | [`logins`] | login attempts on their way to the login history |
//! | [`backoff`] | the delays between retries |
//! | [`jobs`], [`pacing`] | the schedules of periodic jobs; how fast they work off a backlog |
//! | [`text`] | sanitizing and escaping untrusted text |
//! | [`tls`] | the trusted CAs for outbound TLS |
//! | [`http`] | the HTTP client for outbound requests |

pub mod address;
pub mod backoff;
pub mod client_address;
pub mod http;
pub mod jobs;
pub mod logins;
pub mod pacing;
pub mod per_address;
pub mod pool;
pub mod proxy_protocol;
pub mod quantity;
pub mod rate;
pub mod secret;
pub mod text;
pub mod tls;
