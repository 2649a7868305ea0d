//! The SQL that lists, searches and counts accounts for administrators.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::SqlStore;
use crate::sql::Record;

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

/// The filter for a list of accounts.
#[derive(Clone, Copy, Debug)]
pub struct UserQuery<'a> {
    /// The accounts' domain.
    pub domain: &'a str,
    /// A lower-case substring of the user name. If it contains `@`, it is matched against the whole JID.
    pub search: &'a str,
    /// Whether to list only locked accounts.
    pub only_locked: bool,
}

impl UserQuery<'_> {
    fn like_pattern(&self) -> String {
        let text = self.search.replace('!', "!!").replace('%', "!%").replace('_', "!_");
        if text.contains('@') { format!("%{text}%") } else { format!("%{text}%@%") }
    }
}

/// The SQL condition of a [`UserQuery`]. Its parameters are the domain, the search pattern and `only_locked`.
macro_rules! matching_users_sql {
    () => {
        "a.domain = $1 AND a.account LIKE $2 ESCAPE '!' AND (l.account IS NOT NULL OR CAST($3 AS BIGINT) = 0)"
    };
}

/// The `ORDER BY` clause of [`SqlStore::sorted_users`]. `$4` names the sort field.
macro_rules! order_by {
    ($direction:literal) => {
        concat!(
            " ORDER BY CASE CAST($4 AS TEXT) WHEN 'created' THEN a.created_at WHEN 'last_seen' THEN COALESCE(s.seen_at, 0) \
             WHEN 'status' THEN CASE WHEN l.account IS NULL THEN 0 ELSE 1 END ELSE 0 END ",
            $direction,
            ", CASE CAST($4 AS TEXT) WHEN 'client' THEN lower(COALESCE(s.client, '')) ELSE '' END ",
            $direction,
            ", a.account ",
            $direction,
            " LIMIT $5 OFFSET $6"
        )
    };
}

macro_rules! select_users {
    ($($rest:expr),+) => {
        concat!(
            "SELECT a.account, a.created_at, COALESCE(s.seen_at, 0) AS seen_at, s.client, l.account AS locked FROM accounts a \
             LEFT JOIN account_activity s ON s.account = a.account LEFT JOIN account_locks l ON l.account = a.account WHERE ",
            $($rest),+
        )
    };
}

fn read_user(row: &Record) -> Result<StoredUser, StoreError> {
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
        self.query(select_users!("a.account = $1"), &[account.as_str().into()])
            .await?
            .first()
            .map(read_user)
            .transpose()
    }

    /// At most `limit` matching accounts in JID order, starting at `start`.
    pub async fn users(&self, query: UserQuery<'_>, start: &str, limit: u64) -> Result<Vec<StoredUser>, StoreError> {
        let sql = select_users!(matching_users_sql!(), " AND a.account >= $4 ORDER BY a.account LIMIT $5");
        let pattern = query.like_pattern();
        let params = [
            query.domain.into(),
            pattern.as_str().into(),
            u64::from(query.only_locked).into(),
            start.into(),
            limit.into(),
        ];
        self.query(sql, &params).await?.iter().map(read_user).collect()
    }

    /// A page of matching accounts, sorted by `field`: `account`, `status`, `created`, `last_seen` or `client`. The query scans all
    /// matches.
    pub async fn sorted_users(
        &self,
        query: UserQuery<'_>,
        (field, descending): (&str, bool),
        offset: u64,
        limit: u64,
    ) -> Result<Vec<StoredUser>, StoreError> {
        let sql = match descending {
            true => select_users!(matching_users_sql!(), order_by!("DESC")),
            false => select_users!(matching_users_sql!(), order_by!("ASC")),
        };
        let (pattern, only_locked) = (query.like_pattern(), u64::from(query.only_locked));
        let params = [
            query.domain.into(),
            pattern.as_str().into(),
            only_locked.into(),
            field.into(),
            limit.into(),
            offset.into(),
        ];
        self.query(sql, &params).await?.iter().map(read_user).collect()
    }

    /// Counts the accounts that match `query`.
    pub async fn count_matching_users(&self, query: UserQuery<'_>) -> Result<u64, StoreError> {
        let sql = concat!(
            "SELECT COUNT(*) AS count FROM accounts a LEFT JOIN account_locks l ON l.account = a.account WHERE ",
            matching_users_sql!()
        );
        let pattern = query.like_pattern();
        let rows = self
            .query(sql, &[query.domain.into(), pattern.as_str().into(), u64::from(query.only_locked).into()])
            .await?;
        rows.first().map_or(Ok(0), |row| row.number("count"))
    }

    /// How many accounts a domain has, and how many of them are locked.
    pub async fn count_users(&self, domain: &str) -> Result<(u64, u64), StoreError> {
        let sql = "SELECT COUNT(*) AS users, COUNT(l.account) AS locked FROM accounts a \
               LEFT JOIN account_locks l ON l.account = a.account WHERE a.domain = $1";
        let rows = self.query(sql, &[domain.into()]).await?;
        rows.first().map_or(Ok((0, 0)), |row| Ok((row.number("users")?, row.number("locked")?)))
    }

    /// How many offline messages an account has.
    pub async fn count_offline_messages(&self, account: &BareJid) -> Result<u64, StoreError> {
        let sql = "SELECT COUNT(*) AS count FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) AND waiting";
        self.query(sql, &[account.as_str().into()]).await?.first().map_or(Ok(0), |row| row.number("count"))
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
