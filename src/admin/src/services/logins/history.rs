//! Stores, reads and expires login attempts. A task writes them in batches, so no login waits for the database.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use vesta_common::jobs::Schedule;
use vesta_common::logins::{LoginAttempt, LoginBatch, LoginOutcome};
use vesta_engine::StoreError;
use vesta_storage::administration::logins::StoredLogin;
use vesta_xmpp::BareJid;

use super::obstacles::cause_of;
use crate::command_registry::text_of;
use crate::error::{Error, ErrorKind};
use crate::state::Admin;
use crate::types::{Time, now};

/// The method of logins to the account pages.
pub(crate) const ACCOUNT_PAGE: &str = "account-page";

const RETRY_DELAY: Duration = Duration::from_secs(5);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(600);
/// The pause between two batches of deletions.
const EXPIRY_PAUSE: Duration = Duration::from_millis(50);

/// The attempts of one hour that have the same result, address and method.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Login {
    /// The time of the last attempt.
    pub(crate) time: Time,
    pub(crate) result: LoginOutcome,
    /// The client's IP address.
    pub(crate) address: String,
    /// A SASL mechanism, or `console`, `account-page` or `openfire-rest`.
    pub(crate) method: String,
    pub(crate) attempts: u64,
    /// Whether earlier failures delayed the last attempt.
    pub(crate) delayed: bool,
    #[serde(skip)]
    pub(crate) generation: u64,
}

impl Login {
    /// The web front end, or `xmpp`. SASL mechanisms are in upper case (RFC 4422 §3.1).
    pub(crate) fn front_end(&self) -> &str {
        if self.method.starts_with(char::is_lowercase) { &self.method } else { "xmpp" }
    }
}

/// The outcome of a web login that has ended with an error.
pub(crate) fn outcome_of_error(error: &Error) -> LoginOutcome {
    match error.kind {
        ErrorKind::Throttled => LoginOutcome::Throttled,
        ErrorKind::Unavailable => LoginOutcome::Unavailable,
        _ => LoginOutcome::Refused,
    }
}

impl Admin {
    pub(crate) fn keeps_login_history(&self) -> bool {
        !self.configuration.login_history_retention().is_zero()
    }

    /// Records a login at one of this router's web front ends.
    pub(crate) fn record_login(&self, account: &BareJid, address: IpAddr, method: &'static str, outcome: LoginOutcome) {
        let account = account.to_string();
        let method = method.into();
        self.login_buffer.record(LoginAttempt { account, address, method, outcome, was_delayed: false });
    }
}

/// The time before which login attempts have expired, in milliseconds since 1970.
fn retention_start(admin: &Admin) -> u64 {
    now().saturating_sub(admin.configuration.login_history_retention().as_millis().try_into().unwrap_or(u64::MAX))
}

/// An account's unexpired history, newest first.
pub(crate) async fn read(admin: &Admin, account: &BareJid) -> Result<Vec<Login>, StoreError> {
    let stored = admin.store.logins(account).await?;
    let start = retention_start(admin);
    let to_login = |it: StoredLogin| Login {
        time: Time(it.last_at),
        result: serde_json::from_value(it.outcome.into()).unwrap_or(LoginOutcome::Refused),
        address: it.address,
        method: it.method,
        attempts: it.attempts,
        delayed: it.was_delayed,
        generation: it.generation,
    };
    Ok(stored.into_iter().filter(|it| it.last_at >= start).map(to_login).collect())
}

/// Writes the buffered attempts, forever. During a database outage, a batch goes back into the buffer.
pub(crate) async fn store_batches(admin: Arc<Admin>) {
    loop {
        let batch = admin.login_buffer.next_batch().await;
        if !admin.keeps_login_history() {
            continue;
        }
        match store(&admin, &batch).await {
            Ok(()) if batch.dropped == 0 => {}
            Ok(()) => tracing::warn!(count = batch.dropped, "the login history lacks attempts: a buffer was full"),
            Err(StoreError::Unavailable(cause)) => {
                // The store logs a database outage itself.
                tracing::debug!(cause, "cannot write the login history; retrying");
                admin.login_buffer.add_batch(batch);
                tokio::time::sleep(RETRY_DELAY).await;
            }
            Err(error) => {
                tracing::warn!(count = batch.logins.len(), %error, "cannot add attempts to the login history")
            }
        }
    }
}

/// Writes one batch. For a failure, it stores the cause in place of the refusal that the client has seen.
async fn store(admin: &Admin, batch: &LoginBatch) -> Result<(), StoreError> {
    let Some(oldest) = batch.logins.iter().map(|(_, occurrences)| occurrences.last_at).min() else { return Ok(()) };
    let renames = admin.store.renames_since(oldest).await?;
    let mut logins = Vec::new();
    let mut failed = BTreeSet::new();
    for (attempt, occurrences) in &batch.logins {
        let Some(account) = renames.current_name(&attempt.account, occurrences.last_at) else { continue };
        if attempt.outcome != LoginOutcome::Success {
            failed.insert(account);
        }
        logins.push((account, attempt, occurrences));
    }
    let access_by_account = admin.store.access_of_accounts(&failed).await?;
    let engine = admin.router.engine().clone();
    let rows = Vec::from_iter(logins.into_iter().filter_map(|(account, attempt, occurrences)| {
        let (_, domain) = account.split_once('@')?;
        // Rooms are stored like accounts, but their domains have no login policy.
        let policy = engine.login_policy(domain)?;
        let (outcome, generation) = match attempt.outcome {
            // The diagnosis reads the credential generation only for failures.
            LoginOutcome::Success => (LoginOutcome::Success, 0),
            seen => {
                // A failure for an account that does not exist is not stored.
                let access = access_by_account.get(account)?;
                (cause_of(seen, access, policy), access.generation.0)
            }
        };
        Some(StoredLogin {
            account: account.to_owned(),
            address: attempt.address.to_canonical().to_string(),
            method: attempt.method.to_string(),
            outcome: text_of(&json!(outcome)),
            attempts: occurrences.count.into(),
            last_at: occurrences.last_at,
            was_delayed: attempt.was_delayed,
            generation,
        })
    }));
    admin.store.add_logins(&rows).await
}

pub(crate) async fn delete_expired_periodically(admin: Arc<Admin>) {
    let schedule = Schedule::new("login-history");
    let mut pause = Duration::ZERO;
    loop {
        schedule.wait(pause).await;
        pause = match delete_expired(&admin).await {
            Ok(()) => EXPIRY_INTERVAL,
            Err(StoreError::Unavailable(_)) => RETRY_DELAY,
            Err(error) => {
                tracing::warn!(%error, "cannot delete expired login attempts; trying again later");
                EXPIRY_INTERVAL
            }
        };
    }
}

async fn delete_expired(admin: &Admin) -> Result<(), StoreError> {
    // A disabled history also loses the partition of the present.
    let start = if admin.keeps_login_history() { retention_start(admin) } else { u64::MAX };
    // Each call deletes one batch, and returns whether it found any rows.
    while admin.store.delete_logins_before(start).await? {
        tokio::time::sleep(EXPIRY_PAUSE).await;
    }
    admin.store.delete_old_renames(now()).await
}
