//! Checks the passwords of web logins: those of administrators, and those of users on the account pages.
//!
//! A successful check yields the account's *credential generation*, a counter that rises whenever the account's logins
//! are revoked. A session or token records it, and ends when it rises.

use std::net::IpAddr;

use vesta_common::logins::LoginOutcome;
use vesta_engine::admin_requests::Provision;
use vesta_engine::login::{CredentialGeneration, DirectoryLookup, Identity, Outcome};
use vesta_engine::store::Verifier;
use vesta_engine::{Store, verify_password};
use vesta_xmpp::jid::{JidError, escape_local};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::throttle::LoginAttempt;
use crate::command_registry::Caller;
use crate::error::{ErrorKind, Result};
use crate::services::logins::history::{ACCOUNT_PAGE, outcome_of_error};
use crate::state::Admin;
use crate::support::crypto::digest;

/// The account of a user name or an address that a person has typed. A name such as `ann lee` is escaped (XEP-0106).
pub(crate) fn parse_login_name(name: &str, default_domain: &str) -> std::result::Result<BareJid, JidError> {
    let (local, domain) = name.trim().rsplit_once('@').unwrap_or((name.trim(), default_domain));
    BareJid::parse(&format!("{local}@{domain}"))
        .or_else(|_| BareJid::parse(&format!("{}@{domain}", escape_local(local))))
}

/// A stored SCRAM verifier, with its hash function and the credential generation that it belongs to.
struct FoundVerifier {
    hash: Hash,
    verifier: Verifier,
    generation: CredentialGeneration,
}

impl Admin {
    /// Logs an administrator in. `code` is the second factor, and `via` names the front end. The error is the same for
    /// a missing account, a wrong password and an account without a role.
    pub(crate) async fn log_in(
        &self,
        name: &str,
        password: &str,
        code: Option<&str>,
        client: IpAddr,
        via: &'static str,
    ) -> Result<Caller> {
        let refused = || {
            failure!(Unauthenticated, "login-failed", "the account or password is wrong, or the account has no role")
        };
        let account = parse_login_name(name, &self.config.default_domain).map_err(|_| refused())?;
        let (attempt, generation) = self.attempt_login(&account, password, client, via).await?;
        let grant = self.grant_of(&account).await?;
        let is_password_correct = generation.is_some();
        let (Some(generation), Some(grant)) = (generation, grant) else {
            tracing::warn!(%account, %client, via, "an administrator's login has failed");
            // `attempt_login` has recorded a wrong password already.
            if is_password_correct {
                self.record_login(&account, client, via, LoginOutcome::NoRole);
            }
            return Err(refused());
        };
        if let Err(error) = self.check_second_factor(&account, code).await {
            tracing::warn!(%account, %client, via, %error, "an administrator's login has failed at the second factor");
            self.record_login(&account, client, via, LoginOutcome::WrongCode);
            return Err(error);
        }
        self.record_login_success(attempt).await?;
        self.record_login(&account, client, via, LoginOutcome::Success);
        Ok(Caller::for_account(&account, grant, Some(generation), via))
    }

    /// Checks a user's password for the account pages. On success, returns the account's credential generation.
    pub(crate) async fn log_in_user(
        &self,
        account: &BareJid,
        password: &str,
        client: IpAddr,
    ) -> Result<Option<CredentialGeneration>> {
        let (attempt, generation) = self.attempt_login(account, password, client, ACCOUNT_PAGE).await?;
        if generation.is_some() {
            self.record_login_success(attempt).await?;
            self.record_login(account, client, ACCOUNT_PAGE, LoginOutcome::Success);
        }
        Ok(generation)
    }

    /// Checks a password under the throttle, and adds a failure to the login history. The returned credential
    /// generation is `None` if the password is wrong.
    async fn attempt_login(
        &self,
        account: &BareJid,
        password: &str,
        client: IpAddr,
        via: &'static str,
    ) -> Result<(LoginAttempt, Option<CredentialGeneration>)> {
        let record_error =
            |error: &crate::error::Error| self.record_login(account, client, via, outcome_of_error(error));
        let attempt = self.begin_login(client, Some(account)).await.inspect_err(record_error)?;
        let generation = self.verify_with_providers(account, password.into()).await.inspect_err(record_error)?;
        if generation.is_none() {
            self.record_login(account, client, via, LoginOutcome::WrongPassword);
        }
        Ok((attempt, generation))
    }

    /// Compares a shared secret, with the same throttle as for passwords.
    pub(crate) async fn check_secret(&self, expected: &Secret, given: &str, client: IpAddr) -> Result<()> {
        let attempt = self.begin_login(client, None).await?;
        if !expected.matches(given.as_bytes()) {
            return Err(failure!(Unauthenticated, "secret-wrong", "the secret is wrong"));
        }
        self.record_login_success(attempt).await
    }

    /// Checks a password with the host's authentication providers, as an XMPP login does. On success, returns the
    /// account's credential generation, which rises whenever its logins are revoked.
    async fn verify_with_providers(&self, account: &BareJid, password: Secret) -> Result<Option<CredentialGeneration>> {
        let engine = self.router.engine().clone();
        let (internal, generation) = self.verify_stored_password(account, password.clone()).await?;
        let Some(policy) = engine.login_policy(account.domain()) else { return Ok(None) };
        let access = self.store.access(account).await?;
        let owner =
            access.as_ref().and_then(|access| policy.sole_password_provider(access, engine.is_privileged(account)));
        let (outcome, _) = policy.check_password_with_providers(owner, account, &password, internal).await;
        match outcome {
            // The stored password is correct.
            Outcome::Accepted(None) => self.validate_credential_generation(account, generation).await,
            // An identity provider has accepted the password, but the local account may still refuse the login.
            Outcome::Accepted(Some(identity)) => match self.provision_account(&identity, None).await {
                Err(error) if error.kind == ErrorKind::Forbidden => Ok(None),
                admitted => admitted.map(Some),
            },
            Outcome::Rejected | Outcome::Unknown => Ok(None),
            Outcome::Unavailable => Err(failure!(
                Unavailable,
                "provider-unavailable",
                "the identity provider is unavailable; try again later"
            )),
        }
    }

    /// Creates, updates or takes over the local account of an identity provider's user, and returns its credential
    /// generation. `lookup` is the LDAP directory's answer about a user whom another provider has authenticated. If the
    /// directory lists the user, its entry is applied first.
    pub(crate) async fn provision_account(
        &self,
        identity: &Identity,
        lookup: Option<&DirectoryLookup>,
    ) -> Result<CredentialGeneration> {
        let account = &identity.account;
        self.require_not_suspended(account.domain())?;
        if self.store.is_locked(account).await? {
            return Err(failure!(Forbidden, "login-account-locked", "{account} is locked", account));
        }
        if let Some(DirectoryLookup { outcome: Outcome::Accepted(Some(listed)), .. }) = lookup {
            // A conflict means that the LDAP directory does not own the account. Ignore it, because the provider that
            // authenticated this login may still be allowed to open the account.
            match self.request(account, Provision(listed, None)).await {
                Err(error) if error.kind != ErrorKind::Conflict => return Err(error),
                _ => {}
            }
        }
        self.request(account, Provision(identity, lookup)).await.map_err(|error| match error.kind {
            ErrorKind::Conflict => {
                let reason = error.notice.argument("rest").unwrap_or_default();
                tracing::warn!(%account, provider = identity.provider, reason, "refused a console login; if the account is this user's, run `vesta ctl user set-provider`");
                failure!(Forbidden, "login-account-foreign", "you cannot log in as {account}: {cause}", account, cause = reason)
            }
            _ => error,
        })?;
        self.validate_credential_generation(account, None)
            .await?
            .ok_or_else(|| failure!(Forbidden, "login-account-disabled", "{account} is disabled", account))
    }

    /// Returns any SCRAM verifier of the account; an imported account may have only one. It reads the verifiers of all
    /// hash functions, so that timing does not reveal whether the account exists.
    async fn find_scram_verifier(&self, account: &BareJid) -> Result<Option<FoundVerifier>> {
        let mut found = None;
        for hash in [Hash::Sha1, Hash::Sha512, Hash::Sha256] {
            // A later hash function replaces an earlier one, so SHA-256 is preferred.
            if let Some((verifier, generation)) = self.store.login_verifier(account, hash).await? {
                found = Some(FoundVerifier { hash, verifier, generation });
            }
        }
        Ok(found)
    }

    /// Checks a password against the stored SCRAM verifiers. Also returns the credential generation that they belong
    /// to.
    pub(super) async fn verify_stored_password(
        &self,
        account: &BareJid,
        password: Secret,
    ) -> Result<(Outcome, Option<CredentialGeneration>)> {
        let found = self.find_scram_verifier(account).await?;
        let iterations = self.router.engine().settings().scram_iterations;
        let (hash, verifier, generation) = match found {
            Some(FoundVerifier { hash, verifier, generation }) => (hash, verifier, Some(generation)),
            None => {
                // For a missing account, verify against a decoy, so that the check takes the same time.
                let decoy = Verifier {
                    salt: vec![0; 16],
                    iterations,
                    stored_key: Secret::new([0; 32]),
                    server_key: Secret::new([0; 32]),
                    alternatives: Vec::new(),
                };
                (Hash::Sha256, decoy, None)
            }
        };
        let checked = tokio::task::spawn_blocking(move || verify_password(hash, verifier, password)).await;
        let is_correct = checked.map_err(|error| ErrorKind::Unavailable.because(error.to_string()))?;
        let has_verifier = generation.is_some();
        let outcome = if !has_verifier {
            Outcome::Unknown
        } else if is_correct {
            Outcome::Accepted(None)
        } else {
            Outcome::Rejected
        };
        Ok((outcome, generation))
    }

    /// The password fingerprint that routers of release 0.1.1 expect in a console session's name, during a rolling
    /// upgrade.
    pub(super) async fn password_fingerprint(&self, account: &BareJid) -> Result<String> {
        match self.find_scram_verifier(account).await? {
            Some(found) => Ok(digest(&found.verifier.salt)),
            None => Ok("external".into()),
        }
    }
}
