//! The in-memory queues that a shard's leader keeps for each session, and the delivery of stanzas to connection
//! managers.
//!
//! - `inbox`, `outbox`, `csi`: one session's queues; `mailbox` combines them
//! - `deferral`, `backlogs`, `catch_up`: which stanzas wait while a session is behind, where they wait, and their
//!   delivery
//! - `acceptance`: frames from managers, and their acknowledgement
//! - `limits`: limits on one sender's share of an outbox, and on one account's share of memory
//! - `feed`: a session's position in the feeds that its account subscribes to
//! - `sending`, `receipts`: frames to managers, and their confirmation
//! - `resumption`, `hand_over`, `hibernation`: mailbox handling for stream resumption, leadership transfer and
//!   hibernation
//! - `withdrawal`: the removal of deleted and erased stanzas

mod acceptance;
mod backlogs;
mod catch_up;
mod csi;
mod deferral;
mod feed;
mod hand_over;
mod hibernation;
mod inbox;
mod limits;
mod mailbox;
mod outbox;
mod receipts;
mod resumption;
mod sending;
#[cfg(test)]
mod tests;
mod withdrawal;

use std::sync::Arc;

use parking_lot::Mutex;
use smallvec::SmallVec;
use vesta_engine::SessionKey;
use vesta_engine::dedup::DedupTable;
use vesta_telemetry::QueueLevel;
use vesta_wire::attach::DeliveryTarget;
use vesta_wire::high_water::{HighWaterMarks, ReceivedMessages};
use vesta_wire::{Epoch, Sequence, SessionId, ShardId, Term};
use vesta_xmpp::Envelope;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::hash::HashMap;

use self::catch_up::WatchedSessions;
use self::csi::CsiBuffer;
use self::inbox::Inbox;
use self::limits::SlowReaderMarker;
use self::mailbox::Mailbox;
use self::outbox::{MapByMessagePointer, ReleasedGuards, is_to_bare_jid};
use crate::routing::AckGuard;
use crate::routing::managers::{InFlightStanza, ManagerHandle};

pub use catch_up::{CatchUpAction, StepOutcome};
pub use deferral::SourceInfo;
pub use hand_over::MailboxSnapshot;
pub use inbox::FrameArrival;
#[cfg(test)]
pub use outbox::OUTBOX_STANZAS_MAX;
pub use outbox::{SendWindow, UnconfirmedStanza, is_rerouted_on_session_end};
pub use resumption::DrainedSequences;

/// The inbound and outbound queues (mailboxes) of a shard's sessions, for one leader's term.
pub struct ShardDelivery {
    shard: ShardId,
    term: Term,
    window: SendWindow,
    sources: Arc<dyn SourceInfo>,
    /// Deduplicates stanzas that both an earlier leader and their sender retransmit.
    dedup_table: Arc<DedupTable>,
    /// The mailboxes by session number. `None` once the leadership has ended.
    mailboxes: Mutex<Option<HashMap<u64, Mailbox>>>,
    slow_reader_marker: SlowReaderMarker,
    watched_sessions: WatchedSessions,
}

/// The leader's reply when a manager announces a session, that is, reports its sequence numbers to a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnnouncementReply {
    /// The last inbound frame that is finished, along with all earlier frames.
    pub accepted_up_to: Sequence,
    /// Whether unacked stanzas are missing here, so that the manager must restore them.
    pub needs_restore: bool,
}

/// The remaining queue contents of a session that has ended.
#[derive(Debug, Default)]
pub struct EndedSession {
    pub link: Option<Arc<ManagerHandle>>,
    /// The stanzas that its client has not received, oldest first.
    pub undelivered: Vec<UnconfirmedStanza>,
    /// The last accepted inbound frame, if known.
    pub accepted_up_to: Option<Sequence>,
}

/// A session's stanzas that exist only in the memory of a leader whose term has ended.
#[derive(Debug)]
pub struct OrphanedStanzas {
    pub key: SessionKey,
    /// The unconfirmed stanzas, oldest first.
    pub stanzas: Vec<UnconfirmedStanza>,
    /// How many of `stanzas` were sent to a manager whose link is lost.
    pub sent_count: usize,
}

/// A session's sequence numbers at its manager.
#[derive(Clone, Debug, Default)]
pub struct SessionProgress {
    /// The last outbound stanza that the manager has.
    pub outbound_received_up_to: Sequence,
    /// The last outbound stanza that the client has.
    pub outbound_delivered_up_to: Sequence,
    /// The last inbound frame that was accepted.
    pub inbound_accepted_up_to: Sequence,
    /// The last inbound frame that was sent to a leader.
    pub inbound_sent_up_to: Sequence,
    /// The stored messages that the manager has.
    pub received_messages: ReceivedMessages,
    /// The id of the newest message that the manager has from each room or other broadcast source.
    pub high_water_marks: HighWaterMarks,
}

/// The sessions that need follow-up work after a delivery, because stanzas are queued for them.
#[derive(Debug, Default)]
pub struct DeliveryFollowUp {
    /// Sessions that must end because their queues are full.
    pub overflowing_sessions: SmallVec<[SessionKey; 1]>,
    /// Sessions with a backlog, which must be checked with [`ShardDelivery::mark_overflowing_if_account_over_limit`].
    pub backlogged_sessions: SmallVec<[SessionKey; 1]>,
    /// Hibernating sessions. The sender waits until the message or its id is replicated.
    pub hibernating_sessions: SmallVec<[SessionKey; 1]>,
}

impl ShardDelivery {
    pub fn new(
        shard: ShardId,
        term: Term,
        dedup_table: Arc<DedupTable>,
        window: SendWindow,
        sources: Arc<dyn SourceInfo>,
    ) -> Self {
        Self {
            shard,
            term,
            window,
            sources,
            watched_sessions: WatchedSessions::default(),
            dedup_table,
            mailboxes: Mutex::new(Some(HashMap::default())),
            slow_reader_marker: SlowReaderMarker::default(),
        }
    }

    fn id(&self, number: u64) -> SessionId {
        SessionId { shard: self.shard, number }
    }

    /// How full the sessions' outboxes and their CSI buffers are.
    pub fn queue_levels(&self) -> (QueueLevel, QueueLevel) {
        let sessions = self.mailboxes.lock();
        let all = || sessions.iter().flat_map(HashMap::values);
        let buffers = all().filter_map(|mailbox| mailbox.csi_buffer.as_ref()).map(|buffer| buffer.queue_level());
        (all().map(|mailbox| mailbox.outbox.queue_level()).collect(), buffers.collect())
    }

    /// Creates the mailbox of a session that was just bound over `link`.
    pub fn on_bound(&self, key: SessionKey, link: Arc<ManagerHandle>) {
        let mut sessions = self.mailboxes.lock();
        let Some(mailboxes) = sessions.as_mut() else { return };
        let mailbox = mailboxes.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(key));
        mailbox.inbox = Some(Inbox::default());
        let released = self.attach(mailbox, key, Some(link), SessionProgress::default());
        drop(sessions);
        complete_guards(released);
    }

    /// Handles a manager's announcement of a session's progress. Returns `None` if the leadership has ended.
    pub fn on_session_announced(
        &self,
        key: SessionKey,
        link: Arc<ManagerHandle>,
        progress: SessionProgress,
    ) -> Option<AnnouncementReply> {
        let mut sessions = self.mailboxes.lock();
        let mailbox = sessions.as_mut()?.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(key));
        let inbox = Inbox::for_inherited_session(progress.inbound_accepted_up_to, progress.inbound_sent_up_to);
        mailbox.discard_checkpoint();
        let released = self.attach(mailbox, key, Some(link), progress);
        let accepted_up_to = mailbox.inbox.get_or_insert(inbox).accepted_up_to();
        mailbox.notify_progress();
        let announcement = AnnouncementReply { accepted_up_to, needs_restore: mailbox.outbox.is_incomplete() };
        drop(sessions);
        complete_guards(released);
        Some(announcement)
    }

    /// Restores the unacked stanzas that an earlier leader sent and that the manager has returned.
    pub fn restore_outbox(&self, number: u64, epoch: Epoch, last: Sequence, stanzas: Vec<Arc<Envelope>>) {
        self.update_mailbox_in_epoch(number, epoch, |mailbox| {
            mailbox.outbox.restore(last, stanzas);
            mailbox.notify_progress();
        });
    }

    /// Records that the client has become active or inactive. Returns whether it may have missed presence that an
    /// earlier leader buffered.
    pub fn set_client_state(&self, number: u64, epoch: Epoch, state: ClientState, was_inactive_before: bool) -> bool {
        let mut missed = false;
        self.update_mailbox_in_epoch(number, epoch, |mailbox| match state {
            ClientState::Inactive => {
                mailbox.csi_buffer.get_or_insert_with(|| Box::new(CsiBuffer::new(was_inactive_before)));
            }
            ClientState::Active => {
                missed = mailbox.end_csi_buffering();
                mailbox.start_draining(self.id(number));
            }
        });
        missed
    }

    /// Aligns a mailbox with the `progress` that a manager, checkpoint or snapshot reports, and sets its link.
    fn attach(
        &self,
        mailbox: &mut Mailbox,
        key: SessionKey,
        link: Option<Arc<ManagerHandle>>,
        progress: SessionProgress,
    ) -> ReleasedGuards {
        let mut released = mailbox.record_received_messages(&progress.received_messages, progress.high_water_marks);

        // The link's writer sends the stanzas that the manager lacks. It is told so only if it is not draining this
        // session already.
        let is_already_draining = mailbox.is_lagging && link.as_ref().is_some_and(|link| mailbox.uses_link(link));
        released
            .extend(mailbox.outbox.resynchronise(progress.outbound_received_up_to, progress.outbound_delivered_up_to));
        mailbox.is_lagging = link.is_some() && mailbox.outbox.has_unsent() && !mailbox.is_overflowing;
        if let Some(link) = link.as_ref()
            && mailbox.is_lagging
            && !is_already_draining
        {
            link.mark_lagging(self.id(key.number));
        }

        // A session that has a manager again stops hibernating, and can start to catch up.
        if let Some(backlogs) = mailbox.backlogs.as_mut()
            && link.is_some()
        {
            if mailbox.hibernation.is_some() {
                backlogs.require_replication();
            }
            self.watched_sessions.insert(key.number);
        }
        if link.is_some() {
            mailbox.hibernation = None;
        }

        // A closed link is not kept, because `on_link_lost` would not be called again to remove it.
        mailbox.link = link.filter(|link| !link.is_closed());
        if mailbox.link.is_some() {
            mailbox.is_detached = false;
        }
        released
    }

    /// Whether the session's manager has bound or announced it here.
    pub fn has_manager_link(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.link.is_some())
    }

    /// Whether a message is known to have been sent to a session.
    pub fn was_sent_to(&self, key: SessionKey, stanza: &Envelope) -> bool {
        let was_sent_to = |mailbox: &mut Mailbox| match stanza.unstored_dedup_key() {
            Some(dedup_key) => mailbox.outbox.has_seen_unstored_message(dedup_key),
            None => mailbox.outbox.has_seen_stored_message(stanza.stored_id()),
        };
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), was_sent_to).unwrap_or(false)
    }

    pub fn set_unresponsive(&self, key: SessionKey, is_unresponsive: bool) {
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| mailbox.is_unresponsive = is_unresponsive);
    }

    pub fn is_inactive(&self, key: SessionKey) -> bool {
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            mailbox.csi_buffer.is_some() || mailbox.is_unresponsive
        })
        .unwrap_or(false)
    }

    /// The stanzas that a session's client has not confirmed, oldest first.
    pub fn unacked_stanzas(&self, key: SessionKey) -> Vec<Arc<Envelope>> {
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            mailbox.outbox.stanzas_after(Sequence(0)).cloned().collect()
        })
        .unwrap_or_default()
    }

    /// Whether a stanza would go to the session's manager at once.
    pub fn can_deliver_now(&self, key: SessionKey) -> bool {
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            mailbox.link.is_some() && !mailbox.is_lagging
        })
        .unwrap_or(false)
    }

    /// Handles a lost link: the ack guards of the `in_flight` stanzas go back into their outboxes. Returns `false` if
    /// the leadership has ended.
    pub fn on_link_lost(&self, link: &Arc<ManagerHandle>, in_flight: &[InFlightStanza]) -> bool {
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        for lost in in_flight.iter().filter(|lost| self.was_sent_in_this_term(lost)) {
            restore_guard(sessions, lost);
        }
        let mut released = ReleasedGuards::new();
        for mailbox in sessions.values_mut().filter(|mailbox| mailbox.uses_link(link)) {
            mailbox.link = None;
            mailbox.is_lagging = false;
            // A detached session may stay without a manager for long, so senders keep waiting only for the messages
            // that the shard can replicate.
            if mailbox.is_detached {
                released.extend(mailbox.outbox.release_unreplicable_guards());
            }
        }
        drop(guard);
        complete_guards(released);
        true
    }

    /// Puts the ack guard of a stanza that a manager refused back into the outbox, until the session is announced again
    /// or ends. Returns `false` if the leadership that sent it has ended.
    pub fn on_delivery_refused(&self, refused: &InFlightStanza) -> bool {
        if !self.was_sent_in_this_term(refused) {
            return false;
        }
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        restore_guard(sessions, refused);
        true
    }

    /// Whether this leadership sent a stanza, rather than an earlier one on this router.
    pub fn was_sent_in_this_term(&self, sent: &InFlightStanza) -> bool {
        (sent.shard, sent.term) == (self.shard, self.term)
    }

    /// Whether a session has capacity for more offline messages.
    pub fn has_capacity(&self, key: SessionKey) -> bool {
        // Require a link, because otherwise only this leader would have the messages.
        self.read_mailbox(key, |mailbox| mailbox.link.is_some() && mailbox.outbox.has_capacity(self.window))
    }

    /// Unlinks a session whose stream has ended, so that further stanzas stay in its outbox.
    pub fn on_stream_ended(&self, key: SessionKey) {
        self.update_mailbox_in_epoch(key.number, Epoch(key.epoch), |mailbox| {
            mailbox.unlink_manager(self.id(key.number))
        });
    }

    /// Marks a session as detached, and releases the senders of its stanzas. Senders of messages with a deduplication
    /// id keep waiting, because those messages can be replicated.
    pub fn on_detached(&self, key: SessionKey) {
        let released = self.update_mailbox(key.number, Mailbox::detach);
        complete_guards(released);
    }

    /// Returns the messages to the bare JID that are only in the outboxes of these detached sessions, without
    /// duplicates, so that another session can get them too. Counts that session as a further recipient of each
    /// message.
    pub fn copy_messages_for_other_session(&self, keys: &[SessionKey]) -> Vec<Arc<Envelope>> {
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return Vec::new() };
        // For each message, how many of these sessions have it in their outboxes.
        let mut holders: MapByMessagePointer<usize> = MapByMessagePointer::new();
        for Mailbox { outbox, .. } in keys.iter().filter_map(|key| sessions.get(&key.number)) {
            for stanza in outbox.sent_stanzas().chain(outbox.unsent_stanzas()).filter(|stanza| is_to_bare_jid(stanza)) {
                *holders.entry(Arc::as_ptr(stanza)).or_default() += 1;
            }
        }
        let mut shared = Vec::new();
        for key in keys {
            if let Some(mailbox) = sessions.get_mut(&key.number) {
                merge_messages(&mut shared, mailbox.outbox.copy_messages_for_other_session(&holders));
            }
        }
        shared
    }

    /// Removes an ended session. `others` lists the account's other sessions. Messages that they also hold are left for
    /// them to deliver.
    pub fn remove_session(&self, key: SessionKey, others: &[SessionKey]) -> EndedSession {
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return EndedSession::default() };
        let Some(mut mailbox) = sessions.remove(&key.number) else { return EndedSession::default() };
        let link = mailbox.unlink_manager(self.id(key.number));
        let mut undelivered = mailbox.outbox.into_unconfirmed();
        transfer_reroute_responsibility(&mut undelivered, others, sessions);
        drop(guard);
        complete_guards(mailbox.backlogs.map(|mut backlogs| backlogs.take_guards()).unwrap_or_default());
        EndedSession { accepted_up_to: mailbox.inbox.map(|inbox| inbox.accepted_up_to()), link, undelivered }
    }

    /// Drops the stanzas that were delivered to a session after its mailbox had been removed, and completes their
    /// guards.
    pub fn discard_late_stanzas(&self, key: SessionKey) {
        let other_sessions = &[];
        self.remove_session(key, other_sessions).undelivered.into_iter().for_each(|it| it.guard.mark_done());
    }

    /// Handles the manager's confirmation of the stanzas up to `sequence`.
    pub fn confirm_up_to(&self, number: u64, epoch: Epoch, sequence: Sequence) {
        let released = self.update_mailbox_in_epoch(number, epoch, |mailbox| {
            let released = mailbox.outbox.confirm_up_to(sequence);
            self.update_slow_reader_marker(number, mailbox);
            released
        });
        complete_guards(released.unwrap_or_default());
    }

    /// Reads a session's mailbox in any epoch. Returns the default value if there is no mailbox.
    fn read_mailbox<R: Default>(&self, key: SessionKey, reader: impl FnOnce(&Mailbox) -> R) -> R {
        self.mailboxes.lock().as_ref().and_then(|all| all.get(&key.number)).map(reader).unwrap_or_default()
    }

    /// Updates a session's mailbox in any epoch. Returns the default value if there is no mailbox.
    fn update_mailbox<R: Default>(&self, number: u64, update: impl FnOnce(&mut Mailbox) -> R) -> R {
        self.mailboxes.lock().as_mut().and_then(|all| all.get_mut(&number)).map(update).unwrap_or_default()
    }

    /// Changes a session's mailbox if it is in this epoch.
    fn update_mailbox_in_epoch<R>(
        &self,
        number: u64,
        epoch: Epoch,
        update: impl FnOnce(&mut Mailbox) -> R,
    ) -> Option<R> {
        self.update_mailbox(number, |mailbox| (mailbox.epoch == epoch).then(|| update(mailbox)))
    }
}

impl Mailbox {
    /// Records which stored messages and broadcasts the session already has. Returns the guards that this releases.
    fn record_received_messages(&mut self, messages: &ReceivedMessages, marks: HighWaterMarks) -> ReleasedGuards {
        // Record only the first announcement. This leader tracks later messages itself, and they may not have arrived
        // in id order.
        let is_first_announcement = self.inbox.is_none();
        if is_first_announcement {
            self.messages_received_at_announcement = messages.clone();
        }
        let released = self.outbox.apply_announcement(messages, &marks);
        for entry in marks.0 {
            self.high_water_marks.get_or_insert_default().record(entry);
        }
        if is_first_announcement
            && let Some(backlogs) = &mut self.backlogs
            && let Some(merged_marks) = &self.high_water_marks
        {
            backlogs.start_at(merged_marks);
        }
        released
    }
}

/// Puts a sent stanza's ack guard back into its sessions' outboxes, because the stanza may not have arrived.
fn restore_guard(sessions: &mut HashMap<u64, Mailbox>, sent: &InFlightStanza) {
    // Skip a stored message if its session has been resumed since. The resumption replicated the message's id and sent
    // it again. The new manager may have confirmed it already, and then no receipt would release a restored guard.
    let is_resent_by_resumption = |mailbox: &Mailbox, target: &DeliveryTarget| {
        mailbox.epoch > target.epoch && sent.stanza.account_stored_id() > 0
    };
    for target in &sent.targets {
        if let Some(mailbox) =
            sessions.get_mut(&target.session_number).filter(|mailbox| !is_resent_by_resumption(mailbox, target))
        {
            mailbox.outbox.set_sent_guard(target.sequence, &sent.stanza, &sent.guard);
        }
    }
}

/// Merges another session's messages into `shared`, each once, keeping both orders (P3).
fn merge_messages(shared: &mut Vec<Arc<Envelope>>, added: Vec<Arc<Envelope>>) {
    let positions: MapByMessagePointer<usize> =
        shared.iter().enumerate().map(|(position, it)| (Arc::as_ptr(it), position)).collect();
    let mut others = std::mem::take(shared).into_iter();
    // How many messages of `others` are back in `shared`.
    let mut taken = 0;
    // The messages that only `added` has. They are inserted before the next message that both lists have.
    let mut unique = Vec::new();
    for stanza in added {
        match positions.get(&Arc::as_ptr(&stanza)) {
            Some(position) if *position >= taken => {
                shared.extend(others.by_ref().take(position - taken));
                shared.append(&mut unique);
                taken = *position;
            }
            // The CSI buffer delayed this stanza in that session, and it is already in `shared`.
            Some(_) => {}
            None => unique.push(stanza),
        }
    }
    shared.extend(others);
    shared.append(&mut unique);
}

/// Leaves the delivery of an ended session's messages to those sessions in `others` that also hold them.
fn transfer_reroute_responsibility(
    undelivered: &mut [UnconfirmedStanza],
    others: &[SessionKey],
    sessions: &mut HashMap<u64, Mailbox>,
) {
    let messages = undelivered.iter_mut().filter(|it| is_rerouted_on_session_end(&it.stanza));
    let mut counts: MapByMessagePointer<_> =
        messages.map(|it| (Arc::as_ptr(&it.stanza), &mut it.other_recipient_count)).collect();
    if counts.is_empty() {
        return;
    }
    for other in others {
        if let Some(mailbox) = sessions.get_mut(&other.number) {
            mailbox.outbox.inherit_reroute_responsibility(&mut counts);
        }
    }
}

/// Marks the guards as done. The caller must not hold the mailboxes' lock, because completing a guard may ack a frame.
fn complete_guards(released: ReleasedGuards) {
    released.into_iter().for_each(AckGuard::mark_done);
}
