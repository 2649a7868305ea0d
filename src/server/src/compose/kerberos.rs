//! Builds and checks the connection manager's Kerberos acceptors.

use std::path::Path;

use vesta_connection_manager::kerberos::Acceptor;
use vesta_connection_manager::{Config, LimitsConfig};

use crate::config::authentication::{Authentication, Provider};
use crate::config::{ConfigError, Settings};

const REPLAY_CACHE_FILE: &str = "kerberos-replay-cache";
/// Active Directory lists a user's groups in the ticket, which Windows limits to 48,000 bytes. This fits them in
/// base64, with SASL2's requests.
const TICKET_ELEMENT_BYTES: usize = 72 << 10;

/// The acceptor of a host that has Kerberos logins and a keytab. Reads no file, so that a broken keytab cannot block
/// changes of other settings at run time.
pub(super) fn acceptor(config: &Authentication, domain: &str, data: &Path) -> Option<Acceptor> {
    if !config.has(Provider::Kerberos) {
        return None;
    }
    Some(Acceptor {
        domain: domain.to_owned(),
        keytab_file: config.kerberos.keytab_file.clone()?,
        realms: config.kerberos.realms.clone(),
        replay_cache: data.join(REPLAY_CACHE_FILE),
    })
}

/// Raises the default size limit before login, so that a ticket fits.
pub(super) fn allow_large_tickets(manager: &mut Config) {
    let limit = &mut manager.limits.stanza_bytes_before_auth;
    if *limit == LimitsConfig::default().stanza_bytes_before_auth {
        *limit = TICKET_ELEMENT_BYTES;
    }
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
    for host in &settings.hosts {
        let config = Authentication::for_host(settings, host)?;
        let Some(acceptor) = acceptor(&config, &host.domain, Path::new("")) else { continue };
        if settings.cluster.join.is_empty() || acceptor.keytab_file.exists() {
            acceptor.check().map_err(invalid)?;
        } else {
            warning = Some("vesta: warning: the Kerberos keytab is missing, so only a router can start here");
        }
    }
    Ok(warning)
}
