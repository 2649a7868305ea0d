//! Distinguishes public IP addresses from loopback, private and reserved ones (T47).

use std::net::IpAddr;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An address range in CIDR notation, or a single address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct IpRange(pub IpNet);

impl TryFrom<String> for IpRange {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let text = text.trim();
        let range = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        range.map(Self).map_err(|_| format!("{text:?} is not an IP address or a range such as \"10.0.0.0/24\""))
    }
}

impl From<IpRange> for String {
    fn from(range: IpRange) -> Self {
        range.0.to_string()
    }
}

const RESERVED_RANGES: [&str; 14] = [
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.0.0.0/24",
    "192.168.0.0/16",
    "198.18.0.0/15",
    "224.0.0.0/3",
    "::/96",
    "64:ff9b:1::/48",
    "fc00::/7",
    "fe00::/7",
];

/// The leading segments of IPv6 addresses that lead to an IPv4 address. With NAT64 and SIIT (RFC 2765), that address is
/// in the last 32 bits. With 6to4, it follows the prefix.
const NAT64_PREFIX: [u16; 6] = [0x64, 0xff9b, 0, 0, 0, 0];
const SIIT_PREFIX: [u16; 6] = [0, 0, 0, 0, 0xffff, 0];
const SIX_TO_FOUR_PREFIX: [u16; 1] = [0x2002];

/// Returns the IPv4 address that an IPv6 address leads to. Any other address is returned unchanged.
fn unwrap_embedded_ipv4(address: IpAddr) -> IpAddr {
    let address = address.to_canonical();
    let IpAddr::V6(v6) = address else { return address };
    let segments = v6.segments();
    if segments.starts_with(&NAT64_PREFIX) || segments.starts_with(&SIIT_PREFIX) {
        IpAddr::V4((v6.to_bits() as u32).into())
    } else if segments.starts_with(&SIX_TO_FOUR_PREFIX) {
        // 80 bits follow the 16 of the prefix and the 32 of the IPv4 address.
        IpAddr::V4(((v6.to_bits() >> 80) as u32).into())
    } else {
        address
    }
}

/// Whether an address is on the public Internet.
pub fn is_public(address: IpAddr) -> bool {
    let address = unwrap_embedded_ipv4(address);
    !RESERVED_RANGES.iter().any(|range| range.parse::<IpNet>().is_ok_and(|range| range.contains(&address)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn ipv4_address_inside_an_ipv6_address_decides() {
        for form in ["::ffff:V4", "::ffff:0:V4", "64:ff9b::V4", "2002:V4::1"] {
            let is_public = |v4| super::is_public(form.replace("V4", v4).parse().unwrap());
            assert!(!is_public("7f00:1") && is_public("c000:201"), "{form}");
        }
    }
}
