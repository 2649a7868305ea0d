//! The SQL that reads and counts accounts for administrators.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::{Row, Value};
use crate::store::SqlStore;

/// An account as it is listed for administrators. Times are milliseconds since 1970.
#[derive(Clone, Debug)]
pub struct StoredUser {
    /// The account's bare JID.
    pub account: String,
    /// Whether an administrator has locked the account.
    pub is_locked: bool,
    /// When the account was created.
    pub created_at: u64,
    /// When the account was last active.
    pub last_seen_at: Option<u64>,
    /// The client that the account used when it was last active.
    pub client: Option<String>,
}

pub(super) fn read_user(row: &Row) -> Result<StoredUser, StoreError> {
    Ok(StoredUser {
        account: row.text("account")?,
        is_locked: row.optional_text("locked")?.is_some(),
        created_at: row.number("created_at")?,
        last_seen_at: Some(row.number("seen_at")?).filter(|time| *time > 0),
        client: row.optional_text("client")?,
    })
}

impl SqlStore {
    /// Looks up one account.
    pub async fn user(&self, account: &BareJid) -> Result<Option<StoredUser>, StoreError> {
        let sql = "SELECT a.account, a.created_at, COALESCE(s.seen_at, 0) AS seen_at, s.client, l.account AS locked FROM accounts a \
               LEFT JOIN account_activity s ON s.account = a.account LEFT JOIN account_locks l ON l.account = a.account \
               WHERE a.account = $1";
        let rows = self.query(sql, &[account.as_str().into()]).await?;
        let Some(mut user) = rows.first().map(read_user).transpose()? else { return Ok(None) };
        // A large site records activity only once a day.
        user.last_seen_at = user.last_seen_at.max(self.last_xmpp_login(account).await?);
        Ok(Some(user))
    }

    /// How many accounts a domain has, and how many of them are locked.
    pub async fn count_users(&self, domain: &str) -> Result<(u64, u64), StoreError> {
        // Triggers maintain `account_counts`. Its totals, which belong to no day, are stored under day 0.
        let sql = "SELECT CAST(COALESCE(SUM(value) FILTER (WHERE metric = 'accounts'), 0) AS BIGINT) AS users, \
                   CAST(COALESCE(SUM(value) FILTER (WHERE metric = 'locked'), 0) AS BIGINT) AS locked \
                   FROM account_counts WHERE domain = $1 AND metric IN ('accounts', 'locked') AND day = 0";
        let rows = self.query(sql, &[domain.into()]).await?;
        let Some(row) = rows.first() else { return Ok((0, 0)) };
        Ok((row.number("users")?, row.number("locked")?))
    }

    /// How many offline messages an account has.
    pub async fn count_offline_messages(&self, account: &BareJid) -> Result<u64, StoreError> {
        let sql = "SELECT COUNT(*) AS count FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) AND waiting";
        let rows = self.reader.fetch_owner_rows(sql, &[Value::Jid(account)]).await?;
        Ok(rows.first().map_or(Ok(0), |row| row.get_u64("count"))?)
    }

    /// The properties that administrators have given an account or a group, as JSON.
    pub async fn properties(&self, owner: &BareJid) -> Result<Option<String>, StoreError> {
        let sql = "SELECT properties FROM account_properties WHERE account = $1";
        self.query(sql, &[owner.as_str().into()]).await?.first().map(|row| row.text("properties")).transpose()
    }

    /// Replaces the properties of an account or a group.
    pub async fn put_properties(&self, owner: &BareJid, properties: &str) -> Result<(), StoreError> {
        let sql = "INSERT INTO account_properties (account, properties) VALUES ($1, $2) \
               ON CONFLICT (account) DO UPDATE SET properties = excluded.properties";
        self.query(sql, &[owner.as_str().into(), properties.into()]).await.map(drop)
    }
}
