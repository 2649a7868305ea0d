//! The first step of a login: finds out who the client is, and changes nothing.

use vesta_xmpp::sasl::login::{Attempt, Credential, Grant, Verdict};
use vesta_xmpp::sasl::{Answer, Question, SaslCondition};
use vesta_xmpp::{BareJid, Secret};

use super::{Identity, Outcome, Policy, internal};
use crate::logins::Moment;
use crate::{Engine, Ports};

/// The result of the first step.
#[derive(Debug)]
pub enum Verification {
    /// The attempt needs no second step.
    Decided(Verdict),
    /// It goes on with [`Engine::admit`], in the account's event.
    Pending(Box<Verified>),
}

/// An attempt between its two steps.
#[derive(Debug)]
pub struct Verified {
    pub(super) attempt: Attempt,
    pub(super) identity: Option<Identity>,
    pub(super) signature: Vec<u8>,
    /// When the verification began.
    pub(super) moment: Moment,
}

impl Verified {
    /// The account whose event does the second step.
    pub fn account(&self) -> &BareJid {
        &self.attempt.account
    }
}

pub(crate) async fn verify(engine: &Engine, attempt: Attempt, ports: &dyn Ports) -> Verification {
    let denied = |condition| Verification::Decided(Verdict::Denied(condition));
    let (account, moment, mut signature) = (&attempt.account, engine.logins.moment(), Vec::new());
    let Some(policy) = engine.login_policy(account.domain()) else { return denied(SaslCondition::NotAuthorized) };
    let vouched = |provider| match policy.has(provider) {
        true => Outcome::Accepted(Some(Identity::new(provider, account.clone()))),
        false => Outcome::Rejected,
    };
    let outcome = match &attempt.credential {
        Credential::Question(Question::Password { password, .. }) => {
            check_password(engine, policy, account, password, ports).await
        }
        Credential::Question(question) => match internal::answer(engine, question.clone(), ports).await {
            Answer::Accepted { server_signature } => {
                signature = server_signature;
                Outcome::Accepted(None)
            }
            answer => return Verification::Decided(Verdict::from_answer(account, answer)),
        },
        Credential::Bearer(token) => policy.check_token(token).await,
        Credential::Certificate => vouched("certificate"),
        Credential::Anonymous => vouched("anonymous"),
        // The account's event checks these.
        Credential::Token(_) | Credential::Upgrade { .. } => {
            return Verification::Pending(Box::new(Verified { attempt, identity: None, signature, moment }));
        }
    };
    let may_add_verifiers =
        policy.partial_verifiers && matches!(attempt.credential, Credential::Question(Question::Password { .. }));
    match outcome {
        Outcome::Accepted(Some(identity)) if identity.account != *account => match account.local() {
            None => Verification::Decided(Verdict::Redirect(identity.account)),
            Some(_) => denied(SaslCondition::InvalidAuthzid),
        },
        Outcome::Accepted(None) if attempt.agent.is_none() && attempt.upgrades.is_empty() && !may_add_verifiers => {
            Verification::Decided(Verdict::Granted(Grant::new(attempt.account, signature)))
        }
        Outcome::Accepted(identity) => {
            Verification::Pending(Box::new(Verified { attempt, identity, signature, moment }))
        }
        Outcome::Rejected | Outcome::Unknown => denied(SaslCondition::NotAuthorized),
        Outcome::Unavailable => denied(SaslCondition::TemporaryAuthFailure),
    }
}

async fn check_password(
    engine: &Engine,
    policy: &Policy,
    account: &BareJid,
    password: &Secret,
    ports: &dyn Ports,
) -> Outcome {
    let internal = match policy.has("internal") {
        true => internal::check_password(engine, account, password, ports).await,
        false => Outcome::Unknown,
    };
    policy.check_password(account, password, internal).await
}
