//! Reads and combines the claims of tokens and UserInfo responses.

use serde_json::Value;

use super::Config;
use crate::token::claims::claim;

/// Recognizes an access token of Okta by the claims and id prefixes that are peculiar to it.
pub(super) fn is_okta_access_token(claims: &Value) -> bool {
    let starts_with = |name: &str, prefix| claims[name].as_str().is_some_and(|id| id.starts_with(prefix));
    starts_with("jti", "AT.") || (claims["cid"].is_string() && (claims["scp"].is_array() || starts_with("uid", "00u")))
}

/// Recognizes a token of Entra ID. The claims `tid` and `oid` are not enough,
/// because another provider's `oid` may name an organization.
fn is_entra_token(claims: &Value) -> bool {
    claims["tid"].is_string() && matches!(claims["ver"].as_str(), Some("1.0" | "2.0"))
}

/// The user's permanent id, for a provider whose `sub` differs between one user's tokens. `None` for other providers.
///
/// In Okta's access tokens, `sub` is the login name.
/// Entra ID has a different `sub` for each application.
pub(super) fn shared_id(config: &Config, claims: &Value) -> Option<String> {
    let name = match config.subject_claim_name() {
        Some(name) => name,
        None if is_entra_token(claims) => "oid",
        None if is_okta_access_token(claims) => "uid",
        None => return None,
    };
    match claim(claims, name) {
        Value::String(id) if !id.trim().is_empty() => Some(id.clone()),
        Value::Number(id) => Some(id.to_string()),
        _ => None,
    }
}

/// Whether two sets of claims describe one user: either id of the first equals either id of the second.
pub(super) fn is_same_user(config: &Config, first: &Value, second: &Value) -> bool {
    let second_ids = user_ids(config, second);
    user_ids(config, first).iter().any(|id| second_ids.contains(id))
}

/// The ids by which the claims name their user: `sub` and the shared id, as far as they are present.
fn user_ids(config: &Config, claims: &Value) -> Vec<String> {
    let subject = claims["sub"].as_str().map(str::to_owned);
    [subject, shared_id(config, claims)].into_iter().flatten().collect()
}

/// Copies the claims that `claims` lacks. `email_verified` is copied only for the same address.
pub(super) fn add_missing(claims: &mut Value, source: &Value) {
    let has_other_email = !claims["email"].is_null() && claims["email"] != source["email"];
    let (Some(claims), Some(source)) = (claims.as_object_mut(), source.as_object()) else { return };
    for (name, value) in source {
        let is_missing = claims.get(name).is_none_or(Value::is_null);
        let verifies_other_email = has_other_email && name == "email_verified";
        if is_missing && !verifies_other_email {
            claims.insert(name.clone(), value.clone());
        }
    }
}
