//! Authenticates users against LDAP or Active Directory. A login is one search and one bind, whatever the directory's
//! size. Groups are read only by the periodic [`Ldap::list`].
//!
//! | file | subject |
//! |---|---|
//! | `config`, `preset` | the settings |
//! | `result_codes` | refused requests and failed servers |
//! | `pool` | connections and failover |
//! | `dn`, `entry` | from an entry to a user |
//! | `search` | searches beyond a size limit |
//! | `listing`, `reader` | all users and groups |
//! | `diagnostics` | the connection test |

mod config;
mod diagnostics;
mod dn;
mod entry;
mod listing;
mod pool;
mod preset;
mod reader;
mod result_codes;
mod search;

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use ldap3::{Scope, SearchEntry, ldap_escape};
use vesta_engine::login::{Authenticator, Outcome};
use vesta_xmpp::jid::unescape_local;
use vesta_xmpp::{BareJid, Secret};

pub use self::config::{Attributes, Config};
pub use self::dn::normalize_dn;
pub use self::entry::User;
pub use self::listing::DirectoryListing;
use self::pool::{ConnectionPurpose, Pool};
pub use self::preset::Preset;
use self::result_codes::{is_server_failure, is_user_refused};

/// The provider's name.
pub const PROVIDER_NAME: &str = "ldap";
/// A longer password is refused. Servers close the connection on an oversized request, which would look like an outage.
const PASSWORD_BYTES_MAX: usize = 16 * 1024;

/// One virtual host's directory.
#[derive(Debug)]
pub struct Ldap {
    config: Arc<Config>,
    host: String,
    username_suffix: String,
    pool: Pool,
}

/// What follows the user name in the user name attribute. By default it is `@host` if that attribute holds addresses.
fn username_suffix(config: &Config, host: &str) -> String {
    if let Some(suffix) = &config.username_suffix {
        return suffix.clone();
    }
    let holds_addresses =
        ["userPrincipalName", "mail"].iter().any(|name| name.eq_ignore_ascii_case(&config.username_attribute));
    if holds_addresses { format!("@{host}") } else { String::new() }
}

impl Ldap {
    /// Creates the provider. Connections are opened on first use.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn new(config: &Config, host: &str) -> Result<Self, String> {
        config.validate(host)?;
        let username_suffix = username_suffix(config, host);
        let config = Arc::new(config.clone());
        Ok(Self { pool: Pool::new(config.clone())?, config, host: host.into(), username_suffix })
    }

    /// An account's possible values of the user name attribute, which may be escaped or not.
    fn directory_names(&self, account: &BareJid) -> BTreeSet<String> {
        let local = account.local().unwrap_or_default();
        // A JID has `İ` in lower case, as two characters. Directories do not match those with `İ`, so both spellings
        // are searched.
        let spellings = |name: String| [name.replace("i\u{307}", "İ"), name];
        let names = [unescape_local(local), local.to_owned()].into_iter().flat_map(spellings);
        names.map(|name| name + &self.username_suffix).collect()
    }

    /// The search filter for the users that have one of the account's names.
    fn filter_for(&self, account: &BareJid) -> String {
        let condition = |name| format!("({}={})", self.config.username_attribute, ldap_escape(name));
        let conditions = Vec::from_iter(self.directory_names(account).into_iter().map(condition));
        let any = if conditions.len() > 1 { format!("(|{})", conditions.concat()) } else { conditions.concat() };
        format!("(&{}{any})", config::parenthesized(&self.config.user_filter))
    }

    /// Finds the users with exactly this account name. The server's matching rules may return more entries, which are
    /// filtered out. Also returns the index of the server that has answered.
    async fn find_users(&self, account: &BareJid) -> Result<(Vec<User>, usize), String> {
        let filter = &self.filter_for(account);
        let attributes = &self.user_attributes();
        let search = |mut ldap: ldap3::Ldap| async move {
            ldap.with_timeout(self.config.timeout.0)
                .search(&self.config.base_dn, Scope::Subtree, filter, attributes)
                .await?
                .success()
        };
        let preferred_server = None;
        let ((entries, _), server) =
            self.pool.with_connection(ConnectionPurpose::Search, preferred_server, search).await?;
        let users = entries.into_iter().flat_map(|entry| self.users_from_entry(&SearchEntry::construct(entry)));
        let mut users = Vec::from_iter(users.filter(|user| user.identity.account == *account));
        entry::remove_copies(&mut users);
        Ok((users, server))
    }

    /// Whether the directory accepts a password. Prefers the `server` that has found the user, because another replica
    /// may lack them.
    async fn bind(&self, server: usize, dn: &str, password: &str) -> Result<bool, String> {
        // An empty password or DN would make an anonymous bind, which succeeds (RFC 4513 §5.1.2).
        if password.is_empty() || dn.is_empty() {
            return Ok(false);
        }
        let bind = |mut ldap: ldap3::Ldap| async move {
            let result = ldap.with_timeout(self.config.timeout.0).simple_bind(dn, password).await?;
            if is_user_refused(result.rc) { Ok(false) } else { result.success().map(|_| true) }
        };
        let (is_accepted, _server) = self.pool.with_connection(ConnectionPurpose::Bind, Some(server), bind).await?;
        Ok(is_accepted)
    }

    /// Binds as a user who does not exist. Servers refuse that with various codes, so only a failure of the server
    /// counts as an error.
    async fn bind_decoy(&self, server: usize) -> Result<(), String> {
        let dn = &format!("cn=vesta-unknown-user,{}", self.config.base_dn);
        let bind = |mut ldap: ldap3::Ldap| async move {
            let result = ldap.with_timeout(self.config.timeout.0).simple_bind(dn, "unknown").await?;
            match result.success() {
                Err(error) if is_server_failure(&error) => Err(error),
                _ => Ok(()),
            }
        };
        self.pool.with_connection(ConnectionPurpose::Bind, Some(server), bind).await.map(drop)
    }

    /// Finds the account's entry, and binds as it. An error means that the directory is unavailable.
    async fn check_login(&self, account: &BareJid, password: &Secret) -> Result<Outcome, String> {
        let (mut users, server) = self.find_users(account).await?;
        if users.len() > 1 {
            tracing::warn!(%account, "login refused: several directory entries have this user name");
        }
        let refusal = if users.is_empty() { Outcome::Unknown } else { Outcome::Rejected };
        let is_sendable = password.expose().len() <= PASSWORD_BYTES_MAX;
        let is_one_enabled_user = matches!(users.as_slice(), [user] if !user.is_disabled);
        let user = if is_one_enabled_user && is_sendable { users.pop() } else { None };
        let Some(user) = user else {
            // Send as many requests as for a known user, so that timing does not reveal which users exist (threat T14).
            self.bind_decoy(server).await?;
            return Ok(refusal);
        };
        let is_valid = self.bind(server, &user.dn, &String::from_utf8_lossy(password.expose())).await?;
        Ok(if is_valid { Outcome::Accepted(Some(user.identity)) } else { refusal })
    }
}

#[async_trait]
impl Authenticator for Ldap {
    fn name(&self) -> &'static str {
        PROVIDER_NAME
    }

    fn checks_passwords(&self) -> bool {
        true
    }

    async fn check_password(&self, account: &BareJid, password: &Secret) -> Outcome {
        self.check_login(account, password).await.unwrap_or_else(|cause| {
            tracing::debug!(%account, cause, "a login failed temporarily, because the directory is unavailable");
            Outcome::Unavailable
        })
    }

    async fn look_up(&self, account: &BareJid) -> Option<Outcome> {
        Some(match self.find_users(account).await.map(|(users, _)| users).as_deref() {
            Ok([]) => Outcome::Unknown,
            Ok([user]) if !user.is_disabled => Outcome::Accepted(Some(user.identity.clone())),
            Ok(_) => Outcome::Rejected,
            Err(cause) => {
                tracing::debug!(%account, cause, "cannot look a user up, because the directory is unavailable");
                Outcome::Unavailable
            }
        })
    }
}
