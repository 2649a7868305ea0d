//! Authentication through an OpenID Connect provider.
//!
//! | file | subject |
//! |---|---|
//! | `config` | the settings |
//! | `claims` | a user's ids, and combining claims |
//! | `rules` | what a token's issuer, audience, kind and scope must be |
//! | `user` | maps claims to an account and a role |
//! | `discovery` | the cache of the provider's metadata and keys |
//! | `endpoints` | requests for introspection and UserInfo |
//! | `tokens` | a client's login |
//! | `code_flow` | a browser's login |
//! | `diagnostics` | `oidc test` |

mod claims;
mod code_flow;
mod config;
mod diagnostics;
mod discovery;
mod endpoints;
mod rules;
mod tokens;
mod user;

use async_trait::async_trait;
use vesta_common::http::{AllowList, Client};
use vesta_engine::login::{Authenticator, Outcome};
use vesta_xmpp::Secret;

pub use self::config::Config;
pub use self::user::User;
pub use crate::token::Failure;
use crate::token::cache::{Cache, REMOTE_TTL};
use crate::token::{parse_secure_url, refusal_error};

/// The provider's name.
pub const PROVIDER_NAME: &str = "oidc";

/// One virtual host's provider.
#[derive(Debug)]
pub struct Oidc {
    config: Config,
    host: String,
    http: Client,
    cache: Cache<discovery::ProviderInfo>,
}

impl Oidc {
    /// Creates the provider without sending a request. Its HTTP client may connect to a private IP address only for the
    /// issuer's own host.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn new(config: &Config, host: &str) -> Result<Self, String> {
        config.validate(host)?;
        let issuer = parse_secure_url(&config.issuer).and_then(|url| url.host_str().map(str::to_owned));
        let http = Client::new(
            AllowList { host: issuer, ..AllowList::default() },
            config.ca_file.as_deref(),
            config.timeout.0,
        )?;
        Ok(Self {
            config: config.clone(),
            host: host.into(),
            http,
            cache: Cache::new(REMOTE_TTL, "the OpenID provider is unavailable; run `vesta ctl oidc test`"),
        })
    }
}

#[async_trait]
impl Authenticator for Oidc {
    fn name(&self) -> &'static str {
        PROVIDER_NAME
    }

    async fn check_token(&self, token: &Secret) -> Outcome {
        let needs_role = false;
        let checked = self.authenticate_token(token, needs_role).await;
        if let Err(cause) = &checked {
            tracing::debug!(host = self.host, %cause, "an access token was not accepted");
        }
        match checked {
            Ok(user) => Outcome::Accepted(Some(user.identity)),
            Err(Failure::Refused(_)) => Outcome::Unknown,
            Err(Failure::Unavailable(_)) => Outcome::Unavailable,
        }
    }
}
