//! Derives the connection manager's configuration from the server's settings.

use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;

use super::manager_hosts::ManagerHosts;
use super::{ComposeError, RedisReputation, node_name, open_files};
use crate::config::Settings;
use crate::config::address::IpRange;
use crate::config::secrets::Credentials;
use crate::config::settings::SubdomainCertificate;
use vesta_connection_manager::reputation::FAILURES_TTL;
use vesta_connection_manager::{
    Config, DrainTiming, HostCertificate, LimitsConfig, LivenessConfig, Rate, Resumption, TlsConfig,
};

/// The directory in the data directory that holds the certificates that Vesta has issued.
pub const CERTIFICATES_DIRECTORY: &str = "certificates";

/// Builds the connection manager's configuration, except for the router addresses.
pub(super) fn config(hosts: &ManagerHosts, data: &Path) -> Result<Config, ComposeError> {
    let settings = &*hosts.settings;
    let domains: Vec<String> = settings.hosts.iter().map(|host| host.domain.clone()).collect();
    let clients = &settings.clients;
    let mut config = Config::new(domains, data.join(CERTIFICATES_DIRECTORY));
    config.name = node_name(settings).into();
    configure_listeners(&mut config, settings);
    config.acme = super::web::acme_config(settings);
    if let Some(acme) = &mut config.acme {
        acme.domain_names = super::web::acme_names(hosts);
        acme.external_account = crate::config::secrets::acme_external_account(settings)?;
    }
    config.peers = super::peers::manager_config(hosts)?;
    config.require_tls = clients.require_tls;
    config.tls = tls_config(settings, data);
    config.limits = limits_config(settings);
    hosts.configure(&mut config);
    config.liveness = LivenessConfig {
        ping_after_idle: clients.keepalive_interval.0,
        tcp_user_timeout: clients.tcp_user_timeout.0,
        ack_timeout: clients.ack_timeout.0,
        idle_timeout: clients.idle_timeout.map(|period| period.0),
        ..LivenessConfig::default()
    };
    config.leader_timeout = clients.leader_timeout.0;
    config.resumption = Resumption { timeout: clients.resume_timeout.0, location: clients.resume_location.clone() };
    Ok(config)
}

/// Sets the addresses that the listeners bind, and the proxies that they trust.
fn configure_listeners(config: &mut Config, settings: &Settings) {
    let clients = &settings.clients;
    let networks = |ranges: &[IpRange]| Vec::from_iter(ranges.iter().map(|range| range.0));
    config.listener_proxies = vesta_connection_manager::ListenerProxies {
        web: settings.web.trusted_proxies.as_deref().map(networks),
        federation: settings.federation.trusted_proxies.as_deref().map(networks),
        components: settings.components.trusted_proxies.as_deref().map(networks),
        bytestreams: settings.proxy.trusted_proxies.as_deref().map(networks),
    };
    config.trusted_proxies = networks(&clients.trusted_proxies);
    config.starttls_addresses = clients.starttls.clone();
    config.direct_tls_addresses = clients.direct_tls.clone();
    config.bytestream_addresses = if settings.proxy.enabled { settings.proxy.listen.clone() } else { Vec::new() };
}

/// The addresses of the cluster's routers.
pub fn router_addresses(settings: &Settings) -> Vec<Arc<str>> {
    settings.cluster.join.iter().map(|name| name.as_str().into()).collect()
}

/// Creates the Redis store through which the connection manager `name` shares limits and bans with the others.
pub fn redis_reputation(credentials: &Credentials, name: &str) -> Result<Arc<RedisReputation>, ComposeError> {
    let redis = RedisReputation::new(credentials, name, FAILURES_TTL);
    redis.map(Arc::new).map_err(|reason| ComposeError::Setting { key: "redis.url", reason })
}

/// The connection manager's drain timing.
pub fn drain_timing(settings: &Settings) -> DrainTiming {
    DrainTiming { timeout: settings.clients.drain_timeout.0, accept_grace_period: settings.clients.drain_delay.0 }
}

/// The certificate files that the configuration names.
pub fn host_certificates(settings: &Settings) -> Vec<HostCertificate> {
    let mut certificates = Vec::new();
    for host in &settings.hosts {
        if let Some((certificate, key)) = host.certificate.clone().zip(host.key.clone()) {
            certificates.push(HostCertificate { host: host.domain.clone(), certificate, key });
        }
        for SubdomainCertificate { domain, certificate, key } in host.subdomain_certificates.iter().cloned() {
            certificates.push(HostCertificate { host: domain, certificate, key });
        }
    }
    certificates.extend(super::web::certificate(settings));
    certificates
}

/// The TLS configuration: the hosts' certificate files, the directory of self-issued certificates, and the reload
/// interval.
pub(super) fn tls_config(settings: &Settings, data: &Path) -> TlsConfig {
    let reload_interval = certificate_reload_interval(settings);
    TlsConfig {
        certificates: host_certificates(settings),
        directory: data.join(CERTIFICATES_DIRECTORY),
        reload_interval,
    }
}

pub(super) fn certificate_reload_interval(settings: &Settings) -> Duration {
    settings.clients.certificate_reload_interval.0.max(Duration::from_secs(1))
}

/// The rate limit on new connections from one IP address.
pub(super) fn connection_rate(settings: &Settings) -> Rate {
    let per_second = settings.limits.connections_per_second;
    Rate { per_second, burst: 10.0 * per_second }
}

fn limits_config(settings: &Settings) -> LimitsConfig {
    let limits = &settings.limits;
    let with_double_burst = |per_second: f64| Rate { per_second, burst: 2.0 * per_second };
    let connections_max = limits.connections.min(open_files::connections_max());
    if connections_max < limits.connections {
        static LOGGED: Once = Once::new();
        LOGGED.call_once(|| {
            tracing::info!(connections_max, "the limit on open files caps the number of client connections");
        });
    }
    LimitsConfig {
        stanza_bytes_before_auth: limits.stanza_before_login.0 as usize,
        stanza_bytes_after_auth: limits.stanza.0 as usize,
        authentication_timeout: limits.login_timeout.0,
        handshake_timeout: limits.handshake_timeout.0,
        concurrent_logins_max: limits.concurrent_logins,
        login_stanza_budget_per_thread: limits.login_stanzas,
        login_wait_max: limits.login_queue_timeout.0,
        login_rate: Rate { per_second: limits.logins_per_second, burst: 10.0 * limits.logins_per_second },
        memory_bytes_max: Some(limits.memory.0).filter(|bytes| *bytes > 0),
        connections_max,
        exempt_networks: limits.exempt.iter().map(|range| range.0).collect(),
        connections_per_address: limits.connections_per_address,
        connection_rate: connection_rate(settings),
        stanza_rate: with_double_burst(limits.stanzas_per_second),
        byte_rate: with_double_burst(limits.bytes_per_second.0 as f64),
        auth_attempts_max: limits.login_attempts,
        auth_failures_before_ban: limits.failed_logins,
        ban_duration: limits.ban_duration.0,
        registrations_per_hour: limits.registrations_per_hour,
        limit_loopback_registrations: limits.limit_loopback_registrations,
        outgoing_bytes_max: limits.send_buffer.0 as usize,
        ..LimitsConfig::default()
    }
}
