//! Stores a small batch of archived messages with one SQL statement, which also checks the shard leaders' fencing
//! tokens and commits.
//!
//! At moderate rates few messages share a batch, and the four round trips of a transaction cost more than the rows. The
//! single statement only compares the leaders' fencing tokens with the stored ones, and cannot advance them. If one
//! differs, the database rejects the statement and the writer falls back to a transaction.

use std::sync::LazyLock;

use vesta_engine::Fence;
use vesta_engine::message_store::MessageEntry;
use vesta_xmpp::BareJid;

use super::append::{ENTRY_COLUMNS, encode_dedup_keys, entry_values, insert_sql};
use super::holders::{HolderCache, Holders, IndexedInsert};
use crate::database::{BulkStatement, Connection};
use crate::fault::DatabaseFault;
use crate::statements::fence::{FENCE_COLUMNS, fence_values};

/// The maximum number of messages that are written with a single SQL statement instead of a transaction. The statement
/// checks the leader's fencing token once per message, and a transaction only once per shard.
pub(crate) const ENTRIES_PER_STATEMENT_MAX: usize = 32;
const _: () = assert!(ENTRIES_PER_STATEMENT_MAX <= BulkStatement::ATOMIC_ROWS_MAX);

/// Inserts messages if their leaders' fencing tokens equal the stored ones. On PostgreSQL, the lock on the shard's row
/// in `fences` makes a newer leader wait for this commit. If that leader has the lock first, the comparison is repeated
/// with its token. SQLite has only one writer.
static FENCED_APPEND_STATEMENT: LazyLock<IndexedInsert> = LazyLock::new(|| {
    let insert_with_lock = |lock: &str| {
        let is_current_leader = format!(
            "(SELECT f.generation = rows.generation AND f.term = rows.term FROM fences f WHERE f.shard = rows.shard {lock})"
        );
        insert_sql(&is_current_leader)
    };
    let columns = [&ENTRY_COLUMNS[..], &FENCE_COLUMNS].concat();
    let postgres = insert_with_lock("FOR SHARE");
    let sqlite = insert_with_lock("");
    IndexedInsert::new(&columns, &postgres, &sqlite)
});

/// A new archived message, with its account and the fencing token of that account's shard leader.
pub(crate) type FencedEntry<'a> = (Fence, &'a BareJid, &'a MessageEntry);

/// Stores all entries durably, or none. They must be sorted by shard, so that all writers lock shards in the same
/// order.
pub(crate) async fn commit(
    connection: &mut Connection,
    entries: &[FencedEntry<'_>],
    holders: Holders<'_>,
    cache: &mut HolderCache,
) -> Result<(), DatabaseFault> {
    let dedup_keys: Vec<_> = entries.iter().map(|(.., entry)| encode_dedup_keys(entry)).collect();
    let mut values = Vec::with_capacity(entries.len() * (ENTRY_COLUMNS.len() + FENCE_COLUMNS.len()));
    for ((fence, account, entry), keys) in entries.iter().zip(&dedup_keys) {
        values.extend(entry_values(account, entry, keys));
        values.extend(fence_values(fence));
    }
    FENCED_APPEND_STATEMENT.execute(connection, &values, holders, cache).await?;
    crate::metrics::METRICS.record_messages(entries.len(), entries.iter().filter(|(.., entry)| entry.waiting).count());
    Ok(())
}
