//! Decides whether an account may be used, and whether a credential derived from an earlier login is still valid (T20).
//!
//! Streams, FAST tokens, push registrations, console sessions and API tokens record the account's
//! [`CredentialGeneration`]. Everything that accepts one of them calls [`AccountAccess::check_credential`] at that
//! moment.
//!
//! A bound session is not checked again. The leader that raises the generation closes the sessions in the same event,
//! and a check per stanza would slow every message.

use bytes::Bytes;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

use super::identity::{Identity, LINK_KEY_PREFIX, identity_key};
use super::time::Timestamp;

/// The name of the provider that checks Vesta's stored passwords.
pub const INTERNAL_PROVIDER: &str = "internal";
pub(crate) const JWT_PROVIDER: &str = "jwt";
/// The providers that verify bearer tokens.
pub(crate) const TOKEN_PROVIDERS: [&str; 2] = [JWT_PROVIDER, "oidc"];
pub(crate) const CERTIFICATE_PROVIDER: &str = "certificate";
pub(crate) const KERBEROS_PROVIDER: &str = "kerberos";
pub(crate) const ANONYMOUS_PROVIDER: &str = "anonymous";
/// The key of the stored value that marks an account as self-registered, which means that its user chose the name.
pub const SELF_REGISTERED_KEY: &str = "identity:self-registered";

/// An account's credential generation. It rises when the account is locked, when its password, role or owning identity
/// provider changes, and when that provider disables the user. The first value is derived from the creation time, so a
/// later account of the same name never has the same generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CredentialGeneration(pub u64);

impl CredentialGeneration {
    /// The credential generation of an account that an earlier release has imported or created, and has not changed
    /// since.
    const INITIAL: Self = Self(0);

    /// The credential generation of a new account: its creation time in microseconds.
    pub fn for_new_account(now: Timestamp) -> Self {
        Self(now.0.saturating_mul(1_000))
    }

    /// Parses the generation attribute of a stored credential. Credentials from earlier releases have none.
    pub fn parse(attribute: Option<&str>) -> Option<Self> {
        attribute?.parse().ok().map(Self)
    }
}

/// Why access is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenial {
    /// The account does not exist.
    #[error("The account has been removed.")]
    Removed,
    /// An administrator has locked the account.
    #[error("the account is locked")]
    Locked,
    /// The identity provider that owns the account has disabled or removed the user.
    #[error("the account has been disabled")]
    Disabled,
    /// The credential is from an earlier generation, or its device was revoked.
    #[error("this login has been revoked")]
    Revoked,
}

impl From<AccessDenial> for StanzaError {
    fn from(denial: AccessDenial) -> Self {
        StanzaError::new(Condition::NotAuthorized).with_text(denial.to_string())
    }
}

/// The order in which an account's linked providers are considered as its owner.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum OwnerPriority {
    Internal,
    Other,
    Token,
}

impl OwnerPriority {
    fn of(provider: &str) -> Self {
        if provider == INTERNAL_PROVIDER {
            Self::Internal
        } else if TOKEN_PROVIDERS.contains(&provider) {
            Self::Token
        } else {
            Self::Other
        }
    }
}

/// Whether a provider can be an account's owner. Links to the certificate and Kerberos providers set no owner.
fn can_own_account(provider: &str) -> bool {
    provider != CERTIFICATE_PROVIDER && provider != KERBEROS_PROVIDER
}

/// The stored facts that decide who may use an account.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct AccountAccess {
    /// The current credential generation.
    pub generation: CredentialGeneration,
    /// Whether an administrator has locked the account, or its rename still blocks logins.
    pub is_locked: bool,
    /// Whether the account has stored SCRAM verifiers. They are used only while no external provider owns the account.
    pub has_password: bool,
    /// Whether the account has a stored role. The configuration can give further [privileges](crate::hooks::Privilege).
    pub has_role: bool,
    /// The account's links to identity providers: its stored values whose keys begin with `identity:`.
    pub provider_links: Vec<(String, Bytes)>,
}

impl AccountAccess {
    /// The provider that owns the account. `None` until a provider is linked: a stored password alone does not set an
    /// owner.
    ///
    /// An account can be linked to several providers: to single sign-on in addition to its owner or, if an earlier
    /// release stored the links, to any providers. The owner is then chosen by priority: `internal` first, `jwt` and
    /// `oidc` last, and the others by name.
    pub fn owning_provider(&self) -> Option<&str> {
        let link_keys = self.provider_links.iter().map(|(key, _)| key).filter(|key| *key != SELF_REGISTERED_KEY);
        let providers = link_keys.filter_map(|key| key.strip_prefix(LINK_KEY_PREFIX));
        providers.filter(|name| can_own_account(name)).min_by_key(|name| (OwnerPriority::of(name), *name))
    }

    /// Whether an external identity provider owns the account.
    pub fn is_external(&self) -> bool {
        self.owning_provider().is_some_and(|owner| owner != INTERNAL_PROVIDER)
    }

    /// The stored value that links the account to an identity provider, in the format of [`Identity::to_stored_bytes`].
    pub fn provider_link(&self, provider: &str) -> Option<&Bytes> {
        let key = identity_key(provider);
        self.provider_links.iter().find(|(link_key, _)| *link_key == key).map(|(_, link)| link)
    }

    /// Whether the user chose the account's name at registration, so that no provider has verified the name.
    pub fn is_self_registered(&self) -> bool {
        self.provider_links.iter().any(|(key, _)| key == SELF_REGISTERED_KEY)
    }

    /// Whether the provider that owns the account has disabled or removed the user.
    pub fn is_disabled(&self) -> bool {
        self.owning_provider()
            .and_then(|owner| self.provider_link(owner))
            .is_some_and(|link| Identity::is_disabled(link))
    }

    /// Decides whether a credential may be used now. `issued` is the credential generation under which it was issued:
    /// `None` for a fresh login, and for a credential of an earlier release.
    ///
    /// # Errors
    /// The account is locked or disabled, or the credential is revoked.
    pub fn check_credential(&self, issued: Option<CredentialGeneration>) -> Result<(), AccessDenial> {
        if self.is_locked {
            return Err(AccessDenial::Locked);
        }
        if self.is_disabled() {
            return Err(AccessDenial::Disabled);
        }
        let Some(issued) = issued else { return Ok(()) };
        // An account at the initial generation accepts any generation, because an imported account brings credentials
        // that another server issued.
        let accepts_any_generation = self.generation == CredentialGeneration::INITIAL;
        if issued != self.generation && !accepts_any_generation {
            return Err(AccessDenial::Revoked);
        }
        Ok(())
    }
}
