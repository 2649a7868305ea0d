//! The second step of a login, in the account's event.

use std::collections::BTreeMap;

use vesta_xmpp::Secret;
use vesta_xmpp::sasl::login::{Credential, Grant, Upgrade, Verdict};
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{Answer, Hash, Question, SaslCondition};

use super::{Outcome, Verified, devices, identity, internal};
use crate::hooks::{AccountError, Context};
use crate::store::{Credentials, Verifier};
use crate::{Engine, accounts};

pub(crate) async fn admit(engine: &Engine, context: &mut Context<'_>, verified: Verified) -> Verdict {
    try_admit(engine, context, verified).await.unwrap_or_else(|error| {
        tracing::warn!(account = %context.account.jid, %error, "a login fails temporarily; check the database");
        Verdict::Denied(SaslCondition::TemporaryAuthFailure)
    })
}

async fn try_admit(engine: &Engine, context: &mut Context<'_>, verified: Verified) -> Result<Verdict, AccountError> {
    let Verified { attempt, identity, signature, moment } = verified;
    let mut grant = Grant::new(attempt.account.clone(), signature);
    match (&attempt.credential, &identity) {
        (Credential::Token(proof), _) => return Ok(devices::log_in(context, &attempt, proof).await?),
        (Credential::Upgrade { task, salted_password }, _) => {
            add_verifier(context, task, salted_password).await?;
            return Ok(Verdict::Granted(grant));
        }
        (_, Some(identity)) => {
            if context.store().is_locked(&attempt.account).await? {
                return Ok(Verdict::Denied(SaslCondition::AccountDisabled));
            }
            if !identity::provision(context, identity).await? {
                return Ok(Verdict::Denied(SaslCondition::NotAuthorized));
            }
        }
        // A password that was replaced or locked meanwhile must not get a token (T20).
        (Credential::Question(question), None)
            if engine.logins.moment() != moment && !is_still_valid(engine, context, question).await =>
        {
            return Ok(Verdict::Denied(SaslCondition::NotAuthorized));
        }
        (Credential::Question(Question::Password { account, password }), None)
            if internal::has_partial_verifiers(engine, account) =>
        {
            complete_verifiers(context, password).await?;
        }
        (_, None) => grant.upgrades = missing_verifiers(context, &attempt.upgrades).await?,
    }
    let provider = identity.as_ref().map_or("internal", |identity| identity.provider.as_str());
    if let Some(agent) = attempt.agent.as_ref().filter(|_| provider != "anonymous") {
        grant.token = devices::record(context, agent, provider, attempt.token_request).await?;
    }
    Ok(Verdict::Granted(grant))
}

async fn is_still_valid(engine: &Engine, context: &Context<'_>, question: &Question) -> bool {
    match question {
        Question::Password { account, password } => {
            matches!(internal::check_password(engine, account, password, context.ports).await, Outcome::Accepted(_))
        }
        question => matches!(internal::answer(engine, question.clone(), context.ports).await, Answer::Accepted { .. }),
    }
}

async fn missing_verifiers(context: &Context<'_>, offered: &[Hash]) -> Result<Vec<Upgrade>, AccountError> {
    let mut missing = Vec::new();
    for &hash in offered {
        if context.store().verifier(&context.account.jid, hash).await?.is_none() {
            missing.push(Upgrade {
                hash,
                salt: accounts::salt(context.ports),
                iterations: context.settings.scram_iterations,
            });
        }
    }
    Ok(missing)
}

async fn stored_verifiers(context: &Context<'_>) -> Result<BTreeMap<Hash, Verifier>, AccountError> {
    let mut verifiers = BTreeMap::new();
    for hash in accounts::HASHES {
        verifiers.extend(context.store().verifier(&context.account.jid, hash).await?.map(|verifier| (hash, verifier)));
    }
    Ok(verifiers)
}

/// Never replaces a verifier, so a password that was set meanwhile stays.
async fn add_verifier(context: &mut Context<'_>, task: &Upgrade, salted_password: &Secret) -> Result<(), AccountError> {
    let mut verifiers = stored_verifiers(context).await?;
    if verifiers.is_empty() || verifiers.contains_key(&task.hash) {
        return Ok(());
    }
    let Keys { stored_key, server_key } = Keys::from_salted_password(task.hash, salted_password);
    let (salt, iterations) = (task.salt.clone(), task.iterations);
    verifiers.insert(task.hash, Verifier { salt, iterations, stored_key, server_key, alternatives: Vec::new() });
    save_upgrade(context, Credentials { verifiers }).await
}

/// Derives all verifiers from a password that has just been accepted, if the account lacks any.
async fn complete_verifiers(context: &mut Context<'_>, password: &Secret) -> Result<(), AccountError> {
    let count = stored_verifiers(context).await?.len();
    if count == 0 || count == accounts::HASHES.len() {
        return Ok(());
    }
    let (password, iterations) = (password.clone(), context.settings.scram_iterations);
    let salts = accounts::HASHES.map(|_| accounts::salt(context.ports));
    let derived = accounts::run_blocking(context.ports, move || Credentials::of_accepted(&password, salts, iterations));
    save_upgrade(context, derived.await?).await
}

async fn save_upgrade(context: &Context<'_>, credentials: Credentials) -> Result<(), AccountError> {
    let (ports, account) = (context.ports, &context.account.jid);
    let changed = ports.heed(ports.store().set_credentials(ports.fence(), account, &credentials).await);
    context.logins.forget(account);
    changed?;
    context.count("login", "verifier_upgraded", 1);
    Ok(())
}
