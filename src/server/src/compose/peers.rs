//! The engine's and the connection manager's configuration for other servers and components.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_connection_manager::Rate;
use vesta_connection_manager::peers::{DomainPolicy, ListenerKind, PeersConfig, TrustStore};
use vesta_engine::engine::PeerSettings;
use vesta_engine::{DomainFilter, DomainKind, Engine, RouteTable, is_within};
use vesta_modules::xep0114_components::{Component, permission_announcements};
use vesta_xmpp::{Envelope, Jid};

use super::Roles;
use crate::config::peers::{Federation, parse_route};
use crate::config::{ConfigError, Settings, load, secrets};

pub fn engine_settings(settings: &Settings, roles: Roles) -> Result<PeerSettings, ConfigError> {
    let federation = &settings.federation;
    Ok(PeerSettings {
        federation: federation
            .is_enabled()
            .then(|| DomainFilter { allow: federation.allow.clone(), deny: federation.deny.clone() }),
        components: match roles {
            // A connection manager needs only the components' domains, and gets empty secrets.
            Roles::ConnectionManager => {
                settings.components.external.iter().map(|it| (it.domain.clone(), "".into())).collect()
            }
            _ => secrets::component_secrets(settings)?,
        },
        queue_timeout: federation.queue_timeout.0,
        queue_messages: federation.queue_messages,
    })
}

/// A virtual host's components.
pub fn components_of(settings: &Settings, host: &str) -> Vec<Component> {
    let of_host = settings.components.external.iter().filter(|it| it.host.as_deref() == Some(host));
    of_host
        .filter_map(|it| {
            Some(Component {
                address: Jid::parse(&it.domain).ok()?,
                privileges: it.privileges.clone(),
                delegations: it.delegations.clone(),
            })
        })
        .collect()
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
pub fn manager_config(settings: &Settings, engine: &Engine) -> Result<Option<PeersConfig>, ConfigError> {
    let Settings { federation, components, .. } = settings;
    let listeners = [
        (ListenerKind::Starttls, &federation.starttls),
        (ListenerKind::DirectTls, &federation.direct_tls),
        (ListenerKind::Component, &components.listen),
        (ListenerKind::ComponentTls, &components.direct_tls),
    ];
    let listeners: Vec<_> =
        listeners.into_iter().flat_map(|(kind, addresses)| addresses.iter().map(move |it| (kind, *it))).collect();
    if listeners.is_empty() {
        return Ok(None);
    }
    let mut greetings = BTreeMap::new();
    let mut block_list_domains = BTreeSet::new();
    for host in &settings.hosts {
        let mut modules = load::host_modules_config(&settings.modules, host)?;
        modules.components.external = components_of(settings, &host.domain);
        if modules.block_lists.enabled {
            block_list_domains.extend(modules.block_lists.sources.iter().map(|it| it.domain().to_owned()));
        }
        for component in &modules.components.external {
            let domain = component.address.to_string();
            if let Some(announcements) = permission_announcements(&modules, &host.domain, &domain) {
                greetings.insert(domain, announcements);
            }
        }
    }
    let with_double_burst = |per_second: f64| Rate { per_second, burst: 2.0 * per_second };
    Ok(Some(PeersConfig {
        listeners,
        domain_policy: Arc::new(ConfiguredDomains {
            routes: engine.routes().clone(),
            federation: federation.clone(),
            greetings,
            block_list_domains,
        }),
        trust_store: load_trust_store(settings)?,
        routes: federation
            .routes
            .iter()
            .map(|(domain, to)| Ok((domain.clone(), parse_route(to)?)))
            .collect::<Result<_, ConfigError>>()?,
        allowed_private_ranges: federation.private_ranges.iter().map(|range| range.0).collect(),
        stanza_bytes_max: federation.stanza.0 as usize,
        stanza_rate: with_double_burst(federation.stanzas_per_second),
        byte_rate: with_double_burst(federation.bytes_per_second.0 as f64),
        idle_timeout: federation.idle_timeout.0,
    }))
}

#[derive(Debug)]
struct ConfiguredDomains {
    routes: RouteTable,
    federation: Federation,
    greetings: BTreeMap<String, Vec<Envelope>>,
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
        (self.federation.dialback || is_in(&self.federation.dialback_domains))
            && !is_in(&self.federation.certificate_domains)
    }

    fn component_greeting_stanzas(&self, component: &str) -> Option<Vec<Envelope>> {
        self.greetings.get(component).cloned()
    }

    fn response_bytes_max(&self, domain: &str) -> Option<usize> {
        self.block_list_domains.contains(domain).then_some(vesta_modules::block_lists::RESPONSE_BYTES_MAX)
    }
}
