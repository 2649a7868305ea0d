//! Sends email through the operator's SMTP server.

use std::path::PathBuf;
use std::time::Duration;

use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, Message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::crypto::{digest, random_secret};
pub use super::mail_oauth::OAuth;
use super::smtp_session::{Login, SendError, SmtpSession};
use crate::error::{Error, ErrorKind, Result};

const SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// A configuration key, and why its value is unusable.
pub type InvalidKey = (&'static str, String);

/// The mail server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Smtp {
    /// The mail server's host name. If it is set, users can reset a forgotten password by email.
    pub host: Option<String>,
    /// Its port. Default: 587 for `starttls`, 465 for `tls`, and 25 for `none`.
    pub port: Option<u16>,
    /// How the connection is encrypted.
    pub security: Security,
    /// The sender, such as `Example Chat <chat@example.com>`.
    pub from: Option<String>,
    /// The user name, if the mail server requires a login.
    pub username: Option<String>,
    /// That user's password, or with `oauth`, the client secret.
    pub password: Option<vesta_common::secret::Hidden>,
    /// File that contains the password instead. It is read for each email.
    pub password_file: Option<PathBuf>,
    /// PEM file with the CA of the mail server's certificate. Default: the system's CAs.
    pub ca: Option<PathBuf>,
    /// The login with XOAUTH2.
    pub oauth: OAuth,
}

/// The encryption of an SMTP connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Security {
    /// STARTTLS is required.
    #[default]
    Starttls,
    /// The connection begins with TLS.
    Tls,
    /// Plaintext, for a relay on the same machine.
    None,
}

impl Smtp {
    /// Checks the keys, without reading the files that they name.
    ///
    /// # Errors
    /// A key is missing or invalid.
    pub fn validate(&self) -> std::result::Result<(), InvalidKey> {
        if *self == Self::default() {
            return Ok(());
        }
        let is_host = |host: &str| host.parse::<std::net::IpAddr>().is_ok() || url::Host::parse(host).is_ok();
        let has_login = self.username.is_some();
        let is_login_incomplete = if has_login {
            self.password_file.is_none() && self.password.is_none()
        } else {
            self.password_file.is_some()
        };
        if !self.host.as_deref().is_some_and(is_host) {
            return Err(("smtp.host", "set a host name, without a scheme or port".into()));
        }
        if self.port == Some(0) {
            return Err(("smtp.port", "must not be 0".into()));
        }
        if is_login_incomplete {
            return Err(("smtp.username", "set both smtp.username and smtp.password_file or smtp.password".into()));
        }
        if has_login && self.security == Security::None {
            return Err(("smtp.security", "a login needs \"starttls\" or \"tls\"".into()));
        }
        self.oauth.validate(has_login)?;
        self.sender()?;
        Ok(())
    }

    /// Checks the password file and the CA.
    ///
    /// # Errors
    /// A file is unusable.
    pub fn check_files(&self) -> std::result::Result<(), InvalidKey> {
        if self.host.is_some() {
            self.session(self.password()?)?;
        }
        Ok(())
    }

    fn sender(&self) -> std::result::Result<Mailbox, InvalidKey> {
        let sender = self.from.as_deref().and_then(|from| from.parse().ok());
        let sender = sender.map(|it: Mailbox| Mailbox::new(it.name, with_ascii_domain(&it.email)));
        sender.ok_or_else(|| ("smtp.from", "set a sender such as \"Example Chat <chat@example.com>\"".into()))
    }

    fn tls_parameters(&self, host: &str) -> std::result::Result<TlsParameters, String> {
        let mut parameters = TlsParameters::builder(host.into());
        if let Some(path) = &self.ca {
            let pem = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
            let ca = Certificate::from_pem(&pem).map_err(|error| error.to_string())?;
            parameters = parameters.certificate_store(CertificateStore::None).add_root_certificate(ca);
        }
        parameters.build().map_err(|error| error.to_string())
    }

    fn password(&self) -> std::result::Result<Option<String>, InvalidKey> {
        vesta_common::secret::resolve(self.password.as_ref(), self.password_file.as_deref())
            .map_err(|reason| ("smtp.password_file", reason))
    }

    /// Builds the settings of a connection, without connecting. `secret` is the password or the access token.
    fn session(&self, secret: Option<String>) -> std::result::Result<SmtpSession, InvalidKey> {
        let host = self.host.as_deref().unwrap_or_default();
        let parameters = || self.tls_parameters(host).map_err(|reason| ("smtp.ca", reason));
        let (tls, default_port) = match self.security {
            Security::Starttls => (Tls::Required(parameters()?), 587),
            Security::Tls => (Tls::Wrapper(parameters()?), 465),
            Security::None => (Tls::None, 25),
        };
        let credentials = match (&self.username, secret) {
            (Some(name), Some(secret)) => Some(Credentials::new(name.clone(), secret)),
            _ => None,
        };
        let to_login = if self.oauth.token_url.is_some() { Login::AccessToken } else { Login::Password };
        Ok(SmtpSession {
            host: host.into(),
            port: self.port.unwrap_or(default_port),
            tls,
            hello_name: ClientId::Domain(self.sender()?.email.domain().into()),
            login: credentials.map(to_login),
        })
    }

    /// Sends a plain-text email. The error is `Unavailable` if another attempt may succeed.
    pub(crate) async fn send(&self, to: &Address, subject: &str, body: &str) -> Result<()> {
        let message = self.compose(to, subject, body)?;
        let session = self.prepare_session().await?;
        let (kind, cause) = match tokio::time::timeout(SEND_TIMEOUT, Box::pin(session.send(&message))).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(SendError { is_permanent: true, cause })) => (ErrorKind::Conflict, cause),
            Ok(Err(SendError { is_permanent: false, cause })) => (ErrorKind::Unavailable, cause),
            Err(_) => (ErrorKind::Unavailable, "timed out".into()),
        };
        Err(kind.because(notice!("mail-refused", "the mail server has not accepted the email: {cause}", cause)))
    }

    fn compose(&self, to: &Address, subject: &str, body: &str) -> Result<Message> {
        let sender = self.sender().map_err(misconfigured)?;
        Message::builder()
            .message_id(Some(format!("<{}@{}>", &digest(random_secret()?)[..32], sender.email.domain())))
            .from(sender)
            .to(Mailbox::new(None, with_ascii_domain(to)))
            .subject(subject)
            .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into()))
            .singlepart(lettre::message::SinglePart::builder().header(ContentType::TEXT_PLAIN).body(body.to_owned()))
            .map_err(|error| ErrorKind::Invalid.because(error.to_string()))
    }

    /// Reads the password and the CA, and gets an access token if the login needs one.
    async fn prepare_session(&self) -> Result<SmtpSession> {
        let config = self.clone();
        let failed = |error: tokio::task::JoinError| ErrorKind::Unavailable.because(error.to_string());
        // These steps read files, so they run on a thread that may block.
        let prepare = move || {
            let password = config.password()?;
            Ok((config.oauth.prepare(password.as_deref())?, password, config))
        };
        let (token_request, mut secret, config) =
            tokio::task::spawn_blocking(prepare).await.map_err(failed)?.map_err(misconfigured)?;
        if let Some(request) = token_request {
            secret = Some(request.await?);
        }
        tokio::task::spawn_blocking(move || config.session(secret)).await.map_err(failed)?.map_err(misconfigured)
    }
}

fn misconfigured((key, cause): InvalidKey) -> Error {
    failure!(Conflict, "mail-misconfigured", "{key}: {cause}", key, cause)
}

/// Converts an internationalized domain to Punycode, so that the mail server needs no SMTPUTF8 for it.
fn with_ascii_domain(address: &Address) -> Address {
    if address.domain().is_ascii() {
        return address.clone();
    }
    let Ok(domain) = url::Host::parse(address.domain()) else { return address.clone() };
    Address::new(address.user(), domain.to_string()).unwrap_or_else(|_| address.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_configuration_names_the_key() {
        let valid = Smtp { host: Some("mail.example".into()), from: Some("A <a@b.example>".into()), ..Smtp::default() };
        let with_login = Smtp { username: Some("a".into()), password_file: Some("file".into()), ..valid.clone() };
        for (config, key) in [
            (Smtp::default(), None),
            (with_login.clone(), None),
            (Smtp { host: Some("mail.example:25".into()), ..valid.clone() }, Some("smtp.host")),
            (Smtp { from: None, ..valid }, Some("smtp.from")),
            (Smtp { password_file: None, ..with_login.clone() }, Some("smtp.username")),
            (Smtp { security: Security::None, ..with_login }, Some("smtp.security")),
        ] {
            assert_eq!(config.validate().err().map(|it| it.0), key);
        }
    }
}
