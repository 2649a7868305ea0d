//! A domain's Kerberos settings, and the exchange with one client.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::{SaslCondition, gssapi};

use super::keytab::Keytab;
use super::library::{Accepted, Context, Credential};
use super::names;

/// Verifies the tickets of one domain's users. It reads the keytab at each login, so new keys take effect at once.
#[derive(Clone, Debug)]
pub struct Acceptor {
    /// The virtual host.
    pub domain: String,
    /// The file with the keys of the `xmpp/…` principals.
    pub keytab_file: PathBuf,
    /// The realms whose users may log in. If empty, the realm of those principals.
    pub realms: Vec<String>,
    /// The file in which the library remembers recent logins.
    pub replay_cache: PathBuf,
}

/// An exchange whose ticket has been accepted.
#[derive(Debug)]
pub(crate) struct Exchange {
    context: Context,
    principal: String,
    account: BareJid,
    /// Whether the offer of security layers has been sent, which is the last challenge (RFC 4752 §3.2).
    has_sent_offer: bool,
}

/// The result of a valid message.
pub(crate) enum Progress {
    Challenge(Box<Exchange>, Vec<u8>),
    Authenticated(BareJid),
}

/// Why an exchange has failed.
pub(crate) struct Refusal {
    pub(crate) condition: SaslCondition,
    /// The principal's account, if the ticket was valid.
    pub(crate) account: Option<BareJid>,
    /// The cause, for the log only.
    pub(crate) reason: String,
}

impl Refusal {
    /// The server is at fault, so the attempt does not count against the client.
    pub(crate) fn unavailable(reason: impl ToString) -> Self {
        Self { condition: SaslCondition::TemporaryAuthFailure, account: None, reason: reason.to_string() }
    }

    fn not_authorized(reason: String) -> Self {
        Self { condition: SaslCondition::NotAuthorized, account: None, reason }
    }
}

impl Acceptor {
    /// Checks the library and the keytab. Returns the service principals and their key versions, as text.
    ///
    /// # Errors
    /// No login could succeed. The text names the remedy.
    pub fn check(&self) -> Result<String, String> {
        let keytab = Keytab::read(&self.keytab_file)?;
        self.admitted_realms(&keytab)?;
        self.credentials(&keytab)?;
        Ok(keytab.summary())
    }

    /// Creates the replay cache if it is missing.
    ///
    /// # Errors
    /// The file is not writable.
    pub fn prepare_replay_cache(&self) -> Result<(), String> {
        let path = &self.replay_cache;
        let create = || -> std::io::Result<()> {
            if let Some(directory) = path.parent() {
                fs::create_dir_all(directory)?;
            }
            OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
            Ok(())
        };
        create().map_err(|error| {
            format!("cannot write the replay cache {}: {error}; name a writable directory with --data", path.display())
        })
    }

    /// The configured realms, or else the only realm of the keytab's XMPP principals.
    fn admitted_realms<'a>(&'a self, keytab: &'a Keytab) -> Result<Vec<&'a str>, String> {
        if !self.realms.is_empty() {
            return Ok(self.realms.iter().map(String::as_str).collect());
        }
        let realm = keytab.sole_realm().ok_or("the keytab has several realms; set authentication.kerberos.realms")?;
        Ok(vec![realm])
    }

    /// The credentials with which to try a ticket. A credential without a principal makes the library try every key,
    /// which tolerates aliases and misnumbered key versions. It would also accept tickets for other services, which RFC
    /// 4752 §3.2 forbids. So a keytab with other services gets one credential per XMPP principal.
    fn credentials(&self, keytab: &Keytab) -> Result<Vec<Credential>, String> {
        let acquire = |principal| Credential::acquire(principal, &self.keytab_file, &self.replay_cache);
        if keytab.has_other_services() {
            keytab.xmpp_principals().map(Some).map(acquire).collect()
        } else {
            Ok(vec![acquire(None)?])
        }
    }

    /// Verifies a ticket with each credential in turn, until one accepts it.
    fn accept(&self, keytab: &Keytab, token: &[u8]) -> Result<Accepted, Refusal> {
        let mut errors = Vec::new();
        for credential in self.credentials(keytab).map_err(Refusal::unavailable)? {
            match credential.accept(token) {
                Ok(accepted) => return Ok(accepted),
                Err(error) => errors.push(error),
            }
        }
        // If the replay cache is not writable, blame the server instead of the client.
        self.prepare_replay_cache().map_err(Refusal::unavailable)?;
        Err(Refusal::not_authorized(format!("{}; the keytab has {}", errors.join("; "), keytab.summary())))
    }

    /// Handles the client's first message, which carries the ticket.
    pub(crate) fn start(&self, token: &[u8]) -> Result<Progress, Refusal> {
        let keytab = Keytab::read(&self.keytab_file).map_err(Refusal::unavailable)?;
        let realms = self.admitted_realms(&keytab).map_err(Refusal::unavailable)?;
        let Accepted { context, principal, reply } = self.accept(&keytab, token)?;
        let account = names::account_of(&principal, &realms, &self.domain)
            .map_err(|reason| Refusal::not_authorized(format!("{principal} {reason}")))?;
        let exchange = Box::new(Exchange { context, principal, account, has_sent_offer: false });
        // A client that has asked for mutual authentication gets the server's proof first, and the offer afterwards.
        if reply.is_empty() { exchange.send_offer() } else { Ok(Progress::Challenge(exchange, reply)) }
    }
}

impl Exchange {
    /// Handles the client's response to a challenge.
    pub(crate) fn respond(mut self: Box<Self>, token: &[u8]) -> Result<Progress, Refusal> {
        if !self.has_sent_offer {
            return self.send_offer();
        }
        let message =
            self.context.unwrap_token(token).map_err(|error| self.refusal(SaslCondition::NotAuthorized, &error))?;
        match gssapi::authorization_identity(&message) {
            Some(authzid) if names::is_own_identity(authzid, &self.principal, &self.account) => {
                Ok(Progress::Authenticated(self.account))
            }
            Some(authzid) => Err(self.refusal(SaslCondition::InvalidAuthzid, &format!("may not log in as {authzid}"))),
            None => Err(self.refusal(SaslCondition::MalformedRequest, "the client must select no security layer")),
        }
    }

    fn send_offer(mut self: Box<Self>) -> Result<Progress, Refusal> {
        let offer = self
            .context
            .wrap(&gssapi::SECURITY_LAYER_OFFER)
            .map_err(|error| self.refusal(SaslCondition::NotAuthorized, &error))?;
        self.has_sent_offer = true;
        Ok(Progress::Challenge(self, offer))
    }

    fn refusal(&self, condition: SaslCondition, reason: &str) -> Refusal {
        Refusal { condition, account: Some(self.account.clone()), reason: format!("{}: {reason}", self.principal) }
    }
}
