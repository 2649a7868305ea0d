//! The [batched](BatchedRead) reads that fill an account's caches. A login causes them for each contact that is not
//! cached.

use std::sync::LazyLock;

use bytes::Bytes;
use vesta_engine::StoreError;
use vesta_engine::account_id::AccountId;
use vesta_engine::inbox_index::{Totals, UNLISTED_KEY_PREFIX};
use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::{ItemEntry, StoredRoster};
use vesta_telemetry::QueueLevel;
use vesta_xmpp::{BareJid, Jid};

use crate::database::reads::{BatchedRead, batched_read_statement};
use crate::database::{BulkStatement, Row};
use crate::fault::DatabaseFault;

/// Reads a roster in one SQL statement, so that its version and its items come from the same snapshot.
pub(crate) static SELECT_ROSTER: LazyLock<BulkStatement> = LazyLock::new(|| {
    batched_read_statement(
        "COALESCE(a.roster_version, 0) AS roster_version, i.contact, i.name, i.item_groups, i.subscription, \
         i.pending_out, i.pending_in, i.approved, i.listed",
        "LEFT JOIN accounts a ON a.account = rows.account LEFT JOIN roster_items i ON i.account = rows.account",
    )
});
/// Reads an account's id, and all its keys except those that begin with the argument and a colon. The keys form two
/// index ranges. The second one starts at `;`, the character after `:`.
pub(crate) static SELECT_DATA_KEYS: LazyLock<BulkStatement> = LazyLock::new(|| {
    batched_read_statement(
        "d.key, i.id",
        "LEFT JOIN account_ids i ON i.account = rows.account \
         LEFT JOIN account_data d ON d.account = rows.account AND d.key < rows.argument || ':' WHERE rows.request IS NOT NULL \
         UNION ALL SELECT rows.request, d.key, NULL FROM rows \
         LEFT JOIN account_data d ON d.account = rows.account AND d.key >= rows.argument || ';'",
    )
});
static SELECT_INBOX_TOTALS: LazyLock<BulkStatement> = LazyLock::new(|| {
    batched_read_statement(
        "(SELECT COUNT(*) FROM backfills WHERE name = rows.argument AND position IS NULL) AS is_backfilled, \
         t.chats, t.accepted, t.unread_chats, t.unread",
        "LEFT JOIN inbox_totals t ON t.account = rows.account",
    )
});
pub(crate) static SELECT_DATA_VALUE: LazyLock<BulkStatement> = LazyLock::new(|| {
    batched_read_statement(
        "(SELECT value FROM account_data d WHERE d.account = rows.account AND d.key = rows.argument) AS value",
        "",
    )
});
pub(crate) static SELECT_LAST_ITEM: LazyLock<BulkStatement> = LazyLock::new(|| {
    let of_last_item = |column| {
        format!(
            "(SELECT {column} FROM collection_items i WHERE i.account = rows.account AND i.collection = rows.argument \
             ORDER BY place DESC LIMIT 1) AS {column}"
        )
    };
    batched_read_statement(&["key", "place", "value"].map(of_last_item).join(", "), "")
});

/// One queue for each kind of read.
pub(crate) struct AccountReads {
    rosters: BatchedRead,
    keys: BatchedRead,
    values: BatchedRead,
    last_items: BatchedRead,
    inbox_totals: BatchedRead,
}

impl AccountReads {
    pub(crate) fn new(start: impl Fn(&'static LazyLock<BulkStatement>) -> BatchedRead) -> Self {
        Self {
            rosters: start(&SELECT_ROSTER),
            keys: start(&SELECT_DATA_KEYS),
            values: start(&SELECT_DATA_VALUE),
            last_items: start(&SELECT_LAST_ITEM),
            inbox_totals: start(&SELECT_INBOX_TOTALS),
        }
    }

    pub(crate) fn queue_level(&self) -> QueueLevel {
        [&self.rosters, &self.keys, &self.values, &self.last_items, &self.inbox_totals]
            .into_iter()
            .map(BatchedRead::queue_level)
            .collect()
    }

    pub(crate) async fn roster(&self, account: &BareJid) -> Result<StoredRoster, StoreError> {
        let rows = self.rosters.fetch_rows(account, "").await?;
        let version = rows.first().map_or(Ok(0), |row| row.get_u64("roster_version"))?;
        let mut items = Vec::new();
        for row in &rows {
            items.extend(read_roster_item(row)?);
        }
        Ok(StoredRoster { version, items })
    }

    /// The keys of an account's values, except the unlisted ones, and its stored id.
    pub(crate) async fn keys_and_id(&self, account: &BareJid) -> Result<(Vec<String>, Option<AccountId>), StoreError> {
        let rows = self.keys.fetch_rows(account, UNLISTED_KEY_PREFIX.trim_end_matches(':')).await?;
        let mut id: Option<String> = None;
        let mut keys = Vec::new();
        for row in &rows {
            if id.is_none() {
                id = row.get("id")?;
            }
            keys.extend(row.get::<Option<String>>("key")?);
        }
        Ok((keys, id.as_deref().map(AccountId::new)))
    }

    pub(crate) async fn value(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError> {
        let Some(row) = self.values.fetch_rows(account, key).await?.pop() else { return Ok(None) };
        Ok(row.get::<Option<Vec<u8>>>("value")?.map(Bytes::from))
    }

    /// `None` until the backfill with this name is complete.
    pub(crate) async fn inbox_totals(&self, account: &BareJid, backfill: &str) -> Result<Option<Totals>, StoreError> {
        let Some(row) = self.inbox_totals.fetch_rows(account, backfill).await?.pop() else { return Ok(None) };
        let sum = |column| row.get::<Option<i64>>(column).map(|it| it.unwrap_or(0).unsigned_abs());
        let totals = Totals {
            chats: sum("chats")?,
            accepted: sum("accepted")?,
            unread_chats: sum("unread_chats")?,
            unread: sum("unread")?,
        };
        let is_backfilled = row.get_u64("is_backfilled")? > 0;
        Ok(is_backfilled.then_some(totals))
    }

    /// The item with the highest sort position in one of an account's ordered collections.
    pub(crate) async fn last_item(
        &self,
        account: &BareJid,
        collection: &str,
    ) -> Result<Option<(ItemEntry, Bytes)>, StoreError> {
        let Some(row) = self.last_items.fetch_rows(account, collection).await?.pop() else { return Ok(None) };
        let Some(key) = row.get::<Option<String>>("key")? else { return Ok(None) };
        let value: Vec<u8> = row.get("value")?;
        let entry = ItemEntry { key, position: row.get_u64("place")?, bytes: value.len() as u64 };
        Ok(Some((entry, value.into())))
    }
}

/// Reads a roster item. Returns `None` for the single row without a contact that an empty roster yields.
fn read_roster_item(row: &Row) -> Result<Option<RosterItem>, DatabaseFault> {
    let Some(contact) = row.get::<Option<String>>("contact")? else { return Ok(None) };
    let groups: String = row.get("item_groups")?;
    Ok(Some(RosterItem {
        contact: Jid::parse(&contact).map_err(|error| DatabaseFault::Broken(format!("contact {contact}: {error}")))?,
        name: row.get("name")?,
        groups: serde_json::from_str(&groups)
            .map_err(|error| DatabaseFault::Broken(format!("groups of a contact: {error}")))?,
        subscription: read_subscription(&row.get::<String>("subscription")?)?,
        pending_out: row.get("pending_out")?,
        pending_in: row.get::<Option<Vec<u8>>>("pending_in")?.map(Bytes::from),
        approved: row.get("approved")?,
        listed: row.get("listed")?,
    }))
}

fn read_subscription(name: &str) -> Result<Subscription, DatabaseFault> {
    let all = [Subscription::None, Subscription::To, Subscription::From, Subscription::Both];
    all.into_iter()
        .find(|subscription| subscription_name(*subscription) == name)
        .ok_or_else(|| DatabaseFault::Broken(format!("a contact has the subscription {name}")))
}

/// A subscription state's name in the database, the same as in the `subscription` attribute (RFC 6121 §2.1.2.5).
pub(crate) fn subscription_name(subscription: Subscription) -> &'static str {
    match subscription {
        Subscription::None => "none",
        Subscription::To => "to",
        Subscription::From => "from",
        Subscription::Both => "both",
    }
}
