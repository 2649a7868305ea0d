//! Checks administrators' passwords.

use std::net::IpAddr;

use vesta_engine::login::{Identity, Outcome};
use vesta_engine::store::Verifier;
use vesta_engine::{Store, verify_password};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::Caller;
use super::tokens::digest;
use crate::Admin;
use crate::error::{ErrorKind, Result};

impl Admin {
    /// The answer is the same for a missing account, a wrong password and an account without a role.
    pub(crate) async fn log_in(&self, name: &str, password: &str, client: IpAddr, via: &'static str) -> Result<Caller> {
        let refused =
            || ErrorKind::Unauthenticated.because("the account or password is wrong, or the account has no role");
        let address = if name.contains('@') {
            name.trim().to_owned()
        } else {
            format!("{}@{}", name.trim(), self.config.default_domain)
        };
        let account = BareJid::parse(&address).map_err(|_| refused())?;
        let attempt = self.begin_login(client, Some(&account)).await?;
        let is_right = self.verify(&account, password.into()).await?;
        let Some(caller) = self.caller(&account, via).await?.filter(|_| is_right) else {
            tracing::warn!(%account, %client, via, "an administrator's login has failed");
            return Err(refused());
        };
        self.login_succeeded(attempt).await?;
        Ok(caller)
    }

    /// Compares a shared secret, with the same throttle as for passwords.
    pub(crate) async fn check_secret(&self, expected: &Secret, given: &str, client: IpAddr) -> Result<()> {
        let attempt = self.begin_login(client, None).await?;
        if !expected.matches(given.as_bytes()) {
            return Err(ErrorKind::Unauthenticated.because("the secret is wrong"));
        }
        self.login_succeeded(attempt).await
    }

    /// Asks the host's providers, as a login over XMPP does.
    async fn verify(&self, account: &BareJid, password: Secret) -> Result<bool> {
        let (engine, internal) = (self.router.engine().clone(), self.verify_stored(account, password.clone()).await?);
        let Some(policy) = engine.login_policy(account.domain()) else { return Ok(false) };
        match policy.check_password(account, &password, internal).await {
            Outcome::Accepted(None) => Ok(true),
            Outcome::Accepted(Some(identity)) => self.admit(&identity).await,
            Outcome::Rejected | Outcome::Unknown => Ok(false),
            Outcome::Unavailable => {
                Err(ErrorKind::Unavailable.because("the identity provider is unavailable; try again later"))
            }
        }
    }

    /// Creates or updates an external user's account. `false`: it is locked.
    pub(crate) async fn admit(&self, identity: &Identity) -> Result<bool> {
        self.ask(&identity.account, true, identity.to_request()).await?;
        Ok(!self.store.is_locked(&identity.account).await?)
    }

    /// An imported account may have only one. All are read, so that the time does not show whether the account exists.
    async fn any_verifier(&self, account: &BareJid) -> Result<Option<(Hash, Verifier)>> {
        let mut found = None;
        for hash in [Hash::Sha1, Hash::Sha512, Hash::Sha256] {
            found = self.store.verifier(account, hash).await?.map(|verifier| (hash, verifier)).or(found);
        }
        Ok(found)
    }

    async fn verify_stored(&self, account: &BareJid, password: Secret) -> Result<Outcome> {
        let verifier = self.any_verifier(account).await?;
        let (exists, iterations) = (verifier.is_some(), self.router.engine().settings().scram_iterations);
        // A decoy takes as long.
        let key = || Secret::new([0; 32]);
        let decoy = || Verifier {
            salt: vec![0; 16],
            iterations,
            stored_key: key(),
            server_key: key(),
            alternatives: Vec::new(),
        };
        let (hash, verifier) = verifier.unwrap_or_else(|| (Hash::Sha256, decoy()));
        let is_right = tokio::task::spawn_blocking(move || verify_password(hash, verifier, password)).await;
        Ok(match is_right.map_err(|error| ErrorKind::Unavailable.because(error.to_string()))? {
            _ if !exists => Outcome::Unknown,
            true => Outcome::Accepted(None),
            false => Outcome::Rejected,
        })
    }

    /// Changes with the account's password. `None` if the account is missing or locked.
    pub(super) async fn password_fingerprint(&self, account: &BareJid) -> Result<Option<String>> {
        if let Some((_, verifier)) = self.any_verifier(account).await? {
            return Ok(Some(digest(&verifier.salt)));
        }
        Ok((self.store.account_exists(account).await? && !self.store.is_locked(account).await?)
            .then(|| "external".into()))
    }
}
