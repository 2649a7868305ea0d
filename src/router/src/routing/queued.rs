//! Stanzas queued for a shard's leader, and their timeouts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use vesta_xmpp::hash::HashSet;
use vesta_xmpp::{BareJid, Flags, Jid, StanzaError, StanzaType};

use super::lane::Lane;
use super::{AckGuard, Broadcast, RoutedStanza, RouterCore};
use crate::clock;

/// How long a stanza waits for a leader before it is bounced. The timer pauses while the stanza is in flight. It also pauses while the
/// sender's leadership is suspended, because the next leader would resend the stanza out of order (P3).
const STANZA_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a broadcast waits for a leader. This is longer than quorum recovery takes, because missed presence is never repeated.
const BROADCAST_TIMEOUT: Duration = Duration::from_secs(120);
/// The most broadcast messages per shard that get [`BROADCAST_TIMEOUT`]. They are delivered in one burst, which must fit an outbox.
pub const BROADCASTS_PER_SHARD_MAX: usize = 1_000;

#[derive(Debug)]
pub struct QueuedForward {
    pub forward: ForwardItem,
    /// When the stanza was last queued. Meaningless while it is in flight.
    queued_at: Instant,
    /// The total time that the stanza waited before it was last sent.
    time_waited: Duration,
}

impl QueuedForward {
    pub fn new(forward: ForwardItem) -> Self {
        Self { forward, queued_at: clock::monotonic_now(), time_waited: Duration::ZERO }
    }

    fn has_waited(&self, time: Duration, now: Instant) -> bool {
        self.time_waited + now.saturating_duration_since(self.queued_at) >= time
            && self.forward.guard().has_origin_been_active_for(STANZA_TIMEOUT, now)
    }

    fn has_timed_out(&self, now: Instant, is_congested: bool) -> bool {
        let is_broadcast = matches!(self.forward, ForwardItem::Broadcast(_));
        self.has_waited(if is_broadcast && !is_congested { BROADCAST_TIMEOUT } else { STANZA_TIMEOUT }, now)
    }

    /// Copies the stanza for the leader, with `guard` in place of its own guard.
    pub fn copy_with_guard(&self, guard: AckGuard) -> ForwardItem {
        match &self.forward {
            ForwardItem::Single(RoutedStanza { stanza, ingress, .. }) => {
                ForwardItem::Single(RoutedStanza { stanza: stanza.clone(), ingress: *ingress, guard })
            }
            ForwardItem::Broadcast(Broadcast { stanza, recipients, term, .. }) => {
                let (stanza, recipients, term) = (stanza.clone(), recipients.clone(), *term);
                ForwardItem::Broadcast(Broadcast { stanza, recipients, guard, term })
            }
        }
    }

    /// Records that the stanza is sent to a leader, which pauses its timeout.
    pub fn mark_sent(mut self) -> Self {
        self.time_waited += clock::monotonic_now().saturating_duration_since(self.queued_at);
        // If the broadcast is requeued later, some recipients may already have it.
        if let ForwardItem::Broadcast(broadcast) = &mut self.forward {
            broadcast.mark_possible_duplicate();
        }
        self
    }

    /// Records that the stanza is queued again and may have been partly processed. Its timeout resumes.
    pub fn mark_requeued(&mut self) {
        match &mut self.forward {
            ForwardItem::Broadcast(broadcast) if !broadcast.stanza.flags.has(Flags::TO_ACCOUNTS) => {}
            ForwardItem::Single(RoutedStanza { stanza, .. }) | ForwardItem::Broadcast(Broadcast { stanza, .. }) => {
                Arc::make_mut(stanza).flags.set(Flags::MAYBE_APPLIED);
            }
        }
        self.queued_at = clock::monotonic_now();
    }
}

#[derive(Debug)]
pub enum ForwardItem {
    Single(RoutedStanza),
    Broadcast(Broadcast),
}

impl ForwardItem {
    /// The sender and the recipient account. Stanzas with the same pair must stay in order.
    fn sender_and_recipient(&self) -> Option<(Jid, BareJid)> {
        match self {
            ForwardItem::Single(RoutedStanza { stanza, .. }) => {
                Some((stanza.from.clone()?, stanza.to.as_ref()?.to_bare()))
            }
            ForwardItem::Broadcast(_) => None,
        }
    }

    fn is_broadcast_message(&self) -> bool {
        match self {
            ForwardItem::Single(_) => false,
            ForwardItem::Broadcast(broadcast) => matches!(broadcast.stanza.kind, StanzaType::Message(_)),
        }
    }

    pub fn guard(&self) -> &AckGuard {
        match self {
            ForwardItem::Single(routed) => &routed.guard,
            ForwardItem::Broadcast(broadcast) => &broadcast.guard,
        }
    }

    pub fn into_guard(self) -> AckGuard {
        match self {
            ForwardItem::Single(routed) => routed.guard,
            ForwardItem::Broadcast(broadcast) => broadcast.guard,
        }
    }

    pub fn mark_done(self) {
        self.into_guard().mark_done();
    }

    /// Bounces a stanza, or drops a broadcast, which some recipients may have already.
    pub fn fail(self, router: &Arc<RouterCore>, error: &StanzaError) {
        match self {
            ForwardItem::Single(routed) => router.fail_stanza(routed, error),
            ForwardItem::Broadcast(broadcast) => {
                tracing::warn!(%error, recipients = broadcast.recipients.len(), "broadcast dropped for some recipients; check `vesta ctl cluster status`");
                broadcast.guard.mark_done();
            }
        }
    }
}

/// Takes the ack guards of overdue broadcasts, so that their senders stop waiting. The broadcasts stay queued.
pub fn take_overdue_guards(lane: &mut Lane<QueuedForward>, now: Instant) -> Vec<AckGuard> {
    let late = lane.unsent_mut().filter(|it| it.has_waited(STANZA_TIMEOUT, now));
    let guards = late.filter_map(|it| match &mut it.forward {
        ForwardItem::Broadcast(broadcast) => Some(std::mem::take(&mut broadcast.guard)),
        ForwardItem::Single(_) => None,
    });
    guards.filter(AckGuard::is_awaited).collect()
}

/// Removes the stanzas that have timed out, with all later stanzas between the same addresses (P3), unless some of those are still in
/// flight. If `is_congested`, broadcasts get the same short timeout as other stanzas.
pub fn take_expired(lane: &mut Lane<QueuedForward>, now: Instant, is_congested: bool) -> Vec<QueuedForward> {
    let are_too_many = lane.unsent().filter(|it| it.forward.is_broadcast_message()).count() > BROADCASTS_PER_SHARD_MAX;
    let is_late =
        |it: &QueuedForward| it.has_timed_out(now, is_congested || (are_too_many && it.forward.is_broadcast_message()));
    let late: Vec<_> = lane.unsent().filter(|it| is_late(it)).map(|it| it.forward.sender_and_recipient()).collect();
    if late.is_empty() {
        return Vec::new();
    }
    let mut address_pairs: HashSet<_> = late.into_iter().flatten().collect();
    for sender_and_recipient in lane.in_flight().filter_map(|it| it.forward.sender_and_recipient()) {
        address_pairs.remove(&sender_and_recipient);
    }
    lane.take_if(|it| match it.forward.sender_and_recipient() {
        Some(sender_and_recipient) => address_pairs.contains(&sender_and_recipient),
        None => is_late(it),
    })
}

#[cfg(test)]
mod tests {
    use vesta_wire::{NodeId, Term};
    use vesta_xmpp::{Envelope, MessageType, PresenceType};

    use super::super::lane::Destination;
    use super::*;

    const REMOTE: Destination = Destination { node: Some(NodeId(1)), term: Term(1) };

    fn message_from(name: &str, id: &str) -> QueuedForward {
        let jid = |text: &str| Some(Jid::parse(text).expect("a JID"));
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        (stanza.from, stanza.to) = (jid(&format!("{name}@example.com/phone")), jid("juliet@example.com"));
        stanza.id = Some(id.into());
        QueuedForward::new(ForwardItem::Single(RoutedStanza {
            stanza: Arc::new(stanza),
            ingress: None,
            guard: AckGuard::none(),
        }))
    }

    fn ids(pending: Vec<QueuedForward>) -> Vec<String> {
        let id = |it: &QueuedForward| match &it.forward {
            ForwardItem::Single(routed) => routed.stanza.id.as_deref().unwrap_or_default().to_owned(),
            ForwardItem::Broadcast(_) => panic!("unexpected broadcast"),
        };
        pending.iter().map(id).collect()
    }

    #[test]
    fn expiring_a_stanza_cannot_reorder_its_senders_other_stanzas() {
        let mut lane = Lane::default();
        for (number, (name, id)) in (1..).zip([("romeo", "1"), ("tybalt", "a"), ("romeo", "2"), ("tybalt", "b")]) {
            lane.mark_sent(REMOTE, number, message_from(name, id));
        }
        for refused in [1, 2, 4] {
            lane.mark_refused(refused);
        }
        let now = clock::monotonic_now();
        assert_eq!(ids(take_expired(&mut lane, now, false)), [""; 0]);
        let late = now + STANZA_TIMEOUT;
        assert_eq!(ids(take_expired(&mut lane, late, false)), ["a", "b"], "Romeo's second stanza is still in flight");
        lane.mark_refused(3);
        lane.push(message_from("romeo", "3"));
        assert_eq!(ids(take_expired(&mut lane, late, false)), ["1", "2", "3"]);
    }

    /// P3: the room may have a new leader by the time the broadcast arrives, however short the delay.
    #[test]
    fn room_broadcast_carries_its_leaders_term() {
        let stanza = Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Unavailable)));
        let broadcast = Broadcast { stanza, recipients: Arc::default(), guard: AckGuard::none(), term: Term(7) };
        let forward = QueuedForward::new(ForwardItem::Broadcast(broadcast)).copy_with_guard(AckGuard::none());
        assert!(matches!(forward, ForwardItem::Broadcast(Broadcast { term: Term(7), .. })), "{forward:?}");
    }

    /// Room messages get the longer timeout only while they fit into the forwarding queues and into a client's outbox (P7).
    #[test]
    fn room_messages_stay_queued_longer_than_other_stanzas() {
        let room_broadcast = |kind| {
            let (stanza, recipients, guard) = (Arc::new(Envelope::new(kind)), Arc::default(), AckGuard::none());
            QueuedForward::new(ForwardItem::Broadcast(Broadcast { stanza, recipients, guard, term: Term(1) }))
        };
        let groupchat = || room_broadcast(StanzaType::Message(MessageType::Groupchat));
        let mut lane = Lane::default();
        lane.push(groupchat());
        lane.push(message_from("romeo", "1"));
        let late = clock::monotonic_now() + STANZA_TIMEOUT;
        assert_eq!(ids(take_expired(&mut lane, late, false)), ["1"]);
        assert_eq!(take_expired(&mut lane, late, true).len(), 1);
        lane.push(groupchat());
        assert_eq!(take_expired(&mut lane, clock::monotonic_now() + BROADCAST_TIMEOUT, false).len(), 1);
        lane.push(room_broadcast(StanzaType::Presence(PresenceType::Unavailable)));
        (0..=BROADCASTS_PER_SHARD_MAX).for_each(|_| lane.push(groupchat()));
        assert_eq!(
            take_expired(&mut lane, clock::monotonic_now() + STANZA_TIMEOUT, false).len(),
            BROADCASTS_PER_SHARD_MAX + 1
        );
        assert_eq!(lane.pending_count(), 1, "the unavailable presence stays queued");
    }
}
