//! The parts of the configuration that the DNS check, certificate uploads and the set-up checklist need.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::Admin;
use crate::error::{Result, not_found_error};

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

impl Admin {
    pub(crate) fn deployment(&self, host: &str) -> Result<Deployment> {
        self.configuration.deployment(host).ok_or_else(|| not_found_error(format!("domain {host}")))
    }

    /// Gives the services the ports that the connection managers report, because a router's file need not have their listeners.
    pub(crate) fn use_manager_ports(&self, services: &mut Vec<Service>) {
        let listeners = Vec::from_iter(self.nodes.reports().into_iter().flat_map(|(_, it)| it.process.listeners));
        if listeners.is_empty() || self.router.config.is_single_node() {
            return;
        }
        services.retain_mut(|service| {
            let peers = if service.name.ends_with("client") { "clients" } else { "servers" };
            let purpose = format!("{peers}-{}", if service.is_direct_tls() { "direct-tls" } else { "starttls" });
            let ports = listeners.iter().filter(|it| it.purpose == purpose).map(|it| it.address.port());
            let Some(port) = ports.min_by_key(|port| (*port != service.port, *port)) else { return false };
            service.port = port;
            true
        });
    }
}

/// Converts a domain to the form that DNS and certificates use.
pub(crate) fn ascii_name(domain: &str) -> String {
    url::Host::parse(domain).map_or_else(|_| domain.into(), |host| host.to_string().trim_matches(['[', ']']).into())
}

/// Whether a domain is an IP address or within `localhost`, and so has no DNS records.
pub(crate) fn is_local(domain: &str) -> bool {
    domain.rsplit('.').next() == Some("localhost") || ascii_name(domain).parse::<std::net::IpAddr>().is_ok()
}
