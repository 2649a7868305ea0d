//! A virtual host's login policy, and the SASL mechanisms that it allows on a connection.

use crate::BareJid;
use crate::sasl::fast::HashedToken;
use crate::sasl::{ChannelBindings, Mechanism, bearer, gssapi};

/// A virtual host's rules for logins. The default offers SCRAM and PLAIN, with the SASL of RFC 6120.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoginPolicy {
    /// Offers SCRAM.
    pub scram: bool,
    /// Offers PLAIN, inside TLS.
    pub plain: bool,
    /// Verifies a PLAIN password that is a JWT as a bearer token.
    pub plain_tokens: bool,
    /// Offers OAUTHBEARER, inside TLS. The text is the JSON that a refused client gets (RFC 7628 §3.2.2).
    pub bearer: Option<String>,
    /// Offers EXTERNAL to clients that have a valid certificate.
    pub certificate: bool,
    /// Offers GSSAPI, inside TLS. See [`Receiving::take_gssapi_message`](super::Receiving::take_gssapi_message).
    pub gssapi: bool,
    /// The host name in the server's Kerberos principal, which is announced with GSSAPI (XEP-0233).
    pub gssapi_hostname: Option<String>,
    /// Offers ANONYMOUS.
    pub anonymous: bool,
    /// Offers SASL2 with Bind 2, inside TLS.
    pub sasl2: bool,
    /// Offers FAST with SASL2.
    pub fast: bool,
    /// The namespaces of the features that Bind 2 can enable, beside stream management and client state indication.
    pub bind_features: Vec<String>,
    /// Offers only mechanisms that are bound to the TLS connection.
    pub require_channel_binding: bool,
    /// Refuses connections without TLS 1.3.
    pub require_tls13: bool,
    /// Refuses connections without a post-quantum key exchange.
    pub require_post_quantum: bool,
    /// Whether some accounts lack SCRAM verifiers for some hash functions. See
    /// [`Receiving::exclude_scram_hashes`](super::Receiving::exclude_scram_hashes).
    pub partial_verifiers: bool,
}

pub(super) static DEFAULT_POLICY: LoginPolicy = LoginPolicy::DEFAULT;

impl Default for LoginPolicy {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The properties of a TLS connection, other than its channel bindings.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TlsProperties {
    /// Whether the connection uses TLS 1.3.
    pub is_tls13: bool,
    /// Whether the key exchange is post-quantum.
    pub is_post_quantum: bool,
    /// The accounts that the client's verified certificate names.
    pub certified: Vec<BareJid>,
}

/// A SASL mechanism of any kind: password, bearer token, Kerberos, certificate, anonymous or FAST.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AuthMethod {
    Password(Mechanism),
    Bearer,
    Gssapi,
    External,
    Anonymous,
    Token(HashedToken),
}

impl AuthMethod {
    pub(super) fn name(self) -> &'static str {
        match self {
            AuthMethod::Password(mechanism) => mechanism.name(),
            AuthMethod::Bearer => bearer::NAME,
            AuthMethod::Gssapi => gssapi::NAME,
            AuthMethod::External => "EXTERNAL",
            AuthMethod::Anonymous => "ANONYMOUS",
            AuthMethod::Token(mechanism) => mechanism.name(),
        }
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        if let Some(mechanism) = Mechanism::from_name(name) {
            return Some(AuthMethod::Password(mechanism));
        }
        if let Some(mechanism) = HashedToken::from_name(name) {
            return Some(AuthMethod::Token(mechanism));
        }
        let others = [AuthMethod::Bearer, AuthMethod::Gssapi, AuthMethod::External, AuthMethod::Anonymous];
        others.into_iter().find(|method| method.name() == name)
    }
}

impl LoginPolicy {
    const DEFAULT: Self = Self {
        scram: true,
        plain: true,
        plain_tokens: false,
        bearer: None,
        certificate: false,
        gssapi: false,
        gssapi_hostname: None,
        anonymous: false,
        sasl2: false,
        fast: false,
        bind_features: Vec::new(),
        require_channel_binding: false,
        require_tls13: false,
        require_post_quantum: false,
        partial_verifiers: false,
    };

    /// Whether the policy rejects some TLS connections.
    pub(super) fn restricts_tls(&self) -> bool {
        self.require_channel_binding || self.require_tls13 || self.require_post_quantum
    }

    /// The reason why the policy rejects a TLS connection, or `None` if it is accepted.
    pub(super) fn refusal_reason(&self, channel: &TlsProperties, bindings: &ChannelBindings) -> Option<&'static str> {
        if self.require_tls13 && !channel.is_tls13 {
            return Some("this domain requires TLS 1.3");
        }
        if self.require_post_quantum && !channel.is_post_quantum {
            return Some("this domain requires the key exchange X25519MLKEM768");
        }
        if self.require_channel_binding && bindings.is_empty() {
            return Some("this domain requires channel binding, which this connection lacks");
        }
        None
    }

    /// The SASL mechanisms to offer on a connection, strongest first, excluding those of FAST. `tls` is `None` for
    /// plaintext.
    pub(super) fn offered_methods(&self, tls: Option<&ChannelBindings>, has_certificate: bool) -> Vec<AuthMethod> {
        let allows_unbound = !self.require_channel_binding;
        let allows_unbound_in_tls = tls.is_some() && allows_unbound;
        let has_channel_binding = tls.is_some_and(|bindings| !bindings.is_empty());
        let mut methods = Vec::new();
        if self.certificate && has_certificate {
            methods.push(AuthMethod::External);
        }
        if self.gssapi && allows_unbound_in_tls {
            methods.push(AuthMethod::Gssapi);
        }
        for &mechanism in Mechanism::ALL {
            let is_offered = match mechanism {
                Mechanism::Plain => self.plain && allows_unbound_in_tls,
                Mechanism::Scram { plus: true, .. } => self.scram && has_channel_binding,
                Mechanism::Scram { plus: false, .. } => self.scram && allows_unbound,
            };
            if is_offered {
                methods.push(AuthMethod::Password(mechanism));
            }
        }
        if self.bearer.is_some() && allows_unbound_in_tls {
            methods.push(AuthMethod::Bearer);
        }
        if self.anonymous && allows_unbound {
            methods.push(AuthMethod::Anonymous);
        }
        methods
    }

    /// The FAST token mechanisms to offer on a TLS connection.
    pub(super) fn token_mechanisms(&self, bindings: &ChannelBindings) -> impl Iterator<Item = HashedToken> {
        let is_usable = |mechanism: &HashedToken| {
            let HashedToken(binding_type) = mechanism;
            let uses_channel_binding = binding_type.is_some();
            mechanism.binding(bindings).is_some() && (uses_channel_binding || !self.require_channel_binding)
        };
        HashedToken::ALL.into_iter().filter(move |mechanism| self.fast && is_usable(mechanism))
    }
}

/// The former name of [`TlsProperties`].
#[deprecated(note = "renamed to `TlsProperties`")]
pub type Channel = TlsProperties;
