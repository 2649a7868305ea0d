//! Appends entries to the audit log.

use super::random_step::random_step;
use crate::database::{BoundStatement, Connection, Value, bind_by_name};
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

/// The largest random amount by which an entry's id exceeds the previous id or the time in microseconds, whichever is
/// greater.
const ID_STEP_MAX: u32 = 1_000;

/// Appends an entry. Its id exceeds all earlier ids and the time in microseconds, so that a restored database repeats
/// none. The arguments are the parts that differ between the dialects: the clause that allows an explicit id, the
/// function for a maximum, and further expressions for `RETURNING`.
macro_rules! append {
    ($overriding:literal, $greatest:literal, $also_returning:literal) => {
        concat!(
            "INSERT INTO audit_log (id, at, actor, via, command, domain, input, outcome, subjects) ",
            $overriding,
            " VALUES (",
            $greatest,
            "((SELECT COALESCE(MAX(id), 0) FROM audit_log), $at * 1000) + $id_step, $at, $actor, $via, $command, $domain, $input, $outcome, $subjects) \
             RETURNING id",
            $also_returning
        )
    };
}

const APPEND_ON_SQLITE: &str = append!("", "MAX", "");
/// Also advances the sequence, from which routers of earlier releases take their ids.
const APPEND_ON_POSTGRES: &str = append!(
    "OVERRIDING SYSTEM VALUE",
    "GREATEST",
    ", CASE WHEN has_sequence_privilege('audit_log_id_seq', 'UPDATE') THEN setval('audit_log_id_seq', id) END"
);

/// The statement that appends an entry, with a new random step for its id. `at` is in milliseconds since 1970, and
/// `via` names the interface through which the command was run.
pub(crate) fn append_statement<'a>(
    is_postgres: bool,
    at: u64,
    via: &'a str,
    entry: &'a Entry,
) -> Result<BoundStatement<'a>, DatabaseFault> {
    let values = [
        ("at", Value::from_u64(at)),
        ("actor", Value::Text(&entry.actor)),
        ("via", Value::Text(via)),
        ("command", Value::Text(&entry.command)),
        ("domain", Value::Text(&entry.domain)),
        ("input", Value::Text(&entry.input)),
        ("outcome", Value::Text(&entry.outcome)),
        ("subjects", Value::OptionalText(entry.mentioned_accounts.as_deref())),
        ("id_step", random_step(ID_STEP_MAX)?),
    ];
    bind_by_name(if is_postgres { APPEND_ON_POSTGRES } else { APPEND_ON_SQLITE }, &values)
}

/// Appends an entry in a writer's transaction, which the writer retries if the id is taken.
pub(crate) async fn append_in_transaction(
    connection: &mut Connection,
    at: u64,
    via: &str,
    entry: &Entry,
) -> Result<(), DatabaseFault> {
    let statement = append_statement(matches!(connection, Connection::Postgres(_)), at, via, entry)?;
    connection.fetch_rows(statement.sql, &statement.values).await.map(drop)
}
