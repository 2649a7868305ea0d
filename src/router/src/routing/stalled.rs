//! Bounds the accepted stanzas in a lane whose shard is unreachable.
//!
//! Their senders stop waiting, and the stanzas stay queued. If they become too many, the lane first drops those that a
//! later one makes up for: a stored message, which its recipients then read from its source's store, and superseded
//! presence. Only then does it lose the oldest of the others, and reports that to their source.

use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Instant;

use vesta_wire::ShardId;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::hash::HashSet;
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, PresenceType, StanzaType};

use super::lane::Lane;
use super::queued::{QueuedForward, STANZA_TIMEOUT};
use super::{AckGuard, ForwardItem, RouterCore};

impl RouterCore {
    /// Relieves a lane if its accepted stanzas are overdue.
    pub(crate) fn relieve_if_stalled(self: &Arc<Self>, shard: ShardId, now: Instant) {
        let backlog_max = self.config.queue_limits.stalled_backlog;
        let is_congested = self.lanes.is_congested();
        let (guards, lost) = self.lanes.with_lane(shard, |lane| {
            if !lane.unsent().any(|it| it.is_accepted && it.is_overdue(now)) {
                return Default::default();
            }
            let guards = take_guards(lane, now);
            if is_congested || backlog(lane).count() > backlog_max {
                drop_superseded(lane);
            }
            (guards, take_oldest_beyond(lane, backlog_max))
        });
        // Outside the lock, because both may access the lanes again.
        guards.into_iter().for_each(AckGuard::mark_done);
        for (stanza, recipients) in lost.iter().map(|it| it.forward.stanza_and_recipients()) {
            self.report_loss(stanza, recipients);
        }
    }
}

/// Takes the ack guards of the accepted stanzas whose origin has been active for `STANZA_TIMEOUT`.
fn take_guards(lane: &mut Lane<QueuedForward>, now: Instant) -> Vec<AckGuard> {
    let accepted = lane
        .unsent_mut()
        .filter(|it| it.is_accepted && it.forward.guard().has_origin_been_active_for(STANZA_TIMEOUT, now));
    accepted.map(|it| it.forward.take_guard()).collect()
}

/// The accepted stanzas that no sender waits for, oldest first.
fn backlog(lane: &mut Lane<QueuedForward>) -> impl DoubleEndedIterator<Item = &mut QueuedForward> {
    lane.unsent_mut().filter(|it| it.is_accepted && !it.forward.guard().is_awaited())
}

/// Identifies a series of broadcasts in which a later one makes up for an earlier one.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Source {
    StoredMessages { sender_hash: u64 },
    State { sender: Option<Jid>, kind: Discriminant<StanzaType> },
}

/// Drops each broadcast of the backlog whose recipients all get a later one from the same source.
fn drop_superseded(lane: &mut Lane<QueuedForward>) {
    // The (source, recipient) pairs of the broadcasts visited so far. The loop starts at the newest.
    let mut later = HashSet::default();
    // The oldest stays, so that the lane still counts as stalled.
    for item in Vec::from_iter(backlog(lane).skip(1)).into_iter().rev() {
        let ForwardItem::Broadcast(broadcast) = &item.forward else { continue };
        let stanza = &broadcast.stanza;
        if stanza.flags.has(Flags::JOIN_RESPONSE) || stanza.flags.has(Flags::TO_DOMAIN) {
            continue;
        }
        let source = match BroadcastEntry::from_envelope(stanza) {
            Some(entry) => Source::StoredMessages { sender_hash: entry.sender_hash },
            None if stanza.is_ephemeral() => {
                Source::State { sender: stanza.from.clone(), kind: discriminant(&stanza.kind) }
            }
            None => continue,
        };
        let known_count = later.len();
        later.extend(broadcast.recipients.iter().map(|to| (source.clone(), to.clone())));
        let has_new_recipient = later.len() > known_count;
        item.is_discarded = !has_new_recipient;
    }
    lane.take_if(|it| it.is_discarded);
}

/// Removes and returns the backlog's oldest stanzas, so that `count` stay. Those that reveal a loss stay in addition.
fn take_oldest_beyond(lane: &mut Lane<QueuedForward>, count: usize) -> Vec<QueuedForward> {
    let losable = backlog(lane).rev().filter(|it| !reveals_loss(&it.forward));
    losable.skip(count).for_each(|it| it.is_discarded = true);
    lane.take_if(|it| it.is_discarded)
}

/// Whether recipients learn from this broadcast that they lack others: it is its source's newest stored message, or
/// their removal.
fn reveals_loss(item: &ForwardItem) -> bool {
    let ForwardItem::Broadcast(broadcast) = item else { return false };
    let Envelope { kind, flags, logged, .. } = &*broadcast.stanza;
    match kind {
        StanzaType::Message(MessageType::Groupchat) => *logged > 0,
        StanzaType::Presence(PresenceType::Unavailable) => flags.has(Flags::MUC_USER),
        _ => false,
    }
}
