//! Who may do what: roles, and the credentials that identify a caller.

mod login;
mod throttle;
pub(crate) mod tokens;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_storage::sql::Record;
use vesta_xmpp::BareJid;

use crate::Admin;
use crate::error::{ErrorKind, Result};

/// Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Reads everything but users' content.
    Viewer,
    /// Manages accounts, groups and sessions.
    UserManager,
    /// Manages rooms, pubsub nodes, bans and the cluster.
    Operator,
    /// Manages settings and access, and reads archives.
    Administrator,
}

impl Role {
    /// Its name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::UserManager => "user-manager",
            Role::Operator => "operator",
            Role::Administrator => "administrator",
        }
    }
}

/// A role, for one domain or for all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) role: Role,
    pub(crate) domain: Option<String>,
}

impl Grant {
    pub(crate) const ALL: Grant = Grant { role: Role::Administrator, domain: None };

    /// From the columns `role` and `domain`.
    pub(crate) fn read(row: &Record) -> Result<Self> {
        let role = serde_json::from_value(row.text("role")?.into());
        let role =
            role.map_err(|error| ErrorKind::Unavailable.because(format!("a stored role is unknown: {error}")))?;
        Ok(Self { role, domain: Some(row.text("domain")?).filter(|domain| !domain.is_empty()) })
    }

    pub(crate) fn covers(&self, other: &Grant) -> bool {
        self.role >= other.role && (self.domain.is_none() || self.domain == other.domain)
    }
}

/// Who runs a command.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The name in the audit log.
    pub(crate) name: String,
    /// The account that is logged in, or that has created the token.
    pub(crate) account: Option<BareJid>,
    pub(crate) grant: Grant,
    /// The front end.
    pub(crate) via: &'static str,
}

impl Caller {
    /// Someone with the administration socket or an administrator's certificate.
    pub fn ctl() -> Self {
        Self { name: "vesta ctl".into(), account: None, grant: Grant::ALL, via: "ctl" }
    }
}

impl Admin {
    pub(crate) async fn grant_of(&self, account: &BareJid) -> Result<Option<Grant>> {
        if self.config.admins.contains(account) {
            return Ok(Some(Grant::ALL));
        }
        let sql = "SELECT role, domain FROM admin_roles WHERE account = $1";
        self.store.query(sql, &[account.as_str().into()]).await?.first().map(Grant::read).transpose()
    }

    /// The domain that the roles from a host's providers are limited to. Those of the first host apply to all.
    pub(crate) fn role_scope<'a>(&self, host: &'a str) -> Option<&'a str> {
        Some(host).filter(|host| *host != self.config.default_domain)
    }

    /// An authenticated account as a caller, if it has a role.
    pub(crate) async fn caller(&self, account: &BareJid, via: &'static str) -> Result<Option<Caller>> {
        let caller = |grant| Caller { name: account.to_string(), account: Some(account.clone()), grant, via };
        Ok(self.grant_of(account).await?.map(caller))
    }

    /// Counts an event, and returns how many there have been since the counter began. It begins again after `seconds`.
    pub(crate) async fn count(&self, name: &str, seconds: u64) -> Result<u64> {
        let sql = "INSERT INTO admin_counters AS c (name, count, until) VALUES ($1, 1, $3) ON CONFLICT (name) DO UPDATE SET \
                   count = CASE WHEN c.until <= $2 THEN 1 ELSE c.count + 1 END, \
                   until = CASE WHEN c.until <= $2 THEN $3 ELSE c.until END RETURNING count";
        let now = crate::types::now();
        let rows = self.store.query(sql, &[name.into(), now.into(), (now + seconds * 1000).into()]).await?;
        Ok(rows.first().map_or(Ok(u64::MAX), |row| row.number("count"))?)
    }
}
