//! The `[federation]` and `[components]` tables of the configuration file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_connection_manager::peers::Route;
use vesta_engine::is_within;
use vesta_modules::xep0356_privilege::Privileges;

use super::address::{self, IpRange};
use super::quantity::{Period, Size};
use super::settings::Host;
use super::{ConfigError, Settings};

/// The default ports of a route.
const STARTTLS_PORT: u16 = 5269;
const DIRECT_TLS_PORT: u16 = 5270;

/// Streams with other servers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Federation {
    /// Listen addresses for STARTTLS, usually `[":5269"]`. Federation is off unless this or `direct_tls` is set.
    /// Routers need to see the key too.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub starttls: Vec<SocketAddr>,
    /// Listen addresses for direct TLS (XEP-0368), usually `[":5270"]`.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub direct_tls: Vec<SocketAddr>,
    /// Address ranges of load balancers that may send a PROXY protocol header here. Default: `clients.trusted_proxies`.
    pub trusted_proxies: Option<Vec<IpRange>>,
    /// If not empty, only these domains and their subdomains are reachable.
    pub allow: Vec<String>,
    /// Domains that are never reachable, with their subdomains.
    pub deny: Vec<String>,
    /// Accepts servers without a valid certificate if they pass dialback (XEP-0220). Whoever controls DNS can then
    /// impersonate them.
    pub dialback: bool,
    /// Domains that may use dialback although `dialback` is `false`, with their subdomains.
    pub dialback_domains: Vec<String>,
    /// Domains that need a valid certificate in any case, with their subdomains.
    pub certificate_domains: Vec<String>,
    /// PEM files with CAs to trust, in addition to the system's.
    pub ca: Vec<PathBuf>,
    /// Replaces DNS for domains and their subdomains: `{ "example.net" = "10.0.0.7:5269", "example.org" =
    /// "tls://gateway:5270" }`.
    pub routes: BTreeMap<String, String>,
    /// Loopback and private address ranges that DNS may lead to, such as `["10.0.0.0/8"]`. A route may always lead to
    /// them.
    pub private_ranges: Vec<IpRange>,
    /// Largest stanza from a server or a component. A larger one is skipped and gets `policy-violation`. Advertised
    /// with XEP-0478.
    pub stanza: Size,
    /// Stanzas per second and stream, with a burst of twice as many. Beyond that, the stream is read more slowly.
    pub stanzas_per_second: f64,
    /// Bytes per second and stream, with a burst of twice as many. Beyond that, the stream is read more slowly.
    pub bytes_per_second: Size,
    /// How long a message waits for an unreachable server before its sender gets `remote-server-timeout`.
    pub queue_timeout: Period,
    /// Most messages that wait for one server or component. One sender can have half of them. Further ones are refused
    /// with `resource-constraint`.
    pub queue_messages: u64,
    /// Largest total size of the messages that wait for one server or component. One sender can use half of it. Further
    /// messages are refused with `resource-constraint`.
    pub queue_size: Size,
    /// Time without a stanza after which a stream is closed.
    pub idle_timeout: Period,
}

impl Default for Federation {
    fn default() -> Self {
        Self {
            starttls: Vec::new(),
            direct_tls: Vec::new(),
            trusted_proxies: None,
            allow: Vec::new(),
            deny: Vec::new(),
            dialback: false,
            dialback_domains: Vec::new(),
            certificate_domains: Vec::new(),
            ca: Vec::new(),
            routes: BTreeMap::new(),
            private_ranges: Vec::new(),
            stanza: Size(512 * 1024),
            stanzas_per_second: 5_000.0,
            bytes_per_second: Size(4 * 1024 * 1024),
            queue_timeout: Period::from_secs(24 * 3600),
            queue_messages: 100_000,
            queue_size: Size(128 << 20),
            idle_timeout: Period::from_secs(3600),
        }
    }
}

impl Federation {
    /// Whether federation is enabled: it has at least one listen address.
    pub fn is_enabled(&self) -> bool {
        !self.starttls.is_empty() || !self.direct_tls.is_empty()
    }
}

/// External components.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Components {
    /// Listen addresses without TLS, such as `["127.0.0.1:5275"]`. Keep them private.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub listen: Vec<SocketAddr>,
    /// Listen addresses for direct TLS.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub direct_tls: Vec<SocketAddr>,
    /// Address ranges of load balancers that may send a PROXY protocol header here. Default: `clients.trusted_proxies`.
    pub trusted_proxies: Option<Vec<IpRange>>,
    /// One table per component. Only routers need its secret.
    pub external: Vec<External>,
}

/// One component. Its secret is never printed.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct External {
    /// Its domain.
    pub domain: String,
    /// The shared secret.
    pub secret: Option<String>,
    /// File that contains the secret, instead of `secret`.
    pub secret_file: Option<PathBuf>,
    /// The virtual host that lists it and grants its rights. Default: the one whose subdomain it is, or else the first.
    pub host: Option<String>,
    /// What it may do for that host's accounts (XEP-0356):
    /// `{ roster = "both", message = true, presence = true, iq = { "urn:xmpp:http:upload:0" = "get" } }`.
    pub privileges: Privileges,
    /// Namespaces whose requests it answers instead of the host and its accounts (XEP-0355).
    pub delegations: Vec<String>,
}

impl std::fmt::Debug for External {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("External").field("domain", &self.domain).finish_non_exhaustive()
    }
}

/// Parses `host`, `host:port` or `tls://host:port`.
///
/// # Errors
/// `text` has none of these forms.
pub fn parse_route(text: &str) -> Result<Route, ConfigError> {
    let text = text.trim();
    let is_direct_tls = text.starts_with("tls://");
    let authority = text.strip_prefix("tls://").unwrap_or(text);
    route_to(authority, is_direct_tls).ok_or_else(|| ConfigError::Invalid {
        key: "federation.routes",
        reason: format!(
            "{authority:?} is not a route such as \"xmpp.example.net:5269\" or \"tls://[2001:db8::1]:5270\""
        ),
    })
}

/// Parses `host` or `host:port`.
fn route_to(authority: &str, is_direct_tls: bool) -> Option<Route> {
    let url = url::Url::parse(&format!("xmpp://{authority}")).ok()?;
    if !url.path().is_empty() || !url.username().is_empty() {
        return None;
    }
    let host = url.host_str()?.trim_matches(['[', ']']).to_owned();
    let default_port = if is_direct_tls { DIRECT_TLS_PORT } else { STARTTLS_PORT };
    Some(Route { host, port: url.port().unwrap_or(default_port), is_direct_tls })
}

fn normalize_domain(key: &'static str, domain: &str) -> Result<String, ConfigError> {
    super::load::prepare_domain(key, domain, domain.trim().trim_start_matches("*."))
}

/// Validates `[federation]` and `[components]`, normalizes their domains, and assigns each component to a virtual host.
pub(super) fn validate(settings: &mut Settings) -> Result<(), ConfigError> {
    normalize_federation_domains(&mut settings.federation)?;
    validate_federation_limits(&settings.federation)?;
    validate_components(settings)
}

/// Fails the validation because of `key`.
fn invalid(key: &'static str, reason: String) -> Result<(), ConfigError> {
    Err(ConfigError::Invalid { key, reason })
}

/// Normalizes the domains in the lists and routes of `[federation]`, and checks that each route parses.
fn normalize_federation_domains(federation: &mut Federation) -> Result<(), ConfigError> {
    for (key, list) in [
        ("federation.allow", &mut federation.allow),
        ("federation.deny", &mut federation.deny),
        ("federation.dialback_domains", &mut federation.dialback_domains),
        ("federation.certificate_domains", &mut federation.certificate_domains),
    ] {
        *list = list.iter().map(|domain| normalize_domain(key, domain)).collect::<Result<_, _>>()?;
    }
    let mut routes = BTreeMap::new();
    for (domain, route) in &federation.routes {
        let domain = normalize_domain("federation.routes", domain)?;
        parse_route(route)?;
        routes.insert(domain, route.clone());
    }
    federation.routes = routes;
    Ok(())
}

/// Checks that the sizes and rates of `[federation]` are in their ranges.
fn validate_federation_limits(federation: &Federation) -> Result<(), ConfigError> {
    if !(10_000..=4 << 20).contains(&federation.stanza.0) {
        return invalid("federation.stanza", "set 10000 B to 4 MiB".into());
    }
    if !(federation.stanzas_per_second.is_finite() && federation.stanzas_per_second > 0.0) {
        return invalid("federation.stanzas_per_second", "set a number above 0".into());
    }
    if federation.bytes_per_second.0 == 0 {
        return invalid("federation.bytes_per_second", "set a size above 0".into());
    }
    if federation.queue_size.0 < 10_000 {
        return invalid("federation.queue_size", "set at least 10000 B".into());
    }
    if federation.queue_messages == 0 {
        return invalid("federation.queue_messages", "set a number above 0".into());
    }
    Ok(())
}

/// Whether the domain is that of a virtual host or of an enabled service. No component can have it then.
fn is_built_in(domain: &str, hosts: &[Host], common: &vesta_modules::Config) -> Result<bool, ConfigError> {
    for host in hosts.iter().filter(|host| is_within(domain, &host.domain)) {
        let modules = super::load::host_modules_config(common, host)?;
        let mut domains = service_domains(&modules, &host.domain);
        domains.push(host.domain.clone());
        if modules.upload.enabled {
            domains.push(format!("upload.{}", host.domain));
        }
        if domains.iter().any(|it| it == domain) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Checks that components have a listener and unique domains, and assigns each to a virtual host.
fn validate_components(settings: &mut Settings) -> Result<(), ConfigError> {
    if settings.components.external.is_empty() {
        return Ok(());
    }
    if settings.components.listen.is_empty() && settings.components.direct_tls.is_empty() {
        return invalid("components.listen", "components need a listener, such as [\"127.0.0.1:5275\"]".into());
    }
    let mut used_domains = BTreeSet::new();
    let Settings { components, hosts, modules, .. } = settings;
    for component in &mut components.external {
        let domain = normalize_domain("components.external.domain", &component.domain)?;
        if is_built_in(&domain, hosts, modules)? || !used_domains.insert(domain.clone()) {
            return invalid(
                "components.external.domain",
                format!("{domain} is a virtual host, an enabled service or another component"),
            );
        }
        let parent = hosts.iter().filter(|host| is_within(&domain, &host.domain)).max_by_key(|host| host.domain.len());
        let default_host = &parent.unwrap_or(&hosts[0]).domain;
        let host = normalize_domain("components.external.host", component.host.as_ref().unwrap_or(default_host))?;
        if hosts.iter().all(|it| it.domain != host) {
            return invalid("components.external.host", format!("{host} is not a virtual host"));
        }
        component.domain = domain;
        component.host = Some(host);
    }
    Ok(())
}

/// The domains of a virtual host's MUC and pubsub services, which other servers can address.
pub fn service_domains(modules: &vesta_modules::Config, host: &str) -> Vec<String> {
    let rooms = if modules.muc.enabled { modules.muc.subdomains() } else { Vec::new() };
    let mut domains = Vec::from_iter(rooms.into_iter().map(|subdomain| format!("{subdomain}.{host}")));
    if modules.pubsub.enabled {
        domains.push(format!("{}.{host}", modules.pubsub.subdomain));
    }
    domains
}

/// The former name of [`parse_route`].
#[deprecated(note = "renamed to `parse_route`")]
pub use parse_route as route;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_accepts_host_port_and_tls_forms() {
        let read = |text| parse_route(text).map(|it| (it.host, it.port, it.is_direct_tls)).ok();
        assert_eq!(read(" gateway "), Some(("gateway".into(), 5269, false)));
        assert_eq!(read("tls://[::1]:443"), Some(("::1".into(), 443, true)));
        assert_eq!(["", "gateway:port", "https://gateway", "a@b"].map(read), [None, None, None, None]);
    }

    #[test]
    fn a_component_cannot_take_the_domain_of_a_service() {
        let check = |domain: &str| {
            let text =
                format!("components = {{ listen = ['5275'], external = [{{ domain = '{domain}', secret = 's' }}] }}");
            super::super::load::validate(toml::from_str(&text).unwrap())
                .map(|it| it.components.external[0].host.clone())
        };
        assert_eq!(check("IRC.localhost").unwrap().as_deref(), Some("localhost"));
        assert!(check("rooms.localhost").unwrap_err().to_string().contains("an enabled service"));
    }
}
