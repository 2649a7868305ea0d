//! Reads the state of the archive's partitions, from which `partition_plan` decides which ones to create and drop.
//!
//! Each domain has a *retention*, the time for which it keeps messages, and a *cutoff*, the message id below which they
//! have expired. All domains share the partitions, so those are cut and dropped for one *main retention*: the shortest
//! after which enough of the archive's messages have expired.

use std::time::Duration;

use crate::database::{Database, Profile, Row, Value};
use crate::fault::DatabaseFault;
use crate::statements::message_store::partition_plan::{self, Archive, Partition, Retention, Share};

/// For statements that block no message. They scan and sort small tables.
pub(super) const BACKGROUND: Profile = Profile {
    settings: &[
        ("transaction_isolation", "read committed"),
        ("enable_seqscan", "on"),
        ("enable_sort", "on"),
        ("statement_timeout", "10min"),
    ],
    timeout: Duration::from_secs(610),
};

/// Runs a statement that always returns one row, unless the single row of `archive_maintenance` is missing.
pub(super) async fn fetch_one(database: &Database, profile: &Profile, sql: &'static str) -> Result<Row, DatabaseFault> {
    let row = database.fetch_rows_with(profile, sql, &[]).await?.pop();
    row.ok_or_else(|| {
        DatabaseFault::Broken("archive_maintenance is empty. Restore its row from a dump of this database".into())
    })
}

pub(super) async fn partitions(database: &Database) -> Result<Vec<Partition>, DatabaseFault> {
    let sql = "SELECT lower_id, upper_id, archive_size(relation) AS bytes FROM archive_partitions('log_entries')";
    let read = |row: &Row| {
        Ok(Partition { lower: row.get("lower_id")?, upper: row.get("upper_id")?, bytes: row.get_u64("bytes")? })
    };
    database.fetch_rows_with(&BACKGROUND, sql, &[]).await?.iter().map(read).collect()
}

/// Reads the state from which maintenance is planned, and chooses and records the main retention. That choice samples
/// the messages once a day, and whenever a retention has changed.
pub(super) async fn archive(database: &Database) -> Result<Archive, DatabaseFault> {
    // `now` is the current time as a message id. `inputs` is today's date and a hash of the domains' retentions, and
    // `sampled_for` is the value that it had at the last sample.
    let sql = "SELECT expired_until, (extract(epoch FROM now()) * 1000)::bigint << 20 AS now, retention_hours, sampled_for, \
               (SELECT concat((now() AT TIME ZONE 'UTC')::date, ' ', hashtext(string_agg(concat(domain, ' ', c.retention_hours), ',' ORDER BY domain))) \
               FROM archive_current_cutoffs() c) AS inputs FROM archive_maintenance";
    let state = fetch_one(database, &BACKGROUND, sql).await?;
    let expired_until = state.get("expired_until")?;
    let partitions = partitions(database).await?;
    let retentions = retentions(database).await?;
    let inputs: String = state.get("inputs")?;
    let is_sample_current = state.get::<Option<String>>("sampled_for")?.as_ref() == Some(&inputs);
    let retention = if is_sample_current {
        let hours: Option<i64> = state.get("retention_hours")?;
        retentions.into_iter().find(|it| Some(it.hours) == hours)
    } else {
        let unexpired_bytes = partitions.iter().filter(|it| it.upper > expired_until).map(|it| it.bytes).sum();
        choose_main_retention(database, &retentions, unexpired_bytes, &inputs).await?
    };
    Ok(Archive { partitions, now: state.get("now")?, retention, expired_until })
}

/// Samples the messages to find the main retention, and records it with the `inputs` that it is valid for.
async fn choose_main_retention(
    database: &Database,
    retentions: &[Retention],
    unexpired_bytes: u64,
    inputs: &str,
) -> Result<Option<Retention>, DatabaseFault> {
    let shares = if retentions.is_empty() { Vec::new() } else { sample(database, unexpired_bytes).await? };
    let retention = partition_plan::prevailing_retention(retentions, &shares);
    // The statement stores -1 as NULL.
    let hours = Value::Integer(retention.map_or(-1, |it| it.hours));
    let sql = "UPDATE archive_maintenance SET retention_hours = NULLIF($1, -1), sampled_for = $2";
    database.fetch_rows(sql, &[hours, Value::Text(inputs)]).await?;
    Ok(retention)
}

/// The retentions in use, in ascending order. Each has the lowest cutoff among its domains. A domain whose cutoff is an
/// hour (`$1`) or more behind the newest one of that retention is ignored.
async fn retentions(database: &Database) -> Result<Vec<Retention>, DatabaseFault> {
    let sql = "SELECT retention_hours, MIN(before_id) AS cutoff FROM (SELECT *, MAX(before_id) OVER (PARTITION BY retention_hours) \
               AS newest FROM archive_current_cutoffs()) c WHERE before_id > newest - $1 GROUP BY 1 ORDER BY 1";
    let read = |row: &Row| Ok(Retention { hours: row.get("retention_hours")?, cutoff: row.get("cutoff")? });
    database
        .fetch_rows_with(&BACKGROUND, sql, &[Value::Integer(partition_plan::HOUR)])
        .await?
        .iter()
        .map(read)
        .collect()
}

/// Counts the messages of each retention in a random sample of the archive.
async fn sample(database: &Database, total_bytes: u64) -> Result<Vec<Share>, DatabaseFault> {
    let sql = "SELECT retention_hours, messages FROM archive_sample($1)";
    let read = |row: &Row| Ok(Share { hours: row.get("retention_hours")?, messages: row.get_u64("messages")? });
    database.fetch_rows_with(&BACKGROUND, sql, &[Value::from_u64(total_bytes)]).await?.iter().map(read).collect()
}
