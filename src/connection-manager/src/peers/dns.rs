//! Resolves a domain's server (RFC 6120 §3.2, XEP-0368) and connects to it (RFC 8305). Private addresses are refused unless the operator
//! has allowed them (T56).

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;
use ipnet::IpNet;
use tokio::net::TcpStream;
use vesta_common::address::is_public;

use super::Route;
use super::xml::CloseCause;

const DNS_RECORDS_MAX: usize = 8;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// The delay between attempts at one host's addresses.
const CONNECT_ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The system's DNS resolver, with a cache.
#[derive(Debug)]
pub struct Resolver(TokioResolver);

/// Converts a domain to the ASCII form that DNS and certificates use.
pub fn domain_to_ascii(domain: &str) -> String {
    let bare = domain.trim_start_matches('[').trim_end_matches(']');
    idna::domain_to_ascii(bare).unwrap_or_else(|_| bare.to_owned())
}

impl Resolver {
    /// Reads the system's configuration.
    ///
    /// # Errors
    /// The system's DNS configuration is missing or invalid.
    pub fn new() -> Result<Self, String> {
        let resolver = TokioResolver::builder_tokio().and_then(|mut builder| {
            let options = builder.options_mut();
            (options.positive_max_ttl, options.negative_max_ttl) =
                (Some(Duration::from_secs(3600)), Some(Duration::from_secs(60)));
            options.ip_strategy = hickory_resolver::config::LookupIpStrategy::Ipv4AndIpv6;
            builder.build()
        });
        resolver.map(Self).map_err(|error| format!("cannot read the system's DNS configuration: {error}"))
    }

    /// The SRV records of `_SERVICE._tcp.DOMAIN`, each with its priority and weight. The target `.` is an empty host.
    ///
    /// # Errors
    /// DNS does not answer.
    pub async fn srv_records(&self, service: &str, domain: &str) -> Result<Vec<(u16, u16, Route)>, String> {
        let name = format!("_{service}._tcp.{}.", domain_to_ascii(domain));
        let answer = match self.0.srv_lookup(name.as_str()).await {
            Ok(answer) => answer,
            Err(error) if error.is_no_records_found() => return Ok(Vec::new()),
            Err(error) => return Err(format!("cannot look up {name}: {error}")),
        };
        let records = answer.answers().iter().filter_map(|record| {
            let RData::SRV(srv) = &record.data else { return None };
            let host = srv.target.to_ascii().trim_start_matches('.').to_owned();
            Some((
                srv.priority,
                srv.weight,
                Route { host, port: srv.port, is_direct_tls: service.starts_with("xmpps") },
            ))
        });
        Ok(records.collect())
    }

    /// Resolves a host's addresses. The list is empty if the name does not exist.
    ///
    /// # Errors
    /// DNS does not answer.
    pub async fn resolve_addresses(&self, host: &str) -> Result<Vec<IpAddr>, String> {
        if let Ok(address) = host.trim_end_matches('.').parse() {
            return Ok(vec![address]);
        }
        match self.0.lookup_ip(host).await {
            Ok(answer) => Ok(answer.iter().collect()),
            Err(error) if error.is_no_records_found() => Ok(Vec::new()),
            Err(error) => Err(format!("cannot look up {host}: {error}")),
        }
    }

    /// The endpoints to try for a domain, in the order of RFC 2782.
    pub(super) async fn resolve_routes(&self, domain: &str, steps: &mut Vec<String>) -> Result<Vec<Route>, CloseCause> {
        let fallback = vec![Route { host: format!("{}.", domain_to_ascii(domain)), port: 5269, is_direct_tls: false }];
        if domain_to_ascii(domain).parse::<IpAddr>().is_ok() {
            return Ok(fallback);
        }
        let (direct, starttls) =
            tokio::join!(self.srv_records("xmpps-server", domain), self.srv_records("xmpp-server", domain));
        let (direct, starttls) = match (direct, starttls) {
            (Ok(direct), Err(_)) if !direct.is_empty() => (direct, None),
            (direct, starttls) => (direct.unwrap_or_default(), Some(starttls.map_err(CloseCause::Lost)?)),
        };
        let needs_fallback = starttls.as_ref().is_some_and(Vec::is_empty);
        let mut records = [direct, starttls.unwrap_or_default()].concat();
        records.retain(|(.., route)| !route.host.is_empty());
        steps.push(format!("DNS has {} usable SRV records for {domain}", records.len()));
        if records.is_empty() {
            return if needs_fallback {
                Ok(fallback)
            } else {
                Err(CloseCause::NoServer(format!("the SRV records of {domain} say that it does not federate")))
            };
        }
        // Weighted shuffle: with exponentially distributed keys, a record comes first with a probability proportional to its weight.
        records.sort_by_cached_key(|(priority, weight, _)| {
            (*priority, (-crate::random::next_fraction().ln() * 1e9 / (f64::from(*weight) + 0.01)) as u64)
        });
        Ok(records.into_iter().take(DNS_RECORDS_MAX).map(|(.., route)| route).collect())
    }
}

/// Connects to the first of these addresses that answers. `allowed` are the private ranges that may be used; `None` allows all.
pub(super) async fn connect(
    route: &Route,
    mut addresses: Vec<IpAddr>,
    allowed: Option<&[IpNet]>,
) -> Result<(TcpStream, SocketAddr), CloseCause> {
    let host = route.host.trim_end_matches('.');
    if addresses.is_empty() {
        return Err(CloseCause::NoServer(format!("{host} has no address in DNS")));
    }
    addresses.retain(|it| {
        is_public(*it) || allowed.is_none_or(|ranges| ranges.iter().any(|range| range.contains(&it.to_canonical())))
    });
    let mut error = CloseCause::NoServer(format!(
        "{host} has only private addresses; federation.private_ranges or a route can allow them"
    ));
    let (v6, v4): (Vec<_>, Vec<_>) = addresses.into_iter().partition(IpAddr::is_ipv6);
    let alternating = (0..DNS_RECORDS_MAX / 2).flat_map(|at| [v6.get(at), v4.get(at)]).flatten();
    let attempt = async |(index, address): (u32, SocketAddr)| {
        tokio::time::sleep(CONNECT_ATTEMPT_DELAY * index).await;
        let socket = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        (socket.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into())), address)
    };
    let candidates: Vec<_> = (0..).zip(alternating.map(|address| SocketAddr::new(*address, route.port))).collect();
    let mut attempts = FuturesUnordered::new();
    for candidate in candidates {
        attempts.push(attempt(candidate));
    }
    while let Some((outcome, address)) = attempts.next().await {
        match outcome {
            Ok(socket) => {
                socket.set_nodelay(true)?;
                socket2::SockRef::from(&socket).set_tcp_user_timeout(Some(Duration::from_secs(60)))?;
                return Ok((socket, address));
            }
            Err(cause) => error = CloseCause::Lost(format!("cannot connect to {host} at {address}: {cause}")),
        }
    }
    Err(error)
}

#[cfg(test)]
mod tests {
    #[test]
    fn internal_addresses_are_not_public_in_any_notation() {
        for address in [
            "127.0.0.1",
            "10.1.2.3",
            "169.254.0.1",
            "0.0.0.0",
            "::1",
            "::",
            "::ffff:192.168.0.1",
            "64:ff9b::a00:1",
            "fd00::1",
            "fe80::1",
            "ff02::1",
        ] {
            assert!(!super::is_public(address.parse().unwrap()), "{address}");
        }
        assert!(["203.0.113.1", "2001:db8::1"].iter().all(|address| super::is_public(address.parse().unwrap())));
    }
}
