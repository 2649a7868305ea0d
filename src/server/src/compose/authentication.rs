//! Builds the login rules of the engine and the connection manager from `[authentication]`.

use std::collections::{BTreeMap, HashSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use vesta_connection_manager::{ClientCa, Config, LimitsConfig};

use vesta_engine::login::{self, PasswordRules, Policy};
use vesta_identity::jwt::{self, AppTokens};
use vesta_identity::ldap::Ldap;
use vesta_identity::oidc::Oidc;
use vesta_plugins::Extensions;
use vesta_xmpp::negotiation::receiving::LoginPolicy;

use crate::config::authentication::{Authentication, PasswordMechanism, Provider, TlsVersion};
use crate::config::settings::Host;
use crate::config::{ConfigError, Settings};

const DENY_LIST_BYTES_MAX: u64 = 64 << 20;
/// Entra ID lists up to 200 groups in an access token, which then takes about 17 kB in a SASL element.
const TOKEN_ELEMENT_BYTES: usize = 32 << 10;

fn config_error_for(key: &'static str) -> impl Fn(String) -> ConfigError {
    move |reason| ConfigError::Invalid { key, reason }
}

/// Builds each virtual host's login policy (identity providers and password rules) for a router.
///
/// # Errors
/// A file named in the settings is unusable.
pub fn policies(settings: &Settings, plugins: &Arc<Extensions>) -> Result<BTreeMap<String, Policy>, ConfigError> {
    let mut builder = PolicyBuilder::default();
    let mut policies = BTreeMap::new();
    for host in &settings.hosts {
        policies.insert(host.domain.clone(), builder.build(settings, host, plugins)?);
    }
    Ok(policies)
}

/// The listed passwords and the file of a deny list.
type DenyListSource = (Vec<String>, Option<PathBuf>);

/// Builds login policies. Hosts that have the same deny list share one copy of it.
#[derive(Clone, Default)]
pub(super) struct PolicyBuilder {
    deny_lists: BTreeMap<DenyListSource, Weak<HashSet<String>>>,
}

impl PolicyBuilder {
    pub(super) fn build(
        &mut self,
        settings: &Settings,
        host: &Host,
        plugins: &Arc<Extensions>,
    ) -> Result<Policy, ConfigError> {
        let config = Authentication::for_host(settings, host)?;
        let denied = self.deny_list(&config)?;
        let providers =
            config.providers.iter().map(|provider| build_provider(provider, &config, &host.domain, plugins));
        Ok(Policy {
            providers: providers.collect::<Result<_, ConfigError>>()?,
            passwords: PasswordRules { length_min: config.password_length_min, denied },
            token_lifetime: if config.sasl2 { config.token_lifetime.0 } else { Duration::ZERO },
            external_token_lifetime: config.external_token_lifetime.0,
            partial_verifiers: config.partial_verifiers,
        })
    }

    fn deny_list(&mut self, config: &Authentication) -> Result<Arc<HashSet<String>>, ConfigError> {
        let source = (config.password_deny_list.clone(), config.password_deny_list_file.clone());
        if let Some(shared) = self.deny_lists.get(&source).and_then(Weak::upgrade) {
            return Ok(shared);
        }
        let denied = load_password_deny_list(config)?;
        self.deny_lists.retain(|_, list| list.strong_count() > 0);
        self.deny_lists.insert(source, Arc::downgrade(&denied));
        Ok(denied)
    }
}

/// Builds one identity provider of the host `domain`.
fn build_provider(
    provider: &Provider,
    config: &Authentication,
    domain: &str,
    plugins: &Arc<Extensions>,
) -> Result<login::Provider, ConfigError> {
    Ok(match provider {
        Provider::Internal => login::Provider::Internal,
        Provider::Certificate => login::Provider::Certificate,
        Provider::Kerberos => login::Provider::kerberos(),
        Provider::Anonymous => login::Provider::Anonymous,
        Provider::Plugin => login::Provider::External(plugins.clone()),
        Provider::Ldap => {
            let ldap = Ldap::new(&config.ldap, domain).map_err(config_error_for("authentication.ldap"))?;
            login::Provider::External(Arc::new(ldap))
        }
        Provider::Jwt => {
            let tokens = AppTokens::new(&config.jwt, domain).map_err(config_error_for("authentication.jwt"))?;
            login::Provider::External(Arc::new(tokens))
        }
        Provider::Oidc => {
            let oidc = Oidc::new(&config.oidc, domain).map_err(config_error_for("authentication.oidc"))?;
            login::Provider::External(Arc::new(oidc))
        }
    })
}

/// A host's rules for new passwords.
///
/// # Errors
/// The deny list is unusable.
pub fn password_rules(config: &Authentication) -> Result<PasswordRules, ConfigError> {
    Ok(PasswordRules { length_min: config.password_length_min, denied: load_password_deny_list(config)? })
}

/// The denied passwords from the file and from the configuration, in lower case.
fn load_password_deny_list(config: &Authentication) -> Result<Arc<HashSet<String>>, ConfigError> {
    let mut denied = HashSet::new();
    if let Some(path) = &config.password_deny_list_file {
        let text = read_text(path).map_err(config_error_for("authentication.password_deny_list_file"))?;
        denied.extend(text.split(['\r', '\n']).map(str::to_lowercase));
    }
    denied.extend(config.password_deny_list.iter().map(|password| password.to_lowercase()));
    Ok(Arc::new(denied))
}

/// Reads a UTF-8 or UTF-16 file. Published deny lists contain invalid lines, which are decoded lossily and match no
/// password.
fn read_text(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(DENY_LIST_BYTES_MAX + 1).read_to_end(&mut bytes));
    let length = read.map_err(|error| format!("{}: {error}", path.display()))?;
    if length as u64 > DENY_LIST_BYTES_MAX {
        return Err(format!("{}: the file is larger than 64 MiB", path.display()));
    }
    // A UTF-16 file starts with a byte order mark of two bytes.
    Ok(match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned(),
    })
}

/// Decodes UTF-16 lossily, in the byte order of `to_unit`.
fn decode_utf16(bytes: &[u8], to_unit: fn([u8; 2]) -> u16) -> String {
    let (pairs, _odd_byte) = bytes.as_chunks::<2>();
    let units = Vec::from_iter(pairs.iter().copied().map(to_unit));
    String::from_utf16_lossy(&units)
}

/// Each host's CA for client certificates.
///
/// # Errors
/// A file is unusable.
pub fn client_cas(settings: &Settings) -> Result<BTreeMap<String, ClientCa>, ConfigError> {
    let mut cas = BTreeMap::new();
    for host in &settings.hosts {
        if let Some(ca) = client_ca(&Authentication::for_host(settings, host)?)? {
            cas.insert(host.domain.clone(), ca);
        }
    }
    Ok(cas)
}

/// A host's CA for client certificates, if it accepts them.
pub(super) fn client_ca(config: &Authentication) -> Result<Option<ClientCa>, ConfigError> {
    let Some(path) = &config.client_ca_file else { return Ok(None) };
    if !config.has(Provider::Certificate) {
        return Ok(None);
    }
    let ca = ClientCa::load(path).map_err(|error| error.to_string());
    ca.map(Some).map_err(config_error_for("authentication.client_ca_file"))
}

/// Sets one host's SASL mechanisms and TLS requirements.
pub(super) fn apply_login_settings(login: &mut LoginPolicy, config: &Authentication) {
    let has_internal_passwords = config.has(Provider::Internal);
    // A directory or a plug-in needs the password itself, which SCRAM does not send.
    let has_external_passwords = config.has(Provider::Ldap) || config.has(Provider::Plugin);
    let allows_scram = config.password_mechanisms.contains(&PasswordMechanism::Scram);
    let allows_plain = config.password_mechanisms.contains(&PasswordMechanism::Plain);
    login.scram = allows_scram && has_internal_passwords && !has_external_passwords;
    login.plain_tokens = config.has(Provider::Jwt);
    login.plain = allows_plain && (has_internal_passwords || has_external_passwords || login.plain_tokens);
    login.bearer = if config.has(Provider::Oidc) {
        Some(config.oidc.error_challenge())
    } else if config.has(Provider::Jwt) {
        Some(jwt::ERROR_CHALLENGE.into())
    } else {
        None
    };
    login.certificate = config.has(Provider::Certificate);
    login.anonymous = config.has(Provider::Anonymous);
    login.sasl2 = config.sasl2;
    login.fast = !config.token_lifetime.0.is_zero() && !login.anonymous;
    login.gssapi = config.has(Provider::Kerberos);
    login.gssapi_hostname = config.kerberos.hostname.clone().filter(|name| !name.is_empty());
    login.partial_verifiers = config.partial_verifiers;
    login.require_channel_binding = config.require_channel_binding;
    login.require_tls13 = config.tls_version_min == TlsVersion::V13;
    login.require_post_quantum = config.require_post_quantum;
}

/// Raises the default size limit before login if a host accepts access tokens.
pub(super) fn allow_large_tokens(manager: &mut Config) {
    let accepts_tokens = manager.features_by_host.values().any(|offer| offer.login.bearer.is_some());
    let limit = &mut manager.limits.stanza_bytes_before_auth;
    if accepts_tokens && *limit == LimitsConfig::default().stanza_bytes_before_auth {
        *limit = TOKEN_ELEMENT_BYTES;
    }
}
