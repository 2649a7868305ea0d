//! Authentication through an OpenID Connect provider.
//!
//! | file | subject |
//! |---|---|
//! | `config` | the settings |
//! | `discovery` | the provider's metadata and keys |
//! | `tokens` | validation |
//! | `code_flow` | the console's login |

mod code_flow;
mod config;
mod discovery;
mod tokens;

use async_trait::async_trait;
use parking_lot::Mutex;
use reqwest::{Method, StatusCode};
use serde_json::Value;
use tokio::sync::Semaphore;
use vesta_common::http::{AllowList, Client};
use vesta_engine::login::{Authenticator, Identity, Outcome};
use vesta_xmpp::Secret;

pub use self::config::Config;
use crate::{DiagnosticSteps, account_from_username, describe_profile, sanitize_vcard_field};

/// The provider's name.
pub const PROVIDER_NAME: &str = "oidc";
/// The vCard fields that standard claims fill.
const PROFILE_CLAIMS: [(&str, &str); 4] =
    [("FN", "name"), ("N/GIVEN", "given_name"), ("N/FAMILY", "family_name"), ("EMAIL/USERID", "email")];

/// Why authentication failed.
#[derive(Clone, Debug)]
pub enum Failure {
    /// The token or the user is not acceptable.
    Refused(String),
    /// The provider is unreachable or returned an unusable response.
    Unavailable(String),
}

impl std::fmt::Display for Failure {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Failure::Refused(cause) | Failure::Unavailable(cause)) = self;
        formatter.write_str(cause)
    }
}

fn refusal_error(reason: impl Into<String>) -> Failure {
    Failure::Refused(reason.into())
}

/// The values of a claim that is either a string or a list of strings.
fn claim_strings(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}

/// A claim by its name, or by a path with dots.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    claims.get(name).unwrap_or_else(|| name.split('.').fold(claims, |value, part| &value[part]))
}

/// An authenticated user.
#[derive(Clone, Debug)]
pub struct User {
    /// The account and its profile.
    pub identity: Identity,
    /// The highest role that the user's groups have.
    pub role: Option<&'static str>,
}

/// One virtual host's provider.
#[derive(Debug)]
pub struct Oidc {
    config: Config,
    host: String,
    http: Client,
    cache: Mutex<discovery::Cache>,
    /// Allows only one load of the metadata at a time.
    load_permit: Semaphore,
}

impl Oidc {
    /// Creates the provider without sending a request. Its HTTP client may connect to a private IP address only for the issuer's own host.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn new(config: &Config, host: &str) -> Result<Self, String> {
        config.validate()?;
        let issuer = config::parse_secure_url(&config.issuer).and_then(|url| url.host_str().map(str::to_owned));
        let http = Client::new(
            AllowList { host: issuer, ..AllowList::default() },
            config.ca_file.as_deref(),
            config.timeout.0,
        )?;
        Ok(Self {
            config: config.clone(),
            host: host.into(),
            http,
            cache: Mutex::default(),
            load_permit: Semaphore::new(1),
        })
    }

    /// Adds the claims of the UserInfo endpoint to those of a token.
    async fn add_userinfo(&self, claims: &mut Value, token: &str) -> Result<(), Failure> {
        let Some(endpoint) = self.discover(|_| true).await?.metadata.userinfo_endpoint.clone() else { return Ok(()) };
        match self.send("userinfo", self.request(Method::GET, &endpoint)?.bearer_auth(token)).await? {
            (StatusCode::OK, Value::Object(userinfo)) if userinfo.get("sub") == claims.get("sub") => {
                claims.as_object_mut().into_iter().for_each(|claims| {
                    userinfo.iter().for_each(|(name, value)| _ = claims.entry(name).or_insert(value.clone()))
                });
                Ok(())
            }
            (status, _) if status.is_server_error() => {
                Err(Failure::Unavailable(format!("the UserInfo endpoint has answered {status}")))
            }
            _ => Ok(()),
        }
    }

    /// Maps a valid token's claims to a user.
    async fn user_from_claims(&self, mut claims: Value, token: &str, needs_groups: bool) -> Result<User, Failure> {
        let config = &self.config;
        let needs_groups = needs_groups || !config.allowed_groups.is_empty();
        if claim(&claims, &config.username_claim).is_null()
            || (needs_groups && claim(&claims, &config.groups_claim).is_null())
        {
            self.add_userinfo(&mut claims, token).await?;
        }
        let name = claim(&claims, &config.username_claim).as_str();
        let name = name.ok_or_else(|| {
            refusal_error(format!(
                "the token lacks the claim {:?}; check username_claim and the scopes",
                config.username_claim
            ))
        })?;
        if config.username_claim == "email" && claims["email_verified"] != true {
            return Err(refusal_error("the provider has not verified the email address"));
        }
        let domain = config.username_domain.as_ref().unwrap_or(&self.host);
        let local = name
            .rsplit_once('@')
            .map_or(Some(name), |(local, name_domain)| name_domain.eq_ignore_ascii_case(domain).then_some(local));
        let account = local.and_then(|local| account_from_username(local, &self.host));
        let account = account.ok_or_else(|| refusal_error(format!("{name:?} is not a user name at {domain}")))?;
        let is_member = |groups: &[String]| {
            claim_strings(claim(&claims, &config.groups_claim)).any(|own| groups.iter().any(|group| group == own))
        };
        if !config.allowed_groups.is_empty() && !is_member(&config.allowed_groups) {
            return Err(refusal_error(format!("{name:?} is in none of allowed_groups")));
        }
        let profile = PROFILE_CLAIMS
            .iter()
            .filter_map(|(path, name)| Some((path.to_string(), sanitize_vcard_field(claims[name].as_str()?))))
            .collect();
        let subject =
            sanitize_vcard_field(claims["sub"].as_str().ok_or_else(|| refusal_error("the token names no subject"))?);
        let role =
            config.roles.groups_by_role().into_iter().find(|(_, groups)| is_member(groups)).map(|(role, _)| role);
        Ok(User { identity: Identity { subject, profile, ..Identity::new(PROVIDER_NAME, account) }, role })
    }

    async fn authenticate_token(&self, token: &Secret, needs_groups: bool) -> Result<User, Failure> {
        let token = String::from_utf8_lossy(token.expose());
        self.user_from_claims(self.validate(&token).await?, &token, needs_groups).await
    }

    /// Tries discovery, the client's credentials, and optionally an access token.
    pub async fn run_diagnostics(&self, token: Option<&Secret>, redirect_uri: &str) -> DiagnosticSteps {
        let (mut steps, text) = (DiagnosticSteps::default(), |failure: Failure| failure.to_string());
        let Some(discovered) = steps
            .record(self.discover(|_| true).await.map_err(text), |_| format!("read {}", self.config.discovery_url()))
        else {
            return steps;
        };
        let keys = Some(discovered.keys.len())
            .filter(|count| *count > 0)
            .ok_or("the provider publishes no signing key".into());
        steps.record(keys, |count| format!("the provider has {count} signing keys"));
        match self.request_introspection("vesta-test").await {
            Ok(_) => steps.add_info("the provider accepts the client id and secret".into()),
            Err(Failure::Refused(reason)) if !self.config.introspect => {
                steps.add_info(format!("only JWTs will be accepted: {reason}"))
            }
            Err(failure) => steps.0.push(Err(text(failure))),
        }
        steps.add_info(format!("the console's login needs the redirect URI {redirect_uri} at the provider"));
        let Some(token) = token else { return steps };
        let describe = |user: &User| {
            format!("the token is valid for {}, with the role {}", user.identity.account, user.role.unwrap_or("none"))
        };
        if let Some(user) = steps.record(self.authenticate_token(token, true).await.map_err(text), describe) {
            steps.add_info(describe_profile(&user.identity.profile));
        }
        steps
    }
}

#[async_trait]
impl Authenticator for Oidc {
    fn name(&self) -> &'static str {
        PROVIDER_NAME
    }

    async fn check_token(&self, token: &Secret) -> Outcome {
        let checked = self.authenticate_token(token, false).await;
        match checked.inspect_err(|cause| tracing::debug!(host = self.host, %cause, "an access token was not accepted"))
        {
            Ok(user) => Outcome::Accepted(Some(user.identity)),
            Err(Failure::Refused(_)) => Outcome::Unknown,
            Err(Failure::Unavailable(_)) => Outcome::Unavailable,
        }
    }
}
