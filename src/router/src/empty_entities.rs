//! Removes temporary service entities ([`REMOVE_WHEN_EMPTY_KEY`]), such as rooms, that were left behind empty: their
//! shard has lost its replicated records, such as occupants, or its leader has died before it could remove them.
//!
//! The database cannot tell which entities are empty. So a sweep rotates through all temporary entities, and probes
//! those without records, which makes the empty ones remove themselves. Each run reads one page per service, and more
//! only while entities disappear. The sweep rests once each of this router's leaderships has seen a whole rotation.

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

const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// Each removal costs several database queries.
const PAGE_SIZE: u32 = 100;
/// How long a page's entities get to remove themselves. If the database is too busy for that, the next page waits for
/// the next run.
const REMOVAL_PAUSE: Duration = Duration::from_millis(200);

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
            self.start_rotation_if_needed(router);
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
    fn start_rotation_if_needed(&mut self, router: &Router) {
        let terms = router.active_shard_leaders().iter().map(|leader| (leader.shard, leader.state.term())).collect();
        self.checked = std::mem::replace(&mut self.checking, terms);
        let has_new_leadership = self.checking.iter().any(|(shard, term)| self.checked.get(shard) != Some(term));
        if has_new_leadership {
            self.cursors = router.engine().routes().domains(DomainKind::Service).map(|it| (it.into(), None)).collect();
        }
    }

    /// Probes entities so that the empty ones remove themselves, up to a page on which none does. Returns that page's
    /// last entity, or `None` at the service's end.
    async fn probe_pages(
        &self,
        router: &Arc<Router>,
        domain: &str,
        mut after: Option<BareJid>,
    ) -> Result<Option<BareJid>, StoreError> {
        loop {
            let read_page = || router.store.data_by_account(domain, REMOVE_WHEN_EMPTY_KEY, after.as_ref(), PAGE_SIZE);
            let mut page = read_page().await?;
            // `None` if the page is not full, and so is the service's last one.
            let last = page.get(PAGE_SIZE as usize - 1).map(|(entity, _)| entity.clone());
            page.retain(|(entity, _)| self.needs_probe(router, entity));
            for (entity, _) in &page {
                router.send_presence_probe(entity.to_domain(), entity.clone());
            }
            if last.is_none() || page.is_empty() {
                return Ok(last);
            }
            tokio::time::sleep(REMOVAL_PAUSE).await;
            let remaining = read_page().await?;
            // An entity without records may have another reason to stay, as a room with subscribers does.
            let have_all_stayed = page.iter().all(|probed| remaining.contains(probed));
            if have_all_stayed {
                return Ok(last);
            }
            after = last;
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
