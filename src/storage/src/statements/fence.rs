//! Fencing, which ensures that only a shard's newest leader writes. Each write carries a fence: its leader's
//! (generation, term). A transaction advances each shard's stored fence to that of its writes, and skips writes whose
//! fence is older than the stored one.

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use vesta_engine::Fence;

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

/// One of the leaders that write to a shard in one transaction.
#[derive(PartialEq, Eq, Hash)]
struct Leader {
    shard: u64,
    /// The position among the shard's leaders in this transaction, oldest first.
    index: usize,
}

/// Checks the fences of a transaction's writes in order, and returns whether each write may proceed. The shards' rows
/// are locked in shard order, until the transaction ends. One statement checks the first leader of every shard, a
/// second their successors, if any, and so on.
pub(crate) async fn check(connection: &mut Connection, fences: &[Fence]) -> Result<Vec<bool>, DatabaseFault> {
    let mut leaders_by_shard = BTreeMap::<u32, Vec<Fence>>::new();
    // For each write, its leader. `None` if it follows a write of a newer leader.
    let mut writers = Vec::with_capacity(fences.len());
    for fence in fences {
        let leaders = leaders_by_shard.entry(fence.shard).or_default();
        let is_newer_leader =
            leaders.last().is_none_or(|last| (last.generation, last.term) < (fence.generation, fence.term));
        if is_newer_leader {
            leaders.push(*fence);
        }
        let is_latest_leader = leaders.last() == Some(fence);
        let leader = Leader { shard: fence.shard.into(), index: leaders.len() - 1 };
        writers.push(is_latest_leader.then_some(leader));
    }
    let accepted = advance(connection, &leaders_by_shard).await?;
    let may_proceed = |writer: Option<Leader>| writer.is_some_and(|leader| accepted.contains(&leader));
    Ok(writers.into_iter().map(may_proceed).collect())
}

/// Advances the stored fences to those of each shard's leaders in turn, and returns the leaders that were not outdated.
async fn advance(
    connection: &mut Connection,
    leaders_by_shard: &BTreeMap<u32, Vec<Fence>>,
) -> Result<HashSet<Leader>, DatabaseFault> {
    let mut accepted = HashSet::new();
    let leaders_max = leaders_by_shard.values().map(Vec::len).max().unwrap_or(0);
    for index in 0..leaders_max {
        let values = Vec::from_iter(leaders_by_shard.values().filter_map(|it| it.get(index)).flat_map(fence_values));
        for row in connection.query_bulk(&ADVANCE_FENCES, &values).await? {
            accepted.insert(Leader { shard: row.get_u64("shard")?, index });
        }
    }
    Ok(accepted)
}
