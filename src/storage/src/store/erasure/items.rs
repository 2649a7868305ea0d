//! Finds the pubsub items that an account has published on others' nodes, and those that others keep about it.
//!
//! `collection_items_by_publisher` has the address after `<item publisher='`, unless that is the item's owner. So a
//! renamed account's own items are listed until they are rewritten. `collection_items_by_contact` has the localpart of
//! the ids of read markers and notification settings. A setting's id can have any spelling, so one that SQL cannot
//! prepare is listed under the empty name.

use vesta_engine::StoreError;
use vesta_management::database::Item;
use vesta_xmpp::BareJid;

use crate::database::{Row, Value};
use crate::store::SqlStore;

/// Selects the matching items of the first owner after `$3` that has any.
macro_rules! select_next_owners_items {
    (publisher: $is_published:literal, contact: $contact:literal = $name:literal) => {
        select_next_owners_items!(@union
            concat!("FROM collection_items WHERE collection LIKE 'pubsub:%' AND ", $is_published),
            select_next_owners_items!(@about $contact, $name),
            select_next_owners_items!(@about $contact, "''")
        )
    };
    (@about $contact:literal, $name:literal) => {
        concat!(
            "FROM collection_items WHERE collection IN ('pubsub:urn:xmpp:mds:displayed:0', 'pubsub:urn:xmpp:notification-settings:1') AND ",
            $contact, " = ", $name
        )
    };
    (@union $first:expr, $($other:expr),*) => {
        concat!(
            "WITH following AS MATERIALIZED (SELECT MIN(owner) AS owner FROM (",
            "SELECT (SELECT account ", $first, " AND account > $3 ORDER BY account LIMIT 1) AS owner",
            $(" UNION ALL SELECT (SELECT account ", $other, " AND account > $3 ORDER BY account LIMIT 1)",)*
            ") AS owners) ",
            select_next_owners_items!(@items $first),
            $(" UNION ", select_next_owners_items!(@items $other),)*
        )
    };
    (@items $source:expr) => {
        concat!(
            "SELECT account, collection, key, substr(value, 1, CAST($4 AS INTEGER)) AS head ",
            $source, " AND account > $3 AND account <= (SELECT owner FROM following)"
        )
    };
}

const SELECT_ON_POSTGRES: &str = select_next_owners_items!(
    publisher: "split_part(encode(substr(value, 18, 100), 'escape'), '''', 1) <> account \
        AND split_part(encode(substr(value, 18, 100), 'escape'), '''', 1) = encode(substr(CAST($1 AS BYTEA), 1, 100), 'escape')",
    contact: "substr(lower(split_part(key, '@', 1)), 1, \
        64 * (collection = 'pubsub:urn:xmpp:mds:displayed:0' OR key !~ '[^ -~].*@')::integer)" = "substr($2, 1, 64)"
);
const SELECT_ON_SQLITE: &str = select_next_owners_items!(
    publisher: "substr(value, 18, instr(substr(value, 18), x'27') - 1) <> CAST(account AS BLOB) \
        AND substr(value, 18, instr(substr(value, 18), x'27') - 1) = $1",
    contact: "iif(collection = 'pubsub:urn:xmpp:mds:displayed:0' OR key NOT GLOB '*[^ -~]*@*', \
        lower(substr(key, 1, instr(key || '@', '@') - 1)), '')" = "$2"
);

fn read_item(row: &Row) -> Result<Item, StoreError> {
    let value_prefix = row.get::<Option<Vec<u8>>>("head")?.unwrap_or_default();
    Ok(Item { owner: row.text("account")?, collection: row.text("collection")?, key: row.text("key")?, value_prefix })
}

impl SqlStore {
    /// The items that may be by or about the account, of the next owner that has any.
    pub async fn items_about(
        &self,
        account: &BareJid,
        after: &Item,
        head_bytes: usize,
    ) -> Result<Vec<Item>, StoreError> {
        let values = [
            Value::Bytes(account.as_str().as_bytes()),
            Value::Text(account.local().unwrap_or_default()),
            Value::Text(&after.owner),
            Value::from_u64(head_bytes as u64),
        ];
        let sql = self.for_dialect(SELECT_ON_POSTGRES, SELECT_ON_SQLITE);
        self.reader.fetch_rows(sql, &values).await?.iter().map(read_item).collect()
    }

    /// The next batch of items of all collections, each with the first `head_bytes` of its value. Empty if `after` was
    /// the last item.
    pub async fn items_after(&self, after: &Item, head_bytes: usize) -> Result<Vec<Item>, StoreError> {
        let sql = "SELECT account, collection, key, substr(value, 1, CAST($4 AS INTEGER)) AS head FROM collection_items \
                   WHERE (account, collection, key) > ($1, $2, $3) ORDER BY account, collection, key LIMIT 1000";
        let [owner, collection, key] = [&after.owner, &after.collection, &after.key].map(|text| Value::Text(text));
        let values = [owner, collection, key, Value::from_u64(head_bytes as u64)];
        self.reader.fetch_rows(sql, &values).await?.iter().map(read_item).collect()
    }
}
