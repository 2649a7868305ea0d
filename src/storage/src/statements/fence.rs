//! Fencing, which ensures that only a shard's newest leader writes. Each write carries a fence: its leader's (generation, term). A
//! transaction advances each shard's stored fence to that of its writes, and skips writes whose fence is older than the stored one.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use vesta_engine::Fence;
use vesta_xmpp::hash::HashMap;

use crate::database::{BulkStatement, ColumnType, Connection, Value};
use crate::fault::DatabaseFault;

/// The input columns that pass a shard leader's fencing token to a bulk statement.
pub(crate) const FENCE_COLUMNS: [(&str, ColumnType); 3] =
    [("shard", ColumnType::Integer), ("generation", ColumnType::Integer), ("term", ColumnType::Integer)];

pub(crate) fn fence_values<'a>(fence: &Fence) -> [Value<'a>; 3] {
    [Value::Integer(fence.shard.into()), Value::from_u64(fence.generation), Value::from_u64(fence.term)]
}

static ADVANCE_FENCES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let statement = "INSERT INTO fences (shard, generation, term) SELECT shard, generation, term FROM rows WHERE shard IS NOT NULL \
                     ON CONFLICT (shard) DO UPDATE SET generation = excluded.generation, term = excluded.term \
                     WHERE (fences.generation, fences.term) <= (excluded.generation, excluded.term) RETURNING shard";
    BulkStatement::new(&FENCE_COLUMNS, statement)
});

/// The results of one transaction's fence checks. The shards' fence rows stay locked until the transaction ends.
pub(crate) struct FenceChecks {
    /// For each shard, the last fence checked and whether it passed.
    outcomes_by_shard: HashMap<u32, (Fence, bool)>,
}

impl FenceChecks {
    /// Checks the first fencing token that `fences` has for each shard, and advances the shard's stored token to it. Runs one SQL
    /// statement, in shard order.
    pub(crate) async fn check(
        connection: &mut Connection,
        fences: impl Iterator<Item = Fence>,
    ) -> Result<Self, DatabaseFault> {
        let mut first_fence_by_shard = BTreeMap::new();
        for fence in fences {
            first_fence_by_shard.entry(fence.shard).or_insert(fence);
        }
        let mut checks = Self { outcomes_by_shard: HashMap::default() };
        checks.advance_all(connection, first_fence_by_shard.into_values().collect()).await?;
        Ok(checks)
    }

    /// Whether a write with this fence may proceed. If a transaction has writes from several leaders of one shard, their fences are
    /// checked in order.
    pub(crate) async fn allows(&mut self, connection: &mut Connection, fence: Fence) -> Result<bool, DatabaseFault> {
        if self.outcome(fence).is_none() {
            self.advance_all(connection, vec![fence]).await?;
        }
        Ok(self.outcome(fence) == Some(true))
    }

    fn outcome(&self, fence: Fence) -> Option<bool> {
        self.outcomes_by_shard
            .get(&fence.shard)
            .filter(|(checked_fence, _)| *checked_fence == fence)
            .map(|(_, passed)| *passed)
    }

    async fn advance_all(&mut self, connection: &mut Connection, fences: Vec<Fence>) -> Result<(), DatabaseFault> {
        let values: Vec<_> = fences.iter().flat_map(fence_values).collect();
        let rows = connection.query_bulk(&ADVANCE_FENCES, &values).await?;
        let passed = rows.iter().map(|row| row.get_u64("shard")).collect::<Result<Vec<_>, _>>()?;
        for fence in fences {
            self.outcomes_by_shard.insert(fence.shard, (fence, passed.contains(&fence.shard.into())));
        }
        Ok(())
    }
}
