//! Tells access tokens from the other tokens that a provider signs with the same key. Few providers mark them as RFC
//! 9068 describes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use super::claims::{claim_strings, has_any, has_scope, has_value};
use super::jwt::Jwt;

/// The claims in which providers name a token's kind.
const LABEL_CLAIMS: [&str; 5] = ["typ", "token_use", "token_type", "tokenType", "tokenName"];
/// The claims that bind an ID token to the rest of the provider's response.
const HASH_CLAIMS: [&str; 3] = ["at_hash", "c_hash", "s_hash"];
/// The claims that name the client to which a token was issued.
const CLIENT_CLAIMS: [&str; 3] = ["azp", "client_id", "cid"];
/// The length of the random `uid` that Authentik adds to an ID token's claims to make an access token.
const AUTHENTIK_UID_LENGTH: usize = 40;

/// What a token is for. If two labels contradict each other, the kind that is later in this list wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TokenKind {
    Access,
    Id,
    Refresh,
    /// A logout token, or another security event (RFC 8417).
    Logout,
}

impl TokenKind {
    /// The kind that a label such as `at+jwt`, `id_token` or `Refresh` names, whatever its case and separators.
    fn from_label(label: &Value) -> Option<Self> {
        let label = label.as_str()?.to_ascii_lowercase().replace(['_', '-', ' '], "");
        match label.trim_start_matches("application/").trim_end_matches("+jwt").trim_end_matches("token") {
            "at" | "access" => Some(Self::Access),
            "id" => Some(Self::Id),
            "rt" | "offline" => Some(Self::Refresh),
            "logout" | "secevent" => Some(Self::Logout),
            other => other.contains("refresh").then_some(Self::Refresh),
        }
    }

    /// The kind that the claims state. `token_type: Bearer` states none, because providers say so of any token.
    pub(crate) fn declared_in(claims: &Value) -> Option<Self> {
        let markers = [
            (claims["typ"] == "Bearer").then_some(Self::Access),
            claims["jti"].as_str().is_some_and(|id| id.starts_with("ID.")).then_some(Self::Id),
            claims["events"].is_object().then_some(Self::Logout),
        ];
        LABEL_CLAIMS.iter().map(|name| Self::from_label(&claims[name])).chain(markers).flatten().max()
    }

    /// The kind that a JWT's claims or header state.
    pub(crate) fn declared_by(jwt: &Jwt<'_>) -> Option<Self> {
        Self::declared_in(&jwt.claims).max(Self::from_label(&jwt.header["typ"]))
    }

    /// The kind that a JWT states, or else the kind that its claims suggest.
    pub(crate) fn of_jwt(jwt: &Jwt<'_>, client_id: &str) -> Self {
        Self::declared_by(jwt).unwrap_or_else(|| Self::infer(&jwt.claims, client_id))
    }

    /// The kind of an opaque token, from its introspection. `None` if a refresh token could have the same response:
    /// Authentik and `oidc-provider` give it no `token_type`, and Okta calls it `Bearer`.
    pub(crate) fn of_opaque(claims: &Value) -> Option<Self> {
        let is_offline = has_scope(claims, "offline_access");
        let is_ambiguous = if claims["token_type"].is_null() {
            is_offline || has_scope(claims, "openid")
        } else {
            is_offline && (claims["aud"].is_null() || has_scope(claims, "openid"))
        };
        let has_only_nonce = has_any(claims, &["nonce"]) && !has_any(claims, &["scope", "scp"]);
        let inferred = if is_ambiguous {
            None
        } else if has_only_nonce || has_any(claims, &HASH_CLAIMS) {
            Some(Self::Id)
        } else {
            Some(Self::Access)
        };
        Self::declared_in(claims).or(inferred)
    }

    /// The kind of a JWT without a label. The first matching rule wins, and a token that could be an ID token counts as
    /// one.
    fn infer(claims: &Value, client_id: &str) -> Self {
        let has = |names: &[&str]| has_any(claims, names);
        let audience = &claims["aud"];
        let has_authentik_uid = claims["uid"].as_str().is_some_and(|id| id.len() == AUTHENTIK_UID_LENGTH);
        let rules = [
            (has_authentik_uid && has(&["azp"]), Self::Access),
            // Dex builds both kinds with one function. Only an ID token for an authorization code differs.
            (has_dex_subject(claims) && has(&["at_hash"]) && !has(&["c_hash"]), Self::Access),
            (has(&HASH_CLAIMS), Self::Id),
            (has(&["nonce"]) && !has(&CLIENT_CLAIMS), Self::Id),
            (has(&["scope", "scp"]), Self::Access),
            (has(&["nonce"]), Self::Id),
            (is_for_resource(claims, client_id), Self::Access),
            (has(&["auth_time", "amr", "acr", "azp"]), Self::Id),
            // Zitadel's access tokens have no scope.
            (has(&["client_id", "cid"]) || (audience.is_array() && has(&["jti"]) && has(&["nbf"])), Self::Access),
            // Every ID token has `iat` (OpenID Connect Core §2).
            (!has(&["iat"]), Self::Access),
        ];
        rules.into_iter().find(|(applies, _)| *applies).map_or(Self::Id, |(_, kind)| kind)
    }
}

/// Whether the audience is a resource, as in an access token. The audience of an ID token is a client.
fn is_for_resource(claims: &Value, client_id: &str) -> bool {
    let audience = &claims["aud"];
    // At Google, the client in the audience need not be `azp`. So only a URI counts as the name of a resource.
    let has_only_uris = claim_strings(audience).all(|name| name.contains(':'));
    if has_value(audience, client_id) || !has_only_uris {
        return false;
    }
    // At other providers, a client's id may itself be a URL.
    match CLIENT_CLAIMS.iter().find_map(|name| claims[name].as_str()) {
        Some(client) => !has_value(audience, client),
        None => !claim_strings(audience).any(|name| name.starts_with("http")),
    }
}

/// Whether `sub` is a Protobuf message of two short strings, which for Dex are the ids of the user and the connector.
fn has_dex_subject(claims: &Value) -> bool {
    let message = claims["sub"].as_str().and_then(|subject| URL_SAFE_NO_PAD.decode(subject).ok());
    // The bytes 0x0a and 0x12 are the tags of the string fields 1 and 2.
    let Some([0x0a, user_length, rest @ ..]) = message.as_deref() else { return false };
    // A length from 128 to 255 takes a second byte.
    let extra_length_bytes = usize::from(*user_length >= 128);
    let second_field = rest.get(extra_length_bytes + usize::from(*user_length)..);
    matches!(second_field, Some([0x12, length, connector @ ..]) if connector.len() == usize::from(*length))
}
