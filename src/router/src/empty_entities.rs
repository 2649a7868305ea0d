//! Removes temporary service entities ([`REMOVE_WHEN_EMPTY_KEY`]), such as rooms, that are empty because the whole cluster went down and
//! lost their replicated state, such as occupants. The check runs each time this router becomes a shard's leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use vesta_common::jobs::{Schedule, Trigger};
use vesta_engine::service::REMOVE_WHEN_EMPTY_KEY;
use vesta_engine::{DomainKind, StoreError};
use vesta_wire::ids::shard_of;
use vesta_wire::{ShardId, Term};
use vesta_xmpp::BareJid;

use crate::router::Router;

/// How often to check whether this router has become the leader of a shard.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How many temporary service entities, such as rooms, are checked per batch. Each removal costs several database queries.
const ENTITIES_PER_BATCH: u32 = 100;
/// The pause between batches.
const BATCH_PAUSE: Duration = Duration::from_millis(200);
/// The database cannot select one shard's entities. So a check delays the next one by this much for each entity that it has read, and all
/// leaderships that begin meanwhile share one read.
const PAUSE_PER_ENTITY: Duration = Duration::from_millis(20);

/// Checks for empty temporary service entities, such as rooms, each time this router becomes a shard's leader, until shutdown.
pub async fn run(router: Arc<Router>) {
    let schedule = Schedule::new("empty-entities");
    router.wait_until_bootstrapped().await;
    let mut pause = Duration::ZERO;
    // The leaderships that have already been checked.
    let mut checked: BTreeMap<ShardId, Term> = BTreeMap::new();
    loop {
        if schedule.wait(pause).await == Trigger::Request {
            checked.clear();
        }
        pause = CHECK_INTERVAL;
        let led_terms = router.active_shard_leaders().into_iter().map(|leader| (leader.shard, leader.state.term()));
        let new: BTreeMap<_, _> = led_terms.filter(|(shard, term)| checked.get(shard) != Some(term)).collect();
        if new.is_empty() {
            continue;
        }
        match probe_empty_entities(&router, &new).await {
            Ok(read_count) => {
                checked.extend(new);
                pause = pause.max(PAUSE_PER_ENTITY * read_count);
            }
            Err(error) => tracing::warn!(%error, "cannot delete empty temporary entities; will retry"),
        }
    }
}

/// Probes these shards' temporary service entities that have no replicated state, such as rooms without occupants, so that they remove
/// themselves. Returns the number of all shards' temporary entities.
async fn probe_empty_entities(router: &Arc<Router>, shards: &BTreeMap<ShardId, Term>) -> Result<u32, StoreError> {
    let mut read_count = 0;
    for domain in router.engine().routes().domains(DomainKind::Service) {
        let mut after: Option<BareJid> = None;
        loop {
            let page =
                router.store.data_by_account(domain, REMOVE_WHEN_EMPTY_KEY, after.as_ref(), ENTITIES_PER_BATCH).await?;
            read_count += page.len() as u32;
            let is_last = page.len() < ENTITIES_PER_BATCH as usize;
            for (entity, _) in page {
                if has_no_records(router, shards, &entity) {
                    router.send_presence_probe(entity.to_domain(), entity.clone());
                }
                after = Some(entity);
            }
            if is_last {
                break;
            }
            tokio::time::sleep(BATCH_PAUSE).await;
        }
    }
    Ok(read_count)
}

fn has_no_records(router: &Router, shards: &BTreeMap<ShardId, Term>, entity: &BareJid) -> bool {
    let shard = shard_of(entity.as_str(), router.shard_count());
    // If this router no longer leads the shard, the next leader checks this room or other service entity.
    let leader = router.active_shard_leader(shard).filter(|_| shards.contains_key(&shard));
    leader.is_some_and(|leader| !leader.state.read(|state| state.entities().contains(entity)))
}
