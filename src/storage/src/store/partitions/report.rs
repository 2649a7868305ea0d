//! Reports on the archive's partitions, in metrics and in `vesta database status`.

use super::state::fetch_one;
use crate::database::{Database, Profile, Row, StatusLine};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;

/// `open_from` is the time at which the last, open-ended partition begins. A message id shifted right by 20 bits is its
/// time in milliseconds.
const SELECT_STATE: &str = "SELECT partitions, retention_hours, failure, bounds IS NOT NULL AS is_rewriting, \
    extract(epoch FROM now() - succeeded_at)::bigint AS age_seconds, \
    to_char(to_timestamp((greatest(last_bound, 0) >> 20) / 1000) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI') AS open_from \
    FROM archive_maintenance, (SELECT COUNT(*) AS partitions, MAX(lower_id) AS last_bound FROM archive_partitions('log_entries')) p";

pub(super) async fn update_metrics(database: &Database) -> Result<(), DatabaseFault> {
    let state = fetch_one(database, &Profile::DEFAULT, SELECT_STATE).await?;
    METRICS.partitions.set(state.get("partitions")?);
    METRICS.maintenance_age.set(state.get("age_seconds")?);
    Ok(())
}

pub(crate) async fn status_lines(database: &Database) -> Result<Vec<StatusLine>, DatabaseFault> {
    let state = fetch_one(database, &Profile::DEFAULT, SELECT_STATE).await?;
    let count: i64 = state.get("partitions")?;
    let open_from: String = state.get("open_from")?;
    let expiry = match state.get::<Option<i64>>("retention_hours")? {
        Some(24) => "dropped after 1 day".into(),
        Some(hours) => format!("dropped after {} days", hours / 24),
        None => "not dropped".into(),
    };
    let partitions = StatusLine::new("partitions", format!("{count}, prepared until {open_from} UTC, {expiry}"));
    Ok(vec![partitions, maintenance_line(&state)?])
}

fn maintenance_line(state: &Row) -> Result<StatusLine, DatabaseFault> {
    let mut text = format!("last succeeded {} min ago", state.get::<i64>("age_seconds")? / 60);
    if state.get("is_rewriting")? {
        text += ", replacing partitions";
    }
    Ok(match state.get::<Option<String>>("failure")? {
        Some(failure) => StatusLine::problem("maintenance", format!("{text}. The last run failed: {failure}")),
        None => StatusLine::new("maintenance", text),
    })
}
