//! Answers SASL requests (RFC 4616, RFC 5802) from the stored verifiers.
//!
//! An account that does not exist gets a decoy: verifiers derived from a deployment secret, which are the same on every
//! attempt and match no password. Real and missing accounts then take the same work and give the same answer (T14).

use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{CredentialAnswer, CredentialQuery, Hash, SaslCondition};
use vesta_xmpp::{BareJid, Secret};

use super::lifecycle::SALT_BYTES;
use crate::api::deployment::Deployment;
use crate::data::access::CredentialGeneration;
use crate::data::login_cache::LoginVerifier;
use crate::data::passwords;
use crate::data::ports::Ports;
use crate::data::provider::Outcome;
use crate::data::secrets::{deployment_secret, hmac, run_blocking};
use crate::data::store::{StoreError, Verifier};

/// The preferred verifier for a PLAIN password.
const SASL_PLAIN_HASH: Hash = Hash::Sha256;

/// Answers one SASL step. On success, also returns the account's credential generation.
pub(crate) async fn answer_sasl_question(
    deployment: &Deployment,
    question: CredentialQuery,
    ports: &dyn Ports,
) -> (CredentialAnswer, Option<CredentialGeneration>) {
    if deployment.suspended_hosts.contains(question.account().domain()) {
        return (CredentialAnswer::Denied(SaslCondition::AccountDisabled), None);
    }
    // The stored verifiers alone cannot decide if the host stores no passwords, or has an external provider check them.
    if deployment.login_policy(question.account().domain()).is_some_and(|policy| !policy.allows_scram()) {
        return (CredentialAnswer::Denied(SaslCondition::NotAuthorized), None);
    }
    let account = question.account().clone();
    let cache_change_count = deployment.login_cache.change_count();
    let (answer, generation) = try_answer_sasl_question(deployment, question, ports).await.unwrap_or_else(|error| {
        log_lookup_failure(&error);
        (CredentialAnswer::Denied(SaslCondition::TemporaryAuthFailure), None)
    });
    if let Some(generation) = generation {
        deployment.login_cache.record_accepted_login(cache_change_count, ports.fence(), &account, generation);
    }
    (answer, generation)
}

pub(super) fn log_lookup_failure(error: &StoreError) {
    tracing::warn!(%error, "credential lookup failed, so the login fails temporarily; check the database");
}

/// Checks a password against the stored verifiers. On success, also returns the account's credential generation.
pub(super) async fn check_password(
    deployment: &Deployment,
    account: &BareJid,
    password: &Secret,
    ports: &dyn Ports,
) -> (Outcome, Option<CredentialGeneration>) {
    let Ok((hash, LoginVerifier { verifier, generation })) =
        find_plain_verifier(deployment, account, ports).await.inspect_err(log_lookup_failure)
    else {
        return (Outcome::Unavailable, None);
    };
    let password = password.clone();
    match run_blocking(ports, move || verify_password(hash, verifier, password)).await {
        // The verifier was a decoy.
        Ok(_) if generation.is_none() => (Outcome::Unknown, None),
        Ok(true) => (Outcome::Accepted(None), generation),
        Ok(false) => (Outcome::Rejected, None),
        Err(_) => (Outcome::Unavailable, None),
    }
}

async fn try_answer_sasl_question(
    deployment: &Deployment,
    question: CredentialQuery,
    ports: &dyn Ports,
) -> Result<(CredentialAnswer, Option<CredentialGeneration>), StoreError> {
    Ok(match question {
        CredentialQuery::Salt { account, hash } => {
            let cache_change_count = deployment.login_cache.change_count();
            let found = find_verifier(deployment, &account, hash, ports).await?;
            // If the account has verifiers only for other hashes, answer `invalid-mechanism`, so that the client tries
            // its next mechanism.
            if has_partial_verifiers(deployment, &account) {
                let (_, any_verifier) = find_plain_verifier(deployment, &account, ports).await?;
                if any_verifier.is_real_account() && !found.is_real_account() {
                    return Ok((CredentialAnswer::Denied(SaslCondition::InvalidMechanism), None));
                }
            }
            let Verifier { salt, iterations, .. } = found.verifier.clone();
            // The proof that follows is checked against this verifier, without another query.
            deployment.login_cache.insert(cache_change_count, ports.fence(), &account, hash, found);
            (CredentialAnswer::Salt { salt, iterations }, None)
        }
        CredentialQuery::Proof { account, hash, auth_message, proof } => {
            let LoginVerifier { verifier, generation } =
                match deployment.login_cache.take(ports.fence(), &account, hash) {
                    Some(found) => found,
                    None => find_verifier(deployment, &account, hash, ports).await?,
                };
            let signature = verifier.into_keys().iter().find_map(|keys| keys.verify_proof(hash, &auth_message, &proof));
            // A decoy has no generation, so it is refused whatever the proof is.
            to_sasl_answer(signature.zip(generation))
        }
        CredentialQuery::Password { account, password } => {
            match check_password(deployment, &account, &password, ports).await {
                (Outcome::Unavailable, _) => (CredentialAnswer::Denied(SaslCondition::TemporaryAuthFailure), None),
                // Only an accepted password comes with a generation. PLAIN has no server signature.
                (_, generation) => {
                    let server_signature = Vec::new();
                    to_sasl_answer(generation.map(|generation| (server_signature, generation)))
                }
            }
        }
    })
}

/// Checks a PLAIN password, and its SASLprep form where that differs (RFC 4616 §2). The work depends on the password
/// alone.
pub fn verify_password(hash: Hash, verifier: Verifier, password: Secret) -> bool {
    let prepared = passwords::saslprep(&password).filter(|prepared| !prepared.matches(password.expose()));
    let derive = |form: Secret| Keys::derive(hash, &form, &verifier.salt, verifier.iterations);
    let derived: Vec<Keys> = std::iter::once(password).chain(prepared).map(derive).collect();
    verifier.into_keys().iter().any(|keys| derived.iter().any(|it| keys.stored_key.matches(it.stored_key.expose())))
}

/// `accepted` has the server's signature and the account's generation, or is `None` if the login is refused.
fn to_sasl_answer(
    accepted: Option<(Vec<u8>, CredentialGeneration)>,
) -> (CredentialAnswer, Option<CredentialGeneration>) {
    match accepted {
        Some((server_signature, generation)) => (CredentialAnswer::Accepted { server_signature }, Some(generation)),
        None => (CredentialAnswer::Denied(SaslCondition::NotAuthorized), None),
    }
}

/// Whether accounts of this account's host may have verifiers for only some of the hashes.
pub(super) fn has_partial_verifiers(deployment: &Deployment, account: &BareJid) -> bool {
    deployment.login_policy(account.domain()).is_some_and(|policy| policy.partial_verifiers)
}

/// The verifier that a PLAIN password is compared with. The lookup takes the same number of reads for every account of
/// a host, so timing reveals nothing.
async fn find_plain_verifier(
    deployment: &Deployment,
    account: &BareJid,
    ports: &dyn Ports,
) -> Result<(Hash, LoginVerifier), StoreError> {
    let mut best_hash = SASL_PLAIN_HASH;
    let mut best = find_verifier(deployment, account, best_hash, ports).await?;
    if has_partial_verifiers(deployment, account) {
        for hash in [Hash::Sha512, Hash::Sha1] {
            let found = find_verifier(deployment, account, hash, ports).await?;
            if found.is_real_account() && !best.is_real_account() {
                best_hash = hash;
                best = found;
            }
        }
    }
    Ok((best_hash, best))
}

/// The account's verifier for `hash`, or a decoy without a generation if it has none.
async fn find_verifier(
    deployment: &Deployment,
    account: &BareJid,
    hash: Hash,
    ports: &dyn Ports,
) -> Result<LoginVerifier, StoreError> {
    // Compute the decoy for existing accounts too, so that timing does not reveal which accounts exist.
    let decoy =
        decoy_verifier(&decoy_secret(deployment, ports).await?, account, hash, deployment.settings.scram_iterations);
    let verifier = ports.store().login_verifier(account, hash).await?;
    let is_hosted = deployment.hooks_by_host.contains_key(account.domain());
    Ok(match verifier {
        Some((verifier, generation)) if is_hosted => LoginVerifier { verifier, generation: Some(generation) },
        _ => LoginVerifier { verifier: decoy, generation: None },
    })
}

fn decoy_verifier(secret: &Secret, account: &BareJid, hash: Hash, iterations: u32) -> Verifier {
    let part = |name: &str| hmac(secret, format!("{name} {hash:?} {account}").as_bytes());
    let mut salt = part("salt");
    salt.truncate(SALT_BYTES);
    let key = Secret::new(part("key").into_iter().cycle().take(hash.output_len()).collect::<Vec<_>>());
    Verifier { salt, iterations, stored_key: key.clone(), server_key: key, alternatives: Vec::new() }
}

async fn decoy_secret(deployment: &Deployment, ports: &dyn Ports) -> Result<Secret, StoreError> {
    if let Some(secret) = deployment.decoy_secret.get() {
        return Ok(secret.clone());
    }
    let secret = deployment_secret(ports, "scram-decoy").await?;
    Ok(deployment.decoy_secret.get_or_init(|| secret).clone())
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::sasl::scram;

    use super::*;
    use crate::engine::AdminCommand;
    use crate::testing::World;

    const HASHES: [Hash; 3] = [Hash::Sha1, Hash::Sha256, Hash::Sha512];

    fn world() -> World {
        let world = World::new(Vec::new());
        let create = AdminCommand::Create { password: Secret::from("pencil") };
        world.administer("juliet@example.com", create).expect("the account is created");
        world
    }

    fn jid(text: &str) -> BareJid {
        BareJid::parse(text).expect("a JID")
    }

    fn salt_and_iterations(world: &World, account: &str, hash: Hash) -> (Vec<u8>, u32) {
        match world.authenticate(CredentialQuery::Salt { account: jid(account), hash }) {
            CredentialAnswer::Salt { salt, iterations } => (salt, iterations),
            other => panic!("no salt: {other:?}"),
        }
    }

    fn log_in_by_scram(world: &World, account: &str, password: &str, hash: Hash) -> CredentialAnswer {
        let (salt, iterations) = salt_and_iterations(world, account, hash);
        let salted = scram::salted_password(hash, &Secret::from(password), &salt, iterations);
        let auth_message = b"n=,r=a,r=ab,s=c,i=1,c=biws,r=ab".to_vec();
        let proof = Secret::new(scram::client_proof(hash, &salted, &auth_message));
        world.authenticate(CredentialQuery::Proof { account: jid(account), hash, auth_message, proof })
    }

    fn log_in_by_plain(world: &World, account: &str, password: &str) -> CredentialAnswer {
        world.authenticate(CredentialQuery::Password { account: jid(account), password: Secret::from(password) })
    }

    fn is_denied(answer: &CredentialAnswer) -> bool {
        matches!(answer, CredentialAnswer::Denied(SaslCondition::NotAuthorized))
    }

    #[test]
    fn the_right_password_is_accepted_by_every_mechanism_and_another_is_not() {
        let world = world();
        let account = "juliet@example.com";
        for hash in HASHES {
            let right = log_in_by_scram(&world, account, "pencil", hash);
            assert!(
                matches!(right, CredentialAnswer::Accepted { server_signature } if server_signature.len() == hash.output_len())
            );
            assert!(is_denied(&log_in_by_scram(&world, account, "pencils", hash)), "{hash:?}");
        }
        assert!(matches!(log_in_by_plain(&world, account, "pencil"), CredentialAnswer::Accepted { .. }));
        assert!(is_denied(&log_in_by_plain(&world, account, "pencils")));
    }

    #[test]
    fn a_password_works_however_the_client_prepares_it() {
        let world = world();
        let account = "juliet@example.com";
        let typed = "5\u{b5}m-cafe\u{301}";
        world
            .administer(account, AdminCommand::SetPassword { password: Secret::from(typed) })
            .expect("the password is changed");
        let opaque_string = "5\u{b5}m-caf\u{e9}";
        let saslprep = "5\u{3bc}m-caf\u{e9}";
        for form in [typed, opaque_string, saslprep] {
            for hash in HASHES {
                assert!(
                    matches!(log_in_by_scram(&world, account, form, hash), CredentialAnswer::Accepted { .. }),
                    "{form}"
                );
            }
            assert!(matches!(log_in_by_plain(&world, account, form), CredentialAnswer::Accepted { .. }), "{form}");
        }
        assert!(is_denied(&log_in_by_scram(&world, account, "5um-caf\u{e9}", Hash::Sha1)));
        assert!(is_denied(&log_in_by_plain(&world, account, "5um-caf\u{e9}")));
    }

    /// Answers have the same format and error conditions, are stable across attempts, and take the same work (threat
    /// T14).
    #[test]
    fn an_unknown_account_is_answered_like_a_known_one() {
        let world = world();
        let known = "juliet@example.com";
        world.authenticate(CredentialQuery::Salt { account: jid(known), hash: Hash::Sha1 });
        let mut salts = Vec::new();
        for unknown in ["nobody@example.com", "nobody@example.net", "juliet@nowhere.example"] {
            for hash in HASHES {
                let (decoy, iterations) = salt_and_iterations(&world, unknown, hash);
                assert_eq!(
                    (decoy.clone(), iterations),
                    salt_and_iterations(&world, unknown, hash),
                    "the decoy salt is the same on every attempt"
                );
                let (genuine, genuine_iterations) = salt_and_iterations(&world, known, hash);
                assert_eq!((decoy.len(), iterations), (genuine.len(), genuine_iterations));
                salts.push(decoy);
                assert!(is_denied(&log_in_by_scram(&world, unknown, "pencil", hash)));
            }
            assert_eq!(failed_login_cost(&world, known), failed_login_cost(&world, unknown));
        }
        salts.sort();
        salts.dedup();
        assert_eq!(salts.len(), 9, "each account and hash function has a salt of its own");
    }

    /// The cost of a failed PLAIN login: key derivations and store queries.
    fn failed_login_cost(world: &World, account: &str) -> (u64, Vec<&'static str>) {
        let before = world.key_derivation_count();
        world.store().take_calls();
        assert!(is_denied(&log_in_by_plain(world, account, "wrong")));
        (world.key_derivation_count() - before, world.store().take_calls())
    }

    #[test]
    fn scram_login_reads_the_store_once_and_a_new_password_applies_immediately() {
        let world = world();
        let juliet = "juliet@example.com";
        log_in_by_scram(&world, juliet, "pencil", Hash::Sha1);
        world.store().take_calls();
        assert!(!is_denied(&log_in_by_scram(&world, juliet, "pencil", Hash::Sha1)));
        assert_eq!(world.store().take_calls(), ["verifier"]);

        let (salt, iterations) = salt_and_iterations(&world, juliet, Hash::Sha1);
        let password = AdminCommand::SetPassword { password: Secret::from("crayon") };
        world.administer(juliet, password).expect("the password is changed");
        let salted = scram::salted_password(Hash::Sha1, &Secret::from("pencil"), &salt, iterations);
        let auth_message = b"n=,r=a,r=ab,s=c,i=1,c=biws,r=ab".to_vec();
        let proof = Secret::new(scram::client_proof(Hash::Sha1, &salted, &auth_message));
        let old = CredentialQuery::Proof { account: jid(juliet), hash: Hash::Sha1, auth_message, proof };
        assert!(is_denied(&world.authenticate(old)));
    }

    #[test]
    fn unavailable_store_gives_temporary_auth_failure() {
        let world = world();
        world.store().set_unavailable(true);
        let answer = log_in_by_plain(&world, "juliet@example.com", "pencil");
        assert!(matches!(answer, CredentialAnswer::Denied(SaslCondition::TemporaryAuthFailure)));
    }
}
