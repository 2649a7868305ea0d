//! Parses listen addresses: `127.0.0.1:5222`, `[::1]:5222`, `localhost:5222`, and `:5222`, `*:5222` or `5222` for all
//! interfaces.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::de::Error;
use serde::{Deserialize, Deserializer};
pub use vesta_common::address::IpRange;

enum Address {
    Exact(SocketAddr),
    AllInterfaces(u16),
}

fn parse<E: Error>(text: &str) -> Result<Address, E> {
    let text = text.trim();
    if let Ok(address) = text.parse() {
        return Ok(Address::Exact(address));
    }
    let (host, port) = text.rsplit_once(':').unwrap_or(("", text));
    match (host.to_ascii_lowercase().as_str(), port.parse()) {
        ("" | "*", Ok(port)) => Ok(Address::AllInterfaces(port)),
        ("localhost", Ok(port)) => Ok(Address::Exact((Ipv4Addr::LOCALHOST, port).into())),
        _ => Err(E::custom(format!(
            "{text:?} is not an IP address and a port, such as \"127.0.0.1:5222\", \"[::1]:5222\" or \":5222\""
        ))),
    }
}

/// Deserializes one listen address. "All interfaces" means IPv4 only.
pub(super) fn deserialize_one<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SocketAddr, D::Error> {
    Ok(match parse(&String::deserialize(deserializer)?)? {
        Address::Exact(address) => address,
        Address::AllInterfaces(port) => (Ipv4Addr::UNSPECIFIED, port).into(),
    })
}

pub(super) fn deserialize_optional<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SocketAddr>, D::Error> {
    deserialize_one(deserializer).map(Some)
}

/// Deserializes a list of listen addresses. "All interfaces" means IPv4 and IPv6.
pub(super) fn deserialize_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<SocketAddr>, D::Error> {
    let mut addresses = Vec::new();
    for text in Vec::<String>::deserialize(deserializer)? {
        match parse(&text)? {
            Address::Exact(address) => addresses.push(address),
            Address::AllInterfaces(port) => {
                addresses.push((Ipv4Addr::UNSPECIFIED, port).into());
                addresses.push((Ipv6Addr::UNSPECIFIED, port).into());
            }
        }
    }
    Ok(addresses)
}

pub(super) fn deserialize_optional_list<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<SocketAddr>>, D::Error> {
    deserialize_list(deserializer).map(Some)
}
