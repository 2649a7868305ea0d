//! Conversions for `login.proto`: login attempts and their verdicts.

use bytes::Bytes;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::sasl::fast::{HashedToken, Token};
use vesta_xmpp::sasl::login::{Attempt, Credential, Grant, TokenProof, Upgrade, UserAgent, Verdict};
use vesta_xmpp::sasl::{CredentialQuery, Hash, Mechanism, SaslCondition};
use vesta_xmpp::{BareJid, Secret};

use super::{MalformedMessage, parse_bare_jid};
use crate::attach::{RequestId, ToManager};
use crate::proto::{self, login_attempt, login_verdict};

fn secret_bytes(secret: &Secret) -> Bytes {
    Bytes::copy_from_slice(secret.expose())
}

/// The wire name of a hash, which is the name of its SCRAM mechanism without channel binding.
fn hash_name(hash: Hash) -> String {
    Mechanism::Scram { hash, plus: false }.name().into()
}

fn hash_from_name(name: &str) -> Result<Hash, MalformedMessage> {
    match Mechanism::from_name(name) {
        Some(Mechanism::Scram { hash, .. }) => Ok(hash),
        _ => Err(MalformedMessage("login.hash")),
    }
}

fn task_to_proto(task: Upgrade) -> proto::UpgradeTask {
    proto::UpgradeTask { hash: hash_name(task.hash), salt: task.salt.into(), iterations: task.iterations }
}

fn task_from_proto(task: proto::UpgradeTask) -> Result<Upgrade, MalformedMessage> {
    Ok(Upgrade { hash: hash_from_name(&task.hash)?, salt: task.salt.into(), iterations: task.iterations })
}

fn credential_to_proto(credential: Credential) -> login_attempt::Credential {
    use login_attempt::Credential as Proto;
    match credential {
        Credential::Question(CredentialQuery::Salt { hash, .. }) => Proto::Salt(hash_name(hash)),
        Credential::Question(CredentialQuery::Proof { hash, auth_message, proof, .. }) => {
            Proto::Proof(login_attempt::Proof {
                hash: hash_name(hash),
                auth_message: auth_message.into(),
                proof: secret_bytes(&proof),
            })
        }
        Credential::Question(CredentialQuery::Password { password, .. }) => Proto::Password(secret_bytes(&password)),
        Credential::Bearer(token) => Proto::Bearer(secret_bytes(&token)),
        Credential::Certificate => Proto::Certificate(true),
        Credential::Anonymous => Proto::Anonymous(true),
        Credential::Token(TokenProof { mechanism, binding, proof, count, invalidate }) => {
            Proto::Token(login_attempt::Token {
                mechanism: mechanism.name().into(),
                binding: binding.into(),
                proof: secret_bytes(&proof),
                count,
                invalidate,
            })
        }
        Credential::Upgrade { task, salted_password } => Proto::Upgrade(login_attempt::Upgrade {
            task: Some(task_to_proto(task)),
            salted_password: secret_bytes(&salted_password),
        }),
    }
}

/// Decodes the credential of a login to `account`, which the wire format stores beside the credential.
fn credential_from_proto(
    credential: login_attempt::Credential,
    account: &BareJid,
) -> Result<Credential, MalformedMessage> {
    use login_attempt::Credential as Proto;
    Ok(match credential {
        Proto::Salt(name) => {
            Credential::Question(CredentialQuery::Salt { account: account.clone(), hash: hash_from_name(&name)? })
        }
        Proto::Proof(proof) => Credential::Question(CredentialQuery::Proof {
            account: account.clone(),
            hash: hash_from_name(&proof.hash)?,
            auth_message: proof.auth_message.into(),
            proof: Secret::new(proof.proof),
        }),
        Proto::Password(password) => Credential::Question(CredentialQuery::Password {
            account: account.clone(),
            password: Secret::new(password),
        }),
        Proto::Bearer(token) => Credential::Bearer(Secret::new(token)),
        Proto::Certificate(_) => Credential::Certificate,
        Proto::Anonymous(_) => Credential::Anonymous,
        Proto::Token(login_attempt::Token { mechanism, binding, proof, count, invalidate }) => {
            let mechanism = HashedToken::from_name(&mechanism).ok_or(MalformedMessage("login.token"))?;
            Credential::Token(TokenProof {
                mechanism,
                binding: binding.into(),
                proof: Secret::new(proof),
                count,
                invalidate,
            })
        }
        Proto::Upgrade(upgrade) => Credential::Upgrade {
            task: task_from_proto(upgrade.task.ok_or(MalformedMessage("login.upgrade"))?)?,
            salted_password: Secret::new(upgrade.salted_password),
        },
    })
}

pub(super) fn attempt_to_proto(request: RequestId, attempt: Attempt, is_kerberos: bool) -> proto::LoginAttempt {
    proto::LoginAttempt {
        request: request.0,
        account: attempt.account.to_string(),
        credential: Some(credential_to_proto(attempt.credential)),
        agent: attempt.agent.map(|UserAgent { id, software, device }| login_attempt::Agent { id, software, device }),
        token_request: attempt.token_request.map_or("", HashedToken::name).into(),
        upgrades: attempt.upgrades.into_iter().map(hash_name).collect(),
        kerberos: is_kerberos,
    }
}

pub(super) fn attempt_from_proto(
    attempt: Option<proto::LoginAttempt>,
) -> Result<(RequestId, Box<Attempt>), MalformedMessage> {
    let attempt = attempt.ok_or(MalformedMessage("login.attempt"))?;
    let account = parse_bare_jid(&attempt.account, "login.account")?;
    let credential = attempt.credential.ok_or(MalformedMessage("login.credential"))?;
    let credential = credential_from_proto(credential, &account)?;
    let agent = attempt.agent.map(|login_attempt::Agent { id, software, device }| UserAgent { id, software, device });
    // Unknown hashes and token mechanisms are ignored, because the login can succeed without them.
    let upgrades = attempt.upgrades.iter().filter_map(|name| hash_from_name(name).ok()).collect();
    let token_request = HashedToken::from_name(&attempt.token_request);
    Ok((RequestId(attempt.request), Box::new(Attempt { account, credential, agent, token_request, upgrades })))
}

pub(super) fn verdict_to_proto(request: RequestId, verdict: Verdict, generation: Option<u64>) -> proto::LoginVerdict {
    use login_verdict::Verdict as Proto;
    let verdict = match verdict {
        Verdict::Salt { salt, iterations } => Proto::Salt(login_verdict::Salt { salt: salt.into(), iterations }),
        Verdict::Granted(grant) => Proto::Granted(grant_to_proto(grant)),
        Verdict::Denied(condition) => Proto::Denied(condition.name().into()),
        Verdict::Redirect(account) => Proto::Redirect(account.to_string()),
    };
    proto::LoginVerdict { request: request.0, verdict: Some(verdict), generation }
}

pub(super) fn verdict_from_proto(message: proto::LoginVerdict) -> Result<ToManager, MalformedMessage> {
    use login_verdict::Verdict as Proto;
    let verdict = match message.verdict.ok_or(MalformedMessage("verdict"))? {
        Proto::Salt(login_verdict::Salt { salt, iterations }) => Verdict::Salt { salt: salt.into(), iterations },
        Proto::Granted(grant) => Verdict::Granted(grant_from_proto(grant)?),
        // A condition that this version does not know counts as temporary.
        Proto::Denied(name) => {
            Verdict::Denied(SaslCondition::from_name(&name).unwrap_or(SaslCondition::TemporaryAuthFailure))
        }
        Proto::Redirect(account) => Verdict::Redirect(parse_bare_jid(&account, "verdict.redirect")?),
    };
    Ok(ToManager::Verdict {
        request: RequestId(message.request),
        verdict: Box::new(verdict),
        credential_generation: message.generation,
    })
}

/// Encodes a successful login. If the login has issued no token, the token's fields stay empty.
fn grant_to_proto(grant: Grant) -> login_verdict::Grant {
    let mut encoded = login_verdict::Grant {
        account: grant.account.to_string(),
        signature: grant.signature.into(),
        token: Bytes::new(),
        token_expiry: 0,
        upgrades: grant.upgrades.into_iter().map(task_to_proto).collect(),
    };
    if let Some(token) = grant.token {
        encoded.token = secret_bytes(&token.secret);
        encoded.token_expiry = token.expiry.0;
    }
    encoded
}

fn grant_from_proto(grant: login_verdict::Grant) -> Result<Grant, MalformedMessage> {
    let account = parse_bare_jid(&grant.account, "verdict.account")?;
    let token = if grant.token.is_empty() {
        None
    } else {
        Some(Token { secret: Secret::new(grant.token), expiry: DateTime(grant.token_expiry) })
    };
    let upgrades = grant.upgrades.into_iter().map(task_from_proto).collect::<Result<_, _>>()?;
    Ok(Grant { account, signature: grant.signature.into(), token, upgrades })
}
