//! Creates, finds and removes many accounts at once, and stores their verifiers.

use std::collections::HashSet;
use std::sync::LazyLock;

use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::login::CredentialGeneration;
use vesta_engine::store::Credentials;
use vesta_xmpp::BareJid;

use super::message_store::state::{self, WorkerReader};
use super::verifiers::{encode_keys, hash_name};
use crate::database::ColumnType::{Integer, OptionalBytes, Text};
use crate::database::{BulkStatement, Connection, RepeatedStatement, Row, Value};
use crate::fault::DatabaseFault;

static INSERT_ACCOUNTS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", Text), ("domain", Text), ("created_at", Integer), ("generation", Integer)],
        "INSERT INTO accounts (account, domain, created_at, generation) SELECT * FROM rows WHERE account IS NOT NULL \
         ON CONFLICT DO NOTHING RETURNING account",
    )
});
static INSERT_IDS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("id", Text), ("account", Text), ("since", Integer)],
        "INSERT INTO account_ids (id, account, name, since) SELECT id, account, account, since FROM rows \
         WHERE id IS NOT NULL ON CONFLICT DO NOTHING",
    )
});
static INSERT_VERIFIERS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[
            ("account", Text),
            ("hash", Text),
            ("salt", OptionalBytes),
            ("iterations", Integer),
            ("stored_key", OptionalBytes),
            ("server_key", OptionalBytes),
            ("alternative_keys", OptionalBytes),
        ],
        "INSERT INTO credentials (account, hash, salt, iterations, stored_key, server_key, alternative_keys) \
         SELECT * FROM rows WHERE account IS NOT NULL",
    )
});
static INSERT_REMOVALS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", Text)],
        "INSERT INTO pending_removals (account) SELECT account FROM rows WHERE account IS NOT NULL ON CONFLICT DO NOTHING",
    )
});
static SELECT_ACCOUNT: RepeatedStatement<1> =
    RepeatedStatement::new([Text], "SELECT account FROM accounts WHERE account = $1");
/// This no-op update checks that the account exists, and locks its row until the transaction ends.
static LOCK_ACCOUNT: RepeatedStatement<1> =
    RepeatedStatement::new([Text], "UPDATE accounts SET domain = domain WHERE account = $1 RETURNING account");
static DELETE_ACCOUNT: RepeatedStatement<1> =
    RepeatedStatement::new([Text], "DELETE FROM accounts WHERE account = $1 RETURNING account");
static DELETE_VERIFIERS: RepeatedStatement<1> =
    RepeatedStatement::new([Text], "DELETE FROM credentials WHERE account = $1");
static DELETE_REMOVAL: RepeatedStatement<1> =
    RepeatedStatement::new([Text], "DELETE FROM pending_removals WHERE account = $1 RETURNING account");

pub(crate) struct NewAccount<'a> {
    pub(crate) account: &'a BareJid,
    pub(crate) credentials: Option<&'a Credentials>,
    pub(crate) id: Option<&'a AccountId>,
    pub(crate) now: Timestamp,
}

/// Changes that are written in the order of the fields. No list names an account twice.
#[derive(Default)]
pub(crate) struct AccountChanges<'a> {
    pub(crate) removed: Vec<&'a BareJid>,
    /// Those of `removed` whose removal is recorded as pending. The record stays until the rights that others have
    /// granted to the account are revoked.
    pub(crate) begun_removals: Vec<&'a BareJid>,
    /// The accounts whose record of a pending removal is deleted.
    pub(crate) finished_removals: Vec<&'a BareJid>,
    pub(crate) created: Vec<NewAccount<'a>>,
    pub(crate) credentials: Vec<(&'a BareJid, &'a Credentials)>,
}

impl AccountChanges<'_> {
    /// Returns the accounts on which a change has had an effect.
    pub(crate) async fn write(
        mut self,
        connection: &mut Connection,
        workers: Option<WorkerReader<'_>>,
    ) -> Result<HashSet<String>, DatabaseFault> {
        let mut changed = run(&DELETE_ACCOUNT, connection, &self.removed).await?;
        self.begun_removals.retain(|account| changed.contains(account.as_str()));
        let begun = Vec::from_iter(self.begun_removals.iter().map(|account| Value::Jid(account)));
        connection.execute_bulk(&INSERT_REMOVALS, &begun).await?;
        changed.extend(run(&DELETE_REMOVAL, connection, &self.finished_removals).await?);
        changed.extend(create(connection, &self.created, workers).await?);

        let accounts = Vec::from_iter(self.credentials.iter().map(|(account, _)| *account));
        changed.extend(run(&LOCK_ACCOUNT, connection, &accounts).await?);
        run(&DELETE_VERIFIERS, connection, &accounts).await?;
        // The verifiers of new accounts are inserted together with the changed ones. Skip an account that was not
        // created, or that does not exist.
        for new_account in &self.created {
            if let Some(credentials) = new_account.credentials {
                self.credentials.push((new_account.account, credentials));
            }
        }
        self.credentials.retain(|(account, _)| changed.contains(account.as_str()));
        insert_verifiers(connection, &self.credentials).await?;
        Ok(changed)
    }
}

/// Those of the accounts that exist.
pub(crate) async fn existing(
    connection: &mut Connection,
    accounts: &[&BareJid],
) -> Result<HashSet<String>, DatabaseFault> {
    run(&SELECT_ACCOUNT, connection, accounts).await
}

/// Creates accounts with their ids and message stores, and returns those that did not exist.
async fn create(
    connection: &mut Connection,
    accounts: &[NewAccount<'_>],
    workers: Option<WorkerReader<'_>>,
) -> Result<HashSet<String>, DatabaseFault> {
    if accounts.is_empty() {
        return Ok(HashSet::new());
    }
    let mut values = Vec::new();
    for &NewAccount { account, now, .. } in accounts {
        let generation = CredentialGeneration::for_new_account(now);
        values.extend([
            Value::Jid(account),
            Value::Text(account.domain()),
            Value::from_u64(now.0),
            Value::from_u64(generation.0),
        ]);
    }
    let created = read_accounts(&connection.query_bulk(&INSERT_ACCOUNTS, &values).await?)?;
    let mut ids = Vec::new();
    let mut owners = Vec::new();
    for &NewAccount { account, id, now, .. } in accounts.iter().filter(|it| created.contains(it.account.as_str())) {
        if let Some(id) = id {
            ids.extend([Value::Text(id.as_str()), Value::Jid(account), Value::from_u64(now.0)]);
        }
        owners.push(account);
    }
    connection.execute_bulk(&INSERT_IDS, &ids).await?;
    state::create_stores(connection, &owners, workers).await?;
    Ok(created)
}

async fn insert_verifiers(
    connection: &mut Connection,
    accounts: &[(&BareJid, &Credentials)],
) -> Result<(), DatabaseFault> {
    // The values borrow the encoded keys, so those are built first.
    let mut verifiers = Vec::new();
    for &(account, credentials) in accounts {
        for (hash, verifier) in credentials.verifiers.iter() {
            verifiers.push((account, *hash, verifier, encode_keys(&verifier.alternatives)));
        }
    }
    let mut values = Vec::new();
    for (account, hash, verifier, alternative_keys) in &verifiers {
        values.extend([
            Value::Jid(account),
            Value::Text(hash_name(*hash)),
            Value::Bytes(&verifier.salt),
            Value::Integer(verifier.iterations.into()),
            Value::Bytes(verifier.stored_key.expose()),
            Value::Bytes(verifier.server_key.expose()),
            Value::OptionalBytes(alternative_keys.as_deref()),
        ]);
    }
    connection.execute_bulk(&INSERT_VERIFIERS, &values).await
}

/// Runs a statement for each account, and returns the accounts in its result rows.
async fn run(
    statement: &'static RepeatedStatement<1>,
    connection: &mut Connection,
    accounts: &[&BareJid],
) -> Result<HashSet<String>, DatabaseFault> {
    let parameters = Vec::from_iter(accounts.iter().map(|account| [Value::Jid(account)]));
    read_accounts(&statement.run(connection, &parameters).await?)
}

fn read_accounts(rows: &[Row]) -> Result<HashSet<String>, DatabaseFault> {
    rows.iter().map(|row| row.get("account")).collect()
}
