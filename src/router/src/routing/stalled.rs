//! Bounds the accepted stanzas in a lane, the queue to one shard's leader, while that shard is unreachable. A stanza is
//! *accepted* if it cannot be bounced to a client any more, such as a room's broadcast. It therefore never times out.
//!
//! The senders of these stanzas stop waiting, and the stanzas stay queued as the lane's *backlog*. If the backlog grows
//! too long, the lane first drops the stanzas that a later one makes up for: stored messages, which the recipients then
//! read from the source's store, and superseded presence. Only then does the lane drop the oldest of the other stanzas,
//! and report the loss to their source.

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
    /// If a lane has an overdue accepted stanza, releases the waiting senders and shortens the backlog to its limit.
    pub(crate) fn relieve_if_stalled(self: &Arc<Self>, shard: ShardId, now: Instant) {
        let backlog_max = self.config.queue_limits.stalled_backlog;
        let is_congested = self.lanes.is_congested();
        let (guards, lost) = self.lanes.with_lane(shard, |lane| {
            if !lane.unsent().any(|it| it.is_accepted && it.is_overdue(now)) {
                return (Vec::new(), Vec::new());
            }
            let guards = take_guards(lane, now);
            if is_congested || backlog(lane).count() > backlog_max {
                drop_superseded(lane);
            }
            let lost = take_oldest_beyond(lane, backlog_max);
            (guards, lost)
        });
        // Completing a guard and reporting a loss may both access the lanes again, so they run outside the lock.
        guards.into_iter().for_each(AckGuard::mark_done);
        for (stanza, recipients) in lost.iter().map(|it| it.forward.stanza_and_recipients()) {
            self.report_loss(stanza, recipients);
        }
    }
}

/// Takes the ack guards of the accepted stanzas whose origin has been active for `STANZA_TIMEOUT`.
fn take_guards(lane: &mut Lane<QueuedForward>, now: Instant) -> Vec<AckGuard> {
    let mut guards = Vec::new();
    for item in lane.unsent_mut() {
        if item.is_accepted && item.forward.guard().has_origin_been_active_for(STANZA_TIMEOUT, now) {
            guards.push(item.forward.take_guard());
        }
    }
    guards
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

/// The series that a broadcast belongs to. `None` if no later broadcast can make up for this one.
fn source_of(stanza: &Envelope) -> Option<Source> {
    // A client needs the whole response to a join. A broadcast to a domain does not list its recipients, so they cannot
    // be compared with those of a later one.
    if stanza.flags.has(Flags::JOIN_RESPONSE) || stanza.flags.has(Flags::TO_DOMAIN) {
        return None;
    }
    if let Some(entry) = BroadcastEntry::from_envelope(stanza) {
        return Some(Source::StoredMessages { sender_hash: entry.sender_hash });
    }
    if stanza.is_ephemeral() {
        return Some(Source::State { sender: stanza.from.clone(), kind: discriminant(&stanza.kind) });
    }
    None
}

/// Drops each broadcast of the backlog whose recipients all get a later one from the same source.
fn drop_superseded(lane: &mut Lane<QueuedForward>) {
    // The (source, recipient) pairs of the broadcasts visited so far. The loop starts at the newest.
    let mut later = HashSet::default();
    // The oldest stanza stays, so that the lane still counts as stalled.
    let candidates = Vec::from_iter(backlog(lane).skip(1));
    for item in candidates.into_iter().rev() {
        let ForwardItem::Broadcast(broadcast) = &item.forward else { continue };
        let Some(source) = source_of(&broadcast.stanza) else { continue };
        let known_count = later.len();
        later.extend(broadcast.recipients.iter().map(|to| (source.clone(), to.clone())));
        let has_new_recipient = later.len() > known_count;
        item.is_discarded = !has_new_recipient;
    }
    lane.take_if(|it| it.is_discarded);
}

/// Removes and returns the backlog's oldest stanzas, so that `count` stay. Stanzas that reveal a loss always stay, and
/// are not counted.
fn take_oldest_beyond(lane: &mut Lane<QueuedForward>, count: usize) -> Vec<QueuedForward> {
    let losable = backlog(lane).rev().filter(|it| !reveals_loss(&it.forward));
    for item in losable.skip(count) {
        item.is_discarded = true;
    }
    lane.take_if(|it| it.is_discarded)
}

/// Whether this broadcast lets its recipients learn that they have missed others. That is so for a room's stored
/// message, and for the presence that removes an occupant from a room.
fn reveals_loss(item: &ForwardItem) -> bool {
    let ForwardItem::Broadcast(broadcast) = item else { return false };
    let Envelope { kind, flags, logged: stored_id, .. } = &*broadcast.stanza;
    match kind {
        StanzaType::Message(MessageType::Groupchat) => *stored_id > 0,
        StanzaType::Presence(PresenceType::Unavailable) => flags.has(Flags::MUC_USER),
        _ => false,
    }
}
