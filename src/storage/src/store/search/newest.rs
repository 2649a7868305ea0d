//! Reads the newest messages of all archives. A search of a large domain without the full-text index goes through them.

use std::collections::HashMap;

use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use super::{Key, SearchHit};
use crate::database::Value;
use crate::store::SqlStore;

/// A message's id and its owner's number.
type Position = (StoredId, i64);

impl SqlStore {
    /// Reads `count` archived messages from `start` backwards, down to the id `after`. Returns those of these domains,
    /// and the start of the next batch. With the owner 0, the first message is older than the start's id.
    pub async fn newest_messages(
        &self,
        domains: &[&str],
        after: StoredId,
        start: Position,
        count: u32,
    ) -> Result<(Vec<SearchHit>, Option<Position>), StoreError> {
        let sql = "SELECT owner, id, stanza FROM log_entries WHERE archived AND length(peer) >= 0 \
                   AND id >= $1 AND id <= $2 AND (id < $2 OR owner <= $3) ORDER BY id DESC, owner DESC LIMIT $4 + 1";
        let first = self.first_searchable_id(domains, after);
        let (start_id, start_owner) = start;
        let values = [first.into(), start_id.0.into(), Value::Integer(start_owner), u64::from(count).into()];
        let searcher = self.searcher().await?;
        let rows = searcher.reader.fetch_archive_rows(sql, &values).await?;
        let keys = rows.iter().map(Key::read).collect::<Result<Vec<_>, _>>()?;
        let mut accounts: HashMap<_, _> = searcher.with_accounts(&keys).await?.into_iter().collect();
        let mut hits = Vec::new();
        for (key, row) in keys.iter().zip(&rows).take(count as usize) {
            let id = StoredId(key.id);
            let Some(owner) = accounts.remove(key) else { continue };
            if self.is_unexpired_in(domains, &owner, id) {
                hits.push(SearchHit { owner, id, stanza: row.bytes("stanza")? });
            }
        }
        // The statement reads one row more than `count`, which is where the next batch starts.
        let next_start = keys.get(count as usize).map(|key| (StoredId(key.id), key.owner));
        Ok((hits, next_start))
    }
}
