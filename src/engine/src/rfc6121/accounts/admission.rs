//! The second step of a login, in the account's event queue: checks access, provisions the account, upgrades verifiers
//! and records the device.

use std::collections::BTreeMap;

use vesta_xmpp::Secret;
use vesta_xmpp::sasl::login::{Credential, Grant, Upgrade, Verdict};
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{CredentialQuery, Hash, SaslCondition};

use super::provisioning::ProvisioningRefusal;
use super::verification::VerifiedLogin;
use super::{app_tokens, devices, internal, kerberos, lifecycle, ownership, provisioning};
use crate::api::deployment::Deployment;
use crate::api::hooks::{AccountError, Context};
use crate::data::access::{ANONYMOUS_PROVIDER, AccessDenial, INTERNAL_PROVIDER, JWT_PROVIDER, KERBEROS_PROVIDER};
use crate::data::identity::{DirectoryLookup, Identity};
use crate::data::passwords::SCRAM_HASHES;
use crate::data::provider::Outcome;
use crate::data::secrets::run_blocking;
use crate::data::store::{Credentials, Verifier};

/// Runs the second step of a login. An error of the store or the directory becomes a temporary failure.
pub(crate) async fn admit_login(
    deployment: &Deployment,
    context: &mut Context<'_>,
    verified: VerifiedLogin,
) -> Verdict {
    try_admit_login(deployment, context, verified).await.unwrap_or_else(|error| {
        tracing::warn!(account = %context.account.jid, %error, "a login failed temporarily; check the database and the directory");
        Verdict::Denied(SaslCondition::TemporaryAuthFailure)
    })
}

async fn try_admit_login(
    deployment: &Deployment,
    context: &mut Context<'_>,
    verified: VerifiedLogin,
) -> Result<Verdict, AccountError> {
    let VerifiedLogin { attempt, identity, signature, generation, directory_lookup, is_internal } = verified;
    let mut grant = Grant::new(attempt.account.clone(), signature);
    match &attempt.credential {
        Credential::Token(proof) => return Ok(devices::log_in_with_token(context, &attempt, proof).await?),
        Credential::Upgrade { task, salted_password } => {
            add_verifier(context, task, salted_password).await?;
            return Ok(Verdict::Granted(grant));
        }
        _ => {}
    }
    // A login has an identity if an external provider has authenticated the user.
    if let Some(identity) = &identity {
        let refusal = provision_for_login(context, identity, &attempt.credential, directory_lookup.as_ref()).await?;
        if let Some(condition) = refusal {
            return Ok(Verdict::Denied(condition));
        }
    }
    // The password may have been replaced, or the account locked, since the credential was verified (T20).
    let Some(access) = context.reload_access().await? else { return Ok(Verdict::Denied(SaslCondition::NotAuthorized)) };
    match access.check_credential(generation) {
        Ok(()) => {}
        // Only a user whom a provider has authenticated learns why the login fails.
        Err(AccessDenial::Locked | AccessDenial::Disabled) if identity.is_some() => {
            return Ok(Verdict::Denied(SaslCondition::AccountDisabled));
        }
        Err(_) => return Ok(Verdict::Denied(SaslCondition::NotAuthorized)),
    }
    // A login through an external provider upgrades no stored verifier.
    if identity.is_none() {
        match &attempt.credential {
            // The server has seen the password itself, so it can derive the missing verifiers.
            Credential::Question(CredentialQuery::Password { account, password })
                if internal::has_partial_verifiers(deployment, account) =>
            {
                derive_missing_verifiers(context, password).await?;
            }
            // Otherwise the client is asked for the missing verifiers that it has offered to compute.
            _ => grant.upgrades = missing_verifiers(context, &attempt.upgrades).await?,
        }
    }
    // No external provider has claimed the user, so record the account as internal. This keeps a provider from taking
    // it over later.
    if is_internal && access.owning_provider().is_none() {
        ownership::mark_internally_owned(context).await?;
    }
    let provider = identity.as_ref().map_or(INTERNAL_PROVIDER, |identity| identity.provider.as_str());
    // The client's user agent (SASL2) identifies its device. Guests have no devices.
    if let Some(agent) = attempt.agent.as_ref()
        && provider != ANONYMOUS_PROVIDER
    {
        grant.token = devices::record_login(context, agent, provider, attempt.token_request, access.generation).await?;
    }
    context.cache_accepted_login(access.generation);
    Ok(Verdict::Granted(grant))
}

/// Creates, updates or takes over the account of a provider's user. Returns why the login fails, if it does.
async fn provision_for_login(
    context: &mut Context<'_>,
    identity: &Identity,
    credential: &Credential,
    lookup: Option<&DirectoryLookup>,
) -> Result<Option<SaslCondition>, AccountError> {
    if context.store().is_locked(&identity.account).await? {
        return Ok(Some(SaslCondition::AccountDisabled));
    }
    if let Credential::Bearer(token) = credential {
        let issued_at = context.login_policy().token_issued_at(&identity.provider, token);
        if app_tokens::is_revoked(context, issued_at).await? {
            context.count_event("login", "token_revoked", 1);
            return Ok(Some(SaslCondition::NotAuthorized));
        }
    }
    // An app's users often choose their own names.
    let creates_app_user = identity.provider == JWT_PROVIDER && !context.account_exists().await?;
    if creates_app_user && (context.is_privileged() || super::lifecycle::is_name_listed(context).await?) {
        tracing::warn!(account = %identity.account, "login refused: an app's token cannot create an account that a setting or rule lists; if the name is this user's, run `vesta ctl jwt add-user`");
        context.count_event("login", "foreign_account", 1);
        return Ok(Some(SaslCondition::NotAuthorized));
    }
    // If the directory knows the user, it provisions the account first. Its refusal is ignored: if the directory does
    // not own the account, the login's own provider may still be allowed to use it.
    if let Some(DirectoryLookup { outcome: Outcome::Accepted(Some(directory_identity)), .. }) = lookup {
        provisioning::provision(context, directory_identity, None).await?.ok();
    }
    if identity.provider == KERBEROS_PROVIDER {
        return kerberos::open_account(context, lookup).await;
    }
    Ok(match provisioning::provision(context, identity, lookup).await? {
        Ok(()) => None,
        Err(ProvisioningRefusal::Disabled) => Some(SaslCondition::AccountDisabled),
        Err(ProvisioningRefusal::ForeignAccount(reason)) => {
            tracing::warn!(account = %identity.account, provider = identity.provider, reason, "login refused: the account belongs to another identity; if it is the same user, run `vesta ctl user set-provider`");
            context.count_event("login", "foreign_account", 1);
            Some(SaslCondition::NotAuthorized)
        }
    })
}

/// The SCRAM upgrade tasks for those of the `offered` hashes for which the account has no verifier.
async fn missing_verifiers(context: &Context<'_>, offered: &[Hash]) -> Result<Vec<Upgrade>, AccountError> {
    let mut missing = Vec::new();
    for &hash in offered {
        if context.store().verifier(&context.account.jid, hash).await?.is_none() {
            missing.push(Upgrade {
                hash,
                salt: lifecycle::random_salt(context.ports),
                iterations: context.settings.scram_iterations,
            });
        }
    }
    Ok(missing)
}

async fn stored_verifiers(context: &Context<'_>) -> Result<BTreeMap<Hash, Verifier>, AccountError> {
    let mut verifiers = BTreeMap::new();
    for hash in SCRAM_HASHES {
        if let Some(verifier) = context.store().verifier(&context.account.jid, hash).await? {
            verifiers.insert(hash, verifier);
        }
    }
    Ok(verifiers)
}

/// Adds the verifier from a SCRAM upgrade task. An existing verifier is never replaced, so a concurrent password change
/// is not undone.
async fn add_verifier(context: &mut Context<'_>, task: &Upgrade, salted_password: &Secret) -> Result<(), AccountError> {
    let mut verifiers = stored_verifiers(context).await?;
    if verifiers.is_empty() || verifiers.contains_key(&task.hash) {
        return Ok(());
    }
    let Keys { stored_key, server_key } = Keys::from_salted_password(task.hash, salted_password);
    let salt = task.salt.clone();
    let iterations = task.iterations;
    verifiers.insert(task.hash, Verifier { salt, iterations, stored_key, server_key, alternatives: Vec::new() });
    save_upgraded_credentials(context, Credentials { verifiers }).await
}

/// Derives all verifiers from a password that has just been accepted, if the account lacks any.
async fn derive_missing_verifiers(context: &mut Context<'_>, password: &Secret) -> Result<(), AccountError> {
    let count = stored_verifiers(context).await?.len();
    // An account without verifiers has lost its password since the first step, and must not get it back.
    if count == 0 || count == SCRAM_HASHES.len() {
        return Ok(());
    }
    let password = password.clone();
    let iterations = context.settings.scram_iterations;
    let salts = SCRAM_HASHES.map(|_| lifecycle::random_salt(context.ports));
    let derived =
        run_blocking(context.ports, move || Credentials::from_existing_password(&password, salts, iterations));
    save_upgraded_credentials(context, derived.await?).await
}

async fn save_upgraded_credentials(context: &Context<'_>, credentials: Credentials) -> Result<(), AccountError> {
    let ports = context.ports;
    let account = &context.account.jid;
    let changed = ports.yield_if_fenced(ports.store().set_credentials(ports.fence(), account, &credentials).await);
    context.login_cache.invalidate(account);
    changed?;
    context.count_event("login", "verifier_upgraded", 1);
    Ok(())
}
