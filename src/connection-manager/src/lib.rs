//! The connection manager, which owns client sockets: listeners, TLS, streams and their limits.
//!
//! A connection manager faces the Internet. It validates input ([`vesta_xmpp::scan`]), stamps the sender and forwards it to the router
//! that leads the session's shard. It holds no database credentials and no password verifiers. It reaches routers only through
//! [`vesta_wire::link::AttachDialer`] and the frames of [`vesta_wire::attach`].
//!
//! | module | subject |
//! |---|---|
//! | [`config`] | start-up configuration |
//! | [`metrics`] | metrics |
//! | `listener`, `tls`, `connection` | a connection from accept through binding to close |
//! | [`kerberos`] | Kerberos tickets, verified with a keytab |
//! | [`web`] | the HTTP listener: WebSocket, BOSH, discovery, files, the chat page |
//! | `bytestreams` | the SOCKS5 proxy for file transfers |
//! | `acme`, `shared_state` | certificates from an ACME server; values and leases that all managers share |
//! | [`reputation`] | failed logins and bans per address, local to one manager or shared by all |
//! | `uplink` | links to routers, and the sessions on them |
//! | `sweeper`, `drain`, `leaderless` | idle peers, draining, and clients whose routers are unreachable |
//! | `rebalance` | moving sessions to new connection managers |

mod acme;
mod admission;
mod clock;
pub mod config;
mod connection;
pub mod kerberos;
mod manager;
pub mod metrics;
pub mod peers;
mod random;
mod state;
#[cfg(test)]
mod tests;
mod tls;
mod uplink;
pub mod web;

pub use acme::AcmeStatus;
pub use admission::reputation;
pub use config::acme::{AcmeConfig, ExternalAccount};
pub use config::client_networks::ClientNetworks;
pub use config::trusted_proxies::ListenerProxies;
pub use config::{Config, HostCertificate, LimitsConfig, LivenessConfig, Rate, Resumption, TlsConfig};
pub use manager::control::ManagerControl;
pub use manager::drain::DrainTiming;
pub use manager::handle::{ConnectionManager, Handle, ListenAddresses, StartError};
pub use manager::rebalance::{LoadReport, RebalanceConfig, Rebalancer, RouterAnswer};
pub use metrics::{Metrics, register};
#[cfg(feature = "testing")]
pub use random::set_source as set_random_source;
pub use tls::TlsError;
pub use tls::certificates::check_certificate;
pub use tls::client_certificates::ClientCa;
pub use tls::https::{HttpsCertificates, certificate_name};
pub use tls::self_signed::local_ca_file;
pub use tls::summary::{CertificateSummary, ServedCertificate};
