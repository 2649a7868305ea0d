//! The identity providers that authenticate a virtual host's users, and the host's login policy.

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_notice::{Notice, notice};
use vesta_xmpp::sasl::bearer;
use vesta_xmpp::{BareJid, Secret};

use super::access::{
    ANONYMOUS_PROVIDER, AccountAccess, CERTIFICATE_PROVIDER, INTERNAL_PROVIDER, JWT_PROVIDER, KERBEROS_PROVIDER,
};
use super::identity::{DirectoryLookup, Identity};
use super::time::Timestamp;

/// An external provider, such as a directory. It logs the cause when it is unavailable.
#[async_trait]
pub trait Authenticator: Debug + Send + Sync {
    /// The provider's name in the configuration.
    fn name(&self) -> &'static str;

    /// Whether the provider checks passwords. The host then offers no SCRAM, which needs stored verifiers.
    fn checks_passwords(&self) -> bool {
        false
    }

    /// Checks a password. Known and unknown users must take the same work (T14).
    async fn check_password(&self, _account: &BareJid, _password: &Secret) -> Outcome {
        Outcome::Unknown
    }

    /// Checks the status of a user who has logged in by other means. `None` if the provider cannot tell without the
    /// user's credential.
    async fn look_up(&self, _account: &BareJid) -> Option<Outcome> {
        None
    }

    /// Checks an OAuth access token.
    async fn check_token(&self, _token: &Secret) -> Outcome {
        Outcome::Unknown
    }

    /// When a token that the provider has accepted was issued, or 0 if it does not say. `None` exempts the token from
    /// the account's revocations.
    fn token_issued_at(&self, _token: &Secret) -> Option<Timestamp> {
        None
    }
}

/// A provider's answer.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The credential is valid. The identity is `None` if the password that Vesta stores was accepted.
    Accepted(Option<Identity>),
    /// The provider knows the user and refuses them. Later providers are not asked.
    Rejected,
    /// The provider does not know the user.
    Unknown,
    /// The provider cannot answer now.
    Unavailable,
}

/// An entry in a host's list of identity providers.
#[derive(Clone, Debug)]
pub enum Provider {
    /// Passwords that Vesta stores as SCRAM verifiers.
    Internal,
    /// Client certificates, which connection managers verify.
    Certificate,
    /// Anonymous logins of guests.
    Anonymous,
    /// An external system, such as a directory.
    External(Arc<dyn Authenticator>),
}

/// The Kerberos provider. Connection managers verify the tickets, so on a router the provider has only a name.
#[derive(Debug)]
struct Kerberos;

impl Authenticator for Kerberos {
    fn name(&self) -> &'static str {
        KERBEROS_PROVIDER
    }
}

impl Provider {
    /// Kerberos tickets, which connection managers verify.
    pub fn kerberos() -> Self {
        Provider::External(Arc::new(Kerberos))
    }

    /// The provider's name in the configuration.
    pub fn name(&self) -> &'static str {
        match self {
            Provider::Internal => INTERNAL_PROVIDER,
            Provider::Certificate => CERTIFICATE_PROVIDER,
            Provider::Anonymous => ANONYMOUS_PROVIDER,
            Provider::External(authenticator) => authenticator.name(),
        }
    }

    fn checks_passwords_externally(&self) -> bool {
        matches!(self, Provider::External(authenticator) if authenticator.checks_passwords())
    }
}

/// The requirements for new passwords.
#[derive(Clone, Debug, Default)]
pub struct PasswordRules {
    /// The minimum length in characters.
    pub length_min: usize,
    /// Refused passwords, in lower case.
    pub denied: Arc<HashSet<String>>,
}

impl PasswordRules {
    /// Checks a new password's length, and that it is not on the list of refused passwords.
    pub(crate) fn check(&self, password: &Secret) -> Result<(), Notice> {
        let text = String::from_utf8_lossy(password.expose());
        if text.chars().count() < self.length_min {
            return Err(notice!("password-too-short", "it has fewer than {count} characters", count = self.length_min));
        }
        if self.denied.contains(&text.to_lowercase()) {
            Err(notice!("password-common", "it is on the list of common passwords"))
        } else {
            Ok(())
        }
    }
}

/// A virtual host's rules for logins.
#[derive(Clone, Debug)]
pub struct Policy {
    /// The identity providers, in the order in which they are asked.
    pub providers: Vec<Provider>,
    /// The rules for internal passwords.
    pub passwords: PasswordRules,
    /// How long an unused FAST token is valid. Zero disables FAST.
    pub token_lifetime: Duration,
    /// How long after a login with an external provider its FAST tokens expire, whether or not they are used.
    pub external_token_lifetime: Duration,
    /// Whether accounts may lack verifiers for some hash functions, as imported ones do.
    pub partial_verifiers: bool,
}

impl Default for Policy {
    fn default() -> Self {
        let day = Duration::from_secs(24 * 3600);
        Self {
            providers: vec![Provider::Internal],
            passwords: PasswordRules::default(),
            token_lifetime: 30 * day,
            external_token_lifetime: day,
            partial_verifiers: false,
        }
    }
}

impl Policy {
    /// Whether the provider with this name is in the list.
    pub fn has(&self, name: &str) -> bool {
        self.providers.iter().any(|provider| provider.name() == name)
    }

    /// Whether the host can offer SCRAM: it uses stored passwords, and no external provider checks passwords.
    pub fn allows_scram(&self) -> bool {
        self.has(INTERNAL_PROVIDER) && !self.providers.iter().any(Provider::checks_passwords_externally)
    }

    /// Whether a password is really a token of the host's app. It is then neither stored nor sent to a directory.
    pub(crate) fn is_app_token(&self, password: &Secret) -> bool {
        self.has(JWT_PROVIDER) && bearer::is_jwt(password)
    }

    /// The external providers that check passwords.
    pub(crate) fn password_providers(&self) -> impl Iterator<Item = &'static str> {
        self.providers.iter().filter(|provider| provider.checks_passwords_externally()).map(Provider::name)
    }

    /// Whether `first` is in the list, and `second` does not come before it.
    pub(crate) fn provider_precedes(&self, first: &str, second: &str) -> bool {
        let mut names = self.providers.iter().map(Provider::name);
        let earlier = names.find(|name| *name == first || *name == second);
        earlier == Some(first)
    }

    /// The only provider whose password is accepted for an account. `None`: the first provider that knows the user
    /// decides.
    pub fn sole_password_provider<'a>(&self, access: &'a AccountAccess, is_privileged: bool) -> Option<&'a str> {
        if let Some(owner) = access.owning_provider() {
            return Some(owner);
        }
        // No external provider may take over an account that has a role or privileges.
        let is_protected = access.has_role || is_privileged;
        is_protected.then_some(INTERNAL_PROVIDER)
    }

    /// [`Policy::check_password_with_providers`] for an account that no identity provider owns.
    pub async fn check_password(&self, account: &BareJid, password: &Secret, internal: Outcome) -> Outcome {
        let no_owner = None;
        let (outcome, _is_complete) = self.check_password_with_providers(no_owner, account, password, internal).await;
        outcome
    }

    /// Asks the providers in order. `owner` is the account's [`Policy::sole_password_provider`]: if there is one, only
    /// its answer counts. `internal` is the result of checking the password against the stored verifiers.
    ///
    /// Timing must not reveal which provider decided (T14). Therefore the other providers are still asked, and the
    /// caller always computes `internal`.
    ///
    /// Also returns whether every provider that was asked has answered.
    pub async fn check_password_with_providers(
        &self,
        owner: Option<&str>,
        account: &BareJid,
        password: &Secret,
        internal: Outcome,
    ) -> (Outcome, bool) {
        // A directory treats an empty password as an anonymous bind (T52).
        if password.expose().is_empty() || self.is_app_token(password) {
            let is_complete = true;
            return (Outcome::Rejected, is_complete);
        }
        let internal = &internal;
        Self::first_decision(self.providers.clone(), |provider| async move {
            let outcome = match &provider {
                Provider::Internal => internal.clone(),
                Provider::External(authenticator) => authenticator.check_password(account, password).await,
                Provider::Certificate | Provider::Anonymous => Outcome::Unknown,
            };
            // The answer of a provider other than the owner is ignored, but its outage is still reported.
            let is_authoritative = owner.is_none_or(|owner| owner == provider.name());
            if is_authoritative || matches!(outcome, Outcome::Unavailable) { outcome } else { Outcome::Unknown }
        })
        .await
    }

    /// Asks the host's directory, if it has one, about a user who has logged in with a certificate or by single
    /// sign-on.
    pub async fn look_up(&self, account: &BareJid) -> Option<DirectoryLookup> {
        for provider in &self.providers {
            if let Provider::External(authenticator) = provider
                && let Some(outcome) = authenticator.look_up(account).await
            {
                return Some(DirectoryLookup { provider: provider.name().into(), outcome });
            }
        }
        None
    }

    /// Asks the external providers about a bearer token, until one decides.
    pub(crate) async fn check_token(&self, token: &Secret) -> Outcome {
        let query = |provider| async move {
            match provider {
                Provider::External(authenticator) => authenticator.check_token(token).await,
                _ => Outcome::Unknown,
            }
        };
        // `jwt` is asked first, so that the app's tokens are not sent to an OpenID provider for introspection.
        let mut providers = self.providers.clone();
        providers.sort_by_key(|provider| provider.name() != JWT_PROVIDER);
        let (outcome, _is_complete) = Self::first_decision(providers, query).await;
        outcome
    }

    /// Asks the provider of this name when it issued a token. `None` if it is not one of the host's external
    /// providers, or if the token is exempt from revocations.
    pub(crate) fn token_issued_at(&self, provider: &str, token: &Secret) -> Option<Timestamp> {
        match self.providers.iter().find(|it| it.name() == provider)? {
            Provider::External(authenticator) => authenticator.token_issued_at(token),
            _ => None,
        }
    }

    /// Asks the providers in order until one decides. After an unavailable provider, a later one can accept, but a
    /// refusal is reported as `Unavailable`. Also returns whether every provider that was asked has answered.
    async fn first_decision<F: Future<Output = Outcome>>(
        providers: Vec<Provider>,
        query: impl Fn(Provider) -> F,
    ) -> (Outcome, bool) {
        let mut is_complete = true;
        for provider in providers {
            match query(provider).await {
                accepted @ Outcome::Accepted(_) => return (accepted, is_complete),
                Outcome::Rejected => break,
                Outcome::Unknown => {}
                Outcome::Unavailable => is_complete = false,
            }
        }
        let refusal = if is_complete { Outcome::Rejected } else { Outcome::Unavailable };
        (refusal, is_complete)
    }
}
