//! Pairs the comma-separated hosts, IP addresses and ports of a URL, as libpq does.

use std::net::{IpAddr, Ipv6Addr};

use percent_encoding::percent_decode_str;

const INVALID_IPV6: &str = "invalid IPv6 address";
const INVALID_PORT: &str = "invalid port number (in a password, write / as %2F)";

/// One entry of a URL's list of hosts. Missing parts have their defaults.
pub(super) struct Address {
    /// A name, an IP address or the directory of a Unix socket.
    pub host: Option<String>,
    /// The value of `hostaddr`, which replaces the lookup of `host`.
    pub ip: Option<IpAddr>,
    pub port: Option<u16>,
}

/// The values of `host`, `hostaddr` and `port`. No error quotes them, because a malformed URL may put a password there.
#[derive(Default)]
pub(super) struct AddressLists {
    pub hosts: String,
    pub ips: String,
    pub ports: String,
}

impl AddressLists {
    /// Splits the part of a URL between the login and the path, such as `a:5432,[::1]:5433`.
    pub fn from_authority(authority: &str) -> Result<Self, String> {
        let mut hosts = Vec::new();
        let mut ports = Vec::new();
        for entry in authority.split(',') {
            let (host, port) = split_port(entry.trim())?;
            hosts.push(percent_decode_str(host).decode_utf8_lossy());
            ports.push(port);
        }
        Ok(Self { hosts: hosts.join(","), ips: String::new(), ports: ports.join(",") })
    }

    /// Combines the three lists by position, into at least one address. A single port applies to all hosts.
    pub fn pair(&self) -> Result<Vec<Address>, String> {
        let hosts = parse_list::<String>(&self.hosts, "invalid host")?;
        let ips = parse_list(&self.ips, "hostaddr must list IP addresses")?;
        let ports = parse_list(&self.ports, INVALID_PORT)?;
        let count = hosts.len().max(ips.len()).max(1);
        if !hosts.is_empty() && !ips.is_empty() && hosts.len() != ips.len() {
            return Err(format!("it has {} hosts, but {} values of hostaddr", hosts.len(), ips.len()));
        }
        if ports.len() > 1 && ports.len() != count {
            return Err(format!("it has {} ports for {count} hosts; give one port, or one for each host", ports.len()));
        }
        let mut addresses = Vec::new();
        for index in 0..count {
            let port_index = if ports.len() == 1 { 0 } else { index };
            addresses.push(Address {
                host: item_at(&hosts, index),
                ip: item_at(&ips, index),
                port: item_at(&ports, port_index),
            });
        }
        Ok(addresses)
    }
}

/// The item at `index`. `None` if it is empty, or if the list is too short.
fn item_at<T: Clone>(list: &[Option<T>], index: usize) -> Option<T> {
    list.get(index)?.clone()
}

/// Splits `host:port` or `[IPv6]:port` into the host and the port. A missing port is empty.
fn split_port(entry: &str) -> Result<(&str, &str), &'static str> {
    let Some(bracketed) = entry.strip_prefix('[') else { return Ok(entry.split_once(':').unwrap_or((entry, ""))) };
    let (host, rest) = bracketed.split_once(']').ok_or(INVALID_IPV6)?;
    if host.parse::<Ipv6Addr>().is_err() {
        return Err(INVALID_IPV6);
    }
    let port = if rest.is_empty() { "" } else { rest.strip_prefix(':').ok_or(INVALID_PORT)? };
    Ok((host, port))
}

/// Parses a comma-separated list. An empty item is `None`.
fn parse_list<T: std::str::FromStr>(list: &str, error: &'static str) -> Result<Vec<Option<T>>, &'static str> {
    if list.is_empty() {
        return Ok(Vec::new());
    }
    let parse = |item: &str| if item.is_empty() { Ok(None) } else { item.parse().map(Some).map_err(|_| error) };
    list.split(',').map(str::trim).map(parse).collect()
}
