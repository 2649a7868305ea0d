//! The tier that holds sockets: listeners, TLS, streams and their limits.
//!
//! A connection manager faces the Internet. It checks what comes in ([`vesta_xmpp::scan`]), stamps it, and hands it to the
//! router that leads the session's shard; it holds no database credentials and no password verifiers. It knows routers
//! only through [`vesta_wire::link::AttachDialer`] and the frames of [`vesta_wire::attach`].
//!
//! | module | subject |
//! |---|---|
//! | [`config`] | what it is told at its start |
//! | [`metrics`] | what it counts |
//! | `listener`, `tls`, `connection` | from the accepted socket to the bound session, and on to its end |
//! | [`web`] | the HTTP listener: WebSocket, BOSH, discovery, files, the chat page |
//! | `bytestreams` | the SOCKS5 proxy for file transfers |
//! | `acme`, `shared_state` | certificates from an ACME server; values and leases that all managers share |
//! | [`reputation`] | what is remembered of addresses, by one connection manager or by all |
//! | `uplink` | links to routers, and the sessions on them |
//! | `sweeper`, `drain`, `stranded` | silent peers, how to leave, and what becomes of clients whose routers are out of reach |

mod acme;
mod budgets;
mod bytestreams;
mod clock;
pub mod config;
mod connection;
mod control;
mod drain;
mod listener;
mod manager;
pub mod metrics;
pub mod peers;
mod random;
pub mod reputation;
mod shared_state;
mod stranded;
mod sweeper;
#[cfg(test)]
mod tests;
mod tls;
mod uplink;
pub mod web;

pub use acme::AcmeConfig;
pub use config::{Config, HostCertificate, LimitsConfig, LivenessConfig, Rate, Resumption, TlsConfig};
pub use control::Control;
pub use drain::Leaving;
pub use manager::{Addresses, ConnectionManager, Handle, StartError};
pub use metrics::{Metrics, register};
#[cfg(feature = "testing")]
pub use random::repeat as repeat_chance;
pub use tls::TlsError;
pub use tls::certificates::check_certificate;
pub use tls::client_certificates::ClientCa;
pub use tls::https::{HttpsCertificates, certificate_name};
pub use tls::self_signed::local_ca_file;
