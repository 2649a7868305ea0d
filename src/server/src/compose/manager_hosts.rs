//! Derives a connection manager's configuration for each virtual host.
//!
//! A host's modules are built only to read their features, and are then dropped. After a change of the run-time
//! settings, only the changed hosts are derived again.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use vesta_connection_manager::kerberos::Acceptor;
use vesta_connection_manager::{ClientCa, ClientNetworks, Config};
use vesta_engine::{DomainKind, Engine};
use vesta_modules::xep0114_components::permission_announcements;
use vesta_xmpp::Envelope;
use vesta_xmpp::negotiation::receiving::HostOffer;

use super::engine::{EngineBuilder, GlobalModules};
use super::{ComposeError, Roles, authentication, kerberos};
use crate::config::authentication::Authentication;
use crate::config::settings::Host;
use crate::config::{Settings, load};

/// A configuration, with the values that are derived from it for each virtual host.
#[derive(Clone)]
pub(super) struct ManagerHosts {
    pub(super) settings: Arc<Settings>,
    pub(super) by_domain: BTreeMap<String, Arc<ManagerHost>>,
}

/// A connection manager's configuration for one virtual host.
pub(super) struct ManagerHost {
    offer: HostOffer,
    offers_registration: bool,
    bind2_feature_flags: Vec<(String, u16)>,
    networks: ClientNetworks,
    client_ca: Option<ClientCa>,
    kerberos_acceptor: Option<Acceptor>,
    has_keytab: bool,
    /// The domains of all enabled services.
    pub(super) service_domains: Vec<String>,
    /// The domains of the services and components that other servers connect to.
    pub(super) federated_subdomains: Vec<String>,
    /// The stanzas that announce a component's permissions when it connects, by its domain.
    pub(super) greetings: BTreeMap<String, Vec<Envelope>>,
    /// The domains that publish the block lists which the host follows.
    pub(super) block_list_domains: Vec<String>,
}

impl ManagerHosts {
    /// Derives the hosts of `settings`, except for those that are the same in `previous`.
    pub(super) fn new(
        settings: Arc<Settings>,
        previous: Option<&Self>,
        engines: &EngineBuilder,
        data: &Path,
    ) -> Result<Self, ComposeError> {
        let mut by_domain = BTreeMap::new();
        if let Some(previous) = previous.filter(|it| it.settings.has_same_global_keys(&settings)) {
            by_domain = previous.by_domain.clone();
            for domain in settings.changed_hosts(&previous.settings) {
                by_domain.remove(domain);
            }
        }
        // The run-time settings that a manager receives lack the plug-ins' secrets, even in a single process.
        let global_modules = GlobalModules::new(&settings, Roles::ConnectionManager, engines.hub.clone())?;
        for host in &settings.hosts {
            if by_domain.contains_key(&host.domain) {
                continue;
            }
            let modules = engines.host_modules(&settings, host, &global_modules)?;
            let engine =
                Engine::new(Default::default(), [(vesta_engine::Host { domain: host.domain.clone() }, modules)]);
            by_domain.insert(host.domain.clone(), Arc::new(ManagerHost::new(&settings, host, &engine, data)?));
        }
        Ok(Self { settings, by_domain })
    }

    /// Sets each host's stream features and login rules, and the size limit that its logins need.
    pub(super) fn configure(&self, config: &mut Config) {
        for (domain, host) in &self.by_domain {
            // The stream feature is per listener. Whether a given host allows registration is checked when the request
            // is handled.
            config.offers_registration |= host.offers_registration;
            config.features_by_host.insert(domain.clone(), host.offer.clone());
            config.bind2_feature_flags.extend(host.bind2_feature_flags.iter().cloned());
            config.client_networks.insert(domain.clone(), host.networks.clone());
            if let Some(ca) = &host.client_ca {
                config.client_cas.insert(domain.clone(), ca.clone());
            }
            if let Some(acceptor) = &host.kerberos_acceptor {
                config.kerberos_acceptors.insert(domain.clone(), acceptor.clone());
            }
            // The limit depends on the keytab and not on the provider: an administrator can enable the provider at run
            // time, but the memory budgets are fixed at start-up.
            if host.has_keytab {
                kerberos::allow_large_tickets(config);
            }
        }
        authentication::allow_large_tokens(config);
    }
}

impl ManagerHost {
    /// `engine` has the host's modules.
    fn new(settings: &Settings, host: &Host, engine: &Engine, data: &Path) -> Result<Self, ComposeError> {
        let domain = host.domain.as_str();
        let logins = Authentication::for_host(settings, host)?;
        let mut modules = load::host_modules_config(&settings.modules, host)?;
        modules.components.external = super::peers::components_of(settings, domain);
        let bind_features = engine.hooks(domain).map_or(&[][..], |hooks| &hooks.bind_features);
        let mut offer = HostOffer::default();
        offer.features = engine.stream_features(domain);
        offer.invitations = engine.accepts_invitations(domain);
        offer.login.bind_features = bind_features.iter().map(|(namespace, _)| namespace.to_string()).collect();
        authentication::apply_login_settings(&mut offer.login, &logins);
        let block_lists = if modules.block_lists.enabled { &modules.block_lists.sources[..] } else { &[] };
        Ok(Self {
            offer,
            offers_registration: engine.offers_registration(domain),
            bind2_feature_flags: bind_features
                .iter()
                .map(|(namespace, slot)| (namespace.to_string(), slot.0))
                .collect(),
            networks: ClientNetworks {
                allowed: logins.allowed_networks.iter().map(|range| range.0).collect(),
                blocked: logins.blocked_networks.iter().map(|range| range.0).collect(),
            },
            client_ca: authentication::client_ca(&logins)?,
            kerberos_acceptor: kerberos::acceptor(&logins, domain, data),
            has_keytab: logins.kerberos.keytab_file.is_some(),
            service_domains: engine.routes().domains(DomainKind::Service).map(str::to_owned).collect(),
            federated_subdomains: super::domains::federated_subdomains(settings, &modules, domain),
            greetings: component_greetings(&modules, domain),
            block_list_domains: block_lists.iter().map(|source| source.domain().to_owned()).collect(),
        })
    }
}

fn component_greetings(modules: &vesta_modules::Config, host: &str) -> BTreeMap<String, Vec<Envelope>> {
    let mut greetings = BTreeMap::new();
    for component in &modules.components.external {
        let domain = component.address.to_string();
        if let Some(announcements) = permission_announcements(modules, host, &domain) {
            greetings.insert(domain, announcements);
        }
    }
    greetings
}
