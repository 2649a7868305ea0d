//! Reads a token's claims.

use serde_json::Value;
use vesta_notice::Notice;

use crate::sanitize_vcard_field;

/// The vCard fields that standard claims fill.
const PROFILE_CLAIMS: [(&str, &str); 4] =
    [("FN", "name"), ("N/GIVEN", "given_name"), ("N/FAMILY", "family_name"), ("EMAIL/USERID", "email")];

/// A claim by its name, or by a path with dots.
pub(crate) fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    claims.get(name).unwrap_or_else(|| name.split('.').fold(claims, |value, part| &value[part]))
}

/// The elements of a claim that is a list, or else the claim as the only element.
fn items(claim: &Value) -> &[Value] {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice)
}

/// The values of a claim that is either a string or a list of strings.
pub(crate) fn claim_strings(claim: &Value) -> impl Iterator<Item = &str> {
    items(claim).iter().filter_map(Value::as_str)
}

/// Whether a claim is or lists this value. Types are ignored, because Google and Cognito send booleans as strings.
pub(crate) fn has_value(claim: &Value, wanted: &str) -> bool {
    items(claim).iter().any(|item| match item {
        Value::String(text) => text == wanted,
        Value::Bool(flag) => wanted.parse::<bool>() == Ok(*flag),
        Value::Number(number) => number.to_string() == wanted,
        _ => false,
    })
}

/// For a token without an audience, such as Cognito's, the client that it was issued to counts as the audience.
pub(crate) fn audience(claims: &Value) -> &Value {
    let is_missing = claims["aud"].is_null() || claims["aud"].as_array().is_some_and(Vec::is_empty);
    &claims[if is_missing { "client_id" } else { "aud" }]
}

/// The part of a name from a token that becomes the localpart. `None` for an address at another domain.
///
/// Auth0's ids for enterprise users, such as `samlp|acme|ann@acme.test`, are no addresses. They count as a whole.
pub(crate) fn user_name<'a>(claim_name: &str, name: &'a str, domain: &str) -> Option<&'a str> {
    let (local, name_domain) = name.rsplit_once('@').unwrap_or((name, domain));
    let is_opaque = claim_name == "sub" && local.contains('|');
    if name_domain.eq_ignore_ascii_case(domain) { Some(local) } else { is_opaque.then_some(name) }
}

/// Whether at least one of the named claims is present.
pub(crate) fn has_any(claims: &Value, names: &[&str]) -> bool {
    names.iter().any(|name| !claims[name].is_null())
}

/// Whether `scope` or `scp` names the scope. Each may be a list, or a string with spaces between the scopes.
pub(crate) fn has_scope(claims: &Value, wanted: &str) -> bool {
    let lists = claim_strings(&claims["scope"]).chain(claim_strings(&claims["scp"]));
    lists.flat_map(str::split_whitespace).any(|scope| scope == wanted)
}

/// The vCard fields that the claims fill, as pairs of path and value.
pub(crate) fn profile(claims: &Value) -> Vec<(String, String)> {
    PROFILE_CLAIMS
        .iter()
        .filter_map(|(path, name)| Some((path.to_string(), sanitize_vcard_field(claims[name].as_str()?))))
        .collect()
}

/// The entries of the setting `required_claims`.
pub(crate) struct RequiredClaims<'a>(pub(crate) &'a [String]);

impl RequiredClaims<'_> {
    /// The name and the value of each entry. Both are empty for an entry without `=`, which `validate` rejects.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.0.iter().map(|entry| entry.split_once('=').unwrap_or_default());
        pairs.map(|(name, value)| (name.trim(), value.trim()))
    }

    pub(crate) fn validate(&self) -> Result<(), Notice> {
        let is_complete = self.pairs().all(|(name, value)| !name.is_empty() && !value.is_empty());
        crate::check_rules(&[(is_complete, "required_claims", "must each be NAME=VALUE, such as hd=example.com")])
    }

    /// Fails unless each required claim has one of its allowed values. Entries with the same name are alternatives.
    pub(crate) fn check(&self, claims: &Value, describe_missing: impl Fn(&str) -> String) -> Result<(), String> {
        for (name, _) in self.pairs() {
            let actual = claim(claims, name);
            let allowed = Vec::from_iter(self.pairs().filter(|(other, _)| *other == name).map(|(_, value)| value));
            if !allowed.iter().any(|value| has_value(actual, value)) {
                let cause =
                    if actual.is_null() { describe_missing(name) } else { format!("the claim {name:?} is {actual}") };
                return Err(format!("{cause}; required_claims admits only users with one of {allowed:?}"));
            }
        }
        Ok(())
    }
}
