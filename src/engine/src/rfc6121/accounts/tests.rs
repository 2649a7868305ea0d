//! Tests the order of identity providers and the rules of account ownership.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::{BareJid, Secret};

use super::ownership::{OwnershipContext, decide_claim};
use crate::data::access::AccountAccess;
use crate::data::identity::identity_key;
use crate::data::provider::{Authenticator, Outcome, Policy, Provider};

#[derive(Debug)]
struct FixedAuthenticator(Outcome);

#[async_trait]
impl Authenticator for FixedAuthenticator {
    fn name(&self) -> &'static str {
        "fixed"
    }

    async fn check_password(&self, _: &BareJid, _: &Secret) -> Outcome {
        self.0.clone()
    }
}

fn password_outcome(external: Outcome, internal: Outcome, password: &str) -> String {
    password_outcome_for_owner(None, external, internal, password)
}

fn password_outcome_for_owner(owner: Option<&str>, external: Outcome, internal: Outcome, password: &str) -> String {
    let policy = Policy {
        providers: vec![Provider::External(Arc::new(FixedAuthenticator(external))), Provider::Internal],
        ..Policy::default()
    };
    let account = BareJid::parse("ann@example.com").expect("a JID");
    let password = Secret::from(password);
    let decision =
        std::pin::pin!(async { policy.check_password_with_providers(owner, &account, &password, internal).await.0 });
    format!("{:?}", decision.poll(&mut std::task::Context::from_waker(std::task::Waker::noop())))
}

#[test]
fn the_first_provider_that_knows_the_user_decides() {
    use Outcome::{Accepted, Rejected, Unavailable, Unknown};
    for (external, internal, expected) in [
        (Rejected, Accepted(None), "Rejected"),
        (Unknown, Accepted(None), "Accepted(None)"),
        (Unknown, Unknown, "Rejected"),
        (Unavailable, Accepted(None), "Accepted(None)"),
        (Unavailable, Rejected, "Unavailable"),
        (Unavailable, Unknown, "Unavailable"),
    ] {
        assert_eq!(password_outcome(external, internal, "secret"), format!("Ready({expected})"));
    }
    assert_eq!(password_outcome(Accepted(None), Unknown, ""), "Ready(Rejected)");
}

#[test]
fn only_the_owning_providers_password_is_accepted() {
    use Outcome::{Accepted, Rejected, Unavailable, Unknown};
    for (owner, external, internal, expected) in [
        ("fixed", Unknown, Accepted(None), "Rejected"),
        ("fixed", Unavailable, Accepted(None), "Unavailable"),
        ("internal", Accepted(None), Rejected, "Rejected"),
        ("internal", Rejected, Accepted(None), "Accepted(None)"),
        ("internal", Unavailable, Accepted(None), "Accepted(None)"),
    ] {
        assert_eq!(password_outcome_for_owner(Some(owner), external, internal, "secret"), format!("Ready({expected})"));
    }
}

#[derive(Debug)]
struct NamedAuthenticator(&'static str);

#[async_trait]
impl Authenticator for NamedAuthenticator {
    fn name(&self) -> &'static str {
        self.0
    }

    fn checks_passwords(&self) -> bool {
        !["jwt", "oidc"].contains(&self.0)
    }
}

#[test]
#[rustfmt::skip]
fn provider_login_claims_only_the_users_own_account() {
    // `facts` lists the account's provider links, and the flags `password`, `role` and `registration`.
    for (providers, facts, provider, expected) in [
        ("ldap internal", "password",                 "ldap",        "TakeOver"),
        ("ldap internal", "password ldap",            "ldap",        "TakeOver"),
        ("ldap internal", "",                         "ldap",        "Allow"),
        ("ldap internal", "ldap role",                "ldap",        "Allow"),
        ("ldap internal", "password role",            "ldap",        "Refuse"),
        ("ldap internal", "role",                     "ldap",        "Refuse"),
        ("ldap internal", "password internal",        "ldap",        "Refuse"),
        ("internal ldap", "password",                 "ldap",        "Refuse"),
        ("ldap plugin",   "plugin",                   "ldap",        "Refuse"),
        ("ldap",          "plugin",                   "ldap",        "Refuse"),
        ("ldap",          "password internal",        "ldap",        "Refuse"),
        ("ldap",          "password",                 "ldap",        "TakeOver"),
        ("ldap oidc",     "oidc",                     "ldap",        "Refuse"),
        ("ldap oidc",     "ldap role",                "oidc",        "Allow"),
        ("oidc internal", "password",                 "oidc",        "TakeOver"),
        ("oidc internal", "password self-registered", "oidc",        "Refuse"),
        ("oidc internal", "password internal",        "oidc",        "Refuse"),
        ("internal oidc", "password",                 "oidc",        "AllowKeepingPassword"),
        ("internal oidc", "password registration",    "oidc",        "Refuse"),
        ("internal oidc", "password role",            "oidc",        "Refuse"),
        ("internal oidc", "internal oidc role",       "oidc",        "Allow"),
        ("jwt oidc",      "oidc",                     "jwt",         "Refuse"),
        ("jwt oidc",      "jwt",                      "oidc",        "Refuse"),
        ("jwt ldap",      "ldap",                     "jwt",         "Allow"),
        ("jwt ldap",      "jwt ldap",                 "ldap",        "Allow"),
        ("jwt ldap",      "ldap role",                "jwt",         "Refuse"),
        ("jwt ldap",      "jwt ldap role",            "jwt",         "Refuse"),
        ("internal jwt",  "internal jwt role",        "jwt",         "Refuse"),
        ("jwt internal",  "jwt role",                 "jwt",         "Allow"),
        ("jwt internal",  "password role",            "jwt",         "Refuse"),
        ("internal",      "password role",            "certificate", "Allow"),
    ] {
        let entry = |name| if name == "internal" { Provider::Internal } else { Provider::External(Arc::new(NamedAuthenticator(name))) };
        let policy = Policy { providers: providers.split(' ').map(entry).collect(), ..Policy::default() };
        let facts = Vec::from_iter(facts.split_whitespace());
        let provider_links = facts.iter().filter(|fact| !["password", "role", "registration"].contains(fact));
        let provider_links = provider_links.map(|name| (identity_key(name), Default::default())).collect();
        let access = AccountAccess { has_password: facts.contains(&"password"), has_role: facts.contains(&"role"), provider_links, ..AccountAccess::default() };
        let claim_context = OwnershipContext { policy: &policy, is_privileged: false, offers_registration: facts.contains(&"registration") };
        let decided = format!("{:?}", decide_claim(provider, &access, claim_context));
        assert_eq!(decided.split(['(', ' ']).next(), Some(expected), "{providers}, {facts:?}, {provider}: {decided}");
    }
}
