//! The connection manager, which owns client sockets: listeners, TLS, streams and their limits.
//!
//! A connection manager faces the Internet. It validates input ([`vesta_xmpp::scan`]), stamps the sender and forwards
//! it to the router that leads the session's shard. It holds no database credentials and no password verifiers. It
//! reaches routers only through [`vesta_wire::link::AttachDialer`] and the frames of [`vesta_wire::attach`].
//!
//! The modules of each layer use only those listed below them, and a test checks that no import cycle crosses a folder.
//!
//! - `manager`: start and stop, listeners, draining and rebalancing
//! - [`web`], [`peers`]: HTTP: WebSocket, BOSH, discovery, files and pages; streams with other servers and components
//! - `connection`, `acme`: a client's connection from accept through binding to close; certificates from an ACME server
//! - `state`: the state that all of the above share
//! - `admission`, `uplink`: limits, login queues and [`reputation`]; links to routers, and the sessions on them
//! - [`config`]: start-up configuration
//! - `tls`, [`kerberos`], [`metrics`], `clock`, `random`: certificates, Kerberos tickets, metrics, time and randomness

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
pub use tls::client_certificates::ClientCa;
pub use tls::host_tls::check_certificate;
pub use tls::https::{HttpsCertificates, certificate_name};
pub use tls::self_signed::local_ca_file;
pub use tls::summary::{CertificateSummary, ServedCertificate};
