//! Sends a stanza to sessions as one frame per connection manager, and drains outboxes when a link has capacity again.

use std::sync::Arc;

use smallvec::SmallVec;
use tokio::sync::mpsc;
use vesta_engine::SessionKey;
use vesta_telemetry::Trace;
use vesta_wire::attach::{DeliveryTarget, ToManager};
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{Envelope, Flags};

use super::feed::for_manager_version;
use super::mailbox::Mailbox;
use super::{DeliveryFollowUp, ShardDelivery};
use crate::routing::managers::ManagerHandle;
use crate::routing::{AckGuard, MessageId};

#[derive(Clone, Copy)]
struct OutgoingStanza<'a> {
    stanza: &'a Arc<Envelope>,
    /// The source and stored id of a broadcast message. `None` for other stanzas.
    broadcast_entry: Option<BroadcastEntry>,
    /// The number of sessions that the stanza goes to.
    target_count: usize,
    guard: &'a AckGuard,
}

impl OutgoingStanza<'_> {
    /// The id that the stanza shares with its duplicates, if it has one.
    fn message_id(&self) -> Option<MessageId> {
        if let Some(entry) = self.broadcast_entry {
            return Some(MessageId::Broadcast(entry));
        }
        if let Some(dedup_key) = self.stanza.unstored_dedup_key() {
            return Some(MessageId::Unstored(dedup_key));
        }
        MessageId::from_account_message(self.stanza)
    }
}

/// The target sessions of each link.
type TargetsByManager = SmallVec<[(Arc<ManagerHandle>, Vec<DeliveryTarget>); 2]>;

impl ShardDelivery {
    /// Puts a stanza into the sessions' outboxes and sends it. `guard` stays pending until a manager has the stanza.
    /// Returns `None` if the leadership has ended.
    pub fn deliver(
        &self,
        targets: &[SessionKey],
        stanza: &Arc<Envelope>,
        guard: &AckGuard,
    ) -> Option<DeliveryFollowUp> {
        // Presence that waits for a dead connection manager must not fill other routers' forwarding queues (P7).
        let guard = if stanza.is_ephemeral() && guard.is_from_congested_router() { &AckGuard::none() } else { guard };
        let outgoing = OutgoingStanza {
            stanza,
            broadcast_entry: BroadcastEntry::from_envelope(stanza),
            target_count: targets.len(),
            guard,
        };
        let mut follow_up = DeliveryFollowUp::default();
        let mut frames = TargetsByManager::new();
        let mut searched_links = Vec::new();
        let mut sessions = self.mailboxes.lock();
        let sessions = sessions.as_mut()?;
        for key in targets {
            // Matches the session in any epoch, because it may have been resumed meanwhile.
            let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(*key));
            let is_duplicate = self.deduplicate(key.number, mailbox, outgoing);
            if is_duplicate {
                if guard.is_awaited() {
                    self.defer_ack_until_first_copy_arrives(mailbox, outgoing, &mut searched_links);
                }
                continue;
            }
            let is_ready_to_send = self.queue_for_session(*key, mailbox, outgoing, &mut follow_up);
            if !is_ready_to_send {
                continue;
            }
            if let Some((link, target)) = assign_target(key.number, mailbox, outgoing) {
                match frames.iter_mut().find(|(it, _)| Arc::ptr_eq(it, link)) {
                    Some((_, targets)) => targets.push(target),
                    None => frames.push((link.clone(), vec![target])),
                }
            }
        }
        // Send under the lock, to keep each session's sequence numbers in order. Sending never blocks.
        self.send_frames(frames, sessions, outgoing);
        Some(follow_up)
    }

    /// Puts a stanza into the session's CSI buffer, backlogs or outbox, and notes any work for the caller in
    /// `follow_up`. Returns `true` if the stanza is in the outbox and the outbox has not overflowed.
    fn queue_for_session(
        &self,
        key: SessionKey,
        mailbox: &mut Mailbox,
        outgoing: OutgoingStanza<'_>,
        follow_up: &mut DeliveryFollowUp,
    ) -> bool {
        let OutgoingStanza { stanza, broadcast_entry, target_count, guard } = outgoing;
        let uses_csi_buffer = mailbox.csi_buffer.is_some() && !mailbox.is_deferring(self.window);
        if uses_csi_buffer && let Some(csi_buffer) = &mut mailbox.csi_buffer {
            let is_buffered = csi_buffer.try_buffer(stanza);
            if is_buffered {
                return false;
            }
        }
        mailbox.flush_csi_buffer(self.id(key.number));
        if mailbox.has_backlog() {
            follow_up.backlogged_sessions.push(key);
        }
        let is_deferred = self.try_defer(key, mailbox, outgoing, follow_up);
        if is_deferred {
            return false;
        }

        let other_recipient_count = target_count - 1;
        let has_room = mailbox.enqueue(stanza, other_recipient_count);
        self.update_slow_reader_marker(key.number, mailbox);
        if !has_room {
            // The outbox keeps the stanza beyond its limit, and the session may hibernate with it.
            if let Some(entry) = broadcast_entry {
                mailbox.advance_high_water_mark(stanza, entry);
            }
            mark_overflowing(key, mailbox, follow_up);
            return false;
        }
        // No manager will confirm a hibernating session's message, so the caller must replicate it to release the
        // sender.
        if mailbox.hibernation.is_some() && guard.is_awaited() && MessageId::from_account_message(stanza).is_some() {
            follow_up.hibernating_sessions.push(key);
        }
        true
    }

    /// Leaves a stanza to the session's backlogs if it must wait. Returns `true` if the backlogs have taken it.
    fn try_defer(
        &self,
        key: SessionKey,
        mailbox: &mut Mailbox,
        outgoing: OutgoingStanza<'_>,
        follow_up: &mut DeliveryFollowUp,
    ) -> bool {
        let is_deferred = mailbox.try_defer(outgoing.stanza, outgoing.broadcast_entry, self.window, &*self.sources);
        let is_connected = mailbox.is_connected();
        let Some(backlogs) = &mut mailbox.backlogs else { return false };
        if is_deferred {
            backlogs.hold_until_replicated(outgoing.guard);
        }
        if is_connected || !backlogs.is_replicated() {
            self.watched_sessions.insert(key.number);
        }
        if backlogs.is_full() {
            mark_overflowing(key, mailbox, follow_up);
        }
        // `Mailbox::try_defer` may have moved the source's held stanzas into the outbox, so start sending those.
        mailbox.start_draining(self.id(key.number));
        is_deferred
    }

    /// Returns `true` if the session must skip the stanza, as a duplicate or as a late broadcast from an earlier
    /// leader. If a duplicate has no other target, the session becomes solely responsible for the first copy.
    fn deduplicate(&self, number: u64, mailbox: &mut Mailbox, outgoing: OutgoingStanza<'_>) -> bool {
        let OutgoingStanza { stanza, broadcast_entry, .. } = outgoing;
        if let Some(dedup_key) = stanza.unstored_dedup_key() {
            let is_duplicate = mailbox.outbox.has_seen_unstored_message(dedup_key);
            if is_duplicate && outgoing.target_count == 1 {
                mailbox.outbox.mark_sole_recipient(MessageId::Unstored(dedup_key));
            }
            return is_duplicate;
        }
        // A client waits for the whole response to a join, so a duplicate is better than a missing part.
        if stanza.flags.has(Flags::JOIN_RESPONSE) {
            return false;
        }
        if broadcast_entry.is_some_and(|entry| mailbox.is_late_broadcast(stanza, entry)) {
            return true;
        }
        self.deduplicate_by_stored_id(number, mailbox, outgoing)
    }

    /// Returns `true` if the session has already had this stored message. Otherwise, if the message may come again,
    /// records it in the deduplication table.
    fn deduplicate_by_stored_id(&self, number: u64, mailbox: &mut Mailbox, outgoing: OutgoingStanza<'_>) -> bool {
        let OutgoingStanza { stanza, broadcast_entry, .. } = outgoing;
        let is_retransmitted = stanza.flags.has(Flags::MAYBE_DELIVERED);
        // An offline message can come again from its sender, from an ended session or from the store. A broadcast can
        // come again from its source's next leader, before the session's high-water marks are known.
        let is_before_announcement = broadcast_entry.is_some() && mailbox.inbox.is_none();
        let is_offline = stanza.flags.has(Flags::DELAY) && stanza.stored_id() > 0;
        if !is_retransmitted && !is_before_announcement && !is_offline {
            return false;
        }
        let sender_hash = broadcast_entry.map(|entry| entry.sender_hash);
        let dedup_hash = self.dedup_table.hash_key((number, sender_hash, stanza.stored_id()));
        let may_be_duplicate = is_retransmitted || (is_offline && broadcast_entry.is_none());
        let is_duplicate = may_be_duplicate
            && (mailbox.has_received(stanza, broadcast_entry) || self.dedup_table.contains(dedup_hash));
        if !is_duplicate {
            self.dedup_table.insert(dedup_hash);
            return false;
        }
        if broadcast_entry.is_none() && outgoing.target_count == 1 {
            mailbox.outbox.mark_sole_recipient(MessageId::Stored(stanza.stored_id()));
        }
        true
    }

    /// Makes a skipped duplicate wait for the first copy to reach the manager. Otherwise later stanzas could overtake
    /// it at the next leader. `searched_links` lists the links that were already searched for the first copy.
    fn defer_ack_until_first_copy_arrives(
        &self,
        mailbox: &mut Mailbox,
        outgoing: OutgoingStanza<'_>,
        searched_links: &mut Vec<Arc<ManagerHandle>>,
    ) {
        let Some(message) = outgoing.message_id() else { return };
        if let Some(existing_guard) = mailbox.outbox.guard_of(message) {
            existing_guard.join(outgoing.guard);
        } else if let Some(link) = mailbox.link.as_ref()
            && !searched_links.iter().any(|searched| mailbox.uses_link(searched))
        {
            link.join_guard_to_message(self.shard, message, outgoing.guard);
            searched_links.push(link.clone());
        }
    }

    /// Sends one frame over each link. If a link refuses its frame, those sessions keep the stanza as unsent, and lag.
    fn send_frames(
        &self,
        frames: TargetsByManager,
        sessions: &mut HashMap<u64, Mailbox>,
        outgoing: OutgoingStanza<'_>,
    ) {
        for (link, targets) in frames {
            let numbers: SmallVec<[u64; 2]> = targets.iter().map(|target| target.session_number).collect();
            let frame = self.delivery_frame(&link, targets, outgoing.stanza.clone());
            let is_sent = link.try_deliver(frame, outgoing.guard);
            if is_sent {
                continue;
            }
            for number in numbers {
                if let Some(mailbox) = sessions.get_mut(&number) {
                    mailbox.outbox.undo_send();
                    mailbox.outbox.set_last_guard(outgoing.guard.clone());
                    mailbox.is_lagging = true;
                    link.mark_lagging(self.id(number));
                }
            }
        }
    }

    /// Keeps `guard` pending until the first copy of a message reaches the manager, if that copy is still in flight.
    pub fn join_guard_to_message(&self, number: u64, message: MessageId, guard: &AckGuard) {
        self.update_mailbox(number, |mailbox| {
            if let Some(existing_guard) = mailbox.outbox.guard_of(message) {
                existing_guard.join(guard);
            } else if let Some(link) = &mailbox.link {
                link.join_guard_to_message(self.shard, message, guard);
            }
        });
    }

    /// Keeps `guard` pending until the manager has the session's newest stanza that a sender waits on.
    pub fn join_guard_to_last_stanza(&self, number: u64, guard: &AckGuard) {
        self.update_mailbox(number, |mailbox| {
            if let Some(existing_guard) = mailbox.outbox.last_guard() {
                existing_guard.join(guard);
            } else if let Some(link) = &mailbox.link {
                link.join_guard_to_last_stanza(self.id(number), guard);
            }
        });
    }

    /// Keeps `guard` pending until the manager has `stanza`, if that was delivered without a guard and is still unsent.
    pub fn set_unsent_guard(&self, number: u64, stanza: &Arc<Envelope>, guard: &AckGuard) {
        self.update_mailbox(number, |mailbox| {
            // Without a link, a detached session's guard would stay pending until the client returns.
            if mailbox.link.is_some() || (mailbox.inbox.is_some() && !mailbox.is_detached) {
                mailbox.outbox.set_unsent_guard(stanza, guard);
            }
        });
    }

    /// Sends a lagging session's next stanza and returns its guard. Returns `None` if the session has no more unsent
    /// stanzas.
    pub fn send_next(
        &self,
        session_number: u64,
        link: &Arc<ManagerHandle>,
        permit: mpsc::Permit<'_, ToManager>,
    ) -> Option<AckGuard> {
        let mut sessions = self.mailboxes.lock();
        let mailbox = sessions
            .as_mut()?
            .get_mut(&session_number)
            .filter(|mailbox| mailbox.uses_link(link) && mailbox.is_lagging)?;
        let Some((sequence, stanza)) = mailbox.outbox.next_unsent() else {
            mailbox.is_lagging = false;
            return None;
        };
        let target = DeliveryTarget { session_number, epoch: mailbox.epoch, sequence };
        let guard = mailbox.outbox.take_guard();
        // Send under the lock, so that a duplicate of the stanza finds its guard either in the outbox or on the link.
        let _is_sent = link.deliver(permit, self.delivery_frame(link, vec![target], stanza), &guard);
        Some(guard)
    }

    /// Builds a `Deliver` frame. The link fills in the receipt number and the trace when it sends the frame.
    fn delivery_frame(&self, link: &ManagerHandle, targets: Vec<DeliveryTarget>, stanza: Arc<Envelope>) -> ToManager {
        ToManager::Deliver {
            shard: self.shard,
            term: self.term,
            targets,
            stanza: for_manager_version(stanza, link.protocol_version),
            receipt_number: 0,
            trace: Trace::NONE,
        }
    }
}

/// Marks a session as overflowing. Only the first overflow is reported in `follow_up`.
fn mark_overflowing(key: SessionKey, mailbox: &mut Mailbox, follow_up: &mut DeliveryFollowUp) {
    if !mailbox.is_overflowing {
        mailbox.is_overflowing = true;
        follow_up.overflowing_sessions.push(key);
    }
}

/// Advances the high-water mark for the outbox's new stanza, marks the stanza as sent, and returns its link and
/// sequence number. Returns `None` if the stanza cannot be sent now. It then stays unsent in the outbox.
fn assign_target<'a>(
    session_number: u64,
    mailbox: &'a mut Mailbox,
    outgoing: OutgoingStanza<'_>,
) -> Option<(&'a Arc<ManagerHandle>, DeliveryTarget)> {
    let OutgoingStanza { stanza, broadcast_entry, guard, .. } = outgoing;
    if let Some(broadcast_entry) = broadcast_entry {
        mailbox.advance_high_water_mark(stanza, broadcast_entry);
    }
    let link = if mailbox.is_lagging { None } else { mailbox.link.as_ref() };
    let Some(link) = link else {
        // A sender waits for a detached session only if the message can be replicated, which releases the sender.
        if !mailbox.is_detached || MessageId::from_account_message(stanza).is_some() {
            mailbox.outbox.set_last_guard(guard.clone());
        }
        return None;
    };
    let (sequence, _) = mailbox.outbox.next_unsent()?;
    Some((link, DeliveryTarget { session_number, epoch: mailbox.epoch, sequence }))
}
