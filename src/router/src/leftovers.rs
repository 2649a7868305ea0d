//! Has entities go that the end of a whole cluster has left: rooms that are to end with their last occupant, where nobody knows any more
//! who was there ([`UNTIL_EMPTY`]). Whenever a router has begun to lead shards it looks for those of them, once and in small steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use vesta_engine::service::UNTIL_EMPTY;
use vesta_engine::{DomainKind, StoreError};
use vesta_wire::ids::shard_of;
use vesta_wire::{ShardId, Term};
use vesta_xmpp::BareJid;

use crate::router::Router;

/// How often it is looked whether shards are led that were not.
const EVERY: Duration = Duration::from_secs(10);
/// How many entities are looked at in a step: each that is to go costs the store some questions.
const STEP: u32 = 100;
/// How long it rests between two steps.
const REST: Duration = Duration::from_millis(200);

/// Runs until the router ends.
pub async fn run(router: Arc<Router>) {
    router.founded().await;
    let mut tick = tokio::time::interval(EVERY);
    // The leaderships for which it is done.
    let mut done: BTreeMap<ShardId, Term> = BTreeMap::new();
    loop {
        tick.tick().await;
        let led = router.led_shards().into_iter().map(|leading| (leading.shard, leading.state.term()));
        let new: BTreeMap<_, _> = led.filter(|(shard, term)| done.get(shard) != Some(term)).collect();
        if new.is_empty() {
            continue;
        }
        match look(&router, &new).await {
            Ok(()) => done.extend(new),
            Err(error) => tracing::warn!(%error, "cannot delete empty temporary entities; will retry"),
        }
    }
}

/// Asks the entities of these shards that have lost their records. Somebody may come meanwhile: that is theirs to know.
async fn look(router: &Arc<Router>, shards: &BTreeMap<ShardId, Term>) -> Result<(), StoreError> {
    for domain in router.routes.domains(DomainKind::Service) {
        let mut after: Option<BareJid> = None;
        loop {
            let found = router.store.data_by_account(domain, UNTIL_EMPTY, after.as_ref(), STEP).await?;
            let is_last = found.len() < STEP as usize;
            for (entity, _) in found {
                if is_left(router, shards, &entity) {
                    router.probe(entity.to_domain(), entity.clone());
                }
                after = Some(entity);
            }
            if is_last {
                break;
            }
            tokio::time::sleep(REST).await;
        }
    }
    Ok(())
}

fn is_left(router: &Router, shards: &BTreeMap<ShardId, Term>, entity: &BareJid) -> bool {
    let shard = shard_of(entity.as_str(), router.shards());
    // Where it is led elsewhere by now, the next leader looks.
    let leading = router.leading(shard).filter(|_| shards.contains_key(&shard));
    leading.is_some_and(|leading| !leading.state.read(|state| state.entities().contains(entity)))
}
