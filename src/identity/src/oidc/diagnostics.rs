//! The steps of `oidc test`.

use vesta_xmpp::Secret;

use super::config::GOOGLE_ISSUER;
use super::{Failure, Oidc, User};
use crate::token::describe_large_token;
use crate::token::keys::KeySet;
use crate::{DiagnosticSteps, describe_profile};

/// Stands in for a token, an authorization code and a PKCE verifier, which needs 43 characters.
const PROBE: &str = "vesta-test-of-the-client-id-and-the-client-secret";

impl Oidc {
    /// Tries discovery, the client's credentials, and optionally an access token. Also returns the user of a valid
    /// token.
    pub async fn run_diagnostics(&self, token: Option<&Secret>, redirect_uri: &str) -> (DiagnosticSteps, Option<User>) {
        let mut steps = DiagnosticSteps::default();
        let discovered = self.discover(None).await.map_err(|failure| failure.to_string());
        let Some(discovered) = steps.record(discovered, |_| format!("read {}", self.config.discovery_url())) else {
            return (steps, None);
        };
        steps.0.push(describe_keys(&discovered.keys));
        steps.0.push(self.test_client(redirect_uri).await.map_err(|failure| failure.to_string()));
        steps.add_info(format!("the console's login needs the redirect URI {redirect_uri} at the provider"));
        self.review_settings(&mut steps);
        let user = match token {
            Some(token) => self.test_token(token, &mut steps).await,
            None => None,
        };
        (steps, user)
    }

    /// Tests Vesta's client id and secret by introspecting a dummy token. Returns the text of the step.
    async fn test_client(&self, redirect_uri: &str) -> Result<String, Failure> {
        let reason = match self.request_introspection(PROBE).await {
            Ok(_) => return Ok("the provider accepts the client id and secret".into()),
            Err(Failure::Refused(reason)) if !self.config.introspect => reason,
            Err(failure) => return Err(failure),
        };
        let has_secret = self.config.client_secret.is_some() || self.config.client_secret_file.is_some();
        // Introspection is not available, so the token endpoint tests the credentials. It is expected to refuse the
        // code.
        let redeemed = self.redeem_code(PROBE, redirect_uri, PROBE).await;
        if has_secret && let Err(failure @ Failure::Unavailable(_)) = redeemed {
            return Err(failure);
        }
        if self.config.issuer == GOOGLE_ISSUER {
            Ok("Google's tokeninfo endpoint will check access tokens".into())
        } else {
            Ok(format!("only JWTs will be accepted: {reason}"))
        }
    }

    /// Reports settings that work, but admit more users than an operator would expect.
    fn review_settings(&self, steps: &mut DiagnosticSteps) {
        let config = &self.config;
        let is_unrestricted = config.required_claims.is_empty() && config.allowed_groups.is_empty();
        if config.username_claim == "email" && is_unrestricted {
            let domain = config.username_domain.as_ref().filter(|it| !it.is_empty()).unwrap_or(&self.host);
            let risk = format!(
                "any account with a verified address at {domain} can log in, even a private one; with Google, add \"hd={domain}\" to required_claims"
            );
            if config.issuer == GOOGLE_ISSUER {
                steps.add_failure(risk);
            } else {
                steps.add_info(risk);
            }
        }
        if config.audiences.iter().any(|audience| audience == "account") {
            steps.add_info("the audience \"account\" admits tokens of all applications in a Keycloak realm; use an Audience mapper instead".into());
        }
    }

    /// Authenticates a token, and reports its user's profile and role.
    async fn test_token(&self, token: &Secret, steps: &mut DiagnosticSteps) -> Option<User> {
        if let Some(advice) = describe_large_token(token.expose().len(), "groups") {
            steps.add_info(advice);
        }
        let needs_role = true;
        let authenticated = self.authenticate_token(token, needs_role).await.map_err(|failure| failure.to_string());
        let user = steps.record(authenticated, describe_user)?;
        steps.add_info(describe_profile(&user.identity.profile));
        self.explain_missing_role(&user, steps);
        Some(user)
    }

    /// Reports why the user has no role, if they have none.
    fn explain_missing_role(&self, user: &User, steps: &mut DiagnosticSteps) {
        let config = &self.config;
        match &user.role {
            Err(cause) if user.has_group_overage => steps.add_failure(cause.clone()),
            // This is no failure, because a browser's login has other tokens, which the UserInfo endpoint may accept.
            Err(cause) => steps.add_info(cause.clone()),
            Ok(None) if config.has_roles() && user.groups.is_empty() => steps.add_info(format!(
                "the claim {:?} names no groups; if the user has some, check groups_claim, or add the claim at the provider (Keycloak: a Group Membership mapper)",
                config.groups_claim
            )),
            Ok(None) if config.has_roles() => steps.add_info(format!("roles lists none of the groups {:?}", user.groups)),
            Ok(_) => {}
        }
    }
}

fn describe_user(user: &User) -> String {
    let role = match user.role {
        Ok(Some(role)) => role,
        Ok(None) => "none",
        Err(_) => "unknown",
    };
    format!("the token is valid for {}, with the role {role}", user.identity.account)
}

fn describe_keys(keys: &KeySet) -> Result<String, String> {
    let skipped = match keys.skipped.as_slice() {
        [] => String::new(),
        ids => format!(" (skipped as malformed or unsupported: {ids:?})"),
    };
    match keys.usable.len() {
        0 => Err(format!("the provider publishes no signing key{skipped}; give it an RSA key of at least 2048 bits")),
        count => Ok(format!("the provider has {count} signing keys{skipped}")),
    }
}
