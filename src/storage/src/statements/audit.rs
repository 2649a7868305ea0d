//! Appends entries to the audit log.

use super::random_step::random_step;
use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;

/// An entry of the audit log, without its id, its time and the interface through which the command was run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Who ran the command.
    pub actor: String,
    /// The command's name.
    pub command: String,
    /// The virtual host that the command concerned, or empty for the whole deployment.
    pub domain: String,
    /// The command's input, as a JSON object.
    pub input: String,
    /// The outcome of the audited action.
    pub outcome: String,
    /// The accounts that the entry mentions, as JSON. `None` if they were not recorded when the entry was written.
    pub mentioned_accounts: Option<String>,
}

/// The largest step between an entry's id and its lower bound.
const ID_STEP_MAX: u32 = 1_000;

/// Appends an entry. Its id exceeds all earlier ids and the time in microseconds, so that a restored database repeats
/// none.
macro_rules! append {
    ($overriding:literal, $greatest:literal, $also_returning:literal) => {
        concat!(
            "INSERT INTO audit_log (id, at, actor, via, command, domain, input, outcome, subjects) ",
            $overriding,
            " VALUES (",
            $greatest,
            "((SELECT COALESCE(MAX(id), 0) FROM audit_log), $1 * 1000) + $9, $1, $2, $3, $4, $5, $6, $7, $8) \
             RETURNING id",
            $also_returning
        )
    };
}

pub(crate) const APPEND_ON_SQLITE: &str = append!("", "MAX", "");
/// Also advances the sequence, from which routers of earlier releases take their ids.
pub(crate) const APPEND_ON_POSTGRES: &str = append!(
    "OVERRIDING SYSTEM VALUE",
    "GREATEST",
    ", CASE WHEN has_sequence_privilege('audit_log_id_seq', 'UPDATE') THEN setval('audit_log_id_seq', id) END"
);

pub(crate) fn append_values<'a>(at: u64, via: &'a str, entry: &'a Entry) -> Result<[Value<'a>; 9], DatabaseFault> {
    Ok([
        Value::from_u64(at),
        Value::Text(&entry.actor),
        Value::Text(via),
        Value::Text(&entry.command),
        Value::Text(&entry.domain),
        Value::Text(&entry.input),
        Value::Text(&entry.outcome),
        Value::OptionalText(entry.mentioned_accounts.as_deref()),
        random_step(ID_STEP_MAX)?,
    ])
}

/// Appends an entry in a writer's transaction, which the writer retries if the id is taken.
pub(crate) async fn append_in_transaction(
    connection: &mut Connection,
    at: u64,
    via: &str,
    entry: &Entry,
) -> Result<(), DatabaseFault> {
    let sql = if matches!(connection, Connection::Postgres(_)) { APPEND_ON_POSTGRES } else { APPEND_ON_SQLITE };
    connection.fetch_rows(sql, &append_values(at, via, entry)?).await.map(drop)
}
