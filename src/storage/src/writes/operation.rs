//! The operations that a writer runs for an account within its transaction. Each statement is idempotent, so a transaction with an unknown
//! outcome can be retried.

use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::login::CredentialGeneration;
use vesta_engine::message_store::MessageStoreState;
use vesta_engine::roster::RosterItem;
use vesta_engine::store::{AccessChange, Change, Credentials};
use vesta_xmpp::{BareJid, Jid};

use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;
use crate::statements::account_reads::subscription_name;
use crate::statements::message_store::append::{self, PendingEntries};
use crate::statements::message_store::state;
use crate::statements::verifiers::{encode_keys, hash_name};
use crate::statements::{accounts, collections};

const INSERT_ID: &str =
    "INSERT INTO account_ids (id, account, name, since) VALUES ($1, $2, $2, $3) ON CONFLICT DO NOTHING";

/// A write request to the store.
pub(crate) enum Operation {
    /// Creates the account: `false` if it already exists.
    Create { credentials: Credentials, id: Option<AccountId>, now: Timestamp },
    /// Replaces the verifiers: `false` if there is no account.
    SetCredentials(Credentials),
    /// Stores a change to an account's access, and increments its credential generation to invalidate earlier logins: `false` if there is
    /// no account.
    IncrementGeneration(Box<AccessChange>),
    /// Removes the account and all its data: `false` if there is no account.
    Remove,
    /// Removes the account, and creates it again with only these values and items.
    Replace { changes: Vec<Change>, now: Timestamp },
    /// Like [`Operation::Remove`], and records the removal as pending.
    BeginRemoval,
    /// Deletes the record of a pending removal.
    FinishRemoval,
    /// Moves the account to a new name, and then changes its data: `false` if it cannot be moved.
    BeginRename { new: Box<BareJid>, changes: Vec<Change>, now: Timestamp },
    /// Changes the account's data.
    Change(Vec<Change>),
    /// Reads the message store state that is needed before writing, with this many recent deduplication keys. It runs as a write operation,
    /// so that fencing rejects a stale leader.
    ReadMessageStoreState(u32),
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OperationOutput {
    /// Whether the operation had an effect. Always true for data changes.
    Done(bool),
    /// The result of [`Operation::ReadMessageStoreState`].
    MessageStoreState(MessageStoreState),
}

fn is_archive_change(change: &Change) -> bool {
    matches!(change, Change::Log(_) | Change::LogReplace { .. } | Change::LogWait(_) | Change::LogSettle { .. })
}

impl Operation {
    /// Whether a retry gives the same result if the first attempt was committed.
    pub(crate) fn is_idempotent(&self) -> bool {
        match self {
            Operation::SetCredentials(_)
            | Operation::IncrementGeneration(_)
            | Operation::FinishRemoval
            | Operation::Change(_)
            | Operation::ReadMessageStoreState(_) => true,
            Operation::Create { .. }
            | Operation::Replace { .. }
            | Operation::Remove
            | Operation::BeginRemoval
            | Operation::BeginRename { .. } => false,
        }
    }

    /// Whether the operation inserts rows that the database refuses if the account does not exist.
    pub(crate) fn needs_account(&self) -> bool {
        let inserts = |change: &Change| {
            matches!(
                change,
                Change::Log(_) | Change::DataPut { .. } | Change::ItemPut { .. } | Change::RosterPut { .. }
            )
        };
        matches!(self, Operation::Change(changes) if changes.iter().any(inserts))
    }

    /// Whether the operation reads or changes the account's stored messages.
    pub(crate) fn uses_archive(&self) -> bool {
        match self {
            Operation::Change(changes) => changes.iter().any(is_archive_change),
            Operation::ReadMessageStoreState(_) => true,
            _ => false,
        }
    }

    /// Whether the operation uses no data other than the account's stored messages.
    pub(crate) fn uses_only_archive(&self) -> bool {
        match self {
            Operation::Change(changes) => changes.iter().all(is_archive_change),
            _ => self.uses_archive(),
        }
    }

    /// Whether the operation adds a message to the account's archive.
    pub(crate) fn archives_message(&self) -> bool {
        let archives = |change: &Change| matches!(change, Change::Log(entry) if entry.archived);
        matches!(self, Operation::Change(changes) if changes.iter().any(archives))
    }

    /// Whether the operation gives a name an owner number, or takes it away.
    pub(crate) fn changes_owner(&self) -> bool {
        matches!(
            self,
            Operation::Create { .. }
                | Operation::Replace { .. }
                | Operation::Remove
                | Operation::BeginRemoval
                | Operation::BeginRename { .. }
        )
    }

    /// The operation's approximate size in bytes while it is queued.
    pub(crate) fn size_bytes(&self) -> usize {
        let payload_size = |change: &Change| match change {
            Change::Log(entry) => entry.stanza.len(),
            Change::DataPut { value, .. }
            | Change::ItemPut { value, .. }
            | Change::LogReplace { stanza: value, .. } => value.len(),
            Change::RosterPut { item, .. } => item.pending_in.as_ref().map_or(0, |stanza| stanza.len()),
            Change::RosterRemove { .. }
            | Change::LogWait(_)
            | Change::LogSettle { .. }
            | Change::DataRemove { .. }
            | Change::ItemsRemove { .. } => 0,
        };
        match self {
            Operation::Replace { changes, .. } | Operation::Change(changes) => {
                changes.iter().map(|change| size_of::<Change>() + payload_size(change)).sum()
            }
            _ => size_of::<Self>(),
        }
    }

    /// Runs the operation in the connection's transaction. Message store entries may stay in `pending` until the transaction ends, so an
    /// operation that must see them flushes them first.
    pub(crate) async fn apply<'a>(
        &'a self,
        account: &'a BareJid,
        connection: &mut Connection,
        pending: &mut PendingEntries<'a>,
    ) -> Result<OperationOutput, DatabaseFault> {
        match self {
            Operation::Create { credentials, id, now } => {
                let is_created = create_account(connection, account, credentials, *now).await?;
                if is_created {
                    if let Some(id) = id {
                        let values = [Value::Text(id.as_str()), Value::Jid(account), Value::from_u64(now.0)];
                        connection.execute(INSERT_ID, &values).await?;
                    }
                    state::create_store(connection, account, pending.owner(account)).await?;
                }
                Ok(OperationOutput::Done(is_created))
            }
            Operation::SetCredentials(credentials) => {
                set_credentials(connection, account, credentials).await.map(OperationOutput::Done)
            }
            Operation::IncrementGeneration(access_change) => {
                if !accounts::increment_generation(connection, account, access_change).await? {
                    return Ok(OperationOutput::Done(false));
                }
                if let Some(credentials) = &access_change.credentials {
                    set_credentials(connection, account, credentials).await?;
                }
                for data_change in &access_change.value_changes {
                    apply_change(connection, account, data_change, pending).await?;
                }
                Ok(OperationOutput::Done(true))
            }
            Operation::Remove | Operation::BeginRemoval => {
                pending.flush_if_contains(account, connection).await?;
                let key = [Value::Text(account.as_str())];
                let existed = connection.execute("DELETE FROM accounts WHERE account = $1", &key).await? > 0;
                if existed && matches!(self, Operation::BeginRemoval) {
                    let sql = "INSERT INTO pending_removals (account) VALUES ($1) ON CONFLICT DO NOTHING";
                    connection.execute(sql, &key).await?;
                }
                Ok(OperationOutput::Done(existed))
            }
            Operation::Replace { changes, now } => {
                pending.flush_if_contains(account, connection).await?;
                connection.execute("DELETE FROM accounts WHERE account = $1", &[Value::Text(account.as_str())]).await?;
                create_account(connection, account, &Credentials { verifiers: Default::default() }, *now).await?;
                state::create_store(connection, account, pending.owner(account)).await?;
                for change in changes {
                    apply_change(connection, account, change, pending).await?;
                }
                Ok(OperationOutput::Done(true))
            }
            Operation::BeginRename { new, changes, now } => {
                pending.flush_if_contains(account, connection).await?;
                if !accounts::move_account(connection, account, new, *now).await? {
                    return Ok(OperationOutput::Done(false));
                }
                for data_change in changes {
                    apply_change(connection, new, data_change, pending).await?;
                }
                Ok(OperationOutput::Done(true))
            }
            Operation::FinishRemoval => {
                let sql = "DELETE FROM pending_removals WHERE account = $1";
                Ok(OperationOutput::Done(connection.execute(sql, &[Value::Text(account.as_str())]).await? > 0))
            }
            Operation::Change(changes) => {
                for data_change in changes {
                    apply_change(connection, account, data_change, pending).await?;
                }
                Ok(OperationOutput::Done(true))
            }
            Operation::ReadMessageStoreState(recent) => {
                pending.flush_if_contains(account, connection).await?;
                state::load(connection, account, pending.owner(account), *recent)
                    .await
                    .map(OperationOutput::MessageStoreState)
            }
        }
    }
}

async fn create_account(
    connection: &mut Connection,
    account: &BareJid,
    credentials: &Credentials,
    now: Timestamp,
) -> Result<bool, DatabaseFault> {
    let sql =
        "INSERT INTO accounts (account, domain, created_at, generation) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
    let values = [
        Value::Text(account.as_str()),
        Value::Text(account.domain()),
        Value::from_u64(now.0),
        Value::from_u64(CredentialGeneration::for_new_account(now).0),
    ];
    if connection.execute(sql, &values).await? == 0 {
        return Ok(false);
    }
    put_credentials(connection, account, credentials).await?;
    Ok(true)
}

async fn set_credentials(
    connection: &mut Connection,
    account: &BareJid,
    credentials: &Credentials,
) -> Result<bool, DatabaseFault> {
    let key = [Value::Text(account.as_str())];
    // This no-op update checks that the account exists and locks its row until the transaction ends.
    if connection.execute("UPDATE accounts SET domain = domain WHERE account = $1", &key).await? == 0 {
        return Ok(false);
    }
    connection.execute("DELETE FROM credentials WHERE account = $1", &key).await?;
    put_credentials(connection, account, credentials).await?;
    Ok(true)
}

async fn put_credentials(
    connection: &mut Connection,
    account: &BareJid,
    credentials: &Credentials,
) -> Result<(), DatabaseFault> {
    let sql = "INSERT INTO credentials (account, hash, salt, iterations, stored_key, server_key, alternative_keys) \
               VALUES ($1, $2, $3, $4, $5, $6, $7)";
    for (hash, verifier) in &credentials.verifiers {
        let alternative_keys = encode_keys(&verifier.alternatives);
        let values = [
            Value::Text(account.as_str()),
            Value::Text(hash_name(*hash)),
            Value::Bytes(&verifier.salt),
            Value::Integer(verifier.iterations.into()),
            Value::Bytes(verifier.stored_key.expose()),
            Value::Bytes(verifier.server_key.expose()),
            Value::OptionalBytes(alternative_keys.as_deref()),
        ];
        connection.execute(sql, &values).await?;
    }
    Ok(())
}

async fn apply_change<'a>(
    connection: &mut Connection,
    account: &'a BareJid,
    change: &'a Change,
    pending: &mut PendingEntries<'a>,
) -> Result<(), DatabaseFault> {
    match change {
        Change::RosterPut { version, item } => {
            raise_roster_version(connection, account, *version).await?;
            put_roster_item(connection, account, item).await
        }
        Change::RosterRemove { version, contact } => {
            raise_roster_version(connection, account, *version).await?;
            remove_roster_item(connection, account, contact).await
        }
        Change::Log(entry) => {
            pending.push(account, entry);
            Ok(())
        }
        Change::LogReplace { id, stanza } => {
            pending.flush_if_contains(account, connection).await?;
            append::replace_stanza(connection, pending.owner(account), *id, stanza).await
        }
        Change::LogWait(id) => {
            pending.flush_if_contains(account, connection).await?;
            append::mark_offline(connection, pending.owner(account), *id).await
        }
        Change::LogSettle { from, up_to } => {
            pending.flush_if_contains(account, connection).await?;
            append::mark_delivered(connection, pending.owner(account), *from, *up_to).await
        }
        // The values that follow messages share one statement, as the messages do.
        Change::DataPut { key, value } if pending.ends_with(account) => {
            pending.push_value(account, key, value);
            Ok(())
        }
        Change::DataPut { key, value } => {
            pending.drop_value(account, key);
            let sql = "INSERT INTO account_data (account, key, value) VALUES ($1, $2, $3) \
                       ON CONFLICT (account, key) DO UPDATE SET value = excluded.value";
            let values = [Value::Text(account.as_str()), Value::Text(key), Value::Bytes(value)];
            connection.execute(sql, &values).await.map(drop)
        }
        Change::ItemPut { collection, key, position, value } => {
            collections::put_item(connection, account, collection, key, *position, value).await
        }
        Change::ItemsRemove { collection, positions } => {
            collections::remove_items(connection, account, collection, positions).await
        }
        Change::DataRemove { key } => {
            pending.drop_value(account, key);
            let sql = "DELETE FROM account_data WHERE account = $1 AND key = $2";
            connection.execute(sql, &[Value::Text(account.as_str()), Value::Text(key)]).await.map(drop)
        }
    }
}

async fn raise_roster_version(
    connection: &mut Connection,
    account: &BareJid,
    version: u64,
) -> Result<(), DatabaseFault> {
    let sql = "UPDATE accounts SET roster_version = $2 WHERE account = $1 AND roster_version < $2";
    connection.execute(sql, &[Value::Text(account.as_str()), Value::from_u64(version)]).await.map(drop)
}

async fn put_roster_item(
    connection: &mut Connection,
    account: &BareJid,
    item: &RosterItem,
) -> Result<(), DatabaseFault> {
    let sql = "INSERT INTO roster_items \
               (account, contact, name, item_groups, subscription, pending_out, pending_in, approved, listed) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9) \
               ON CONFLICT (account, contact) DO UPDATE SET \
               name = excluded.name, item_groups = excluded.item_groups, subscription = excluded.subscription, \
               pending_out = excluded.pending_out, pending_in = excluded.pending_in, \
               approved = excluded.approved, listed = excluded.listed";
    let groups = serde_json::to_string(&item.groups).map_err(|error| DatabaseFault::Broken(error.to_string()))?;
    let values = [
        Value::Text(account.as_str()),
        Value::Text(item.contact.as_str()),
        Value::OptionalText(item.name.as_deref()),
        Value::Text(&groups),
        Value::Text(subscription_name(item.subscription)),
        Value::Boolean(item.pending_out),
        Value::OptionalBytes(item.pending_in.as_deref()),
        Value::Boolean(item.approved),
        Value::Boolean(item.listed),
    ];
    connection.execute(sql, &values).await.map(drop)
}

async fn remove_roster_item(
    connection: &mut Connection,
    account: &BareJid,
    contact: &Jid,
) -> Result<(), DatabaseFault> {
    let sql = "DELETE FROM roster_items WHERE account = $1 AND contact = $2";
    connection.execute(sql, &[Value::Text(account.as_str()), Value::Text(contact.as_str())]).await.map(drop)
}
