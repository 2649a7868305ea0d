//! Determines a client's IP address, the same way for all listeners' limits and bans (T10, T11).

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;

/// Returns the key for per-address limits: the IPv4 address, or the IPv6 /64 of one subscriber. IPv4-mapped addresses
/// count as IPv4.
pub fn network_of(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

/// Whether one of the ranges contains the address. IPv4-mapped addresses count as IPv4.
pub fn is_in_ranges(ranges: &[IpNet], ip: IpAddr) -> bool {
    ranges.iter().any(|range| range.contains(&ip.to_canonical()))
}

/// Returns the client address of an HTTP request from `peer`: the last `X-Forwarded-For` hop that is not a trusted
/// proxy. The client can forge the earlier hops. If a hop cannot be parsed, the proxy that added it counts as the
/// client.
pub fn from_forwarded_for<'a>(
    peer: IpAddr,
    forwarded_for: impl DoubleEndedIterator<Item = &'a [u8]>,
    is_trusted: impl Fn(IpAddr) -> bool,
) -> IpAddr {
    let mut hops = forwarded_for.flat_map(|value| value.split(|byte| *byte == b',')).rev();
    let mut client = peer.to_canonical();
    while is_trusted(client)
        && let Some(hop) = hops.next().and_then(parse_hop)
    {
        client = hop.to_canonical();
    }
    client
}

/// Parses one `X-Forwarded-For` hop, which may have a port, and brackets around an IPv6 address.
fn parse_hop(hop: &[u8]) -> Option<IpAddr> {
    let hop = std::str::from_utf8(hop).ok()?.trim();
    let bare = hop.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(hop);
    bare.parse().or_else(|_| hop.parse::<SocketAddr>().map(|address| address.ip())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_addresses_group_by_64_bit_prefix_and_mapped_ones_count_as_ipv4() {
        let network = |text: &str| network_of(text.parse().unwrap());
        assert_eq!(network("2001:db8:1:2::1"), network("2001:db8:1:2:ffff::9"));
        assert_ne!(network("2001:db8:1:2::1"), network("2001:db8:1:3::1"));
        assert_eq!(network("::ffff:192.0.2.7"), network("192.0.2.7"));
    }

    #[test]
    fn only_trusted_proxies_can_name_the_client() {
        let proxies = ["10.0.0.0/8".parse().unwrap()];
        for (peer, values, client) in [
            ("192.0.2.1", &["192.0.2.9"][..], "192.0.2.1"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("10.0.0.1", &["192.0.2.9, 192.0.2.1", "10.0.0.2"], "192.0.2.1"),
            ("10.0.0.1", &["[2001:db8::1]:443"], "2001:db8::1"),
            ("10.0.0.1", &["[2001:db8::1]"], "2001:db8::1"),
            ("10.0.0.1", &["192.0.2.9, 192.0.2.1:4711"], "192.0.2.1"),
            ("::ffff:10.0.0.1", &["::ffff:192.0.2.1, [::ffff:10.0.0.2]:80"], "192.0.2.1"),
            ("10.0.0.1", &["192.0.2.9, unknown"], "10.0.0.1"),
            ("10.0.0.1", &["\u{e9}, 192.0.2.1"], "192.0.2.1"),
        ] {
            let found = from_forwarded_for(peer.parse().unwrap(), values.iter().map(|it| it.as_bytes()), |it| {
                is_in_ranges(&proxies, it)
            });
            assert_eq!(found.to_string(), client, "{values:?}");
        }
    }
}
