//! The `[authentication]` table of the configuration file.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_identity::{jwt, ldap, oidc};
use vesta_notice::{Notice, notice};

use super::address::IpRange;
use super::quantity::Period;
use super::runtime::contains_path;
use super::settings::Host;
use super::{ConfigError, Settings};

/// How users log in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Authentication {
    /// The authentication providers, in the order in which they are asked: `internal` (Vesta's own passwords), `ldap`,
    /// `oidc`, `jwt`, `plugin`, `kerberos`, `certificate` and `anonymous`. With `ldap` or `plugin`, clients send their
    /// password by PLAIN instead of SCRAM. `anonymous` must stand alone.
    pub providers: Vec<Provider>,
    /// How XMPP clients may log in with a password: `scram` and `plain`. With an empty list, they need Kerberos, a
    /// certificate or a token.
    pub password_mechanisms: Vec<PasswordMechanism>,
    /// If not empty, XMPP clients can log in and register only from these address ranges, such as `["10.0.0.0/8"]`.
    pub allowed_networks: Vec<IpRange>,
    /// Address ranges from which XMPP clients cannot log in or register, even within `allowed_networks`.
    pub blocked_networks: Vec<IpRange>,
    /// SCRAM iterations for new passwords, at least 10000. Clients compute them at each login. The same for all hosts.
    pub scram_iterations: u32,
    /// Lets accounts log in that have verifiers for only some SCRAM mechanisms. Anyone can then find out that such an
    /// account exists. `vesta import` sets it when it imports one.
    pub partial_verifiers: bool,
    /// The minimum length of a new password, in characters.
    pub password_length_min: usize,
    /// The minimum length of a new password that is entered in the console, on the account pages or on the chat page.
    pub web_password_length_min: usize,
    /// New passwords that are refused, in any letter case.
    pub password_deny_list: Vec<String>,
    /// File with more such passwords, one per line, of at most 64 MiB.
    pub password_deny_list_file: Option<PathBuf>,
    /// Offers SASL2 (XEP-0388) and Bind 2 (XEP-0386) beside the SASL of RFC 6120.
    pub sasl2: bool,
    /// How long an unused FAST token (XEP-0484) is valid. `"0s"` disables FAST.
    pub token_lifetime: Period,
    /// How long FAST tokens last after a login through LDAP, OIDC, a JWT, Kerberos or a certificate. The provider must
    /// then confirm the user again.
    pub external_token_lifetime: Period,
    /// PEM file with the CAs of client certificates, for the provider `certificate`. Connection managers read it.
    pub client_ca_file: Option<PathBuf>,
    /// The oldest TLS version for clients: `"1.2"` or `"1.3"`.
    pub tls_version_min: TlsVersion,
    /// Allows only logins that are bound to the TLS connection: SCRAM-PLUS, certificates and their FAST tokens.
    /// Browsers cannot do that. Without this key, channel binding is offered only with TLS 1.3.
    pub require_channel_binding: bool,
    /// Allows only the post-quantum key exchange X25519MLKEM768.
    pub require_post_quantum: bool,
    /// The directory of the provider `ldap`.
    pub ldap: ldap::Config,
    /// The OpenID provider of `oidc`.
    pub oidc: oidc::Config,
    /// The keys and claims of the provider `jwt`.
    pub jwt: jwt::Config,
    /// The keytab and the realms of the provider `kerberos`.
    pub kerberos: Kerberos,
}

/// Logins with Kerberos tickets (SASL GSSAPI).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Kerberos {
    /// Keytab with the keys of `xmpp/HOSTNAME`. Connection managers read it at each login.
    pub keytab_file: Option<PathBuf>,
    /// The realms whose users may log in, in their exact letter case. Equal names in these realms share an account. If
    /// empty, the keytab's realm.
    pub realms: Vec<String>,
    /// The host name in the service principal, which is announced to clients (XEP-0233).
    pub hostname: Option<String>,
}

/// A source of users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Provider {
    /// Vesta's own passwords.
    Internal,
    /// A directory.
    Ldap,
    /// An OpenID provider.
    Oidc,
    /// The gRPC plug-ins that check passwords.
    Plugin,
    /// Kerberos tickets.
    Kerberos,
    /// Client certificates.
    Certificate,
    /// Guests.
    Anonymous,
    /// Tokens that an app's back end signs.
    Jwt,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsVersion {
    /// TLS 1.2.
    #[serde(rename = "1.2")]
    V12,
    /// TLS 1.3.
    #[serde(rename = "1.3")]
    V13,
}

/// A family of SASL mechanisms that check a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PasswordMechanism {
    /// SCRAM, with any hash function.
    Scram,
    /// PLAIN, inside TLS.
    Plain,
}

impl Default for Authentication {
    fn default() -> Self {
        Self {
            providers: vec![Provider::Internal],
            password_mechanisms: vec![PasswordMechanism::Scram, PasswordMechanism::Plain],
            allowed_networks: Vec::new(),
            blocked_networks: Vec::new(),
            scram_iterations: 10_000,
            partial_verifiers: false,
            password_length_min: 1,
            web_password_length_min: 8,
            password_deny_list: Vec::new(),
            password_deny_list_file: None,
            sasl2: true,
            token_lifetime: Period::from_secs(30 * 24 * 3600),
            external_token_lifetime: Period::from_secs(24 * 3600),
            client_ca_file: None,
            tls_version_min: TlsVersion::V12,
            require_channel_binding: false,
            require_post_quantum: false,
            ldap: ldap::Config::default(),
            oidc: oidc::Config::default(),
            jwt: jwt::Config::default(),
            kerberos: Kerberos::default(),
        }
    }
}

impl Authentication {
    /// The effective authentication settings of one virtual host, including its overrides.
    ///
    /// # Errors
    /// The host's `authentication` table is invalid.
    pub fn for_host(settings: &Settings, host: &Host) -> Result<Self, ConfigError> {
        let mut merged = super::load::with_overrides(&settings.authentication, host.authentication.as_ref(), || {
            format!("hosts.authentication of {}", host.domain)
        })?;
        let is_set_explicitly = |key: &str| {
            let path = format!("ldap.{key}");
            let is_set_by_host = host.authentication.as_ref().is_some_and(|table| contains_path(table, &path));
            is_set_by_host || settings.explicit.sets(&format!("authentication.{path}"))
        };
        merged.ldap.apply_preset(is_set_explicitly);
        Ok(merged)
    }

    /// Whether a provider is enabled.
    pub fn has(&self, provider: Provider) -> bool {
        self.providers.contains(&provider)
    }

    /// Checks the effective settings of the virtual host `domain`.
    pub(super) fn validate(&self, domain: &str) -> Result<(), ConfigError> {
        self.validate_providers(domain)?;
        self.validate_kerberos(domain)?;
        self.validate_channel_binding(domain)?;
        if self.has(Provider::Ldap) {
            self.ldap.validate(domain).map_err(|reason| invalid_at(domain, "authentication.ldap", reason))?;
        }
        if self.has(Provider::Oidc) {
            self.oidc.validate(domain).map_err(|reason| invalid_at(domain, "authentication.oidc", reason))?;
        }
        if self.has(Provider::Jwt) {
            self.jwt.validate().map_err(|reason| invalid_at(domain, "authentication.jwt", reason))?;
        }
        Ok(())
    }

    fn validate_providers(&self, domain: &str) -> Result<(), ConfigError> {
        if self.providers.is_empty() {
            let reason = notice!("providers-empty", "name at least one provider");
            return Err(invalid_at(domain, "authentication.providers", reason));
        }
        if self.has(Provider::Anonymous) && self.providers.len() > 1 {
            let reason = notice!("guests-need-own-domain", "guests need a virtual host of their own");
            return Err(invalid_at(domain, "authentication.providers", reason));
        }
        if self.has(Provider::Certificate) && self.client_ca_file.is_none() {
            let reason = notice!("client-ca-missing", "the provider \"certificate\" needs it");
            return Err(invalid_at(domain, "authentication.client_ca_file", reason));
        }
        Ok(())
    }

    fn validate_kerberos(&self, domain: &str) -> Result<(), ConfigError> {
        let Kerberos { keytab_file, realms, hostname } = &self.kerberos;
        if self.has(Provider::Kerberos) && keytab_file.is_none() {
            let reason = notice!("kerberos-keytab-missing", "the provider \"kerberos\" needs it", domain);
            return Err(invalid_at(domain, "authentication.kerberos.keytab_file", reason));
        }
        if realms.iter().any(|name| name.is_empty() || name.contains(['@', ' ', ',', '"', '[', '*'])) {
            let reason = notice!("kerberos-realms-invalid", "give only names of realms, such as EXAMPLE.COM");
            return Err(invalid_at(domain, "authentication.kerberos.realms", reason));
        }
        if hostname.as_ref().is_some_and(|name| name.contains(['/', '@', ':', ' '])) {
            let reason = notice!("kerberos-hostname-invalid", "give only a host name, such as chat.example.com");
            return Err(invalid_at(domain, "authentication.kerberos.hostname", reason));
        }
        Ok(())
    }

    fn validate_channel_binding(&self, domain: &str) -> Result<(), ConfigError> {
        let cannot_bind = [Provider::Ldap, Provider::Oidc, Provider::Jwt, Provider::Kerberos, Provider::Anonymous];
        if self.require_channel_binding && cannot_bind.iter().any(|provider| self.has(*provider)) {
            let reason =
                notice!("channel-binding-unsupported", "only \"internal\" and \"certificate\" support channel binding");
            return Err(invalid_at(domain, "authentication.require_channel_binding", reason));
        }
        Ok(())
    }
}

/// An error about `key` that also names the virtual host.
fn invalid_at(domain: &str, key: &'static str, reason: Notice) -> ConfigError {
    ConfigError::Coded { key, reason: reason.reworded(|text| format!("{text} (at {domain})")) }
}
