//! Finds a shard's stored queues. Each placeholder account stores its queue's address under a key that names the shard
//! and the number of shards. Every new leader also reads the queues under outdated keys, and moves its own to the
//! current key.

use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_wire::ShardId;
use vesta_wire::ids::shard_of;
use vesta_xmpp::BareJid;

/// The domain of the placeholder accounts, whose offline messages are the peers' outbound queues.
pub(super) const PLACEHOLDER_DOMAIN: &str = "peer-queue.invalid";
/// The key that names no shard. A single process uses it, because it leads all shards. A cluster uses it while some
/// router is too old to know the other keys.
const UNSHARDED_KEY: &str = "address";
const KEY_PREFIX: &str = "peer-queue";
const PAGE_SIZE: u32 = 1_000;

fn shard_key(shard: ShardId, shard_count: u32) -> String {
    format!("{KEY_PREFIX}:{shard_count}:{}", shard.0)
}

/// The changes that leave a placeholder account with only the current key. Without `shard_count`, that is the unsharded
/// key.
pub(super) fn key_changes(queue_jid: &BareJid, shard_count: Option<u32>, stored_keys: Vec<String>) -> Vec<Change> {
    let key = match shard_count {
        Some(count) => shard_key(shard_of(queue_jid.as_str(), count), count),
        None => UNSHARDED_KEY.to_owned(),
    };
    let is_missing = !stored_keys.contains(&key);
    let mut changes = Vec::new();
    for stored_key in stored_keys {
        let is_address_key = stored_key == UNSHARDED_KEY || stored_key.starts_with(KEY_PREFIX);
        if is_address_key && stored_key != key {
            changes.push(Change::DataRemove { key: stored_key });
        }
    }
    if is_missing {
        changes.push(Change::DataPut { key, value: queue_jid.to_string().into() });
    }
    changes
}

/// The addresses of these shards' stored queues, and of all queues whose key does not tell their current shard.
pub async fn stored_queues(
    store: &dyn Store,
    shards: &[ShardId],
    shard_count: u32,
) -> Result<Vec<BareJid>, StoreError> {
    let mut keys = vec![UNSHARDED_KEY.to_owned()];
    keys.extend(keys_for_other_shard_counts(store, shard_count).await?);
    keys.extend(shards.iter().map(|shard| shard_key(*shard, shard_count)));
    let mut queues = Vec::new();
    for key in keys {
        queues.extend(queues_under_key(store, &key).await?);
    }
    Ok(queues)
}

/// The keys in the store that name another number of shards than `shard_count`.
async fn keys_for_other_shard_counts(store: &dyn Store, shard_count: u32) -> Result<Vec<String>, StoreError> {
    const ONE_KEY: u32 = 1;
    // These keys sort on both sides of the current ones. `;` follows `:` in ASCII.
    let below_current = (format!("{KEY_PREFIX}:"), format!("{KEY_PREFIX}:{shard_count}:"));
    let above_current = (format!("{KEY_PREFIX}:{shard_count};"), format!("{KEY_PREFIX};"));
    let mut keys = Vec::new();
    for (mut after, before) in [below_current, above_current] {
        while let Some(key) = store.keys_between(&after, &before, ONE_KEY).await?.pop() {
            keys.push(key.clone());
            after = key;
        }
    }
    Ok(keys)
}

/// The addresses that the placeholder accounts store under `key`.
async fn queues_under_key(store: &dyn Store, key: &str) -> Result<Vec<BareJid>, StoreError> {
    let mut queues = Vec::new();
    let mut after = None;
    loop {
        let page = store.data_by_account(PLACEHOLDER_DOMAIN, key, after.as_ref(), PAGE_SIZE).await?;
        queues.extend(page.iter().filter_map(|(_, jid)| BareJid::parse(&String::from_utf8_lossy(jid)).ok()));
        // A page that is not full is the last one.
        let Some((last, _)) = page.get(PAGE_SIZE as usize - 1) else { break };
        after = Some(last.clone());
    }
    Ok(queues)
}

#[cfg(test)]
mod tests {
    use vesta_engine::store::Credentials;
    use vesta_engine::testing::MemoryStore;
    use vesta_engine::{Fence, Timestamp};

    use super::*;

    #[tokio::test]
    async fn other_shards_read_a_queue_only_while_its_key_is_outdated() {
        let store = MemoryStore::default();
        let fence = Fence { shard: 0, generation: 1, term: 1 };
        let [queue, account] = ["a.example@b.example", "1@peer-queue.invalid"].map(|it| BareJid::parse(it).unwrap());
        store.create_account(fence, &account, &Credentials { verifiers: [].into() }, Timestamp(1)).await.unwrap();
        for stored_count in [None, Some(16), Some(1), Some(160), Some(12), Some(8), Some(16), None] {
            let changes = async || key_changes(&queue, stored_count, store.data_keys(&account).await.unwrap());
            store.write(fence, &account, changes().await).await.unwrap();
            assert!(changes().await.is_empty());
            for shard in (0..16).map(ShardId) {
                let is_read = stored_count != Some(16) || shard == shard_of(queue.as_str(), 16);
                let found = stored_queues(&store, &[shard], 16).await.unwrap();
                assert_eq!(found, Vec::from_iter(is_read.then(|| queue.clone())), "{stored_count:?}");
            }
        }
    }
}
