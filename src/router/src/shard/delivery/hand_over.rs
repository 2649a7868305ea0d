//! Copies the sessions' queues (mailboxes) from the old leader to the new one during a leadership transfer.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_wire::attach::InboundEvent;
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::Envelope;

use super::inbox::{FrameArrival, Inbox};
use super::mailbox::Mailbox;
use super::outbox::ReleasedGuards;
use super::{OrphanedStanzas, SessionProgress, ShardDelivery, complete_guards};

/// A copy of a mailbox at the end of a leadership.
#[derive(Debug)]
pub struct MailboxSnapshot {
    pub key: SessionKey,
    /// The session's sequence numbers, as a manager that had received all of `stanzas` would report them.
    pub progress: SessionProgress,
    /// The unacked stanzas, oldest first.
    pub stanzas: Vec<Arc<Envelope>>,
    /// How many stanzas at the end of `stanzas` were never sent. Only a hibernating session has any.
    pub unsent_count: u32,
    /// The client's inbound frames that are not yet accepted.
    pub unaccepted_frames: Vec<InboundEvent>,
}

impl Mailbox {
    /// Puts a hibernating session's held stanzas into its outbox, so that its snapshot has them. The backlogs' ranges
    /// of stored messages are dropped, because the next leader finds them again from the high-water marks.
    fn prepare_snapshot(&mut self) {
        if self.hibernation.is_none() {
            return;
        }
        let Some(backlogs) = self.backlogs.as_mut() else { return };
        for backlog in backlogs.take_all().into_values() {
            // A stored message in the outbox raises the high-water mark, which would then hide the range before it.
            let would_hide_range = |stanza: &Envelope| backlog.has_range() && stanza.stored_id() != 0;
            self.enqueue_all(backlog.stanzas().filter(|it| !would_hide_range(it)));
        }
    }

    /// Copies the mailbox. Returns `None` if this leader does not know the session's sequence numbers.
    fn snapshot(&self, key: SessionKey) -> Option<MailboxSnapshot> {
        let inbox = self.inbox.as_ref()?;
        let (sent, confirmed) = self.outbox.last_sent_and_confirmed()?;
        // Routing a hibernating session's queue again would be slow, and would repeat its push notifications.
        let unsent: Vec<_> =
            if self.hibernation.is_some() { self.outbox.unsent_stanzas().collect() } else { Vec::new() };
        let last = Sequence(sent.0 + unsent.len() as u64);
        Some(MailboxSnapshot {
            key,
            progress: self.progress(inbox, last, confirmed),
            unsent_count: unsent.len() as u32,
            stanzas: self.outbox.sent_stanzas().chain(unsent).cloned().collect(),
            unaccepted_frames: inbox
                .unfinished_frames()
                .take_while(|it| !matches!(it, InboundEvent::Ended(_)))
                .cloned()
                .collect(),
        })
    }
}

impl ShardDelivery {
    /// Ends the leadership. Returns the stanzas that no manager has, and snapshots of the selected sessions.
    pub fn close(&self, is_selected: impl Fn(SessionKey) -> bool) -> (Vec<OrphanedStanzas>, Vec<MailboxSnapshot>) {
        let sessions = self.mailboxes.lock().take().unwrap_or_default();
        let mut all_orphaned = Vec::new();
        let mut snapshots = Vec::new();
        for (number, mut mailbox) in sessions {
            let key = SessionKey { number, epoch: mailbox.epoch.0 };
            mailbox.prepare_snapshot();
            let snapshot = if is_selected(key) { mailbox.snapshot(key) } else { None };
            let has_snapshot = snapshot.is_some();
            let orphaned = mailbox.into_orphaned_stanzas(number, has_snapshot);
            if !orphaned.stanzas.is_empty() {
                all_orphaned.push(orphaned);
            }
            snapshots.extend(snapshot);
        }
        (all_orphaned, snapshots)
    }

    /// Whether the session's manager has already resupplied all inbound frames and unacked stanzas, so that a snapshot
    /// would add nothing.
    pub fn is_up_to_date(&self, key: SessionKey) -> bool {
        let has_all_frames = |inbox: &Inbox| inbox.received_up_to() == inbox.last_seen_sequence();
        self.read_mailbox(key, |mailbox| {
            mailbox.inbox.as_ref().is_some_and(has_all_frames) && !mailbox.outbox.is_incomplete()
        })
    }

    /// Restores from a snapshot any state that the session's manager has not supplied. Returns the frames that must be
    /// processed again.
    pub fn restore_snapshot(&self, snapshot: MailboxSnapshot) -> Vec<(Sequence, InboundEvent)> {
        let MailboxSnapshot { key, progress, stanzas, unsent_count, unaccepted_frames } = snapshot;
        let mut guard = self.mailboxes.lock();
        let Some(sessions) = guard.as_mut() else { return Vec::new() };
        let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(key));
        if mailbox.epoch != Epoch(key.epoch) {
            return Vec::new();
        }
        let SessionProgress {
            outbound_received_up_to: last,
            outbound_delivered_up_to,
            inbound_accepted_up_to,
            inbound_sent_up_to,
            ..
        } = progress;
        // If the manager has not announced the session to this leader yet, the snapshot takes the announcement's place.
        // Otherwise the manager's state is newer, and the snapshot only supplies the missing stanzas.
        let mut released = ReleasedGuards::new();
        let is_unannounced = mailbox.inbox.is_none();
        if is_unannounced {
            let no_link = None;
            released = self.attach(mailbox, key, no_link, progress);
            mailbox.outbox.restore(last, stanzas);
            let last_sent = Sequence(last.0.saturating_sub(unsent_count.into()));
            released.extend(mailbox.outbox.resynchronise(last_sent, outbound_delivered_up_to));
        } else {
            mailbox.outbox.restore_missing(last, stanzas);
        }
        let inbox = mailbox
            .inbox
            .get_or_insert_with(|| Inbox::for_inherited_session(inbound_accepted_up_to, inbound_sent_up_to));
        let to_process = register_handed_over_frames(inbox, inbound_accepted_up_to, unaccepted_frames);
        // `prepare_snapshot` has put the held stanzas into the outbox, so they move back into the backlogs.
        if is_unannounced && mailbox.hibernation.is_some() {
            mailbox.backlogs_mut().mark_handed_over();
            released.extend(self.empty_outbox_into_backlogs(key, mailbox));
        }
        mailbox.notify_progress();
        drop(guard);
        complete_guards(released);
        to_process
    }
}

/// Registers the frames of a snapshot, whose `unaccepted_frames` follow `accepted_up_to`. Returns the frames that are
/// new to `inbox`, which the caller must process.
fn register_handed_over_frames(
    inbox: &mut Inbox,
    accepted_up_to: Sequence,
    unaccepted_frames: Vec<InboundEvent>,
) -> Vec<(Sequence, InboundEvent)> {
    // The earlier leader finished these frames, but its ack may not have reached the connection manager. The inbox
    // needs frames without a gap, so `Rejected(None)`, which causes no work, stands in for each of them.
    let finished_numbers = inbox.received_up_to().0 + 1..=accepted_up_to.0;
    let finished = finished_numbers.map(|number| (number, InboundEvent::Rejected(None)));
    let unaccepted = (accepted_up_to.0 + 1..).zip(unaccepted_frames);
    let mut to_process = Vec::new();
    for (number, frame) in finished.chain(unaccepted) {
        let sequence = Sequence(number);
        let arrival = inbox.register_and_keep(sequence, &frame);
        if matches!(arrival, FrameArrival::Next | FrameArrival::NextMaybeProcessed) {
            to_process.push((sequence, frame));
        }
    }
    to_process
}
