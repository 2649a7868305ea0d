//! Authenticates users against LDAP or Active Directory. A login is one search and one bind, whatever the directory's size. Groups are read
//! only by the periodic [`Ldap::list`].
//!
//! | file | subject |
//! |---|---|
//! | `config` | the settings |
//! | `pool` | connections and failover |
//! | `entry` | from an entry to a user |
//! | `listing` | all users and groups |

mod config;
mod entry;
mod listing;
mod pool;

use std::sync::Arc;

use async_trait::async_trait;
use ldap3::{Scope, SearchEntry, ldap_escape};
use vesta_engine::login::{Authenticator, Outcome};
use vesta_xmpp::{BareJid, Secret};

pub use self::config::{Attributes, Config};
pub use self::entry::User;
pub use self::listing::{DirectoryListing, normalize_dn};
use self::pool::{ConnectionPurpose, Pool};
use crate::{DiagnosticSteps, describe_profile};

/// The provider's name.
pub const PROVIDER_NAME: &str = "ldap";
/// The result codes with which servers refuse a user: constraint violation, no such object, inappropriate authentication, invalid
/// credentials, insufficient access, and unwilling to perform.
const REJECTION_CODES: [u32; 6] = [19, 32, 48, 49, 50, 53];

/// One virtual host's directory.
#[derive(Debug)]
pub struct Ldap {
    config: Arc<Config>,
    host: String,
    username_suffix: String,
    pool: Pool,
}

impl Ldap {
    /// Creates the provider. Connections are opened on first use.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn new(config: &Config, host: &str) -> Result<Self, String> {
        config.validate()?;
        let has_domain =
            ["userPrincipalName", "mail"].iter().any(|name| name.eq_ignore_ascii_case(&config.username_attribute));
        let username_suffix = config
            .username_suffix
            .clone()
            .unwrap_or_else(|| if has_domain { format!("@{host}") } else { String::new() });
        let config = Arc::new(config.clone());
        Ok(Self { pool: Pool::new(config.clone())?, config, host: host.into(), username_suffix })
    }

    fn filter_for(&self, account: &BareJid) -> String {
        let value = format!("{}{}", account.local().unwrap_or_default(), self.username_suffix);
        format!(
            "(&{}({}={}))",
            config::parenthesized(&self.config.user_filter),
            self.config.username_attribute,
            ldap_escape(value)
        )
    }

    /// Finds the users with exactly this account name. The server's matching rules may return more entries, which are filtered out.
    async fn find_users(&self, account: &BareJid) -> Result<Vec<User>, String> {
        let (filter, attributes) = (&self.filter_for(account), &self.user_attributes());
        let search = |mut ldap: ldap3::Ldap| async move {
            ldap.with_timeout(self.config.timeout.0)
                .search(&self.config.base_dn, Scope::Subtree, filter, attributes)
                .await?
                .success()
        };
        let (entries, _) = self.pool.with_connection(ConnectionPurpose::Search, search).await?;
        let users = entries.into_iter().flat_map(|entry| self.users_from_entry(&SearchEntry::construct(entry)));
        Ok(users.filter(|user| user.identity.account == *account).collect())
    }

    /// Whether the directory accepts a password.
    async fn bind(&self, dn: &str, password: &str) -> Result<bool, String> {
        // An empty password or DN would make an anonymous bind, which succeeds (RFC 4513 §5.1.2).
        if password.is_empty() || dn.is_empty() {
            return Ok(false);
        }
        let bind = |mut ldap: ldap3::Ldap| async move {
            let result = ldap.with_timeout(self.config.timeout.0).simple_bind(dn, password).await?;
            if REJECTION_CODES.contains(&result.rc) { Ok(false) } else { result.success().map(|_| true) }
        };
        self.pool.with_connection(ConnectionPurpose::Bind, bind).await
    }

    async fn check_login(&self, account: &BareJid, password: &Secret) -> Result<Outcome, String> {
        let mut users = self.find_users(account).await?;
        if users.len() > 1 {
            tracing::warn!(%account, "login refused: several directory entries have this user name");
        }
        let refusal = if users.is_empty() { Outcome::Unknown } else { Outcome::Rejected };
        let Some(user) = users.pop().filter(|user| users.is_empty() && !user.is_disabled) else {
            // Send as many requests as for a known user, so that timing does not reveal which users exist (threat T14).
            self.bind(&format!("cn=vesta-unknown-user,{}", self.config.base_dn), "unknown").await?;
            return Ok(refusal);
        };
        let is_valid = self.bind(&user.dn, &String::from_utf8_lossy(password.expose())).await?;
        Ok(if is_valid { Outcome::Accepted(Some(user.identity)) } else { refusal })
    }

    /// Tests the connection to each server, the user listing, and optionally one user's login.
    pub async fn run_diagnostics(&self, account: Option<&BareJid>, password: Option<&Secret>) -> DiagnosticSteps {
        let mut steps = DiagnosticSteps::default();
        for (server, url) in self.config.urls.iter().enumerate() {
            let security = if url.starts_with("ldaps") || self.config.starttls {
                "with TLS and a valid certificate"
            } else {
                "without TLS"
            };
            if let Some(mut connection) =
                steps.record(self.pool.connect(server).await, |_| format!("connected to {url} {security}"))
            {
                let name =
                    Some(self.config.bind_dn.as_str()).filter(|dn| !dn.is_empty()).unwrap_or("an anonymous user");
                steps.record(self.pool.bind_service_account(&mut connection).await, |()| format!("bound as {name}"));
            }
        }
        let counts = |it: &DirectoryListing| {
            format!(
                "read {} users and {} groups, and skipped {} entries that are disabled or have no usable name",
                it.users.len(),
                it.group_names().len(),
                it.skipped_entry_count
            )
        };
        let Some(listing) = steps.record(self.list().await, counts) else { return steps };
        if listing.users.is_empty() {
            steps.0.push(Err("found no user; check base_dn, user_filter and username_attribute".into()));
        }
        let roles = self.config.roles.groups_by_role();
        let groups = roles.iter().flat_map(|(_, groups)| *groups).map(String::as_str);
        for name in std::collections::BTreeSet::from_iter(groups.chain(self.config.named_groups())) {
            steps.record(listing.members(name), |members| format!("the group {name:?} has {} members", members.len()));
        }
        if let Some(account) = account {
            self.diagnose_user(account, password, &mut steps).await;
        }
        steps
    }

    async fn diagnose_user(
        &self,
        account: &BareJid,
        password: Option<&Secret>,
        steps: &mut DiagnosticSteps,
    ) -> Option<()> {
        let found = self.find_users(account).await.and_then(|users| match <[User; 1]>::try_from(users) {
            Ok([user]) if user.is_disabled => Err(format!("{} is disabled", user.dn)),
            Ok([user]) => Ok(user),
            Err(users) => Err(format!("{} entries match {}", users.len(), self.filter_for(account))),
        });
        let user = steps.record(found, |user| format!("{account} is {}", user.dn))?;
        steps.add_info(describe_profile(&user.identity.profile));
        let bound = self.bind(&user.dn, &String::from_utf8_lossy(password?.expose())).await;
        steps.record(
            bound.and_then(|is_valid| is_valid.then_some(()).ok_or("the directory has refused the password".into())),
            |()| "the password is correct".into(),
        )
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
        Some(match self.find_users(account).await.as_deref() {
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
