//! Checks a token's issuer, audience, kind and scope. Each refusal names its remedy.

use serde_json::Value;

use super::claims::shared_id;
use super::config::GOOGLE_ISSUER;
use super::{Config, Failure, refusal_error};
use crate::token::claims::{audience, has_scope, has_value};
use crate::token::kind::TokenKind;

const MICROSOFT_GRAPH_AUDIENCES: [&str; 2] = ["00000003-0000-0000-c000-000000000000", "https://graph.microsoft.com"];

/// Checks that `iss` is the configured issuer. Accepts claims without an issuer, which introspection may omit.
pub(super) fn check_issuer(config: &Config, claims: &Value) -> Result<(), Failure> {
    let issuer = &claims["iss"];
    let expected = config.issuer.as_str();
    let is_google_without_scheme = expected == GOOGLE_ISSUER && issuer == "accounts.google.com";
    if issuer.is_null() || issuer == expected || is_google_without_scheme {
        return Ok(());
    }
    let remedy = if MICROSOFT_GRAPH_AUDIENCES.iter().any(|graph| has_value(&claims["aud"], graph)) {
        "it is for Microsoft Graph, so the client must ask for a scope of Vesta's own API (client_scopes)"
    } else if claims["ver"] == "1.0" || issuer.as_str().is_some_and(|it| it.starts_with("https://sts.windows.net/")) {
        "it is a version 1 token of Entra ID, so set requestedAccessTokenVersion to 2 in the application's manifest"
    } else {
        "the client and Vesta must use the same URL of the provider"
    };
    Err(refusal_error(format!("the token is from another issuer, {issuer} instead of {expected:?}; {remedy}")))
}

pub(super) fn check_audience(audiences: &[String], claims: &Value) -> Result<(), Failure> {
    let audience = audience(claims);
    if audiences.iter().any(|accepted| has_value(audience, accepted)) {
        return Ok(());
    }
    // All applications of a Keycloak realm get tokens for `account`, so accepting that audience is no remedy.
    let remedy = if claims["typ"] == "Bearer" || has_value(audience, "account") {
        "in Keycloak, give the client an Audience mapper for Vesta"
    } else {
        "request a token for Vesta, or add the audience to audiences if it stands for Vesta"
    };
    Err(refusal_error(format!("the token's audience is not one of {audiences:?}, but {audience}; {remedy}")))
}

/// Accepts access tokens, and ID tokens if they are configured.
pub(super) fn check_kind(config: &Config, kind: TokenKind) -> Result<(), Failure> {
    let reason = match kind {
        TokenKind::Access => return Ok(()),
        TokenKind::Id if config.accept_id_tokens => return Ok(()),
        TokenKind::Id => "the token is an ID token; send an access token with a scope, or set accept_id_tokens",
        TokenKind::Refresh => "the token is a refresh token; send the access token",
        TokenKind::Logout => "the token is a logout token; send the access token",
    };
    Err(refusal_error(reason))
}

/// Checks that the verified claims let their bearer log in to Vesta.
pub(super) fn check_bearer(config: &Config, claims: &Value, kind: TokenKind) -> Result<(), Failure> {
    check_audience(config.accepted_audiences(), claims)?;
    if let Some(scope) = &config.required_scope
        && !scope.is_empty()
        && !has_scope(claims, scope)
    {
        return Err(refusal_error(format!("the token lacks the scope {scope:?}; the client must ask for it")));
    }
    // If `subject_claim` is set, an access token's `sub` may be a login name that is later given to another user. So
    // the token must have that claim. An ID token need not, because its `sub` is never reused.
    if let Some(name) = config.subject_claim_name()
        && kind == TokenKind::Access
        && shared_id(config, claims).is_none()
    {
        return Err(refusal_error(format!(
            "the token has no id in the claim {name:?}; check subject_claim, or add the claim at the provider"
        )));
    }
    // A token with a `cnf` claim is valid only with proof of possession of its key (RFC 9449).
    if !claims["cnf"].is_null() {
        return Err(refusal_error(
            "the token is bound to a key, so it is not a bearer token; turn off DPoP and certificate binding for the client",
        ));
    }
    Ok(())
}
