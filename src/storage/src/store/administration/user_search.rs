//! Lists, searches and sorts a domain's accounts. The statements scan only `user_index`, and read other tables for the rows that need them.

use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_management::list::{fold, search_words};

use super::users::{StoredUser, read_user};
use crate::database::{Row, Value};
use crate::store::SqlStore;

/// The filter for a list of accounts.
#[derive(Clone, Copy, Debug)]
pub struct UserQuery<'a> {
    /// The accounts' domain.
    pub domain: &'a str,
    /// Words that must each be part of the user name or the indexed profile. A word with `@` is also matched against the whole JID.
    pub search: &'a str,
    /// Whether to list only locked accounts.
    pub only_locked: bool,
    /// Lists only the accounts that are among `online_accounts`, or only the others.
    pub online: Option<bool>,
    /// The accounts that have a session. Needed only to filter or sort by that.
    pub online_accounts: &'a [String],
}

/// An account with the fields of its index entry.
#[derive(Clone, Debug)]
pub struct FoundUser {
    /// The account.
    pub user: StoredUser,
    /// The full name.
    pub name: Option<String>,
    /// The email address.
    pub email: Option<String>,
}

impl UserQuery<'_> {
    /// The `LIKE` patterns for the first word, the second word, and the remaining words in their order.
    fn patterns(&self) -> [String; 3] {
        let text = fold(self.search).replace('!', "!!").replace('%', "!%").replace('_', "!_");
        let text = Vec::from_iter(search_words(&text)).join(" ");
        let mut parts = text.splitn(3, ' ');
        std::array::from_fn(|_| match parts.next().unwrap_or_default().replace(' ', "%") {
            part if part.is_empty() => "%".into(),
            part if part.contains('@') => format!("%{part}%"),
            part => format!("%{part}%@%"),
        })
    }
}

/// A statement for both databases, over all accounts and over the locked ones. `$1` to `$6` are the parameters of a [`UserQuery`].
struct Statement {
    postgres: [String; 2],
    sqlite: [String; 2],
}

const IS_LOCKED: &str = "EXISTS (SELECT 1 FROM account_locks l WHERE l.account = u.account)";
const CREATED_AT: &str = "(SELECT created_at FROM accounts a WHERE a.account = u.account)";
const SEEN_AT: &str = "COALESCE((SELECT seen_at FROM account_activity s WHERE s.account = u.account), 0)";
const CLIENT: &str = "(SELECT client FROM account_activity s WHERE s.account = u.account)";

impl Statement {
    /// `build` gets the `FROM` and `WHERE` clauses of the matching entries, and the condition that an entry's account is online.
    fn new(build: impl Fn(&str, &str) -> String) -> Self {
        let [postgres, sqlite] = ["json_array_elements_text(CAST($6 AS JSON))", "json_each($6)"].map(|accounts| {
            let is_online = format!("(u.account IN (SELECT value FROM {accounts}))");
            let words = ["$2", "$3", "$4"].map(|it| format!("({it} = '%' OR search_text LIKE {it} ESCAPE '!')")).join(" AND ");
            ["", "AND u.account IN (SELECT account FROM account_locks)"].map(|locked| {
                let matches = format!(
                    "FROM user_index u WHERE u.domain = $1 AND {words} AND ($5 = '' OR ($5 = 'online') = {is_online}) {locked}"
                );
                build(&matches, &is_online)
            })
        });
        Self { postgres, sqlite }
    }

    /// `$7` names the sort field. Accounts without a name or an email address follow the others.
    fn sorted(direction: &str) -> Self {
        Self::new(|matches, is_online| {
            let order = format!("number_key {direction}, text_key {direction}, account {direction}");
            let page = format!(
                "SELECT account, name, email, CASE $7 WHEN 'created' THEN {CREATED_AT} WHEN 'last_seen' THEN {SEEN_AT} \
                 WHEN 'status' THEN CAST({IS_LOCKED} AS INTEGER) WHEN 'online' THEN CAST({is_online} AS INTEGER) \
                 WHEN 'name' THEN CAST(name = '' AS INTEGER) WHEN 'email' THEN CAST(email = '' AS INTEGER) ELSE 0 END AS number_key, \
                 CASE $7 WHEN 'client' THEN lower(COALESCE({CLIENT}, '')) WHEN 'name' THEN folded_name \
                 WHEN 'email' THEN folded_email ELSE '' END AS text_key {matches} ORDER BY {order} LIMIT $8 OFFSET $9"
            );
            select_users(&format!("FROM ({page}) u ORDER BY {order}"))
        })
    }
}

fn select_users(clauses: &str) -> String {
    format!(
        "SELECT account, NULLIF(name, '') AS name, NULLIF(email, '') AS email, {CREATED_AT} AS created_at, {SEEN_AT} AS seen_at, \
         {CLIENT} AS client, (SELECT account FROM account_locks l WHERE l.account = u.account) AS locked {clauses}"
    )
}

static COUNT: LazyLock<Statement> =
    LazyLock::new(|| Statement::new(|matches, _| format!("SELECT COUNT(*) AS count {matches}")));
static BY_ADDRESS: LazyLock<Statement> = LazyLock::new(|| {
    Statement::new(|matches, _| select_users(&format!("{matches} AND account >= $7 ORDER BY account LIMIT $8")))
});
static ASCENDING: LazyLock<Statement> = LazyLock::new(|| Statement::sorted("ASC"));
static DESCENDING: LazyLock<Statement> = LazyLock::new(|| Statement::sorted("DESC"));

fn read_found_user(row: &Row) -> Result<FoundUser, StoreError> {
    Ok(FoundUser { user: read_user(row)?, name: row.optional_text("name")?, email: row.optional_text("email")? })
}

impl SqlStore {
    /// At most `limit` matching accounts in JID order, starting at `start`.
    pub async fn users(&self, query: UserQuery<'_>, start: &str, limit: u64) -> Result<Vec<FoundUser>, StoreError> {
        self.query_users(&BY_ADDRESS, query, &[start.into(), limit.into()]).await?.iter().map(read_found_user).collect()
    }

    /// A page of matching accounts, sorted by `field`: `account`, `name`, `email`, `online`, `status`, `created`, `last_seen` or `client`.
    /// The query scans all matches.
    pub async fn sorted_users(
        &self,
        query: UserQuery<'_>,
        (field, descending): (&str, bool),
        offset: u64,
        limit: u64,
    ) -> Result<Vec<FoundUser>, StoreError> {
        let statement = if descending { &DESCENDING } else { &ASCENDING };
        let rows = self.query_users(statement, query, &[field.into(), limit.into(), offset.into()]).await?;
        rows.iter().map(read_found_user).collect()
    }

    /// Counts the accounts that match `query`.
    pub async fn count_matching_users(&self, query: UserQuery<'_>) -> Result<u64, StoreError> {
        self.query_users(&COUNT, query, &[]).await?.first().map_or(Ok(0), |row| row.number("count"))
    }

    /// Those of `accounts` that have a full name, each with that name.
    pub async fn user_names(&self, accounts: &[&str]) -> Result<Vec<(String, String)>, StoreError> {
        let sql = self.for_dialect(
            "SELECT account, name FROM (SELECT DISTINCT json_array_elements_text(CAST($1 AS JSON)) AS jid) k, \
             LATERAL (SELECT account, name FROM user_index WHERE account = k.jid LIMIT 1) u WHERE name <> ''",
            "SELECT account, name FROM user_index WHERE account IN (SELECT value FROM json_each($1)) AND name <> ''",
        );
        let accounts = serde_json::json!(accounts).to_string();
        let rows = self.query(sql, &[accounts.as_str().into()]).await?;
        rows.iter().map(|row| Ok((row.text("account")?, row.text("name")?))).collect()
    }

    async fn query_users(
        &self,
        statement: &'static Statement,
        query: UserQuery<'_>,
        further_params: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let ([first, second, rest], online_accounts) =
            (query.patterns(), serde_json::json!(query.online_accounts).to_string());
        let state = query.online.map_or("", |is_online| if is_online { "online" } else { "offline" });
        let mut params = Vec::from([query.domain, first.as_str(), second.as_str(), rest.as_str()].map(Value::from));
        params.extend([Value::from(state), online_accounts.as_str().into()]);
        params.extend_from_slice(further_params);
        let variant = usize::from(query.only_locked);
        self.query(self.for_dialect(&statement.postgres[variant], &statement.sqlite[variant]), &params).await
    }
}
