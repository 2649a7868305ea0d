//! Stanzas queued for a shard's leader, and their timeouts.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use vesta_xmpp::hash::HashSet;
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, StanzaError, StanzaType};

use super::lane::Lane;
use super::{AckGuard, Broadcast, RoutedStanza, RouterCore};
use crate::clock;

/// How long a stanza waits for a leader before it is bounced. The timer pauses while the stanza is in flight. It also
/// pauses while the sender's leadership is suspended, because the next leader would resend the stanza out of order
/// (P3).
pub const STANZA_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a queued message [may have arrived](super::in_doubt).
#[derive(Debug)]
pub enum Doubt {
    /// The stanza has not been in flight on a lost link, or needs no check.
    None,
    /// The message may have arrived, and no lookup has started.
    Unchecked,
    /// Whether the recipient's store has the message. Empty while the lookup runs.
    IsStored(Arc<OnceLock<bool>>),
}

/// An item of a lane, with its timeout state.
#[derive(Debug)]
pub struct QueuedForward {
    pub forward: ForwardItem,
    /// The serial number of the `Lanes::push` that queued the item, which orders the items across lanes. The parts of
    /// one broadcast share it. 0 for an item that a local leader has given back.
    pub push_number: u64,
    /// Whether the item results from a stanza that the server has already accepted, as a room's broadcast does. No
    /// sender would see its failure, so it does not time out.
    pub is_accepted: bool,
    /// Marks the item for removal from a [stalled lane](super::stalled).
    pub is_discarded: bool,
    pub doubt: Doubt,
    /// When the stanza was last queued. Meaningless while it is in flight.
    queued_at: Instant,
    /// The total time that the stanza waited before it was last sent.
    time_waited: Duration,
}

impl QueuedForward {
    pub fn new(forward: ForwardItem) -> Self {
        let is_accepted = matches!(forward, ForwardItem::Broadcast(_));
        Self {
            forward,
            push_number: 0,
            is_accepted,
            is_discarded: false,
            doubt: Doubt::None,
            queued_at: clock::monotonic_now(),
            time_waited: Duration::ZERO,
        }
    }

    pub fn waiting_time(&self, now: Instant) -> Duration {
        self.time_waited + now.saturating_duration_since(self.queued_at)
    }

    /// Whether the stanza has waited for `STANZA_TIMEOUT`, and its sender's leadership has been active for as long.
    pub fn is_overdue(&self, now: Instant) -> bool {
        self.waiting_time(now) >= STANZA_TIMEOUT && self.forward.guard().has_origin_been_active_for(STANZA_TIMEOUT, now)
    }

    /// Copies the stanza for the leader, with `guard` in place of its own guard.
    pub fn copy_with_guard(&self, guard: AckGuard) -> ForwardItem {
        match &self.forward {
            ForwardItem::Single(RoutedStanza { stanza, ingress, .. }) => {
                ForwardItem::Single(RoutedStanza { stanza: stanza.clone(), ingress: *ingress, guard })
            }
            ForwardItem::Broadcast(Broadcast { stanza, recipients, term, .. }) => {
                let stanza = stanza.clone();
                let recipients = recipients.clone();
                let term = *term;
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

    /// Records that the link was lost before the leader answered. A message that could still bounce is then in doubt.
    pub fn mark_link_lost(&mut self) {
        self.mark_requeued();
        let (stanza, _) = self.forward.stanza_and_recipients();
        if !self.is_accepted && matches!(stanza.kind, StanzaType::Message(_)) {
            self.doubt = Doubt::Unchecked;
        }
    }

    /// Records that the stanza is queued again and may have been partly processed. Its timeout resumes.
    pub fn mark_requeued(&mut self) {
        match &mut self.forward {
            // `MAYBE_APPLIED` tells the recipient that it may have carried out part of this request already. A
            // broadcast is a request only if it has `TO_ACCOUNTS`. Any other one is just delivered, and `mark_sent` has
            // marked it as a possible duplicate.
            ForwardItem::Broadcast(broadcast) if !broadcast.stanza.flags.has(Flags::TO_ACCOUNTS) => {}
            ForwardItem::Single(RoutedStanza { stanza, .. }) | ForwardItem::Broadcast(Broadcast { stanza, .. }) => {
                Arc::make_mut(stanza).flags.set(Flags::MAYBE_APPLIED);
            }
        }
        self.queued_at = clock::monotonic_now();
    }
}

/// A unit of work for a shard's leader: a stanza for one recipient, or one stanza for many recipients.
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

    pub fn stanza_and_recipients(&self) -> (&Arc<Envelope>, &[Jid]) {
        match self {
            ForwardItem::Single(routed) => (&routed.stanza, routed.stanza.to.as_slice()),
            ForwardItem::Broadcast(broadcast) => (&broadcast.stanza, &broadcast.recipients),
        }
    }

    pub fn guard(&self) -> &AckGuard {
        match self {
            ForwardItem::Single(routed) => &routed.guard,
            ForwardItem::Broadcast(broadcast) => &broadcast.guard,
        }
    }

    pub fn guard_mut(&mut self) -> &mut AckGuard {
        match self {
            ForwardItem::Single(routed) => &mut routed.guard,
            ForwardItem::Broadcast(broadcast) => &mut broadcast.guard,
        }
    }

    pub fn take_guard(&mut self) -> AckGuard {
        std::mem::take(self.guard_mut())
    }

    pub fn mark_done(mut self) {
        self.take_guard().mark_done();
    }

    /// Bounces a stanza, or reports the loss of a broadcast.
    pub fn fail(self, router: &Arc<RouterCore>, error: &StanzaError) {
        match self {
            ForwardItem::Single(routed) => router.fail_stanza(routed, error),
            ForwardItem::Broadcast(broadcast) => {
                router.report_loss(&broadcast.stanza, &broadcast.recipients);
                broadcast.guard.mark_done();
            }
        }
    }
}

/// Removes the stanzas that have timed out, with all later stanzas between the same addresses (P3), unless some of
/// those are still in flight.
pub fn take_expired(lane: &mut Lane<QueuedForward>, now: Instant) -> Vec<QueuedForward> {
    let overdue = lane.unsent().filter(|it| !it.is_accepted && it.is_overdue(now));
    // An overdue item without an address pair contributes `None`.
    let overdue_pairs: Vec<_> = overdue.map(|it| it.forward.sender_and_recipient()).collect();
    if overdue_pairs.is_empty() {
        return Vec::new();
    }
    let mut address_pairs: HashSet<_> = overdue_pairs.into_iter().flatten().collect();
    for sender_and_recipient in lane.in_flight().filter_map(|it| it.forward.sender_and_recipient()) {
        address_pairs.remove(&sender_and_recipient);
    }
    lane.take_if(|item| {
        if item.is_accepted {
            return false;
        }
        match item.forward.sender_and_recipient() {
            Some(sender_and_recipient) => address_pairs.contains(&sender_and_recipient),
            None => item.is_overdue(now),
        }
    })
}

#[cfg(test)]
mod tests {
    use vesta_wire::{NodeId, Term};
    use vesta_xmpp::{MessageType, PresenceType};

    use super::super::lane::Destination;
    use super::*;

    const REMOTE: Destination = Destination { node: Some(NodeId(1)), term: Term(1) };

    fn message_from(name: &str, id: &str) -> QueuedForward {
        let jid = |text: &str| Some(Jid::parse(text).expect("a JID"));
        let mut stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
        stanza.from = jid(&format!("{name}@example.com/phone"));
        stanza.to = jid("juliet@example.com");
        stanza.id = Some(id.into());
        QueuedForward::new(ForwardItem::Single(RoutedStanza::untracked(Arc::new(stanza))))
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
        assert_eq!(ids(take_expired(&mut lane, now)), [""; 0]);
        let late = now + STANZA_TIMEOUT;
        assert_eq!(ids(take_expired(&mut lane, late)), ["a", "b"], "Romeo's second stanza is still in flight");
        lane.mark_refused(3);
        lane.push(message_from("romeo", "3"));
        assert_eq!(ids(take_expired(&mut lane, late)), ["1", "2", "3"]);
    }

    /// P3: the room may have a new leader by the time the broadcast arrives, however short the delay.
    #[test]
    fn room_broadcast_carries_its_leaders_term() {
        let stanza = Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Unavailable)));
        let broadcast = Broadcast { stanza, recipients: Arc::default(), guard: AckGuard::none(), term: Term(7) };
        let forward = QueuedForward::new(ForwardItem::Broadcast(broadcast)).copy_with_guard(AckGuard::none());
        assert!(matches!(forward, ForwardItem::Broadcast(Broadcast { term: Term(7), .. })), "{forward:?}");
    }
}
