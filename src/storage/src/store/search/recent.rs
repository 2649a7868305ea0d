//! Finds the archives with the newest messages. A search of a small domain without the full-text index starts there.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use super::archives::Archive;
use super::{Backend, Searcher, comma_separated};
use crate::database::Value;
use crate::statements::citus::location::{Locations, SELECT_LOCATIONS};
use crate::store::SqlStore;

const ACCOUNTS_PER_STEP: usize = 2_000;

// Each statement selects, for every owner number in the comma-separated list `$1`, the newest archived id between `$2`
// and `$3`.
const NEWEST_ON_SQLITE: &str = "SELECT k.value AS number, (SELECT e.id FROM log_entries e WHERE e.owner = k.value \
    AND e.archived AND e.id > $2 AND e.id < $3 ORDER BY e.id DESC LIMIT 1) AS newest FROM json_each('[' || $1 || ']') k";
const NEWEST_ON_POSTGRES: &str = "SELECT k::bigint AS number, (SELECT id FROM log_entries WHERE owner = k \
    AND archived AND id > $2 AND id < $3 ORDER BY id DESC LIMIT 1) AS newest FROM unnest(string_to_array($1, ',')::integer[]) k";
/// Citus runs this only if the second condition on the owner selects a single shard.
const NEWEST_ON_CITUS: &str = "SELECT k::bigint AS number, (SELECT id FROM log_entries WHERE owner = k \
    AND owner = ANY (string_to_array($1, ',')::integer[]) \
    AND archived AND id > $2 AND id < $3 ORDER BY id DESC LIMIT 1) AS newest FROM unnest(string_to_array($1, ',')::integer[]) k";

impl SqlStore {
    /// The archives of these domains that have a message between two ids, each with the last such id, newest first. It
    /// costs one index lookup per archive.
    pub async fn recent_archives(
        &self,
        domains: &[&str],
        after: StoredId,
        before: StoredId,
        limit: u64,
    ) -> Result<Vec<(String, StoredId)>, StoreError> {
        let searcher = self.searcher().await?;
        let mut recent = Vec::new();
        for domain in domains {
            let last_expired = StoredId(self.cutoffs.first_unexpired_id(domain).0.saturating_sub(1));
            let after = after.max(last_expired);
            let mut cursor = String::new();
            loop {
                let archives = searcher.archives(domain, &cursor, ACCOUNTS_PER_STEP).await?;
                let Some(last) = archives.last() else { break };
                cursor.clone_from(&last.account);
                let newest = searcher.newest_ids(&archives, after, before).await?;
                for archive in archives {
                    if let Some(number) = archive.number
                        && let Some(&id) = newest.get(&number)
                    {
                        recent.push((archive.account, id));
                    }
                }
                recent.sort_by_key(|(_, id)| Reverse(*id));
                recent.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
            }
        }
        Ok(recent)
    }
}

impl Searcher {
    /// The last id between `after` and `before` in each archive that has one, by owner number.
    async fn newest_ids(
        &self,
        archives: &[Archive],
        after: StoredId,
        before: StoredId,
    ) -> Result<HashMap<i64, StoredId>, StoreError> {
        let sql = match self.backend {
            Backend::Sqlite => NEWEST_ON_SQLITE,
            Backend::Postgres => NEWEST_ON_POSTGRES,
            Backend::Citus => NEWEST_ON_CITUS,
        };
        let mut newest = HashMap::new();
        for owners in self.owners_by_citus_shard(archives).await? {
            let owners = comma_separated(owners);
            let values = [Value::Text(&owners), Value::from_u64(after.0), Value::from_u64(before.0)];
            for row in self.reader.fetch_archive_rows(sql, &values).await? {
                if let Some(id) = row.get::<Option<i64>>("newest")? {
                    newest.insert(row.get("number")?, StoredId(id.cast_unsigned()));
                }
            }
        }
        Ok(newest)
    }

    /// Groups the archives' owner numbers by their Citus shard. Without Citus, all owners are in one group.
    async fn owners_by_citus_shard(&self, archives: &[Archive]) -> Result<Vec<Vec<i64>>, StoreError> {
        if self.backend != Backend::Citus {
            return Ok(vec![archives.iter().filter_map(|archive| archive.number).collect()]);
        }
        let accounts = Vec::from_iter(archives.iter().map(|archive| Value::Text(&archive.account)));
        let rows = self.reader.fetch_bulk_rows(&SELECT_LOCATIONS, &accounts).await?;
        let mut shards = BTreeMap::<_, Vec<_>>::new();
        for location in Locations::from_rows(&rows)?.iter() {
            shards.entry(location.citus_shard).or_default().push(location.owner);
        }
        Ok(shards.into_values().collect())
    }
}
