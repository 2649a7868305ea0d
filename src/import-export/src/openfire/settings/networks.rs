//! Maps Openfire's IP allow lists and block lists of clients and of the console.

use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Subnets, Ipv6Subnets};

use super::limit::{Limit, intersection};
use super::plan::Plan;
use crate::openfire::properties::Properties;

/// An allow list with only this range admits nobody.
const NO_ADDRESS: &str = "0.0.0.0/32";
const CONSOLE_KEY: &str = "console.allowed_networks";
const CLIENTS_ALLOWED: &str = "xmpp.client.login.allowed";
const CLIENTS_BLOCKED: &str = "xmpp.client.login.blocked";

/// Vesta's allow lists, and Openfire's that they replace. The console and the REST APIs share a listener.
const ALLOW_LISTS: [(&str, &[&str]); 2] = [
    ("authentication.allowed_networks", &[CLIENTS_ALLOWED]),
    (CONSOLE_KEY, &["adminConsole.access.ip-allowlist", "plugin.restapi.allowedIPs", "plugin.userservice.allowedIPs"]),
];
/// Vesta's block lists, each with the property that it replaces.
const BLOCK_LISTS: [(&str, &str); 2] = [
    ("authentication.blocked_networks", CLIENTS_BLOCKED),
    ("console.blocked_networks", "adminConsole.access.ip-blocklist"),
];

pub(super) fn configure(plan: &mut Plan<'_>, properties: &Properties) {
    for (key, names) in ALLOW_LISTS {
        configure_allow_list(plan, properties, key, names);
    }
    for (key, name) in BLOCK_LISTS {
        let blocked = ranges(plan, properties, name);
        if !blocked.is_empty() {
            plan.restrict(key, Limit::Block(blocked), name);
        }
    }
    // The account pages accept a password from any address.
    if let Some(name) = [CLIENTS_ALLOWED, CLIENTS_BLOCKED].into_iter().find(|name| !properties.list(name).is_empty()) {
        plan.restrict("account_pages.enabled", Limit::OFF, name);
    }
}

/// Restricts `key` to the addresses that all of the properties `names` allow. An empty property allows every address.
fn configure_allow_list(plan: &mut Plan<'_>, properties: &Properties, key: &'static str, names: &[&str]) {
    let used_names = Vec::from_iter(names.iter().copied().filter(|name| !properties.list(name).is_empty()));
    let Some((first, others)) = used_names.split_first() else { return };
    let mut allowed = ranges(plan, properties, first);
    for name in others {
        allowed = intersection(&allowed, &ranges(plan, properties, name), is_subnet);
    }
    let subject = used_names.join(", ");
    let allows_loopback = allowed.iter().any(|range| is_subnet("127.0.0.1/32", range));
    if allowed.is_empty() {
        plan.changed(&subject, &format!("no address remains, so {key} admits nobody; correct that key"));
        allowed.push(NO_ADDRESS.into());
    } else if key == CONSOLE_KEY && !allows_loopback {
        let reason = "the console and the REST APIs now refuse all other addresses, even 127.0.0.1; add yours to console.allowed_networks";
        plan.changed(&subject, reason);
    }
    plan.restrict(key, Limit::AllowOnly(allowed, is_subnet), &subject);
}

/// Whether both texts are networks in CIDR notation, and `outer` contains `inner`.
fn is_subnet(inner: &str, outer: &str) -> bool {
    matches!((inner.parse::<IpNet>(), outer.parse::<IpNet>()), (Ok(inner), Ok(outer)) if outer.contains(&inner))
}

/// The networks that the property `name` lists, in CIDR notation. Invalid entries are reported and left out.
fn ranges(plan: &mut Plan<'_>, properties: &Properties, name: &str) -> Vec<String> {
    let parsed = Vec::from_iter(properties.list(name).into_iter().map(parse_range));
    if parsed.contains(&None) {
        plan.changed(name, "entries that are no IP address or range are left out");
    }
    let valid_entries = parsed.iter().flatten();
    valid_entries.flat_map(|networks| networks.iter().map(IpNet::to_string)).collect()
}

/// Parses `10.1.2.3`, `10.1.0.0/16`, `10.1.*.*` or `10.1.2.3-10.1.2.9`, and their IPv6 forms.
fn parse_range(text: &str) -> Option<Vec<IpNet>> {
    if let Some((first, last)) = text.split_once('-') {
        return match (parse_address(first)?, parse_address(last)?) {
            (IpAddr::V4(first), IpAddr::V4(last)) if first <= last => {
                Some(Ipv4Subnets::new(first, last, 0).map(IpNet::V4).collect())
            }
            (IpAddr::V6(first), IpAddr::V6(last)) if first <= last => {
                Some(Ipv6Subnets::new(first, last, 0).map(IpNet::V6).collect())
            }
            _ => None,
        };
    }
    if let Some((address, length)) = text.split_once('/') {
        let network = IpNet::new(parse_address(address)?, length.parse().ok()?).ok()?;
        return Some(vec![network.trunc()]);
    }
    let has_trailing_wildcards =
        text.contains('*') && text.split('.').skip_while(|octet| *octet != "*").all(|octet| octet == "*");
    if has_trailing_wildcards {
        return parse_range(&format!("{}-{}", text.replace('*', "0"), text.replace('*', "255")));
    }
    Some(vec![parse_address(text)?.into()])
}

fn parse_address(text: &str) -> Option<IpAddr> {
    let without_zone = text.split('%').next()?;
    without_zone.parse::<IpAddr>().ok().map(|address| address.to_canonical())
}
