//! Finds a domain's server through SRV records (RFC 6120 §3.2.1, RFC 2782, XEP-0368).

use std::time::Duration;

use vesta_dns::{Resolver, Target};

use crate::config::{Config, Endpoint, Security, Server};
use crate::{Error, random};

/// The default client port (RFC 6120 §14.7).
const CLIENT_PORT: u16 = 5222;
/// The maximum number of endpoints tried for a domain.
const ENDPOINTS_MAX: usize = 16;
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// An SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SrvRecord {
    priority: u16,
    weight: u16,
    endpoint: Endpoint,
}

/// Returns the endpoints to try, in order.
pub(crate) async fn resolve_endpoints(config: &Config) -> Result<Vec<Endpoint>, Error> {
    #[cfg(any(feature = "websocket", feature = "bosh"))]
    if let Some(choice) = &config.known.transport.url_source {
        return Box::pin(crate::transport::web::resolve_endpoints(config, choice)).await;
    }
    if let Server::At(endpoints) = &config.server {
        return Ok(endpoints.clone());
    }
    let domain = ascii_domain(config.account.domain())?;
    let fallback = || vec![Endpoint { host: domain.clone(), port: CLIENT_PORT, security: Security::StartTls }];
    // With a proxy, skip the SRV lookup: a DNS query would bypass the proxy and reveal the domain.
    if domain.parse::<std::net::IpAddr>().is_ok() || config.known.transport.has_proxy() {
        return Ok(fallback());
    }
    // Without a list of name servers, the resolver uses the system's.
    let found = match Resolver::new(&[], QUERY_TIMEOUT) {
        Ok(resolver) => resolver.service_records("client", &domain).await,
        Err(error) => {
            tracing::debug!(error, domain, "skipping the SRV lookup");
            return Ok(fallback());
        }
    };
    if found.uses_fallback {
        tracing::debug!(error = ?found.error, domain, "no SRV records");
        return Ok(fallback());
    }
    if found.targets.is_empty() {
        let no_service = || "the domain says that it has no XMPP service for clients".into();
        return Err(Error::Lookup { domain, reason: found.error.map_or_else(no_service, |error| error.to_string()) });
    }
    let records = found.targets.into_iter().map(srv_record).collect();
    Ok(order_records(records, &mut random::next_u64).into_iter().take(ENDPOINTS_MAX).collect())
}

/// Parses a server's resumption location (XEP-0198 §5): `host:port`, `[address]:port` or `host`.
pub(crate) fn parse_location(location: &str, security: Security) -> Option<Endpoint> {
    let (host, port) = match location.rsplit_once(':') {
        // An IPv6 address without a port.
        Some((before, _)) if before.contains(':') && !before.ends_with(']') => (location, None),
        Some((host, port)) => (host, Some(port.parse().ok()?)),
        None => (location, None),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    (!host.is_empty()).then(|| Endpoint { host, port: port.unwrap_or(CLIENT_PORT), security })
}

/// Converts a domainpart to A-labels, the form that DNS and certificates use.
pub(crate) fn ascii_domain(domain: &str) -> Result<String, Error> {
    let bare = domain.trim_start_matches('[').trim_end_matches(']');
    if bare.parse::<std::net::IpAddr>().is_ok() {
        return Ok(bare.to_owned());
    }
    idna::domain_to_ascii(domain)
        .map_err(|error| Error::Lookup { domain: domain.to_owned(), reason: error.to_string() })
}

fn srv_record(Target { record, is_direct_tls }: Target) -> SrvRecord {
    let security = if is_direct_tls { Security::DirectTls } else { Security::StartTls };
    let endpoint = Endpoint { host: record.host, port: record.port, security };
    SrvRecord { priority: record.priority, weight: record.weight, endpoint }
}

/// Orders records as in RFC 2782: by priority, then randomly by weight. Records with weight 0 come last within their
/// priority.
fn order_records(mut records: Vec<SrvRecord>, random: &mut dyn FnMut() -> u64) -> Vec<Endpoint> {
    let mut endpoints = Vec::with_capacity(records.len());
    while let Some(priority) = records.iter().map(|record| record.priority).min() {
        let (mut same_priority, rest): (Vec<_>, Vec<_>) = records.into_iter().partition(|it| it.priority == priority);
        records = rest;
        while !same_priority.is_empty() {
            let at = pick_by_weight(&same_priority, random());
            endpoints.push(same_priority.swap_remove(at).endpoint);
        }
    }
    endpoints
}

/// Returns the index of a random record, with a probability in proportion to its weight. If all weights are 0, that is
/// the first record.
fn pick_by_weight(records: &[SrvRecord], random: u64) -> usize {
    let total_weight: u64 = records.iter().map(|record| u64::from(record.weight)).sum();
    if total_weight == 0 {
        return 0;
    }
    let mut left = random % total_weight;
    for (at, record) in records.iter().enumerate() {
        match left.checked_sub(record.weight.into()) {
            Some(remaining) => left = remaining,
            None => return at,
        }
    }
    // Not reached, because `left` starts below the sum of the weights.
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(priority: u16, weight: u16, host: &str) -> SrvRecord {
        SrvRecord {
            priority,
            weight,
            endpoint: Endpoint { host: host.into(), port: 5222, security: Security::StartTls },
        }
    }

    fn ordered_hosts(records: Vec<SrvRecord>, random: u64) -> Vec<String> {
        order_records(records, &mut || random).into_iter().map(|endpoint| endpoint.host).collect()
    }

    #[test]
    fn targets_are_tried_by_priority() {
        assert_eq!(ordered_hosts(vec![record(2, 0, "c"), record(1, 0, "b"), record(0, 9, "a")], 0), ["a", "b", "c"]);
    }

    #[test]
    fn equal_priority_srv_records_are_picked_randomly_by_weight() {
        let same_priority = || vec![record(1, 0, "none"), record(1, 10, "light"), record(1, 90, "heavy")];
        assert_eq!(ordered_hosts(same_priority(), 9)[0], "light");
        assert_eq!(ordered_hosts(same_priority(), 10)[0], "heavy");
        assert_eq!(ordered_hosts(same_priority(), 99)[0], "heavy");
        assert_eq!(ordered_hosts(same_priority(), 0).last().map(String::as_str), Some("none"));
    }

    #[test]
    fn domain_is_converted_to_a_labels_for_lookup() {
        assert_eq!(ascii_domain("bücher.example").ok().as_deref(), Some("xn--bcher-kva.example"));
        assert_eq!(ascii_domain("[::1]").ok().as_deref(), Some("::1"));
    }

    #[test]
    fn xep_0198_location_is_parsed_into_host_and_port() {
        let host_and_port = |location| parse_location(location, Security::StartTls).map(|it| (it.host, it.port));
        assert_eq!(host_and_port("b.example.org:5269"), Some(("b.example.org".into(), 5269)));
        assert_eq!(host_and_port("b.example.org"), Some(("b.example.org".into(), 5222)));
        assert_eq!(host_and_port("[2001:41D0:1:A49b::1]:9222"), Some(("2001:41D0:1:A49b::1".into(), 9222)));
        assert_eq!(host_and_port("2001:41D0:1:A49b::1"), Some(("2001:41D0:1:A49b::1".into(), 5222)));
        assert_eq!(host_and_port("b.example.org:xmpp"), None);
        assert_eq!(host_and_port(""), None);
    }
}
