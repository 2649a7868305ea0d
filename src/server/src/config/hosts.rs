//! Validates the `[[hosts]]` tables.

use std::collections::HashSet;

use vesta_engine::is_within;

use super::authentication::Authentication;
use super::load::{host_modules_config, prepare_domain};
use super::settings::Host;
use super::{ConfigError, Settings};

const SUBDOMAIN_KEY: &str = "hosts.subdomain_certificates.domain";

/// Normalizes the hosts' domains, and checks each host's certificates, modules and authentication. A host that is the
/// same in the configuration `valid`, and inherits the same values there, needs no check.
pub(super) fn validate(settings: &mut Settings, valid: Option<&Settings>) -> Result<(), ConfigError> {
    normalize_domains(&mut settings.hosts)?;
    let valid = valid.filter(|it| it.modules == settings.modules && it.authentication == settings.authentication);
    let valid_hosts = valid.map(Settings::hosts_by_domain).unwrap_or_default();
    for host in &settings.hosts {
        if valid_hosts.get(host.domain.as_str()) != Some(&host) {
            validate_host(settings, host)?;
        }
    }
    Ok(())
}

/// Normalizes the domains of the hosts and of their subdomains' certificates. Each domain may occur once.
fn normalize_domains(hosts: &mut [Host]) -> Result<(), ConfigError> {
    let mut seen = HashSet::new();
    let mut normalize = |key: &'static str, domain: &mut String| {
        *domain = prepare_domain(key, domain, domain)?;
        if !seen.insert(domain.clone()) {
            return Err(ConfigError::Invalid { key, reason: format!("{domain} is listed twice") });
        }
        Ok(())
    };
    for host in hosts {
        normalize("hosts.domain", &mut host.domain)?;
        for files in &mut host.subdomain_certificates {
            normalize(SUBDOMAIN_KEY, &mut files.domain)?;
        }
    }
    Ok(())
}

fn validate_host(settings: &Settings, host: &Host) -> Result<(), ConfigError> {
    let domain = &host.domain;
    if host.certificate.is_some() != host.key.is_some() {
        let reason = format!("{domain}: set both `certificate` and `key`, or neither");
        return Err(ConfigError::Invalid { key: "hosts.certificate", reason });
    }
    if let Some(files) = host.subdomain_certificates.iter().find(|files| !is_within(&files.domain, domain)) {
        let reason = format!("{} is not a subdomain of {domain}; write it in full, as rooms.{domain}", files.domain);
        return Err(ConfigError::Invalid { key: SUBDOMAIN_KEY, reason });
    }
    let upload = host_modules_config(&settings.modules, host)?.upload;
    if !upload.url.is_empty() {
        super::web::parse_base_url("modules.upload.url", &upload.url)?;
    }
    Authentication::for_host(settings, host)?.validate(domain)
}
