//! Who vouches for a virtual host's users.

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use vesta_xmpp::{BareJid, Secret};

use super::Identity;

/// An external provider, such as a directory. It logs the cause when it is unavailable.
#[async_trait]
pub trait Authenticator: Debug + Send + Sync {
    /// Its name in the configuration.
    fn name(&self) -> &'static str;

    /// Whether it checks passwords. The host then offers no SCRAM, which needs stored verifiers.
    fn checks_passwords(&self) -> bool {
        false
    }

    /// Checks a password. Known and unknown users must take the same work (T14).
    async fn check_password(&self, _account: &BareJid, _password: &Secret) -> Outcome {
        Outcome::Unknown
    }

    /// Checks an OAuth access token.
    async fn check_token(&self, _token: &Secret) -> Outcome {
        Outcome::Unknown
    }
}

/// A provider's answer.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The credential is valid. An internal account has no identity.
    Accepted(Option<Identity>),
    /// The provider knows the user and refuses them. Later providers are not asked.
    Rejected,
    /// It does not know the user.
    Unknown,
    /// It cannot tell now.
    Unavailable,
}

/// One entry of a host's list.
#[derive(Clone, Debug)]
pub enum Provider {
    /// The stored verifiers.
    Internal,
    /// Client certificates, which connection managers verify.
    Certificate,
    /// Guests.
    Anonymous,
    /// Another system.
    External(Arc<dyn Authenticator>),
}

impl Provider {
    /// Its name in the configuration.
    pub fn name(&self) -> &'static str {
        match self {
            Provider::Internal => "internal",
            Provider::Certificate => "certificate",
            Provider::Anonymous => "anonymous",
            Provider::External(authenticator) => authenticator.name(),
        }
    }

    fn checks_passwords_externally(&self) -> bool {
        matches!(self, Provider::External(authenticator) if authenticator.checks_passwords())
    }
}

/// What a new password must satisfy.
#[derive(Clone, Debug, Default)]
pub struct PasswordRules {
    /// The fewest characters.
    pub length_min: usize,
    /// Refused passwords, in lower case.
    pub denied: Arc<HashSet<String>>,
}

impl PasswordRules {
    pub(crate) fn check(&self, password: &Secret) -> Result<(), String> {
        let text = String::from_utf8_lossy(password.expose());
        if text.chars().count() < self.length_min {
            return Err(format!("it has fewer than {} characters", self.length_min));
        }
        match self.denied.contains(&text.to_lowercase()) {
            true => Err("it is on the list of common passwords".into()),
            false => Ok(()),
        }
    }
}

/// A virtual host's rules for logins.
#[derive(Clone, Debug)]
pub struct Policy {
    /// In the order in which they are asked.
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

    /// Whether the stored verifiers alone decide on passwords.
    pub fn allows_scram(&self) -> bool {
        self.has("internal") && !self.providers.iter().any(Provider::checks_passwords_externally)
    }

    /// The external providers that check passwords.
    pub(crate) fn password_providers(&self) -> impl Iterator<Item = &'static str> {
        self.providers.iter().filter(|provider| provider.checks_passwords_externally()).map(Provider::name)
    }

    /// Asks the providers in order. `internal` is the stored verifiers' answer, which the caller always computes, so that the time
    /// does not show who has decided.
    pub async fn check_password(&self, account: &BareJid, password: &Secret, internal: Outcome) -> Outcome {
        // A directory takes an empty password for an anonymous bind (T52).
        if password.expose().is_empty() {
            return Outcome::Rejected;
        }
        let internal = &internal;
        self.first_decision(|provider| async move {
            match provider {
                Provider::Internal => internal.clone(),
                Provider::External(authenticator) => authenticator.check_password(account, password).await,
                Provider::Certificate | Provider::Anonymous => Outcome::Unknown,
            }
        })
        .await
    }

    pub(super) async fn check_token(&self, token: &Secret) -> Outcome {
        self.first_decision(|provider| async move {
            match provider {
                Provider::External(authenticator) => authenticator.check_token(token).await,
                _ => Outcome::Unknown,
            }
        })
        .await
    }

    /// After an unavailable provider, a later one can still accept, but its refusal is not final.
    async fn first_decision<F: Future<Output = Outcome>>(&self, ask: impl Fn(Provider) -> F) -> Outcome {
        let mut refusal = Outcome::Rejected;
        for provider in self.providers.clone() {
            match ask(provider).await {
                accepted @ Outcome::Accepted(_) => return accepted,
                Outcome::Rejected => break,
                Outcome::Unknown => {}
                Outcome::Unavailable => refusal = Outcome::Unavailable,
            }
        }
        refusal
    }
}
