//! Schedules pruning for *survivors*: message stores that still have messages from the time of a dropped partition.
//!
//! Resetting a store's `oldest_id` makes it due, so that the pruner visits it. See `statements/message_store/due`.

use crate::database::{Database, Profile, Value};
use crate::fault::DatabaseFault;

/// Returns a row if the expiry or a retention has changed since the last marking, which `marked_for` records. The
/// second word of `sampled_for` identifies the domains' retentions.
const SELECT_IF_CHANGED: &str = "SELECT expired_until, inputs \
    FROM archive_maintenance, concat(expired_until, ' ', split_part(sampled_for, ' ', 2)) inputs \
    WHERE expired_until > 0 AND marked_for IS DISTINCT FROM inputs";

/// Citus has no generic plan for a query across shards.
const CUSTOM_PLAN: Profile = Profile { settings: &[("plan_cache_mode", "force_custom_plan")], ..Profile::DEFAULT };
/// The next survivors after the store `$1`, which are those with a message before the id `$2`.
const SELECT_OWNERS: &str =
    "SELECT owner::bigint AS survivor FROM log_entries WHERE owner > $1 AND id < $2 ORDER BY owner LIMIT 500";

/// Makes the stores in `$1` due. Leaves locked rows to the next expiry, because writers lock them in any order.
const RESET_BOUNDS: &str = "UPDATE logs SET oldest_id = 0 WHERE number = ANY (ARRAY(SELECT number FROM logs \
    WHERE number = ANY (string_to_array($1, ',')::integer[]) AND oldest_id > 0 AND oldest_id < $2 FOR NO KEY UPDATE SKIP LOCKED))";

/// Resets the survivors' bounds once after each expiry and each change of a retention. This is idempotent, so it needs
/// no lease.
pub(super) async fn mark_due(database: &Database) -> Result<(), DatabaseFault> {
    let Some(state) = database.fetch_optional_row(SELECT_IF_CHANGED, &[]).await? else { return Ok(()) };
    let expired_until = Value::Integer(state.get("expired_until")?);
    let mut after = 0;
    loop {
        let rows =
            database.fetch_rows_with(&CUSTOM_PLAN, SELECT_OWNERS, &[Value::Integer(after), expired_until]).await?;
        let owners = rows.iter().map(|row| row.get("survivor")).collect::<Result<Vec<i64>, _>>()?;
        let Some(&last) = owners.last() else { break };
        let owners = Vec::from_iter(owners.iter().map(i64::to_string)).join(",");
        database.fetch_rows(RESET_BOUNDS, &[Value::Text(&owners), expired_until]).await?;
        after = last;
    }
    let inputs: String = state.get("inputs")?;
    database.fetch_rows("UPDATE archive_maintenance SET marked_for = $1", &[Value::Text(&inputs)]).await.map(drop)
}
