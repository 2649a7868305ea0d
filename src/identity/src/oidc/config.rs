//! Defines and validates the configuration table `[authentication.oidc]`.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_common::quantity::Period;
use vesta_common::secret::Hidden;
use vesta_notice::{Notice, notice};

use crate::Roles;
use crate::token::claims::RequiredClaims;
use crate::token::parse_secure_url;

pub(super) const GOOGLE_ISSUER: &str = "https://accounts.google.com";

/// An OpenID provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Oidc")]
pub struct Config {
    /// The provider's issuer, exactly as its tokens name it: `https://login.example.com/realms/staff`.
    pub issuer: String,
    /// File with the CAs of the provider's certificate. Default: the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// Vesta's client id at the provider.
    pub client_id: String,
    /// Vesta's client secret, for introspection and the console's login. Only routers need it.
    pub client_secret: Option<Hidden>,
    /// File that contains the secret, instead of `client_secret`. It is read at each use.
    pub client_secret_file: Option<PathBuf>,
    /// An access token must name one of these audiences. Default: `client_id`.
    pub audiences: Vec<String>,
    /// Asks the provider about every token (RFC 7662), so that a revoked one is refused at once. Otherwise JWTs are
    /// checked locally, and only other tokens are introspected.
    pub introspect: bool,
    /// Lets clients log in with ID tokens too. Whoever sees a user's ID token for one of `audiences` can then log in as
    /// that user.
    pub accept_id_tokens: bool,
    /// Claims that every user must have, each as `NAME=VALUE`, such as `hd=example.com`. Repeat a name to allow several
    /// values.
    pub required_claims: Vec<String>,
    /// A scope that access tokens must have, such as `xmpp`.
    pub required_scope: Option<String>,
    /// The scopes that the console asks for.
    pub scopes: Vec<String>,
    /// The scopes that a client without a token is told to ask for. Default: `required_scope`, or else the scopes for
    /// the user name.
    pub client_scopes: Vec<String>,
    /// The claim with a user's permanent id, if `sub` differs between their tokens. Default: Okta's `uid` and Entra
    /// ID's `oid`.
    pub subject_claim: Option<String>,
    /// The claim with the user name. Choose one that users cannot change. A value with `@` must end in
    /// `username_domain`.
    pub username_claim: String,
    /// The domain in such values. Default: the virtual host.
    pub username_domain: Option<String>,
    /// The claim with the user's groups. A dot selects a nested claim, as in `realm_access.roles`.
    pub groups_claim: String,
    /// If not empty, only members of these groups can log in.
    pub allowed_groups: Vec<String>,
    /// Timeout for each request to the provider.
    pub timeout: Period,
    /// The groups whose members have each role in the console.
    pub roles: Roles,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            ca_file: None,
            client_id: String::new(),
            client_secret: None,
            client_secret_file: None,
            audiences: Vec::new(),
            introspect: false,
            accept_id_tokens: false,
            required_claims: Vec::new(),
            required_scope: None,
            scopes: ["openid", "profile", "email"].map(Into::into).to_vec(),
            client_scopes: Vec::new(),
            subject_claim: None,
            username_claim: "preferred_username".into(),
            username_domain: None,
            groups_claim: "groups".into(),
            allowed_groups: Vec::new(),
            timeout: Period::from_secs(5),
            roles: Roles::default(),
        }
    }
}

impl Config {
    /// Validates the configuration.
    ///
    /// # Errors
    /// Names the first invalid key and the value that it needs.
    pub fn validate(&self, domain: &str) -> Result<(), Notice> {
        let rule = "issuer must be an https:// URL, or an http:// URL on loopback";
        parse_secure_url(&self.issuer).ok_or_else(|| notice!("oidc-issuer-invalid", "{rule}", domain).at("issuer"))?;
        crate::check_rules(&[(!self.client_id.is_empty(), "client_id", "is missing")])?;
        RequiredClaims(&self.required_claims).validate()
    }

    pub(super) fn accepted_audiences(&self) -> &[String] {
        if self.audiences.is_empty() { std::slice::from_ref(&self.client_id) } else { &self.audiences }
    }

    pub(super) fn subject_claim_name(&self) -> Option<&str> {
        self.subject_claim.as_deref().filter(|name| !name.is_empty())
    }

    pub(super) fn has_roles(&self) -> bool {
        self.roles != Roles::default()
    }

    /// The URL of the provider's metadata.
    pub fn discovery_url(&self) -> String {
        format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'))
    }

    /// The scopes that a client is told to ask for, separated by spaces.
    fn challenge_scope(&self) -> String {
        if !self.client_scopes.is_empty() {
            self.client_scopes.join(" ")
        } else if let Some(scope) = &self.required_scope {
            scope.clone()
        } else if self.username_claim == "email" {
            "openid profile email".into()
        } else {
            "openid profile".into()
        }
    }

    /// The SASL error challenge for a client with a missing or invalid token (RFC 7628 §3.2.2).
    pub fn error_challenge(&self) -> String {
        let scope = self.challenge_scope();
        serde_json::json!({ "status": "invalid_token", "scope": scope, "openid-configuration": self.discovery_url() })
            .to_string()
    }
}
