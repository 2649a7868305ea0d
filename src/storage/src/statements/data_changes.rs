//! Writes the values, rosters and collections of many accounts, with one statement for each kind of change.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use vesta_engine::roster::RosterItem;

use super::account_reads::subscription_name;
use crate::database::ColumnType::{Boolean, Integer, OptionalBytes, OptionalText, Text};
use crate::database::{BulkStatement, Connection, RepeatedStatement, Value};
use crate::fault::DatabaseFault;

static PUT_VALUES: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", Text), ("key", Text), ("value", OptionalBytes)],
        "INSERT INTO account_data (account, key, value) SELECT account, key, value FROM rows WHERE account IS NOT NULL \
         ON CONFLICT (account, key) DO UPDATE SET value = excluded.value",
    )
});
static REMOVE_VALUE: RepeatedStatement<2> =
    RepeatedStatement::new([Text, Text], "DELETE FROM account_data WHERE account = $1 AND key = $2");

static RAISE_ROSTER_VERSION: RepeatedStatement<2> = RepeatedStatement::new(
    [Text, Integer],
    "UPDATE accounts SET roster_version = $2 WHERE account = $1 AND roster_version < $2",
);
static PUT_CONTACTS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[
            ("account", Text),
            ("contact", Text),
            ("name", OptionalText),
            ("item_groups", Text),
            ("subscription", Text),
            ("pending_out", Boolean),
            ("pending_in", OptionalBytes),
            ("approved", Boolean),
            ("listed", Boolean),
        ],
        "INSERT INTO roster_items \
         (account, contact, name, item_groups, subscription, pending_out, pending_in, approved, listed) \
         SELECT * FROM rows WHERE account IS NOT NULL ON CONFLICT (account, contact) DO UPDATE SET \
         name = excluded.name, item_groups = excluded.item_groups, subscription = excluded.subscription, \
         pending_out = excluded.pending_out, pending_in = excluded.pending_in, \
         approved = excluded.approved, listed = excluded.listed",
    )
});
static REMOVE_CONTACT: RepeatedStatement<2> =
    RepeatedStatement::new([Text, Text], "DELETE FROM roster_items WHERE account = $1 AND contact = $2");

static PUT_ITEMS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", Text), ("collection", Text), ("key", Text), ("place", Integer), ("value", OptionalBytes)],
        "INSERT INTO collection_items (account, collection, key, place, value) SELECT * FROM rows WHERE account IS NOT NULL \
         ON CONFLICT (account, collection, key) DO UPDATE SET place = excluded.place, value = excluded.value",
    )
});
static REMOVE_ITEM: RepeatedStatement<3> = RepeatedStatement::new(
    [Text, Text, Text],
    "DELETE FROM collection_items WHERE account = $1 AND collection = $2 AND key = $3",
);
static REMOVE_POSITIONS: RepeatedStatement<4> = RepeatedStatement::new(
    [Text, Text, Integer, Integer],
    "DELETE FROM collection_items WHERE account = $1 AND collection = $2 AND place BETWEEN $3 AND $4",
);

/// An account, and a key, contact or collection of it.
type Key<'a> = [&'a str; 2];
/// An item's position and value.
type Item<'a> = (u64, &'a [u8]);

/// The net effect of a sequence of changes. `None` removes a row.
#[derive(Default)]
pub(crate) struct DataChanges<'a> {
    values: BTreeMap<Key<'a>, Option<&'a [u8]>>,
    roster_versions: BTreeMap<&'a str, u64>,
    contacts: BTreeMap<Key<'a>, Option<&'a RosterItem>>,
    /// The parameters of [`REMOVE_POSITIONS`]. These removals apply before `items`.
    removed_positions: Vec<[Value<'a>; 4]>,
    items: BTreeMap<Key<'a>, BTreeMap<&'a str, Option<Item<'a>>>>,
}

impl<'a> DataChanges<'a> {
    pub(crate) fn set_value(&mut self, key: Key<'a>, value: Option<&'a [u8]>) {
        self.values.insert(key, value);
    }

    pub(crate) fn set_contact(&mut self, [account, contact]: Key<'a>, version: u64, item: Option<&'a RosterItem>) {
        let highest = self.roster_versions.entry(account).or_default();
        *highest = version.max(*highest);
        self.contacts.insert([account, contact], item);
    }

    pub(crate) fn put_item(&mut self, collection: Key<'a>, key: &'a str, position: u64, value: &'a [u8]) {
        self.items.entry(collection).or_default().insert(key, Some((position, value)));
    }

    pub(crate) fn remove_items(&mut self, collection: Key<'a>, positions: &RangeInclusive<u64>) {
        // An unwritten item is removed by its key, because it may replace a stored one at another position.
        for item in self.items.entry(collection).or_default().values_mut() {
            item.take_if(|(position, _)| positions.contains(&*position));
        }
        let [account, collection] = collection.map(Value::Text);
        let [first, last] = [*positions.start(), *positions.end()].map(Value::from_u64);
        self.removed_positions.push([account, collection, first, last]);
    }

    pub(crate) async fn write(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        self.write_rosters(connection).await?;
        self.write_values(connection).await?;
        self.write_items(connection).await
    }

    async fn write_values(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        let mut put = Vec::new();
        let mut removed = Vec::new();
        for (key, value) in &self.values {
            let [account, key] = key.map(Value::Text);
            match value {
                Some(value) => put.extend([account, key, Value::Bytes(value)]),
                None => removed.push([account, key]),
            }
        }
        REMOVE_VALUE.run(connection, &removed).await?;
        connection.execute_bulk(&PUT_VALUES, &put).await
    }

    async fn write_rosters(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        // The values borrow each contact's groups as JSON, so those texts are built first.
        let mut kept = Vec::new();
        let mut removed = Vec::new();
        for (key, item) in &self.contacts {
            let key = key.map(Value::Text);
            match *item {
                Some(item) => kept.push((key, item, serde_json::json!(item.groups).to_string())),
                None => removed.push(key),
            }
        }
        let mut put = Vec::new();
        for (key, item, groups) in &kept {
            put.extend(*key);
            put.extend(contact_values(item, groups));
        }
        let versions = Vec::from_iter(
            self.roster_versions.iter().map(|(account, version)| [Value::Text(account), Value::from_u64(*version)]),
        );
        RAISE_ROSTER_VERSION.run(connection, &versions).await?;
        REMOVE_CONTACT.run(connection, &removed).await?;
        connection.execute_bulk(&PUT_CONTACTS, &put).await
    }

    async fn write_items(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        let mut put = Vec::new();
        let mut removed = Vec::new();
        for (&[account, collection], items) in &self.items {
            for (&key, &item) in items {
                let key = [account, collection, key].map(Value::Text);
                match item {
                    Some((position, value)) => {
                        put.extend(key);
                        put.extend([Value::from_u64(position), Value::Bytes(value)]);
                    }
                    None => removed.push(key),
                }
            }
        }
        REMOVE_POSITIONS.run(connection, &self.removed_positions).await?;
        REMOVE_ITEM.run(connection, &removed).await?;
        connection.execute_bulk(&PUT_ITEMS, &put).await
    }
}

/// The columns of [`PUT_CONTACTS`] that follow the account and the contact.
fn contact_values<'a>(item: &'a RosterItem, groups_json: &'a str) -> [Value<'a>; 7] {
    [
        Value::OptionalText(item.name.as_deref()),
        Value::Text(groups_json),
        Value::Text(subscription_name(item.subscription)),
        Value::Boolean(item.pending_out),
        Value::OptionalBytes(item.pending_in.as_deref()),
        Value::Boolean(item.approved),
        Value::Boolean(item.listed),
    ]
}
