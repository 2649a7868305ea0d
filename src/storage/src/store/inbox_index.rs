//! Reads and backfills the [inbox index](vesta_engine::inbox_index), which triggers maintain.
//!
//! Citus workers have no index, because it would add several statements to each message. An inbox is read whole there,
//! once per load. Only an inbox that was loaded before the distribution still asks for parts.

use std::sync::LazyLock;

use vesta_engine::inbox_index::{self, End, IndexedChat, KEY_PREFIX, Selection};
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::SqlStore;
use crate::database::{BulkStatement, ColumnType, OPERATION_TIMEOUT, Profile, Row, Value};

/// The backfill locks accounts in another order than the writers, so they can deadlock. With this timeout of 50 ms, the
/// backfill gives up long before PostgreSQL would abort a writer.
const YIELDS_TO_WRITERS: Profile = Profile { settings: &[("lock_timeout", "50")], timeout: OPERATION_TIMEOUT };

/// Rewrites values without changing them, so that the triggers index them.
static FIRE_TRIGGERS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", ColumnType::Text), ("key", ColumnType::Text)],
        "UPDATE account_data SET value = value WHERE (account, key) IN (SELECT account, key FROM rows)",
    )
});

/// Builds a statement on the conversations of the account `$1` whose last id is between `$2` and `$3`.
macro_rules! statement {
    ($columns:literal, $filter:literal, $order:literal) => {
        concat!(
            "SELECT ",
            $columns,
            " FROM inbox_chats c WHERE account = $1 AND last_id BETWEEN $2 AND $3",
            $filter,
            $order
        )
    };
}

/// Chooses the statement that reads these columns for a [`Selection`].
macro_rules! select {
    ($selection:expr, $columns:literal, $order:literal) => {
        if $selection.is_unread_only {
            statement!($columns, " AND unread > 0", $order)
        } else {
            statement!($columns, "", $order)
        }
    };
}

/// Chooses the statement that reads the columns of [`read_chat`] for a [`Selection`].
macro_rules! select_chats {
    ($selection:expr, $order:literal) => {
        select!(
            $selection,
            "last_id, key, (SELECT value FROM account_data d WHERE d.account = c.account AND d.key = c.key) AS value",
            $order
        )
    };
}

/// The first three parameters of a statement for a [`Selection`].
fn parameters<'a>(account: &'a BareJid, Selection { last_ids, .. }: &Selection) -> [Value<'a>; 3] {
    [Value::Jid(account), Value::from_u64(*last_ids.start()), Value::from_u64(*last_ids.end())]
}

fn read_chat(row: &Row) -> Result<IndexedChat, StoreError> {
    Ok(IndexedChat { last_id: row.number("last_id")?, key: row.text("key")?, value: row.bytes("value")?.into() })
}

impl SqlStore {
    /// The name of the backfill that runs [`SqlStore::backfill_inboxes`].
    pub const INBOX_BACKFILL: &str = "inboxes";

    pub(super) async fn read_inbox_chats(
        &self,
        account: &BareJid,
        selection: &Selection,
        end: End,
        limit: u64,
    ) -> Result<Vec<IndexedChat>, StoreError> {
        if self.is_distributed() {
            return Ok(inbox_index::select(self.data_with_prefix(account, KEY_PREFIX).await?, selection, end, limit));
        }
        let sql = match end {
            End::Oldest => select_chats!(selection, " ORDER BY last_id LIMIT $4 + 0"),
            End::Newest => select_chats!(selection, " ORDER BY last_id DESC LIMIT $4 + 0"),
        };
        let [account, first, last] = parameters(account, selection);
        self.reader.fetch_rows(sql, &[account, first, last, limit.into()]).await?.iter().map(read_chat).collect()
    }

    pub(super) async fn count_inbox_chats(&self, account: &BareJid, selection: &Selection) -> Result<u64, StoreError> {
        if self.is_distributed() {
            return Ok(self.read_inbox_chats(account, selection, End::Oldest, u64::MAX).await?.len() as u64);
        }
        let sql = select!(selection, "COUNT(*) AS found", "");
        let row = self.reader.fetch_optional_row(sql, &parameters(account, selection)).await?;
        row.map_or(Ok(0), |row| row.number("found"))
    }

    /// Finds the conversation that a full inbox drops to make room. The statement is the SQL form of
    /// `inbox_index::displaced`.
    pub(super) async fn read_displaced_chat(
        &self,
        account: &BareJid,
        stranger_domain: Option<&str>,
    ) -> Result<Option<IndexedChat>, StoreError> {
        if self.is_distributed() {
            return Ok(inbox_index::displaced(self.data_with_prefix(account, KEY_PREFIX).await?, stranger_domain));
        }
        // The oldest conversation of one domain is dropped. A *stranger* is a peer whose conversation the user has not
        // accepted, and `stranger_domain` (`$2`) is set if the new conversation is with one. Without it, the choice is
        // the empty domain, under which all accepted conversations are indexed. Otherwise it is the domain with the
        // most strangers (`most`), unless the new stranger's domain (`own`) would overtake it. Between equal counts,
        // the domain with the older conversation loses. `last_id + 0` matches the index `inbox_chats_by_domain`.
        let sql = "SELECT last_id, key, (SELECT value FROM account_data d WHERE d.account = c.account AND d.key = c.key) AS value \
                   FROM inbox_chats c WHERE account = $1 AND stranger_domain = CASE WHEN $2 = '' THEN '' ELSE \
                   (SELECT COALESCE((SELECT own.domain FROM inbox_domains own WHERE own.domain = $2 AND own.account = $1 \
                   AND (own.strangers + 1, most.oldest_id) > (most.strangers, own.oldest_id)), most.domain) FROM inbox_domains most \
                   WHERE most.account = $1 AND most.strangers > 0 ORDER BY most.strangers DESC, most.oldest_id LIMIT 1) END \
                   ORDER BY last_id + 0 LIMIT 1";
        let values = [Value::Jid(account), stranger_domain.unwrap_or_default().into()];
        self.reader.fetch_optional_row(sql, &values).await?.as_ref().map(read_chat).transpose()
    }

    /// Indexes a batch of the conversations that are older than the index. A position is the last scanned account and
    /// key, separated by a space, and is empty at first. Returns the next position, or `None` at the end.
    pub async fn backfill_inboxes(&self, position: &str) -> Result<Option<String>, StoreError> {
        let (account, key) = position.split_once(' ').unwrap_or(("", KEY_PREFIX));
        let sql = "SELECT key, account, (SELECT last_id FROM inbox_chats c WHERE c.key = d.key AND c.account = d.account) AS last_id \
                   FROM account_data d WHERE (key, account) > ($1, $2) ORDER BY key, account LIMIT 250";
        let mut missing = Vec::new();
        let mut next = None;
        for row in self.query(sql, &[key.into(), account.into()]).await? {
            let account = row.text("account")?;
            let key = row.text("key")?;
            // The rows are sorted by key, so the first row with another prefix ends the backfill.
            if !key.starts_with(KEY_PREFIX) {
                next = None;
                continue;
            }
            next = Some(format!("{account} {key}"));
            let is_indexed = row.get::<Option<i64>>("last_id")?.is_some();
            if !is_indexed {
                missing.extend([account, key]);
            }
        }
        if !missing.is_empty() {
            let values = Vec::from_iter(missing.iter().map(|text| Value::Text(text)));
            self.reader.ready_database()?.fetch_bulk_rows_with(&YIELDS_TO_WRITERS, &FIRE_TRIGGERS, &values).await?;
        }
        Ok(next)
    }
}
