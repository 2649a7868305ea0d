//! One attempt: two sessions of one account log in, one sends a message to the other, and then writes to the database.

use std::path::PathBuf;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::Instant;
use vesta_client::{Config, Stream};
use vesta_xmpp::payload::hint::Hint;
use vesta_xmpp::sasl::Mechanism;
use vesta_xmpp::{BareJid, Secret};

use super::account;
use super::metrics::Metrics;
use super::session::Session;
use super::step::{Cause, Step, StepError, StepTimer};
use super::tls::{ServerIdentity, TlsConnector};
use super::token::{AccessToken, OidcClient};

/// Keeps the message out of the archive, the offline storage and the account's other sessions.
const HINTS: [Hint; 2] = [Hint::NoStore, Hint::NoCopy];
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The probe's settings, and its state between attempts.
pub(crate) struct Probe {
    pub domain: String,
    /// The STARTTLS address, as `host:port`.
    pub server: String,
    /// An existing account. `None` selects the probe's own.
    pub account: Option<BareJid>,
    /// Holds the account's password, or the secret of `oidc`.
    pub password_file: PathBuf,
    pub oidc: Option<OidcClient>,
    pub token: Option<AccessToken>,
    pub tls: TlsConnector,
    pub timeout: Duration,
    pub metrics: Metrics,
}

impl Probe {
    /// Runs all steps once, and records their durations and outcome. Discards an access token that the server rejects.
    pub(crate) async fn attempt(&mut self) -> Result<(), StepError> {
        let mut timer = StepTimer::new(self.timeout);
        let outcome = Box::pin(self.run_steps(&mut timer)).await;
        self.metrics.record_attempt(&timer, outcome.as_ref().err().map(|error| error.step));
        if let Err(StepError { cause: Cause::Rejected(_), .. }) = outcome {
            self.token = None;
        }
        outcome
    }

    pub(super) fn read_password(&self) -> Result<String, String> {
        vesta_common::secret::read(&self.password_file)
    }

    async fn run_steps(&mut self, timer: &mut StepTimer) -> Result<(), StepError> {
        let config = timer.run(Step::Credentials, self.client_config()).await?;
        let mut sender = self.open_session(config.clone(), timer).await?;
        let mut recipient = self.open_session(config, timer).await?;
        let mut outcome = timer.run(Step::Message, sender.deliver_to(&mut recipient, &HINTS)).await;
        if outcome.is_ok() {
            outcome = timer.run(Step::Storage, sender.write_to_storage()).await;
        }
        tokio::join!(sender.client.close(), recipient.client.close());
        outcome
    }

    /// Builds the client's configuration from the current password, and renews the access token if that is due.
    async fn client_config(&mut self) -> Result<Config, String> {
        let password = self.read_password()?;
        let account = match &self.account {
            Some(account) => account.clone(),
            None => account::for_password(&password, &self.domain)?,
        };
        let mut config = Config::new(account.as_str(), &password).map_err(|error| error.to_string())?;
        // Without stream management, a failed attempt leaves no detached session.
        config.management = None;
        config.reconnect = None;
        config.timeouts.negotiate = self.timeout;
        config.timeouts.close = CLOSE_TIMEOUT;
        if let Some(oidc) = &self.oidc
            && self.token.as_ref().is_none_or(|token| token.renew_at <= Instant::now())
        {
            self.token = Some(oidc.fetch_token(&password).await?);
        }
        Ok(config)
    }

    /// Connects, negotiates TLS and logs in. A server with an unknown certificate is offered only SCRAM.
    async fn open_session(&mut self, config: Config, timer: &mut StepTimer) -> Result<Session, StepError> {
        let connection = timer.run(Step::Connect, self.connect()).await?;
        let mut stream = Stream::from_transport(connection, &config);
        let config = match timer.run(Step::Tls, Box::pin(self.tls.secure(&mut stream, &config))).await? {
            ServerIdentity::Verified => {
                let token = self.token.as_ref().map(|token| token.secret.clone());
                with_all_mechanisms(config, token)
            }
            ServerIdentity::Unknown => Config { mechanisms: Mechanism::ALL_SCRAM.to_vec(), ..config },
        };
        timer.run(Step::Login, Box::pin(Session::log_in(stream, config))).await
    }

    async fn connect(&self) -> Result<TcpStream, String> {
        let describe = |error: std::io::Error| format!("{}: {error}", self.server);
        let connection = TcpStream::connect(&self.server).await.map_err(describe)?;
        connection.set_nodelay(true).map_err(describe)?;
        Ok(connection)
    }
}

/// Also allows the mechanisms that reveal a secret to the server.
fn with_all_mechanisms(config: Config, token: Option<Secret>) -> Config {
    match token {
        Some(token) => config.with_access_token(move || std::future::ready(Ok(token.clone()))),
        None => Config { mechanisms: Mechanism::ALL.to_vec(), ..config },
    }
}
