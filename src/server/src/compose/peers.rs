//! The engine's and the connection manager's configuration for other servers and components.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use vesta_connection_manager::Rate;
use vesta_connection_manager::peers::{DomainPolicy, ListenerKind, PeersConfig, TrustStore};
use vesta_engine::engine::PeerSettings;
use vesta_engine::{DomainFilter, DomainKind, RouteTable, is_within};
use vesta_modules::xep0114_components::Component;
use vesta_xmpp::{Envelope, Jid};

use super::Roles;
use super::manager_hosts::ManagerHosts;
use crate::config::peers::{Federation, parse_route};
use crate::config::{ConfigError, Settings, secrets};

/// The engine's settings for federation and components.
pub fn engine_settings(settings: &Settings, roles: Roles) -> Result<PeerSettings, ConfigError> {
    let federation = &settings.federation;
    let domain_filter = if federation.is_enabled() {
        Some(DomainFilter { allow: federation.allow.clone(), deny: federation.deny.clone() })
    } else {
        None
    };
    let component_secrets = if roles == Roles::ConnectionManager {
        // A connection manager needs only the components' domains, and gets empty secrets.
        settings.components.external.iter().map(|it| (it.domain.clone(), "".into())).collect()
    } else {
        secrets::component_secrets(settings)?
    };
    Ok(PeerSettings {
        federation: domain_filter,
        components: component_secrets,
        queue_timeout: federation.queue_timeout.0,
        queue_messages: federation.queue_messages,
    })
}

/// A virtual host's components.
pub fn components_of(settings: &Settings, host: &str) -> Vec<Component> {
    let of_host = settings.components.external.iter().filter(|it| it.host.as_deref() == Some(host));
    let mut components = Vec::new();
    for component in of_host {
        let Ok(address) = Jid::parse(&component.domain) else { continue };
        components.push(Component {
            address,
            privileges: component.privileges.clone(),
            delegations: component.delegations.clone(),
        });
    }
    components
}

/// The CAs that other servers' certificates are checked against.
///
/// # Errors
/// A file of `federation.ca` is unusable.
pub fn load_trust_store(settings: &Settings) -> Result<TrustStore, ConfigError> {
    TrustStore::load(&settings.federation.ca)
        .map_err(|error| ConfigError::Invalid { key: "federation.ca", reason: error.to_string() })
}

/// The connection manager's configuration for federation and components. `None` if neither has a listener.
pub(super) fn manager_config(hosts: &ManagerHosts) -> Result<Option<PeersConfig>, ConfigError> {
    let settings = &*hosts.settings;
    let listeners = listeners(settings);
    if listeners.is_empty() {
        return Ok(None);
    }
    let federation = &settings.federation;
    let domain_policy = configured_domains(hosts)?;
    let trust_store = load_trust_store(settings)?;
    let mut routes = BTreeMap::new();
    for (domain, target) in &federation.routes {
        routes.insert(domain.clone(), parse_route(target)?);
    }
    let with_double_burst = |per_second: f64| Rate { per_second, burst: 2.0 * per_second };
    Ok(Some(PeersConfig {
        listeners,
        domain_policy: Arc::new(domain_policy),
        trust_store,
        routes,
        allowed_private_ranges: federation.private_ranges.iter().map(|range| range.0).collect(),
        stanza_bytes_max: federation.stanza.0 as usize,
        stanza_rate: with_double_burst(federation.stanzas_per_second),
        byte_rate: with_double_burst(federation.bytes_per_second.0 as f64),
        idle_timeout: federation.idle_timeout.0,
    }))
}

/// The addresses to bind for other servers and components.
fn listeners(settings: &Settings) -> Vec<(ListenerKind, SocketAddr)> {
    let Settings { federation, components, .. } = settings;
    let addresses_by_kind = [
        (ListenerKind::Starttls, &federation.starttls),
        (ListenerKind::DirectTls, &federation.direct_tls),
        (ListenerKind::Component, &components.listen),
        (ListenerKind::ComponentTls, &components.direct_tls),
    ];
    let mut listeners = Vec::new();
    for (kind, addresses) in addresses_by_kind {
        listeners.extend(addresses.iter().map(|address| (kind, *address)));
    }
    listeners
}

/// Builds the domain policy from the hosts, their services and the components.
fn configured_domains(hosts: &ManagerHosts) -> Result<ConfiguredDomains, ConfigError> {
    let peers = engine_settings(&hosts.settings, Roles::ConnectionManager)?;
    let mut routes = RouteTable::new(peers.federation);
    let mut greetings = BTreeMap::new();
    let mut block_list_domains = BTreeSet::new();
    for domain in peers.components.keys() {
        routes.add(domain, DomainKind::Component);
    }
    // The policy only tells local domains from remote ones, so it does not matter who wins a collision.
    for (domain, host) in &hosts.by_domain {
        routes.add(domain, DomainKind::Host);
        for service in &host.service_domains {
            routes.add(service, DomainKind::Service);
        }
        greetings.extend(host.greetings.clone());
        block_list_domains.extend(host.block_list_domains.iter().cloned());
    }
    Ok(ConfiguredDomains { routes, federation: hosts.settings.federation.clone(), greetings, block_list_domains })
}

/// Answers the connection manager's questions about domains from the configuration.
#[derive(Debug)]
struct ConfiguredDomains {
    routes: RouteTable,
    federation: Federation,
    /// The stanzas that announce a component's permissions when it connects, by its domain.
    greetings: BTreeMap<String, Vec<Envelope>>,
    /// The domains that publish block lists, whose responses have a size limit of their own.
    block_list_domains: BTreeSet<String>,
}

impl DomainPolicy for ConfiguredDomains {
    fn is_local(&self, domain: &str) -> bool {
        self.routes.kind(domain).is_some_and(|kind| kind != DomainKind::Remote)
    }

    fn is_remote(&self, domain: &str) -> bool {
        self.routes.kind(domain) == Some(DomainKind::Remote)
    }

    fn allows_dialback(&self, domain: &str) -> bool {
        let is_in = |list: &[String]| list.iter().any(|entry| is_within(domain, entry));
        let is_allowed = self.federation.dialback || is_in(&self.federation.dialback_domains);
        let needs_certificate = is_in(&self.federation.certificate_domains);
        is_allowed && !needs_certificate
    }

    fn component_greeting_stanzas(&self, component: &str) -> Option<Vec<Envelope>> {
        self.greetings.get(component).cloned()
    }

    fn response_bytes_max(&self, domain: &str) -> Option<usize> {
        self.block_list_domains.contains(domain).then_some(vesta_modules::block_lists::RESPONSE_BYTES_MAX)
    }
}
