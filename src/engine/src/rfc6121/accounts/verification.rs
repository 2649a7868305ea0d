//! The first step of a login: verifies the client's credential, without changing the account.

use vesta_xmpp::sasl::login::{Attempt, Credential, Verdict};
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, SaslCondition};
use vesta_xmpp::{BareJid, Secret};

use super::internal;
use crate::api::deployment::Deployment;
use crate::data::access::{
    ANONYMOUS_PROVIDER, CERTIFICATE_PROVIDER, CredentialGeneration, INTERNAL_PROVIDER, KERBEROS_PROVIDER,
};
use crate::data::identity::{DirectoryLookup, Identity};
use crate::data::ports::Ports;
use crate::data::provider::{Outcome, Policy};

/// The result of the first step of a login.
#[derive(Debug)]
pub enum Verification {
    /// The attempt needs no second step.
    Decided(Verdict),
    /// The attempt continues with [`Engine::admit`](crate::Engine::admit), in the account's event queue.
    Pending(Box<VerifiedLogin>),
}

/// A login attempt that has passed the first step and awaits the second.
#[derive(Debug)]
pub struct VerifiedLogin {
    pub(super) attempt: Attempt,
    /// The user, if a provider other than the internal one has accepted the credential.
    pub(super) identity: Option<Identity>,
    /// SCRAM's server signature. Empty for other mechanisms.
    pub(super) signature: Vec<u8>,
    /// The account's credential generation, if its stored password was accepted.
    pub(super) generation: Option<CredentialGeneration>,
    /// The directory's record of a user who logged in with a bearer token, a certificate or Kerberos.
    pub(super) directory_lookup: Option<DirectoryLookup>,
    /// Whether the stored password was accepted and none of the host's other providers claims the account.
    pub(super) is_internal: bool,
}

impl VerifiedLogin {
    /// A login about which nothing is known yet, except for the attempt.
    fn new(attempt: Attempt) -> Self {
        Self {
            attempt,
            identity: None,
            signature: Vec::new(),
            generation: None,
            directory_lookup: None,
            is_internal: false,
        }
    }

    /// The account that is logging in. The second step runs in this account's event queue.
    pub fn account(&self) -> &BareJid {
        &self.attempt.account
    }
}

/// Checks the attempt's credential with the provider that is responsible for its kind.
pub(crate) async fn verify_login(deployment: &Deployment, attempt: Attempt, ports: &dyn Ports) -> Verification {
    let denied = |condition| Verification::Decided(Verdict::Denied(condition));
    let account = &attempt.account.clone();
    let Some(policy) = deployment.login_policy(account.domain()) else { return denied(SaslCondition::NotAuthorized) };
    if deployment.suspended_hosts.contains(account.domain()) {
        return denied(SaslCondition::AccountDisabled);
    }
    let mut verified = Box::new(VerifiedLogin::new(attempt));
    let accept_if_enabled = |provider| {
        if policy.has(provider) {
            Outcome::Accepted(Some(Identity::new(provider, account.clone())))
        } else {
            Outcome::Rejected
        }
    };
    let outcome = match verified.attempt.credential.clone() {
        Credential::Question(CredentialQuery::Password { password, .. }) => {
            check_password(deployment, policy, &mut verified, &password, ports).await
        }
        Credential::Question(question) => match internal::answer_sasl_question(deployment, question, ports).await {
            (CredentialAnswer::Accepted { server_signature }, generation) => {
                verified.signature = server_signature;
                verified.generation = generation;
                Outcome::Accepted(None)
            }
            (answer, _) => return Verification::Decided(Verdict::from_answer(account, answer)),
        },
        Credential::Bearer(token) => policy.check_token(&token).await,
        Credential::Certificate => accept_if_enabled(CERTIFICATE_PROVIDER),
        Credential::Anonymous => accept_if_enabled(ANONYMOUS_PROVIDER),
        // FAST tokens and SCRAM upgrades are checked in the second step.
        Credential::Token(_) | Credential::Upgrade { .. } => return Verification::Pending(verified),
    };
    match outcome {
        Outcome::Accepted(Some(identity)) if identity.account != *account => match account.local() {
            // The attempt has named only the host, so the credential determines the account.
            None => Verification::Decided(Verdict::Redirect(identity.account)),
            Some(_) => denied(SaslCondition::InvalidAuthzid),
        },
        Outcome::Accepted(identity) => {
            if matches!(verified.attempt.credential, Credential::Bearer(_) | Credential::Certificate) {
                verified.directory_lookup = policy.look_up(account).await;
            }
            verified.identity = identity;
            Verification::Pending(verified)
        }
        Outcome::Rejected | Outcome::Unknown => denied(SaslCondition::NotAuthorized),
        Outcome::Unavailable => denied(SaslCondition::TemporaryAuthFailure),
    }
}

pub(crate) async fn verify_kerberos_login(deployment: &Deployment, attempt: Attempt) -> Verification {
    let policy = deployment.login_policy(attempt.account.domain()).filter(|policy| policy.has(KERBEROS_PROVIDER));
    let Some(policy) = policy else { return Verification::Decided(Verdict::Denied(SaslCondition::NotAuthorized)) };
    if deployment.suspended_hosts.contains(attempt.account.domain()) {
        return Verification::Decided(Verdict::Denied(SaslCondition::AccountDisabled));
    }
    let directory_lookup = policy.look_up(&attempt.account).await;
    let identity = Some(Identity::new(KERBEROS_PROVIDER, attempt.account.clone()));
    Verification::Pending(Box::new(VerifiedLogin { identity, directory_lookup, ..VerifiedLogin::new(attempt) }))
}

/// Checks a password against the stored verifiers and with the host's other password providers. `Accepted(None)` means
/// that the stored password was accepted. In that case, this also sets `generation` and `is_internal` in `verified`.
async fn check_password(
    deployment: &Deployment,
    policy: &Policy,
    verified: &mut VerifiedLogin,
    password: &Secret,
    ports: &dyn Ports,
) -> Outcome {
    let account = &verified.attempt.account;
    let has_other_providers = policy.password_providers().next().is_some();
    let (internal, generation) = if policy.has(INTERNAL_PROVIDER) {
        internal::check_password(deployment, account, password, ports).await
    } else {
        (Outcome::Unknown, None)
    };
    let access = if has_other_providers { ports.store().access(account).await } else { Ok(None) };
    let Ok(access) = access.inspect_err(internal::log_lookup_failure) else { return Outcome::Unavailable };
    let owner =
        access.as_ref().and_then(|access| policy.sole_password_provider(access, deployment.is_privileged(account)));
    let (outcome, is_complete) = policy.check_password_with_providers(owner, account, password, internal).await;
    if matches!(outcome, Outcome::Accepted(None)) {
        verified.generation = generation;
        // `is_internal` protects the account against a takeover by another password provider, so it is needed only if
        // there is one. A provider that has not answered may still know the user.
        verified.is_internal = has_other_providers && is_complete;
    }
    outcome
}

/// The former name of [`VerifiedLogin`].
#[deprecated(note = "renamed to `VerifiedLogin`")]
pub type Verified = VerifiedLogin;
