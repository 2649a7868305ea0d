//! Checks a token's header and claims, and maps them to an account. Each refusal names its remedy.

use jsonwebtoken::Algorithm;
use serde_json::Value;
use vesta_engine::Timestamp;
use vesta_engine::login::Identity;

use super::{Config, PROVIDER_NAME};
use crate::token::claims::{RequiredClaims, audience, claim, has_value, profile, user_name};
use crate::token::jwt::{Jwt, LEEWAY_SECONDS};
use crate::token::kind::TokenKind;
use crate::{account_from_username, sanitize_vcard_field};

/// The limit for a time in a claim, in seconds. A larger value is in milliseconds by mistake, and would make a token
/// permanent.
const TIME_MAX: f64 = 1e12;

/// Why a token does not log in.
#[derive(Debug)]
pub(super) enum Refusal {
    /// The token may be another provider's.
    Unrecognized(String),
    /// The app has signed the token, but a claim is wrong.
    Invalid(String),
    Expired {
        seconds_ago: u64,
    },
    /// The keys cannot be loaded.
    Unavailable(String),
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unrecognized(cause) | Self::Invalid(cause) | Self::Unavailable(cause) => formatter.write_str(cause),
            Self::Expired { seconds_ago } => {
                write!(formatter, "the token expired {seconds_ago} seconds ago; get a new one, or check the clocks")
            }
        }
    }
}

fn describe_missing(name: &str) -> String {
    format!("the token lacks the claim {name:?}")
}

/// The algorithm that a token's header names. `none` is refused, because the library does not support it.
pub(super) fn algorithm(header: &Value) -> Result<Algorithm, String> {
    if !header["crit"].is_null() {
        return Err("the token's header has \"crit\"; sign it without extensions".into());
    }
    let name = &header["alg"];
    name.as_str()
        .and_then(|name| name.parse().ok())
        .ok_or_else(|| format!("the token's algorithm {name} is not supported; use HS256, RS256, ES256 or EdDSA"))
}

/// Checks `iss`, if an issuer is configured, and `aud`. Without configured audiences, `aud` must name `host`.
pub(super) fn check_issuer_and_audience(config: &Config, host: &String, claims: &Value) -> Result<(), String> {
    let issuer = &claims["iss"];
    let audience = audience(claims);
    if !config.issuer.is_empty() && *issuer != config.issuer {
        return Err(format!("the token's issuer is {issuer}; set \"iss\" to {:?}", config.issuer));
    }
    let accepted = if config.audiences.is_empty() { std::slice::from_ref(host) } else { &config.audiences };
    let is_omission_allowed = claims["aud"].is_null() && !config.require_audience;
    if is_omission_allowed || accepted.iter().any(|it| has_value(audience, it)) {
        return Ok(());
    }
    Err(format!("the token's audience is {audience}; set \"aud\" to one of {accepted:?}, or change audiences"))
}

/// The time in the claim `name`, in seconds since 1970. `None` if the claim is absent.
fn seconds(claims: &Value, name: &str) -> Result<Option<u64>, Refusal> {
    let Some(value) = claims.get(name) else { return Ok(None) };
    match value.as_f64().filter(|time| (0.0..TIME_MAX).contains(time)) {
        Some(time) => Ok(Some(time as u64)),
        None => {
            Err(Refusal::Invalid(format!("the claim {name:?} is {value}; set it to a number of seconds since 1970")))
        }
    }
}

pub(super) fn issued_at(claims: &Value) -> Option<Timestamp> {
    seconds(claims, "iat").ok()?.map(|time| Timestamp(time * 1000))
}

/// Checks `exp`, `nbf` and `iat`, with some leeway for clock skew. `now` is in seconds since 1970.
pub(super) fn check_lifetime(claims: &Value, now: u64) -> Result<(), Refusal> {
    let expiry =
        seconds(claims, "exp")?.ok_or_else(|| Refusal::Invalid(describe_missing("exp") + "; give it an expiry"))?;
    if expiry + LEEWAY_SECONDS < now {
        return Err(Refusal::Expired { seconds_ago: now - expiry });
    }
    // A token with a future `iat` would survive a revocation.
    for name in ["nbf", "iat"] {
        if seconds(claims, name)?.is_some_and(|start| start > now + LEEWAY_SECONDS) {
            return Err(Refusal::Invalid(format!("the token is not valid yet; check {name:?} and the clocks")));
        }
    }
    Ok(())
}

/// Checks that the token is a bearer access token, and has the required claims.
pub(super) fn check_purpose(config: &Config, jwt: &Jwt<'_>) -> Result<(), String> {
    if matches!(TokenKind::declared_by(jwt), Some(TokenKind::Refresh | TokenKind::Logout)) {
        return Err("the token is a refresh or logout token; send an access token".into());
    }
    if !jwt.claims["cnf"].is_null() {
        return Err("the token is bound to a key, so it is not a bearer token; remove \"cnf\"".into());
    }
    RequiredClaims(&config.required_claims).check(&jwt.claims, describe_missing)
}

/// A string or integer claim as text. A number beyond 64 bits is refused,
/// because rounding would give several users the same one.
fn id_text(claim: &Value) -> Option<String> {
    match claim {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        _ => None,
    }
}

/// The localpart of `name`, if it is a full JID (`local@domain/resource`) at `domain`.
fn localpart_of_full_jid<'a>(name: &'a str, domain: &str) -> Option<&'a str> {
    let (local, rest) = name.split_once('@')?;
    let (name_domain, resource) = rest.split_once('/')?;
    let is_full_jid_at_domain = name_domain.eq_ignore_ascii_case(domain) && !resource.contains('@');
    is_full_jid_at_domain.then_some(local)
}

/// The part of `name`, the value of the claim `key`, that names the account. `None` if `name` is unusable.
fn localpart<'a>(key: &str, name: &'a str, domain: &str) -> Option<&'a str> {
    let local = localpart_of_full_jid(name, domain).or_else(|| user_name(key, name, domain))?;
    // Only an opaque id that is taken as a whole may contain `@`.
    let is_whole_name = local == name;
    if is_whole_name || !local.contains('@') { Some(local) } else { None }
}

/// Maps verified claims to an account on `host`, with its subject and its profile.
pub(super) fn identity(config: &Config, host: &str, claims: &Value) -> Result<Identity, String> {
    let key = &config.username_claim;
    let name = id_text(claim(claims, key)).ok_or_else(|| {
        format!("the token has no text or integer in the claim {key:?}; add it, or check username_claim")
    })?;
    if key == "email" && !has_value(&claims["email_verified"], "true") {
        return Err(
            "the email address is not verified; add \"email_verified\", or choose another username_claim".into()
        );
    }
    let domain = if config.username_domain.is_empty() { host } else { &config.username_domain };
    // An unusable name becomes empty, which the next step refuses.
    let local = localpart(key, &name, domain).unwrap_or_default();
    let account = account_from_username(local, host)
        .ok_or_else(|| format!("{name:?} is not a user name at {domain}; check username_claim and username_domain"))?;
    // The subject keeps its letter case, so ids that differ only in case never share an account.
    let subject = match id_text(&claims["sub"]) {
        Some(sub) if sub == name => sanitize_vcard_field(local),
        Some(sub) => sanitize_vcard_field(&sub),
        None => String::new(),
    };
    Ok(Identity { subject, profile: profile(claims), ..Identity::new(PROVIDER_NAME, account) })
}
