//! A transaction's part on its worker.

use std::collections::BTreeSet;

use crate::database::{Connection, Value, WorkerId};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::{Location, Locations};

/// The first key of the advisory locks on workers, "vest" in ASCII. The second key is the shard.
const LOCK_CLASS: i64 = 0x7665_7374;

/// Identifies a transaction on a worker.
#[derive(Clone, Copy)]
pub(super) struct WorkerTransaction {
    pub(super) worker: WorkerId,
    transaction_id: i64,
}

impl WorkerTransaction {
    /// Locks the routers' `shards` on the location's worker until the transaction ends there.
    ///
    /// If the coordinator fails during a commit, its locks on the fences are gone while the worker may still be committing. The locks on
    /// the worker make the next leader wait for that commit, and for one that it has [bypassed](super::fences).
    pub(super) async fn begin(
        connection: &mut Connection,
        location: Location,
        shards: &[u32],
    ) -> Result<Self, DatabaseFault> {
        // The table only routes the statement. The aggregate yields a row although no entry matches.
        let sql = "SELECT COUNT(*), pg_advisory_xact_lock($2::integer, unnest($3::integer[])), \
                   pg_current_xact_id()::text::bigint AS transaction_id FROM log_entries WHERE owner = $1 AND id = -1";
        let shards = array_literal(shards.iter().map(|shard| shard.cast_signed()));
        let values = [Value::Integer(location.owner), Value::Integer(LOCK_CLASS), Value::Text(&shards)];
        let row = connection.fetch_rows(sql, &values).await?.pop();
        let row = row.ok_or_else(|| DatabaseFault::Broken("the worker took no lock".into()))?;
        Ok(Self { worker: location.worker, transaction_id: row.get("transaction_id")? })
    }

    /// Fails if a Citus shard has been moved or split since `locations` were read. The transaction would then span two workers. Citus
    /// keeps the shards that it has written to in place until the commit.
    pub(super) async fn check_placements(
        self,
        connection: &mut Connection,
        locations: &Locations,
    ) -> Result<(), DatabaseFault> {
        let sql = "SELECT 1 FROM unnest($1::bigint[]) s (id) WHERE s.id <> 0 \
                   AND NOT EXISTS (SELECT 1 FROM pg_dist_placement WHERE shardid = s.id AND groupid = $2)";
        let citus_shards = array_literal(BTreeSet::from_iter(locations.iter().map(|it| it.citus_shard)));
        match connection.fetch_rows(sql, &[Value::Text(&citus_shards), Value::Integer(self.worker.0)]).await?.is_empty()
        {
            true => Ok(()),
            false => Err(DatabaseFault::Contended("a Citus shard has moved during the transaction".into())),
        }
    }

    /// Whether this transaction proves that its worker has lost an earlier commit. Transaction ids only grow otherwise.
    pub(super) fn reveals_loss_of(self, earlier: Self) -> bool {
        self.worker == earlier.worker && self.transaction_id <= earlier.transaction_id
    }
}

pub(super) fn array_literal(numbers: impl IntoIterator<Item = impl ToString>) -> String {
    let numbers: Vec<_> = numbers.into_iter().map(|number| number.to_string()).collect();
    format!("{{{}}}", numbers.join(","))
}
