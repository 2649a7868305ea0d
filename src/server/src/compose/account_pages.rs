//! Derives the configuration of the account pages from the server's settings.

use std::io::Read;
use std::path::Path;

use vesta_admin::account::{Config, HostPolicy, LOGO_BYTES_MAX, Logo};
use vesta_modules::xep0313_archive::RetractedMessages;

use super::Roles;
use crate::config::{ConfigError, Settings, load};

/// Builds a router's configuration of the account pages.
///
/// # Errors
/// The logo or a file of `[smtp]` is unusable.
pub fn account_pages_config(settings: &Settings) -> Result<Config, ConfigError> {
    settings.smtp.check_files().map_err(|(key, reason)| ConfigError::Invalid { key, reason })?;
    let logo = match &settings.account_pages.logo {
        Some(path) => Some(read_logo(path)?),
        None => None,
    };
    Ok(with_logo(settings, logo))
}

/// Like [`account_pages_config`], but reads no file.
pub(super) fn with_logo(settings: &Settings, logo: Option<Logo>) -> Config {
    let Settings { account_pages: pages, smtp, limits, .. } = settings;
    Config {
        is_enabled: pages.enabled,
        name: pages.name.clone(),
        logo,
        reset_link_lifetime: pages.reset_link_lifetime.0,
        registrations_per_hour: limits.registrations_per_hour,
        limits_loopback_registrations: limits.limit_loopback_registrations,
        smtp: smtp.host.is_some().then(|| smtp.clone()),
    }
}

fn read_logo(path: &Path) -> Result<Logo, ConfigError> {
    let invalid = |reason: &str| ConfigError::Invalid {
        key: "account_pages.logo",
        reason: format!("{}: {reason}", path.display()),
    };
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(LOGO_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    read.map_err(|error| invalid(&error.to_string()))?;
    Logo::from_bytes(bytes).map_err(|cause| invalid(&cause.to_string()))
}

/// The URL of the pages, with a final slash. It never depends on a request, whose `Host` header the sender chooses.
pub(super) fn url(settings: &Settings, roles: Roles, domain: &str) -> Option<String> {
    if !settings.account_pages.enabled {
        return None;
    }
    let listener = super::web::browser_url(settings, roles, domain)?;
    Some(format!("{}/account/", listener.trim_end_matches('/')))
}

/// What the account pages offer to a host's users. `None` if the domain is not a virtual host.
pub(super) fn host_policy(settings: &Settings, roles: Roles, domain: &str) -> Option<HostPolicy> {
    let host = settings.hosts.iter().find(|host| host.domain == domain)?;
    let modules = load::host_modules_config(&settings.modules, host).ok()?;
    let keeps_all_messages = modules.archive.retracted_messages == RetractedMessages::Keep;
    Some(HostPolicy {
        url: url(settings, roles, domain),
        allows_password_change: modules.registration.password_change,
        allows_removal: modules.registration.account_deletion && !keeps_all_messages,
        retracted_messages: modules.archive.retracted_messages,
        has_profiles: modules.vcard.enabled,
    })
}
