//! The parts of the configuration that the DNS check, certificate uploads and the set-up checklist need, and the last
//! DNS outcomes.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use parking_lot::Mutex;

/// How a virtual host is deployed.
#[derive(Clone, Debug)]
pub struct Deployment {
    /// The SRV records that lead to the host's listeners.
    pub services: Vec<Service>,
    /// The DNS servers to check. If there is none, the system's are used.
    pub dns_servers: Vec<SocketAddr>,
    /// The DNS name in `web.public_url`.
    pub web_name: Option<String>,
    /// Whether the configuration names a certificate for the host.
    pub has_certificate_file: bool,
    /// Whether clients can upload files.
    pub offers_uploads: bool,
    /// The file with the time of the last `vesta backup`. `None` with PostgreSQL.
    pub backup_record: Option<PathBuf>,
}

/// A listener that clients or servers find by an SRV record.
#[derive(Clone, Debug)]
pub struct Service {
    /// The SRV service, such as `xmpp-client`.
    pub name: &'static str,
    /// The domain of the host, or of one of its services or components.
    pub domain: String,
    /// The listener's port.
    pub port: u16,
}

/// Converts a domain to the form that DNS and certificates use.
pub(crate) fn ascii_name(domain: &str) -> String {
    match url::Host::parse(domain) {
        // An IPv6 address is printed in brackets.
        Ok(host) => host.to_string().trim_matches(['[', ']']).into(),
        Err(_) => domain.into(),
    }
}

/// Whether a domain is an IP address or within `localhost`, and so has no DNS records.
pub(crate) fn is_local(domain: &str) -> bool {
    domain.rsplit('.').next() == Some("localhost") || ascii_name(domain).parse::<std::net::IpAddr>().is_ok()
}

/// The overall result of a host's DNS check.
#[derive(Clone, Copy, Default)]
pub(crate) enum Outcome {
    #[default]
    Unchecked,
    Complete,
    Incomplete,
    NoAnswer,
}

/// The time and outcome of the last check, by host.
#[derive(Default)]
pub(crate) struct DnsCache(pub(crate) Mutex<HashMap<String, (u64, Outcome)>>);
