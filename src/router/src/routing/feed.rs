//! Sends a [feed message](vesta_engine::feed) to the shards of its subscribers.

use std::sync::Arc;

use vesta_engine::DomainKind;
use vesta_engine::feed::{FeedBroadcast, SubscriberGroup};
use vesta_wire::ids::shard_of;
use vesta_wire::{ShardId, Term};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{Jid, MessageType};

use super::{AckGuard, RoutedStanza, RouterCore};

impl RouterCore {
    /// Sends one broadcast to each shard that has subscribers. The broadcast's recipient list holds the subscribers'
    /// bare JIDs, followed by the full JIDs of the sessions to leave out.
    pub fn publish(self: &Arc<Self>, feed: &FeedBroadcast, term: Term, guard: AckGuard) {
        self.metrics.observe_fan_out(feed.stanza.kind, feed.subscribers.len());
        // The number of a JID's shard, or `None` if the JID is not a local account.
        let local_shard = |jid: &Jid| {
            let is_account = self.engine().routes().kind(jid.domain()) == Some(DomainKind::Host);
            is_account.then(|| shard_of(jid.bare_str(), self.shard_count()).0)
        };
        let mut except_by_shard = HashMap::<_, Vec<Jid>>::default();
        for session in &feed.except {
            except_by_shard.entry(local_shard(session)).or_default().push(session.clone());
        }
        let mut recipients_by_shard = Vec::new();
        for SubscriberGroup { shard, accounts, .. } in feed.subscribers.by_shard(local_shard) {
            let Some(shard_number) = *shard else {
                // These subscribers are not local accounts, so each gets a plain message of its own.
                for stanza in feed.plain_copies(MessageType::Normal, accounts) {
                    self.route(RoutedStanza { stanza, ingress: None, guard: guard.clone() });
                }
                continue;
            };
            let recipients = match except_by_shard.remove(shard) {
                Some(except) => accounts.iter().cloned().chain(except).collect(),
                None => accounts.clone(),
            };
            recipients_by_shard.push((ShardId(shard_number), recipients));
        }
        self.send_to_shards(&feed.stanza, recipients_by_shard, term, guard);
    }
}
