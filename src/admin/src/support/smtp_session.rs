//! One connection to a mail server: TLS, the login, and one email.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lettre::Message;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Tls};
use lettre::transport::smtp::commands::Auth;
use lettre::transport::smtp::extension::ClientId;

/// The SMTP reply that asks for a further SASL message.
const CHALLENGE_CODE: u16 = 334;
const CHALLENGE_CHARS_MAX: usize = 200;

/// The settings of a connection, with their files read.
pub(super) struct SmtpSession {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: Tls,
    pub(super) hello_name: ClientId,
    pub(super) login: Option<Login>,
}

pub(super) enum Login {
    Password(Credentials),
    AccessToken(Credentials),
}

/// Why an email was not accepted.
pub(super) struct SendError {
    /// Whether another attempt would fail too.
    pub(super) is_permanent: bool,
    pub(super) cause: String,
}

impl From<lettre::transport::smtp::Error> for SendError {
    fn from(error: lettre::transport::smtp::Error) -> Self {
        if error.is_permanent() {
            Self { is_permanent: true, cause: error.to_string() }
        } else {
            Self { is_permanent: false, cause: vesta_common::tls::with_remedy(error) }
        }
    }
}

impl SmtpSession {
    pub(super) async fn send(self, message: &Message) -> Result<(), SendError> {
        let direct_tls = if let Tls::Wrapper(parameters) = &self.tls { Some(parameters.clone()) } else { None };
        let server = (self.host.as_str(), self.port);
        let timeout = None;
        let local_address = None;
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(server, timeout, &self.hello_name, direct_tls, local_address).await?;
        if let Tls::Required(parameters) = self.tls {
            connection.starttls(parameters, &self.hello_name).await?;
        }
        match self.login {
            Some(Login::Password(credentials)) => {
                connection.auth(DEFAULT_MECHANISMS, &credentials).await?;
            }
            Some(Login::AccessToken(credentials)) => log_in_with_token(&mut connection, credentials).await?,
            None => {}
        }
        connection.send(message.envelope(), &message.formatted()).await?;
        // The server has accepted the email. `abort` sends QUIT and ignores errors.
        connection.abort().await;
        Ok(())
    }
}

/// Logs in with XOAUTH2. Gmail refuses a token with a challenge that holds the reason, and gives its error after an
/// empty response. lettre's own login takes that challenge for a fault of the client.
async fn log_in_with_token(connection: &mut AsyncSmtpConnection, credentials: Credentials) -> Result<(), SendError> {
    if !connection.server_info().supports_auth_mechanism(Mechanism::Xoauth2) {
        return Err(SendError { is_permanent: true, cause: "it does not offer XOAUTH2; check smtp.oauth".into() });
    }
    let reply = connection.command(Auth::new(Mechanism::Xoauth2, credentials, None)?).await?;
    if !reply.has_code(CHALLENGE_CODE) {
        return Ok(());
    }
    let challenge = STANDARD.decode(reply.first_word().unwrap_or_default()).unwrap_or_default();
    let reason: String =
        String::from_utf8_lossy(&challenge).chars().filter(|it| !it.is_control()).take(CHALLENGE_CHARS_MAX).collect();
    let Err(error) = connection.command("\r\n").await else { return Ok(()) };
    Err(SendError {
        is_permanent: !error.is_transient(),
        cause: format!("it has refused the access token: {reason} {error}. Check smtp.username and the token's scope"),
    })
}
