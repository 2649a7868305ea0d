//! Finds the pubsub items that an account has published on others' nodes, and those that others keep about it.
//!
//! Two indexes serve the search. `collection_items_by_publisher` has the address after `<item publisher='`, unless that
//! is the item's owner. So a renamed account's own items are listed until they are rewritten.
//! `collection_items_by_contact` has the localpart of the ids of read markers and notification settings, which are a
//! contact's JID. A setting's id can have any spelling. SQL can normalize only ASCII, so an id with another localpart
//! is listed under the empty name, and every search returns it.

use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_management::database::Item;
use vesta_xmpp::BareJid;

use crate::database::{Row, Value};
use crate::store::SqlStore;

/// The parts of the search that differ between the databases. They repeat the indexes' expressions, so that the planner
/// uses the indexes.
struct Dialect {
    /// Whether the account `$1` has published the item on another owner's node. The publisher's address begins at byte
    /// 18 of the value, after `<item publisher='`.
    is_published_by_account: &'static str,
    /// The name under which an item is listed by contact: the localpart of its id, or the empty name.
    listed_contact: &'static str,
    /// The account's localpart `$2`, in the same form as `listed_contact`.
    wanted_contact: &'static str,
}

const POSTGRES: Dialect = Dialect {
    is_published_by_account: "split_part(encode(substr(value, 18, 100), 'escape'), '''', 1) <> account \
        AND split_part(encode(substr(value, 18, 100), 'escape'), '''', 1) = encode(substr(CAST($1 AS BYTEA), 1, 100), 'escape')",
    listed_contact: "substr(lower(split_part(key, '@', 1)), 1, \
        64 * (collection = 'pubsub:urn:xmpp:mds:displayed:0' OR key !~ '[^ -~].*@')::integer)",
    wanted_contact: "substr($2, 1, 64)",
};
const SQLITE: Dialect = Dialect {
    is_published_by_account: "substr(value, 18, instr(substr(value, 18), x'27') - 1) <> CAST(account AS BLOB) \
        AND substr(value, 18, instr(substr(value, 18), x'27') - 1) = $1",
    listed_contact: "iif(collection = 'pubsub:urn:xmpp:mds:displayed:0' OR key NOT GLOB '*[^ -~]*@*', \
        lower(substr(key, 1, instr(key || '@', '@') - 1)), '')",
    wanted_contact: "$2",
};

static SELECT_ON_POSTGRES: LazyLock<String> = LazyLock::new(|| select_next_owners_items(&POSTGRES));
static SELECT_ON_SQLITE: LazyLock<String> = LazyLock::new(|| select_next_owners_items(&SQLITE));

/// Builds the statement that selects the matching items of the first owner after `$3` that has any. It returns the
/// first `$4` bytes of each value.
fn select_next_owners_items(dialect: &Dialect) -> String {
    let Dialect { is_published_by_account, listed_contact, wanted_contact } = dialect;
    let is_about_contact =
        "collection IN ('pubsub:urn:xmpp:mds:displayed:0', 'pubsub:urn:xmpp:notification-settings:1')";
    // Each source is one index lookup.
    let sources = [
        format!("FROM collection_items WHERE collection LIKE 'pubsub:%' AND {is_published_by_account}"),
        format!("FROM collection_items WHERE {is_about_contact} AND {listed_contact} = {wanted_contact}"),
        format!("FROM collection_items WHERE {is_about_contact} AND {listed_contact} = ''"),
    ];

    let mut next_owners = Vec::new();
    let mut items = Vec::new();
    for source in &sources {
        // The first branch of a union names its column.
        let alias = if next_owners.is_empty() { " AS owner" } else { "" };
        next_owners.push(format!("SELECT (SELECT account {source} AND account > $3 ORDER BY account LIMIT 1){alias}"));
        items.push(format!(
            "SELECT account, collection, key, substr(value, 1, CAST($4 AS INTEGER)) AS head {source} \
             AND account > $3 AND account <= (SELECT owner FROM following)"
        ));
    }
    format!(
        "WITH following AS MATERIALIZED (SELECT MIN(owner) AS owner FROM ({}) AS owners) {}",
        next_owners.join(" UNION ALL "),
        items.join(" UNION ")
    )
}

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
        let sql = self.for_dialect(SELECT_ON_POSTGRES.as_str(), SELECT_ON_SQLITE.as_str());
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
