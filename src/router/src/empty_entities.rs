//! Removes temporary service entities ([`REMOVE_WHEN_EMPTY_KEY`]), such as rooms, that were left behind empty: their
//! shard has lost its replicated records, such as occupants, or its leader has died before it could remove them.
//!
//! The database cannot tell which entities are empty. So a sweep rotates through all temporary entities, and probes
//! those without records, which makes the empty ones remove themselves. Each run reads one page per service, and more
//! only while entities disappear. The sweep rests once each of this router's leaderships has seen a whole rotation.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_common::pacing::rest_after;
use vesta_engine::StoreError;
use vesta_engine::service::REMOVE_WHEN_EMPTY_KEY;
use vesta_wire::ids::shard_of;
use vesta_wire::{ShardId, Term};
use vesta_xmpp::BareJid;

use crate::router::Router;

const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// The entities of a service's first page. Each removal costs several database queries.
const PAGE_SIZE: u32 = 100;
/// Bounds the later pages of a router that leads very few shards.
const PAGE_SIZE_MAX: u32 = 6_400;
/// How long a page's entities get before one of them must have removed itself. If the database is too busy for that,
/// the next page waits for the next run.
const REMOVAL_TIMEOUT: Duration = Duration::from_millis(200);
/// The first pause before the sweep looks which of a page's entities remain. Each further one is twice as long.
const FIRST_REMOVAL_PAUSE: Duration = Duration::from_millis(10);

#[derive(Default)]
struct Sweep {
    /// The leaderships that have seen a whole rotation.
    checked: BTreeMap<ShardId, Term>,
    /// The leaderships at the start of the current rotation.
    checking: BTreeMap<ShardId, Term>,
    /// The services that the current rotation has not finished, each with the last entity read.
    cursors: BTreeMap<String, Option<BareJid>>,
}

/// Runs until the router stops.
pub async fn run(router: Arc<Router>) {
    let schedule = Schedule::new("empty-entities");
    let mut sweep = Sweep::default();
    router.wait_until_bootstrapped().await;
    loop {
        if schedule.wait(SWEEP_INTERVAL).await == Trigger::Request {
            sweep = Sweep::default();
        }
        if let Err(error) = sweep.advance(&router).await {
            tracing::warn!(%error, "cannot delete empty temporary entities; will retry");
        }
    }
}

impl Sweep {
    /// Continues the current rotation. If that has ended, starts another one unless every leadership has seen one.
    async fn advance(&mut self, router: &Arc<Router>) -> Result<(), StoreError> {
        if self.cursors.is_empty() {
            self.start_rotation_if_needed(router).await?;
        }
        for (domain, after) in self.cursors.clone() {
            let last_read = self.probe_pages(router, &domain, after).await?;
            if last_read.is_some() {
                self.cursors.insert(domain, last_read);
            } else {
                self.cursors.remove(&domain);
            }
        }
        Ok(())
    }

    /// Records which leaderships have seen the rotation that has ended. Starts another one if there is a new
    /// leadership.
    async fn start_rotation_if_needed(&mut self, router: &Router) -> Result<(), StoreError> {
        let terms: BTreeMap<_, _> =
            router.active_shard_leaders().iter().map(|leader| (leader.shard, leader.state.term())).collect();
        let has_new_leadership = terms.iter().any(|(shard, term)| self.checking.get(shard) != Some(term));
        if has_new_leadership {
            let mut services = router.store.domains_with_value(REMOVE_WHEN_EMPTY_KEY).await?;
            services.retain(|domain| router.engine().routes().is_local(domain));
            self.cursors = services.into_iter().map(|service| (service, None)).collect();
        }
        self.checked = std::mem::replace(&mut self.checking, terms);
        Ok(())
    }

    /// Probes entities so that the empty ones remove themselves, up to a page on which none does. Returns that page's
    /// last entity, or `None` at the service's end.
    async fn probe_pages(
        &self,
        router: &Arc<Router>,
        domain: &str,
        mut after: Option<BareJid>,
    ) -> Result<Option<BareJid>, StoreError> {
        let mut page_size = PAGE_SIZE;
        loop {
            let started = Instant::now();
            let read_page = || read_entities(router, domain, after.as_ref(), page_size);
            let mut page = read_page().await?;
            // `None` if the page is not full, and so is the service's last one.
            let last = page.get(page_size as usize - 1).cloned();
            page.retain(|entity| self.needs_probe(router, entity));
            for entity in &page {
                router.send_presence_probe(entity.to_domain(), entity.clone());
            }
            if last.is_none() || page.is_empty() {
                return Ok(last);
            }
            // An entity without records may have another reason to stay, as a room with subscribers does.
            let has_any_left = wait_for_removals(page, read_page).await?;
            if !has_any_left {
                return Ok(last);
            }
            rest_after(started.elapsed()).await;
            after = last;
            // Each router probes only its own shards' entities. With pages of this size, that is `PAGE_SIZE` of them.
            let own_shards = router.active_shard_leaders().len().max(1) as u32;
            page_size = (PAGE_SIZE * router.shard_count() / own_shards).clamp(PAGE_SIZE, PAGE_SIZE_MAX);
        }
    }

    /// Whether an entity has no records, in a shard whose local leadership has not seen a whole rotation yet.
    fn needs_probe(&self, router: &Router, entity: &BareJid) -> bool {
        let shard = shard_of(entity.as_str(), router.shard_count());
        let Some(leader) = router.shard_leader_in_any_phase(shard) else { return false };
        let has_seen_rotation = self.checked.get(&leader.shard) == Some(&leader.state.term());
        !has_seen_rotation && !leader.state.read(|state| state.entities().contains(entity))
    }
}

/// A page of a service's temporary entities.
async fn read_entities(
    router: &Router,
    domain: &str,
    after: Option<&BareJid>,
    limit: u32,
) -> Result<Vec<BareJid>, StoreError> {
    let page = router.store.data_by_account(domain, REMOVE_WHEN_EMPTY_KEY, after, limit).await?;
    Ok(page.into_iter().map(|(entity, _)| entity).collect())
}

/// Waits until the probed entities have removed themselves, or no more of them do. Returns whether any has.
async fn wait_for_removals<F>(mut probed: Vec<BareJid>, read_page: impl Fn() -> F) -> Result<bool, StoreError>
where
    F: Future<Output = Result<Vec<BareJid>, StoreError>>,
{
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    let mut pause = FIRST_REMOVAL_PAUSE;
    let mut has_any_left = false;
    loop {
        tokio::time::sleep(pause).await;
        pause *= 2;
        let remaining = HashSet::<BareJid>::from_iter(read_page().await?);
        let count_before = probed.len();
        probed.retain(|entity| remaining.contains(entity));
        if probed.is_empty() {
            return Ok(true);
        } else if probed.len() < count_before {
            has_any_left = true;
        } else if has_any_left || Instant::now() >= deadline {
            return Ok(has_any_left);
        }
    }
}
