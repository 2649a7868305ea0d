//! Resolves a domain's server (RFC 6120 §3.2, XEP-0368) and connects to it (RFC 8305). Private addresses are refused
//! unless the operator has allowed them (T56).

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ipnet::IpNet;
use tokio::net::TcpStream;
use vesta_common::address::is_public;
use vesta_dns::{LookupError, Resolver, ServiceRecords, Target};
use vesta_notice::{Notice, notice};

use super::xml::CloseCause;
use super::{Route, limit_unsent_bytes};
pub use crate::tls::names::domain_to_ascii;

/// The most SRV records to try for a domain, and the most addresses to try for a host.
const DNS_RECORDS_MAX: usize = 8;
const DEFAULT_SERVER_PORT: u16 = 5269;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
/// How long sent bytes may stay unacknowledged by the peer's TCP.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay between attempts at one host's addresses.
const CONNECT_ATTEMPT_DELAY: Duration = Duration::from_millis(250);
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(6);

/// The endpoints to try for a domain, in the order of RFC 2782, and the error of a failed SRV lookup. `steps` is the
/// log of the connection attempt, which the operator can see.
pub(super) async fn resolve_routes(
    resolver: &Resolver,
    domain: &str,
    steps: &mut Vec<Notice>,
) -> (Vec<Route>, Option<LookupError>) {
    let ascii_domain = domain_to_ascii(domain);
    // Without SRV records, the domain itself is the host (RFC 6120 §3.2.2). The final dot makes a name absolute.
    let fallback = vec![Route { host: format!("{ascii_domain}."), port: DEFAULT_SERVER_PORT, is_direct_tls: false }];
    if ascii_domain.parse::<IpAddr>().is_ok() {
        return (fallback, None);
    }
    let ServiceRecords { mut targets, uses_fallback, error } = resolver.service_records("server", &ascii_domain).await;
    if let Some(error) = &error {
        steps.push(CloseCause::from(error.clone()).to_notice());
    }
    let count = targets.len();
    steps.push(notice!("peer-records-found", "DNS has {count} usable SRV records for {domain}", count, domain));
    if uses_fallback {
        return (fallback, error);
    }
    sort_by_priority_and_weight(&mut targets);
    let route = |Target { record, is_direct_tls }| Route { host: record.host + ".", port: record.port, is_direct_tls };
    (targets.into_iter().take(DNS_RECORDS_MAX).map(route).collect(), error)
}

/// Sorts by priority, and shuffles the records of each priority by their weights (RFC 2782).
fn sort_by_priority_and_weight(targets: &mut [Target]) {
    targets.sort_by_cached_key(|Target { record, .. }| {
        // With an exponentially distributed key, a record comes first with a probability proportional to its weight.
        // The factor keeps the key's precision as an integer, and the small addend allows a weight of zero.
        let exponential = -crate::random::next_fraction().ln();
        let random_key = (exponential * 1e9 / (f64::from(record.weight) + 0.01)) as u64;
        (record.priority, random_key)
    });
}

/// Connects to the first of these addresses that answers. `allowed` are the private ranges that may be used; `None`
/// allows all.
pub(super) async fn connect(
    route: &Route,
    mut addresses: Vec<IpAddr>,
    allowed: Option<&[IpNet]>,
) -> Result<(TcpStream, SocketAddr), CloseCause> {
    let host = route.host.trim_end_matches('.');
    if addresses.is_empty() {
        return Err(CloseCause::NoServer(notice!("peer-without-address", "{host} has no address in DNS", host)));
    }
    addresses.retain(|address| is_allowed(*address, allowed));
    // This error remains only if no address is left to try.
    let mut error = CloseCause::NoServer(
        format!("{host} has only private addresses; federation.private_ranges or a route can allow them").into(),
    );
    // Happy Eyeballs (RFC 8305): alternate between the address families, and start the attempts one delay apart.
    let mut attempts = FuturesUnordered::new();
    for (index, address) in (0u32..).zip(alternate_families(addresses)) {
        attempts.push(connect_after(CONNECT_ATTEMPT_DELAY * index, SocketAddr::new(address, route.port)));
    }
    while let Some((outcome, address)) = attempts.next().await {
        match outcome {
            Ok(socket) => {
                socket.set_nodelay(true)?;
                limit_unsent_bytes(&socket)?;
                socket2::SockRef::from(&socket).set_tcp_user_timeout(Some(TCP_USER_TIMEOUT))?;
                return Ok((socket, address));
            }
            Err(cause) => error = unreachable(host, address, &cause),
        }
    }
    Err(error)
}

/// Whether an address is public, or in one of the `allowed` private ranges. `None` allows all.
fn is_allowed(address: IpAddr, allowed: Option<&[IpNet]>) -> bool {
    let Some(ranges) = allowed else { return true };
    is_public(address) || ranges.iter().any(|range| range.contains(&address.to_canonical()))
}

/// Interleaves IPv6 and IPv4 addresses, IPv6 first. Each family contributes at most half of `DNS_RECORDS_MAX`.
fn alternate_families(addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    let (v6, v4): (Vec<_>, Vec<_>) = addresses.into_iter().partition(IpAddr::is_ipv6);
    (0..DNS_RECORDS_MAX / 2).flat_map(|index| [v6.get(index), v4.get(index)]).flatten().copied().collect()
}

/// Makes one connection attempt after `delay`. Returns its outcome together with the address.
async fn connect_after(delay: Duration, address: SocketAddr) -> (std::io::Result<TcpStream>, SocketAddr) {
    tokio::time::sleep(delay).await;
    let socket = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    (socket.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into())), address)
}

fn unreachable(host: &str, address: SocketAddr, cause: &std::io::Error) -> CloseCause {
    let notice = notice!("peer-unreachable", "cannot connect to {host} at {address}: {cause}", host, address, cause);
    CloseCause::Lost(notice)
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
