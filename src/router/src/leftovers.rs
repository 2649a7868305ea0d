//! Removes the temporary entities ([`UNTIL_EMPTY`]) whose records were lost with the whole cluster, once per
//! leadership.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use vesta_engine::service::UNTIL_EMPTY;
use vesta_engine::{DomainKind, StoreError};
use vesta_wire::ids::shard_of;
use vesta_wire::{ShardId, Term};
use vesta_xmpp::BareJid;

use crate::router::Router;

/// How often to check for new leaderships.
const EVERY: Duration = Duration::from_secs(10);
/// Entities per batch. Each removal costs several queries.
const STEP: u32 = 100;
/// The pause between batches.
const REST: Duration = Duration::from_millis(200);

/// Runs the check once for each new shard leadership, until shutdown.
pub async fn run(router: Arc<Router>) {
    router.founded().await;
    let mut tick = tokio::time::interval(EVERY);
    // The leaderships that have already been checked.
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

/// Probes these shards' temporary entities that have no records, so that they remove themselves.
async fn look(router: &Arc<Router>, shards: &BTreeMap<ShardId, Term>) -> Result<(), StoreError> {
    for domain in router.engine().routes().domains(DomainKind::Service) {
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
    // If this router no longer leads the shard, the next leader checks the entity.
    let leading = router.leading(shard).filter(|_| shards.contains_key(&shard));
    leading.is_some_and(|leading| !leading.state.read(|state| state.entities().contains(entity)))
}
