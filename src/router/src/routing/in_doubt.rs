//! Decides the outcome of a message that was in flight when the link to its recipient's router was lost.
//!
//! Such a message is *in doubt*. If the link stays down, the message must not bounce if it has in fact arrived. The
//! sender's router therefore looks in the database for the recipient's stored copy. If there is one, the message counts
//! as accepted. It still stays queued, because the recipient's leader may have failed before delivering it.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use vesta_engine::dedup::window_start;
use vesta_engine::message_store::{DedupHash, StoredId};
use vesta_engine::store::Fence;
use vesta_wire::ShardId;
use vesta_wire::forward::IngressId;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::{HashMap, HashSet};

use super::message_id::ingress_dedup_key;
use super::queued::Doubt;
use super::{ForwardItem, RoutedStanza, RouterCore};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
const LOOKUP_ENTRIES_MAX: u32 = 10_000;
/// A message that the lookup has found in the store is dropped from the queue after this time. A later retransmission
/// could fall outside the recipient's deduplication window.
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(120);
/// Belongs to no shard, so that the lookup fences no leader.
const NO_FENCE: Fence = Fence { shard: u32::MAX, generation: 0, term: 0 };

/// For each recipient, the ingress ids of its messages in doubt. Each id has a slot, which the lookup fills with
/// whether the message is stored.
type Lookups = HashMap<BareJid, Vec<(IngressId, Arc<OnceLock<bool>>)>>;

impl RouterCore {
    /// Resolves the in-doubt messages of a lane with overdue stanzas. Returns `false` while a lookup is running.
    pub(crate) fn resolve_in_doubt(self: &Arc<Self>, shard: ShardId, now: Instant) -> bool {
        let mut lookups = Lookups::default();
        let mut is_resolved = true;
        let discarded = self.lanes.with_lane(shard, |lane| {
            if !lane.unsent().any(|it| it.is_overdue(now)) {
                return Vec::new();
            }
            for item in lane.unsent_mut() {
                let ForwardItem::Single(RoutedStanza { stanza, ingress: Some(ingress), .. }) = &item.forward else {
                    continue;
                };
                // Request a lookup for each message in doubt that has had none.
                if let (Doubt::Unchecked, Some(to)) = (&item.doubt, &stanza.to) {
                    let slot = Arc::new(OnceLock::new());
                    lookups.entry(to.to_bare()).or_default().push((*ingress, slot.clone()));
                    item.doubt = Doubt::IsStored(slot);
                }
                // Apply the lookup's result, if an earlier call has started the lookup and it has finished.
                let Doubt::IsStored(slot) = &item.doubt else { continue };
                if slot.get().is_none() {
                    is_resolved = false;
                }
                if slot.get() == Some(&true) {
                    item.is_accepted = true;
                    item.is_discarded = item.waiting_time(now) > RETRANSMISSION_TIMEOUT;
                }
            }
            lane.take_if(|it| it.is_discarded)
        });
        for item in discarded {
            item.forward.mark_done();
        }
        if !lookups.is_empty() {
            self.spawn(self.clone().look_up(lookups));
        }
        is_resolved
    }

    /// Fills each message's slot with whether its recipient's store has it. A failed lookup counts as not stored.
    async fn look_up(self: Arc<Self>, lookups: Lookups) {
        // The bootstrap generation is part of each stored message's deduplication key.
        let generation = match self.meta_group() {
            Some(meta) => meta.read(|machine| machine.0.bootstrap_generation()),
            None => 0,
        };
        let since = StoredId::first_at_or_after(window_start(crate::clock::now()));
        let deadline = tokio::time::Instant::now() + LOOKUP_TIMEOUT;
        for (recipient, messages) in lookups {
            let read = self.store.dedup_keys_since(NO_FENCE, &recipient, since, LOOKUP_ENTRIES_MAX);
            let stored: HashSet<DedupHash> = match tokio::time::timeout_at(deadline, read).await {
                Ok(Ok(entries)) => entries.into_iter().filter_map(|(_, ingress, _)| ingress).collect(),
                error => {
                    tracing::warn!(
                        ?error,
                        "cannot check whether a message has arrived, so it bounces; check the database"
                    );
                    HashSet::default()
                }
            };
            for (ingress, slot) in messages {
                let is_stored = stored.contains(&ingress_dedup_key(generation, ingress));
                slot.get_or_init(|| is_stored);
            }
        }
    }
}
