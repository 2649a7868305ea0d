//! Builds and checks the connection manager's Kerberos acceptors.

use std::collections::BTreeMap;
use std::path::Path;

use vesta_connection_manager::kerberos::Acceptor;
use vesta_connection_manager::{Config, LimitsConfig};

use crate::config::authentication::{Authentication, Kerberos, Provider};
use crate::config::{ConfigError, Settings};

const REPLAY_CACHE_FILE: &str = "kerberos-replay-cache";
/// Active Directory lists a user's groups in the ticket, which Windows limits to 48,000 bytes. This fits them in
/// base64, with SASL2's requests.
const TICKET_ELEMENT_BYTES: usize = 72 << 10;

/// The acceptor of each host that has Kerberos logins and a keytab, by domain.
pub(super) fn acceptors(settings: &Settings, data: &Path) -> Result<BTreeMap<String, Acceptor>, ConfigError> {
    let mut acceptors = BTreeMap::new();
    for host in &settings.hosts {
        let config = Authentication::for_host(settings, host)?;
        if config.has(Provider::Kerberos)
            && let Kerberos { keytab_file: Some(keytab_file), realms, .. } = config.kerberos
        {
            let domain = host.domain.clone();
            let replay_cache = data.join(REPLAY_CACHE_FILE);
            acceptors.insert(domain.clone(), Acceptor { domain, keytab_file, realms, replay_cache });
        }
    }
    Ok(acceptors)
}

/// Sets the acceptors, and raises the default size limit before login so that a ticket fits. Reads no file, so that a
/// broken keytab cannot block changes of other settings at run time.
pub(super) fn configure_manager(manager: &mut Config, settings: &Settings, data: &Path) -> Result<(), ConfigError> {
    manager.kerberos_acceptors = acceptors(settings, data)?;
    let limit = &mut manager.limits.stanza_bytes_before_auth;
    for host in &settings.hosts {
        // The limit depends on the keytab and not on the provider: an administrator can enable the provider at run
        // time, but the memory budgets are fixed at start-up.
        let has_keytab = Authentication::for_host(settings, host)?.kerberos.keytab_file.is_some();
        if has_keytab && *limit == LimitsConfig::default().stanza_bytes_before_auth {
            *limit = TICKET_ELEMENT_BYTES;
        }
    }
    Ok(())
}

fn invalid(reason: String) -> ConfigError {
    ConfigError::Invalid { key: "authentication.kerberos.keytab_file", reason }
}

/// Checks the library, the keytabs and the replay cache at start-up.
pub(super) fn prepare(manager: &Config) -> Result<(), ConfigError> {
    for (domain, acceptor) in &manager.kerberos_acceptors {
        let keys = acceptor.check().map_err(invalid)?;
        acceptor.prepare_replay_cache().map_err(invalid)?;
        tracing::info!(domain, keys, "Kerberos logins are enabled");
    }
    Ok(())
}

/// Checks the library and the keytabs without writing anything. Returns a warning if a cluster's node has no keytab.
pub(crate) fn check(settings: &Settings) -> Result<Option<&'static str>, ConfigError> {
    let mut warning = None;
    for acceptor in acceptors(settings, Path::new(""))?.values() {
        if settings.cluster.join.is_empty() || acceptor.keytab_file.exists() {
            acceptor.check().map_err(invalid)?;
        } else {
            warning = Some("vesta: warning: the Kerberos keytab is missing, so only a router can start here");
        }
    }
    Ok(warning)
}
