//! Combines a domain's SRV records for STARTTLS (RFC 6120 §3.2) and for direct TLS (XEP-0368).

use crate::{LookupError, Resolver, SrvRecord};

/// An SRV record that names a server.
#[derive(Clone, Debug)]
pub struct Target {
    /// The record.
    pub record: SrvRecord,
    /// Whether the connection begins with TLS.
    pub is_direct_tls: bool,
}

/// The outcome of both SRV lookups for a domain.
#[derive(Debug)]
pub struct ServiceRecords {
    /// The servers, in no particular order.
    pub targets: Vec<Target>,
    /// Whether to connect to the domain itself at the default port. Any SRV record rules that out, even one with the
    /// target `.`. A failed lookup does not.
    pub uses_fallback: bool,
    /// A lookup has failed, so the domain may have further servers.
    pub error: Option<LookupError>,
}

impl Resolver {
    /// Looks up `_xmpps-ROLE` and `_xmpp-ROLE`, where `role` is `client` or `server`. `domain` is in ASCII.
    pub async fn service_records(&self, role: &str, domain: &str) -> ServiceRecords {
        let direct = format!("xmpps-{role}");
        let starttls = format!("xmpp-{role}");
        let (direct, starttls) = tokio::join!(self.srv_records(&direct, domain), self.srv_records(&starttls, domain));
        let mut found = ServiceRecords { targets: Vec::new(), uses_fallback: true, error: None };
        for (answer, is_direct_tls) in [(direct, true), (starttls, false)] {
            match answer {
                Ok(records) => {
                    found.uses_fallback &= records.is_empty();
                    // An empty host stands for the target `.`, which says that the service is not offered.
                    let servers = records.into_iter().filter(|record| !record.host.is_empty());
                    found.targets.extend(servers.map(|record| Target { record, is_direct_tls }));
                }
                Err(error) => found.error = Some(error),
            }
        }
        found
    }
}
