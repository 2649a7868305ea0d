//! The bulk writes of imports. They are not fenced, because they fill accounts that no shard has loaded.
//!
//! An imported account has a value under [`UNFINISHED_IMPORT_KEY`] until its import ends. All rows except
//! [`Row::Account`] are idempotent, so an interrupted import resumes by writing all rows of those accounts again.

use std::sync::{Arc, LazyLock};

use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::MessageEntry;
use vesta_engine::store::{Change, Credentials};
use vesta_engine::tenure::Tenure;
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::BareJid;

use crate::database::{BulkStatement, ColumnType, Connection, Database, Profile, Value};
use crate::fault::DatabaseFault;
use crate::statements::account_reads::subscription_name;
use crate::statements::citus::location::Locations;
use crate::statements::citus::settings;
use crate::statements::message_store::append::{self, PendingEntries};
use crate::statements::message_store::due;
use crate::statements::message_store::holders::{COUNT_DELETION, HolderCache};
use crate::statements::random_step::{VERSION_STEP_MAX, random_step};
use crate::statements::verifiers::{encode_keys, hash_name};
use crate::store::SqlStore;
use crate::store::administration::access::LOCK_END_KEY;

pub use vesta_engine::store::UNFINISHED_IMPORT_KEY;

/// One piece of imported data for an account or a service entity, such as a room.
#[derive(Debug)]
pub enum Row {
    /// Creates the account. Fails if it exists.
    Account {
        /// The account's creation time.
        created: Timestamp,
        /// Whether an existing account is deleted first.
        replaces: bool,
    },
    /// Gives a new or replaced account its permanent id.
    Id(AccountId),
    /// Changes the id to the one in an export, unless another account here has or had that.
    ExportedId(AccountId),
    /// Starts the account's tenure of its name, which has had an earlier owner.
    Tenure(Tenure),
    /// Corrects the account's creation time.
    Created(Timestamp),
    /// Replaces the account's verifiers for the given hash functions.
    Credentials(Credentials),
    /// Locks the account, and deletes the end of an earlier lock. A value in this or a later batch can set a new end.
    Locked,
    /// Grants the account a role. The fields are the role's name and the domain that it is limited to (empty for all
    /// domains).
    Role(String, String),
    /// Sets the account's properties, as JSON.
    Properties(String),
    /// Sets the time of the account's last session.
    Seen(Timestamp),
    /// Adds a roster item, a message, a key-value entry or a collection item. Other changes are refused.
    Change(Change),
}

/// Why a batch was not written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The database refuses one of the rows.
    #[error("{0}")]
    Rejected(String),
    /// The database is unusable.
    #[error(transparent)]
    Store(StoreError),
}

impl From<DatabaseFault> for WriteError {
    fn from(fault: DatabaseFault) -> Self {
        match fault {
            DatabaseFault::Broken(reason) => Self::Rejected(reason),
            fault => Self::Store(fault.into()),
        }
    }
}

/// The SQL statements of an import, in the order in which they run. The first input column of each is `account`.
#[derive(Clone, Copy)]
enum Statement {
    Delete,
    Account,
    MessageStore,
    Id,
    ExportedId,
    NamedAt,
    CreatedAt,
    Verifier,
    Lock,
    LockEnd,
    Role,
    Properties,
    LastSeen,
    Contact,
    Value,
    Item,
}

/// The number of variants of `Statement`, which index the arrays of statements and of their values.
const STATEMENT_COUNT: usize = 16;

static IDEMPOTENT_STATEMENTS: LazyLock<[BulkStatement; STATEMENT_COUNT]> =
    LazyLock::new(|| statements("ON CONFLICT DO NOTHING"));
static STRICT_STATEMENTS: LazyLock<[BulkStatement; STATEMENT_COUNT]> = LazyLock::new(|| statements(""));

/// A statement whose input rows have the column `account`, followed by `columns`.
fn bulk(columns: &[(&str, ColumnType)], sql: &str) -> BulkStatement {
    let mut all_columns = vec![("account", ColumnType::Text)];
    all_columns.extend_from_slice(columns);
    BulkStatement::new(&all_columns, sql)
}

/// A statement that inserts its input rows into `table`.
fn insert(table: &str, columns: &[(&str, ColumnType)], on_conflict: &str) -> BulkStatement {
    let names = String::from_iter(columns.iter().map(|(name, _)| format!(", {name}")));
    let sql =
        format!("INSERT INTO {table} (account{names}) SELECT * FROM rows WHERE account IS NOT NULL {on_conflict}");
    bulk(columns, &sql)
}

/// The SQL of each [`Statement`], in the order of its variants. `on_duplicate` is the conflict clause for the tables in
/// which two rows with one key can hold different data.
fn statements(on_duplicate: &str) -> [BulkStatement; STATEMENT_COUNT] {
    use ColumnType::{Boolean, Integer, OptionalBytes as Bytes, OptionalText, Text};
    let fail_on_conflict = "";
    let ignore_conflicts = "ON CONFLICT DO NOTHING";
    let keys = [
        ("hash", Text),
        ("salt", Bytes),
        ("iterations", Integer),
        ("stored_key", Bytes),
        ("server_key", Bytes),
        ("alternative_keys", Bytes),
    ];
    let key_assignments = Vec::from_iter(keys.iter().map(|(name, _)| format!("{name} = excluded.{name}"))).join(", ");
    let contact = [
        ("contact", Text),
        ("name", OptionalText),
        ("item_groups", Text),
        ("subscription", Text),
        ("pending_out", Boolean),
        ("pending_in", Bytes),
        ("approved", Boolean),
        ("listed", Boolean),
    ];
    [
        bulk(&[], "DELETE FROM accounts WHERE account IN (SELECT account FROM rows)"),
        insert(
            "accounts",
            &[("domain", Text), ("created_at", Integer), ("roster_version", Integer), ("generation", Integer)],
            fail_on_conflict,
        ),
        insert("logs", &[], fail_on_conflict),
        insert(
            "account_ids",
            &[("name", Text), ("id", Text)],
            "ON CONFLICT (id) DO UPDATE SET account = excluded.account",
        ),
        // An id is free if no account has it, and it is not the name of an account without an id of its own.
        bulk(
            &[("new_id", Text)],
            "UPDATE account_ids SET id = new_id FROM rows WHERE account_ids.account = rows.account \
             AND (SELECT 1 FROM account_ids o WHERE o.id = new_id) IS NULL AND ((SELECT 1 FROM accounts a WHERE a.account = new_id) IS NULL \
             OR (SELECT 1 FROM account_ids n WHERE n.account = new_id) IS NOT NULL)",
        ),
        bulk(
            &[("at", Integer)],
            "UPDATE account_ids SET named_at = rows.at FROM rows WHERE account_ids.account = rows.account",
        ),
        bulk(
            &[("at", Integer)],
            "UPDATE accounts SET created_at = rows.at FROM rows WHERE accounts.account = rows.account",
        ),
        insert("credentials", &keys, &format!("ON CONFLICT (account, hash) DO UPDATE SET {key_assignments}")),
        insert("account_locks", &[], ignore_conflicts),
        bulk(
            &[],
            &format!("DELETE FROM account_data WHERE key = '{LOCK_END_KEY}' AND account IN (SELECT account FROM rows)"),
        ),
        insert("admin_roles", &[("role", Text), ("domain", Text)], ignore_conflicts),
        insert("account_properties", &[("properties", Text)], on_duplicate),
        insert("account_activity", &[("domain", Text), ("seen_at", Integer), ("client", Text)], ignore_conflicts),
        insert("roster_items", &contact, on_duplicate),
        insert("account_data", &[("key", Text), ("value", Bytes)], on_duplicate),
        insert(
            "collection_items",
            &[("collection", Text), ("key", Text), ("place", Integer), ("value", Bytes)],
            on_duplicate,
        ),
    ]
}

/// The fields of a row that need encoding. They are prepared first, because the statements' values borrow them.
#[derive(Default)]
struct EncodedFields {
    /// A roster item's groups, as JSON.
    groups: String,
    /// The alternative keys of each verifier.
    alternative_keys: Vec<Option<Vec<u8>>>,
}

impl EncodedFields {
    fn of(row: &Row) -> Self {
        let mut encoded = Self::default();
        match row {
            Row::Change(Change::RosterPut { item, .. }) => encoded.groups = serde_json::json!(item.groups).to_string(),
            Row::Credentials(credentials) => {
                for verifier in credentials.verifiers.values() {
                    encoded.alternative_keys.push(encode_keys(&verifier.alternatives));
                }
            }
            _ => {}
        }
        encoded
    }
}

/// Collects the input rows of the statements for one batch.
struct Inputs<'a> {
    /// For each [`Statement`], the values of its rows, one row after the other.
    values: [Vec<Value<'a>>; STATEMENT_COUNT],
    /// The import's name.
    source: &'a str,
    roster_version: u64,
}

impl<'a> Inputs<'a> {
    /// Adds an input row to a statement. `columns` are its values after `account`.
    fn push(&mut self, statement: Statement, account: &'a BareJid, columns: &[Value<'a>]) {
        let values = &mut self.values[statement as usize];
        values.push(Value::Jid(account));
        values.extend_from_slice(columns);
    }

    /// Adds the input rows for one piece of imported data.
    fn add_row(&mut self, account: &'a BareJid, row: &'a Row, encoded: &'a EncodedFields) -> Result<(), DatabaseFault> {
        match row {
            Row::Account { created, replaces } => {
                if *replaces {
                    self.push(Statement::Delete, account, &[]);
                }
                self.add_account(account, *created)?;
            }
            Row::Id(id) => self.push(Statement::Id, account, &[Value::Jid(account), Value::Text(id.as_str())]),
            Row::ExportedId(id) => self.push(Statement::ExportedId, account, &[Value::Text(id.as_str())]),
            Row::Tenure(Tenure(start)) => self.push(Statement::NamedAt, account, &[Value::from_u64(start.0)]),
            Row::Created(at) => self.push(Statement::CreatedAt, account, &[Value::from_u64(at.0)]),
            Row::Credentials(credentials) => self.add_verifiers(account, credentials, encoded),
            Row::Locked => {
                self.push(Statement::Lock, account, &[]);
                self.push(Statement::LockEnd, account, &[]);
            }
            Row::Role(role, scope) => self.push(Statement::Role, account, &[Value::Text(role), Value::Text(scope)]),
            Row::Properties(json) => self.push(Statement::Properties, account, &[Value::Text(json)]),
            Row::Seen(at) => {
                let unknown_client = Value::Text("");
                let columns = [Value::Text(account.domain()), Value::from_u64(at.0), unknown_client];
                self.push(Statement::LastSeen, account, &columns);
            }
            Row::Change(change) => self.add_change(account, change, encoded)?,
        }
        Ok(())
    }

    /// Adds an account, its message store, and the value that marks its import as unfinished.
    fn add_account(&mut self, account: &'a BareJid, created: Timestamp) -> Result<(), DatabaseFault> {
        // The credential generation starts at a random number, so that no login to an earlier account of this name is
        // valid for this one.
        let generation = random_step(VERSION_STEP_MAX)?;
        let roster_version = Value::from_u64(self.roster_version);
        let columns = [Value::Text(account.domain()), Value::from_u64(created.0), roster_version, generation];
        self.push(Statement::Account, account, &columns);
        self.push(Statement::MessageStore, account, &[]);
        let unfinished_mark = [Value::Text(UNFINISHED_IMPORT_KEY), Value::Bytes(self.source.as_bytes())];
        self.push(Statement::Value, account, &unfinished_mark);
        Ok(())
    }

    fn add_verifiers(&mut self, account: &'a BareJid, credentials: &'a Credentials, encoded: &'a EncodedFields) {
        for ((hash, verifier), alternative_keys) in credentials.verifiers.iter().zip(&encoded.alternative_keys) {
            let columns = [
                Value::Text(hash_name(*hash)),
                Value::Bytes(&verifier.salt),
                Value::Integer(verifier.iterations.into()),
                Value::Bytes(verifier.stored_key.expose()),
                Value::Bytes(verifier.server_key.expose()),
                Value::OptionalBytes(alternative_keys.as_deref()),
            ];
            self.push(Statement::Verifier, account, &columns);
        }
    }

    fn add_change(
        &mut self,
        account: &'a BareJid,
        change: &'a Change,
        encoded: &'a EncodedFields,
    ) -> Result<(), DatabaseFault> {
        match change {
            Change::RosterPut { item, .. } => {
                let columns = [
                    Value::Jid(&item.contact),
                    Value::OptionalText(item.name.as_deref()),
                    Value::Text(&encoded.groups),
                    Value::Text(subscription_name(item.subscription)),
                    Value::Boolean(item.pending_out),
                    Value::OptionalBytes(item.pending_in.as_deref()),
                    Value::Boolean(item.approved),
                    Value::Boolean(item.listed),
                ];
                self.push(Statement::Contact, account, &columns);
            }
            Change::DataPut { key, value } => {
                self.push(Statement::Value, account, &[Value::Text(key), Value::Bytes(value)])
            }
            Change::ItemPut { collection, key, position, value } => {
                let columns =
                    [Value::Text(collection), Value::Text(key), Value::from_u64(*position), Value::Bytes(value)];
                self.push(Statement::Item, account, &columns);
            }
            // `Writer::insert_messages` stores the messages.
            Change::Log(_) => {}
            _ => return Err(DatabaseFault::Broken("an import can only add data".into())),
        }
        Ok(())
    }
}

/// Writes an import's rows over a dedicated database connection.
pub struct Writer {
    database: Arc<Database>,
    connection: Connection,
    source: String,
    /// The roster version of imported accounts. It differs from any version that a client may have cached from the old
    /// server.
    roster_version: u64,
    ignores_duplicates: bool,
}

impl SqlStore {
    /// Opens a connection for an import. `source` names the import, and must stay the same when the import is run
    /// again.
    pub async fn import_writer(&self, source: String, now: Timestamp) -> Result<Writer, StoreError> {
        let connection = self.reader.ready_database()?.connect().await?;
        Ok(Writer {
            database: self.database.clone(),
            connection,
            source,
            ignores_duplicates: true,
            roster_version: now.0,
        })
    }

    /// Whether another Vesta process uses this PostgreSQL database. Always `false` on SQLite.
    pub async fn is_used_by_other_processes(&self) -> Result<bool, StoreError> {
        Ok(self.reader.ready_database()?.is_used_by_other_processes(self.opened_at).await?)
    }
}

impl Writer {
    /// Rejects rows whose key is taken, instead of ignoring them. For an import that resumes nothing.
    pub fn reject_duplicates(&mut self) {
        self.ignores_duplicates = false;
    }

    /// Writes all rows or none.
    pub async fn write(&mut self, rows: &[(BareJid, Row)]) -> Result<(), WriteError> {
        let is_distributed = self.database.check_distribution().await?;
        let profile = if is_distributed { settings::for_workers(&Profile::DEFAULT) } else { Profile::DEFAULT };
        self.connection.begin_with(&profile).await?;
        match self.insert(rows, is_distributed).await {
            Ok(()) => Ok(self.connection.commit().await?),
            Err(fault @ DatabaseFault::Broken(_)) => {
                self.connection.rollback().await?;
                Err(fault.into())
            }
            Err(fault) => Err(fault.into()),
        }
    }

    /// Writes the rows in the open transaction.
    async fn insert(&mut self, rows: &[(BareJid, Row)], is_distributed: bool) -> Result<(), DatabaseFault> {
        let encoded_rows = Vec::from_iter(rows.iter().map(|(_, row)| EncodedFields::of(row)));
        let mut inputs =
            Inputs { values: Default::default(), source: &self.source, roster_version: self.roster_version };
        let mut messages: Vec<(&BareJid, &MessageEntry)> = Vec::new();
        let mut replaced = Vec::new();
        for ((account, row), encoded) in rows.iter().zip(&encoded_rows) {
            inputs.add_row(account, row, encoded)?;
            match row {
                Row::Change(Change::Log(entry)) => messages.push((account, entry)),
                Row::Account { replaces: true, .. } => replaced.push(account),
                _ => {}
            }
        }

        // On Citus, a replaced account's message store must be located before the account is deleted.
        let replaced_on_workers: &[&BareJid] = if is_distributed { &replaced } else { &[] };
        let old_stores = Locations::find(&mut self.connection, replaced_on_workers).await?;
        let statements = if self.ignores_duplicates { &IDEMPOTENT_STATEMENTS } else { &STRICT_STATEMENTS };
        for (statement, values) in statements.iter().zip(&inputs.values) {
            if !values.is_empty() {
                self.connection.execute_bulk(statement, values).await?;
            }
        }
        self.insert_messages(&messages, is_distributed).await?;
        let owners = Vec::from_iter(messages.iter().map(|(account, _)| *account));
        // The imported messages may have expired already, so pruning must visit their stores.
        due::reset_bounds(&mut self.connection, owners).await?;
        // Running routers may have cached the replaced accounts' locations and index rows. Invalidate both.
        if !replaced.is_empty() {
            old_stores.release(&mut self.connection).await?;
            self.connection.execute(COUNT_DELETION, &[]).await?;
        }
        Ok(())
    }

    async fn insert_messages(
        &mut self,
        messages: &[(&BareJid, &MessageEntry)],
        is_distributed: bool,
    ) -> Result<(), DatabaseFault> {
        if is_distributed {
            return append::import_on_workers(&mut self.connection, messages).await;
        }
        let mut entries = PendingEntries::new(self.ignores_duplicates);
        for (account, entry) in messages {
            entries.push(account, entry);
        }
        entries.flush(&mut self.connection, &mut HolderCache::default()).await
    }

    /// Marks this import's accounts as complete, and makes running routers drop their caches.
    pub async fn finish(mut self) -> Result<(), StoreError> {
        let sql = "DELETE FROM account_data WHERE key = $1 AND account IN \
                   (SELECT account FROM account_data WHERE key = $1 AND value = $2 ORDER BY account LIMIT 10000)";
        loop {
            let values = [Value::Text(UNFINISHED_IMPORT_KEY), Value::Bytes(self.source.as_bytes())];
            let deleted_count = self.connection.execute(sql, &values).await?;
            if deleted_count == 0 {
                break;
            }
        }
        self.connection.execute(crate::store::cache_epoch::INCREMENT_EPOCH, &[]).await?;
        self.connection.close().await;
        Ok(())
    }
}

/// The former name of [`UNFINISHED_IMPORT_KEY`].
#[deprecated(note = "renamed to `UNFINISHED_IMPORT_KEY`")]
pub const UNFINISHED: &str = UNFINISHED_IMPORT_KEY;
