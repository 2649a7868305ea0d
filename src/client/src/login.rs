//! Ways to log in beyond a password: SASL2 with FAST tokens, OAuth, client certificates, and as a guest.
//!
//! ```no_run
//! # fn example() -> Result<(), vesta_client::Error> {
//! use vesta_client::Config;
//! use vesta_client::login::UserAgent;
//!
//! let id = "d4565fa7-4d72-4749-b3d3-740edbf87770".into();
//! let agent = UserAgent { id, software: "Echo".into(), device: "Kitchen".into() };
//! let config = Config::new("juliet@example.com", "secret")?.with_device(agent);
//! # Ok(()) }
//! ```

use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::BoxFuture;
use vesta_xmpp::Secret;
use vesta_xmpp::negotiation::initiating::Options;
pub use vesta_xmpp::negotiation::initiating::SavedToken;
pub use vesta_xmpp::sasl::login::UserAgent;

use crate::{Config, Error};

/// Stores a device's FAST token between logins. Protect the token like a password.
pub trait TokenStore: Send + Sync {
    /// The token that was saved last.
    fn load(&self) -> Option<SavedToken>;

    /// Replaces the token. This is called before and after each login.
    fn save(&self, token: Option<SavedToken>);
}

impl TokenStore for Mutex<Option<SavedToken>> {
    fn load(&self) -> Option<SavedToken> {
        self.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn save(&self, token: Option<SavedToken>) {
        *self.lock().unwrap_or_else(PoisonError::into_inner) = token;
    }
}

type AccessTokenSource = dyn Fn() -> BoxFuture<'static, Result<Secret, Error>> + Send + Sync;

/// The login settings of a configuration, other than the password.
#[derive(Clone, Default)]
pub(crate) struct LoginSettings {
    options: Options,
    token_store: Option<Arc<dyn TokenStore>>,
    access_token_source: Option<Arc<AccessTokenSource>>,
}

impl std::fmt::Debug for LoginSettings {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.options.fmt(formatter)
    }
}

impl LoginSettings {
    /// Returns the options for the next login attempt. The FAST token's counter is incremented and saved first, because
    /// the server may process the attempt even if its response is lost.
    pub(crate) async fn prepare_attempt(&self) -> Result<Options, Error> {
        let mut options = self.options.clone();
        options.token = self.token_store.as_ref().and_then(|store| store.load());
        self.save_token(options.token.clone().map(|token| SavedToken { count: token.count + 1, ..token }));
        if let Some(source) = &self.access_token_source {
            match source().await {
                Ok(token) => options.bearer = Some(token),
                Err(error) if options.token.is_none() => return Err(error),
                Err(error) => tracing::debug!(%error, "there is no access token; trying only the FAST token"),
            }
        }
        Ok(options)
    }

    /// Saves the FAST token that a login attempt ended with (`latest`), if it differs from the one that the attempt
    /// used (`sent`).
    pub(crate) fn finish_attempt(&self, sent: Option<&SavedToken>, latest: Option<&SavedToken>) {
        let is_unchanged = match (sent, latest) {
            (Some(sent), Some(latest)) => sent.token.secret.matches(latest.token.secret.expose()),
            _ => false,
        };
        if !is_unchanged {
            self.save_token(latest.cloned());
        }
    }

    fn save_token(&self, token: Option<SavedToken>) {
        if let Some(store) = &self.token_store {
            store.save(token);
        }
    }
}

impl Config {
    /// Identifies this installation, and logs in with SASL2, Bind 2 and FAST where the server offers them. A
    /// reconnection then takes one round trip after TLS. The server chooses the resource, which begins with
    /// [`Config::resource`].
    #[must_use]
    pub fn with_device(mut self, agent: UserAgent) -> Self {
        self.known.login.options.agent = Some(agent);
        self.known.login.token_store.get_or_insert_with(|| Arc::new(Mutex::new(None)));
        self
    }

    /// Keeps the device's FAST token in `store` instead of in memory, so that a later run needs no password.
    #[must_use]
    pub fn with_token_store(mut self, store: Arc<dyn TokenStore>) -> Self {
        self.known.login.token_store = Some(store);
        self
    }

    /// Logs in with OAUTHBEARER instead of the password. Each login calls `source` for a valid access token.
    #[must_use]
    pub fn with_access_token<F>(mut self, source: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Secret, Error>> + Send + 'static,
    {
        self.known.login.access_token_source = Some(Arc::new(move || Box::pin(source())));
        self
    }

    /// Logs in with SASL EXTERNAL, using the client certificate in `tls`. Server certificates are also verified by
    /// `tls`.
    #[must_use]
    pub fn with_client_certificate(mut self, tls: Arc<rustls::ClientConfig>) -> Self {
        self.known.login.options.certificate = true;
        self.with_trust(crate::Trust::Custom(tls))
    }

    /// Logs in as a guest of the account's domain (ANONYMOUS). The server chooses the address.
    #[must_use]
    pub fn anonymous(mut self) -> Self {
        self.known.login.options.anonymous = true;
        self
    }
}
