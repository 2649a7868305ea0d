//! Ends an account's earlier logins, or moves it or its messages to a new name, within a writer's transaction.

use vesta_engine::Timestamp;
use vesta_engine::login::CredentialGeneration;
use vesta_engine::store::AccessChange;
use vesta_xmpp::BareJid;

use super::audit;
use super::message_store::state::{self, WorkerReader};
use super::random_step::{VERSION_STEP_MAX, random_step};
use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;

/// Raises the credential generation of the account `$1` by the random step `$2`.
pub(crate) const INCREMENT_GENERATION: &str = "UPDATE accounts SET generation = generation + $2 WHERE account = $1";
pub(crate) const DELETE_TOKENS: &str = "DELETE FROM admin_tokens WHERE account = $1";

/// Increments the account's credential generation, which invalidates earlier logins. Also deletes its tokens and writes
/// the audit entry of `change`, if any. The caller stores the change's password verifiers and key-value data. Returns
/// `false` if the account does not exist.
pub(crate) async fn increment_generation(
    connection: &mut Connection,
    account: &BareJid,
    change: &AccessChange,
) -> Result<bool, DatabaseFault> {
    let name = Value::Text(account.as_str());
    if connection.execute(INCREMENT_GENERATION, &[name, random_step(VERSION_STEP_MAX)?]).await? == 0 {
        return Ok(false);
    }
    connection.execute(DELETE_TOKENS, &[name]).await?;
    if let Some((provider, now)) = &change.takeover_audit_entry {
        let entry = audit::Entry {
            actor: format!("provider {provider}"),
            command: "user.set-provider".into(),
            domain: account.domain().into(),
            input: serde_json::json!({ "account": account.as_str(), "provider": provider }).to_string(),
            outcome: "done".into(),
            mentioned_accounts: None,
        };
        audit::append_in_transaction(connection, now.0, "server", &entry).await?;
    }
    Ok(true)
}

/// Moves the rows of the account `$1` to `$2`. Its API tokens, console sessions and roles from providers stay, and are
/// deleted with `$1`. The last statement blocks logins for now, because bans and blocks may still have the old address.
const MOVE_STATEMENTS: [&str; 13] = [
    "UPDATE credentials SET account = $2 WHERE account = $1",
    "UPDATE roster_items SET account = $2 WHERE account = $1",
    "UPDATE account_data SET account = $2 WHERE account = $1",
    "UPDATE collection_items SET account = $2 WHERE account = $1",
    "UPDATE logs SET account = $2 WHERE account = $1",
    "UPDATE account_locks SET account = $2 WHERE account = $1",
    "UPDATE account_properties SET account = $2 WHERE account = $1",
    "UPDATE account_activity SET account = $2 WHERE account = $1",
    "UPDATE login_history SET account = $2 WHERE account = $1",
    "UPDATE recent_renames SET account = $2 WHERE account = $1",
    "UPDATE recovery_emails SET account = $2 WHERE account = $1",
    "UPDATE admin_roles SET account = $2 WHERE account = $1 AND source = ''",
    "INSERT INTO pending_renames (old_name, account, blocks_login) VALUES ($1, $2, TRUE)",
];

/// Implements [`Store::begin_rename`](vesta_engine::Store::begin_rename) within the connection's transaction. Returns
/// `false` if the account is missing or still being renamed, or the new name is taken.
pub(crate) async fn move_account(
    connection: &mut Connection,
    old: &BareJid,
    new: &BareJid,
    now: Timestamp,
) -> Result<bool, DatabaseFault> {
    let old_name = Value::Text(old.as_str());
    let new_name = Value::Text(new.as_str());
    // Any router may add a lock or a role. Such a write must precede the move or fail, instead of being deleted with
    // the old row.
    if matches!(connection, Connection::Postgres(_)) {
        connection.fetch_rows("SELECT 1 FROM accounts WHERE account = $1 FOR UPDATE", &[old_name]).await?;
    }
    // Copy the account's row, unless the new name is taken or being removed, or the account is already being renamed.
    // The generation rises to at least that of a new account, so that earlier logins under either name end. `$3` is
    // that generation, and `$4` is a random step.
    let sql = "INSERT INTO accounts (account, domain, created_at, roster_version, generation) \
               SELECT $2, domain, created_at, roster_version + $4, CASE WHEN generation < $3 THEN $3 ELSE generation + $4 END \
               FROM accounts WHERE account = $1 AND NOT EXISTS (SELECT 1 FROM pending_removals r WHERE r.account = $2) \
               AND NOT EXISTS (SELECT 1 FROM pending_renames n WHERE n.account = $1) ON CONFLICT DO NOTHING";
    let generation = Value::from_u64(CredentialGeneration::for_new_account(now).0);
    let version_step = random_step(VERSION_STEP_MAX)?;
    let copied = connection.execute(sql, &[old_name, new_name, generation, version_step]).await?;
    if copied == 0 {
        return Ok(false);
    }
    // An account without a stored id has its name as its id. That id must stay the old name.
    let sql = "INSERT INTO account_ids (id, account, name, since) VALUES ($1, $1, $1, NULL) ON CONFLICT DO NOTHING";
    connection.execute(sql, &[old_name]).await?;
    let sql = "UPDATE account_ids SET account = $2, name = $2, formerly_named_at = named_at, named_at = $3 WHERE account = $1";
    connection.execute(sql, &[old_name, new_name, Value::from_u64(now.0)]).await?;
    for sql in MOVE_STATEMENTS {
        connection.execute(sql, &[old_name, new_name]).await?;
    }
    let sql = "INSERT INTO recent_renames (old_name, new_name, account, renamed_at) VALUES ($1, $2, $2, $3) ON CONFLICT DO NOTHING";
    connection.execute(sql, &[old_name, new_name, Value::from_u64(now.0)]).await?;
    connection.execute("DELETE FROM accounts WHERE account = $1", &[old_name]).await?;
    let sql = "INSERT INTO pending_removals (account) VALUES ($1) ON CONFLICT DO NOTHING";
    connection.execute(sql, &[old_name]).await?;
    Ok(true)
}

/// Implements [`Store::move_messages`](vesta_engine::Store::move_messages) within the connection's transaction. Returns
/// `false` if `old` is missing or `new` exists.
pub(crate) async fn move_messages(
    connection: &mut Connection,
    old: &BareJid,
    new: &BareJid,
    workers: Option<WorkerReader<'_>>,
) -> Result<bool, DatabaseFault> {
    let names = [Value::Text(old.as_str()), Value::Text(new.as_str())];
    let sql = "INSERT INTO accounts (account, domain, created_at, generation) \
               SELECT $2, domain, created_at, generation FROM accounts WHERE account = $1 ON CONFLICT DO NOTHING";
    if connection.execute(sql, &names).await? == 0 {
        return Ok(false);
    }
    connection.execute("UPDATE logs SET account = $2 WHERE account = $1", &names).await?;
    // `old` goes on existing, so it needs a new, empty message store.
    state::create_stores(connection, &[old], workers).await?;
    Ok(true)
}
