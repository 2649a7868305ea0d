//! Copies mailboxes from the old leader to the new one during a leadership transfer.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_wire::attach::Inbound;
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::Envelope;

use super::inbox::{Arrival, Inbox};
use super::mailbox::Mailbox;
use super::outbox::ReleasedGuards;
use super::{Delivery, OrphanedStanzas, SessionProgress, complete_guards};

/// A copy of a mailbox at the end of a leadership.
#[derive(Debug)]
pub struct MailboxSnapshot {
    pub key: SessionKey,
    /// The session's sequence numbers, as a manager that had received all of `stanzas` would report them.
    pub progress: SessionProgress,
    /// The unacked stanzas, oldest first.
    pub stanzas: Vec<Arc<Envelope>>,
    /// How many stanzas at the end of `stanzas` were never sent. Only a hibernating session has any.
    pub unsent: u32,
    /// The client's inbound frames that are not yet accepted.
    pub frames: Vec<Inbound>,
}

impl Mailbox {
    fn snapshot(&self, key: SessionKey) -> Option<MailboxSnapshot> {
        let (inbox, (sent, confirmed)) = (self.inbox.as_ref()?, self.outbox.progress()?);
        // Routing a hibernating session's queue again would be slow, and would repeat its push notifications.
        let unsent: Vec<_> = self.outbox.unsent().take_while(|_| self.hibernation.is_some()).collect();
        let last = Sequence(sent.0 + unsent.len() as u64);
        Some(MailboxSnapshot {
            key,
            progress: self.progress(inbox, last, confirmed),
            unsent: unsent.len() as u32,
            stanzas: self.outbox.sent().chain(unsent).cloned().collect(),
            frames: inbox.unfinished().take_while(|it| !matches!(it, Inbound::Ended(_))).cloned().collect(),
        })
    }
}

impl Delivery {
    /// Ends the leadership. Returns the stanzas that no manager has, and snapshots of the selected sessions.
    pub fn close(&self, is_selected: impl Fn(SessionKey) -> bool) -> (Vec<OrphanedStanzas>, Vec<MailboxSnapshot>) {
        let sessions = self.sessions.lock().take().unwrap_or_default();
        let (mut all_orphaned, mut snapshots) = (Vec::new(), Vec::new());
        for (number, mailbox) in sessions {
            let key = SessionKey { number, epoch: mailbox.epoch.0 };
            let snapshot = is_selected(key).then(|| mailbox.snapshot(key)).flatten();
            let orphaned = mailbox.into_orphaned(number, snapshot.is_some());
            all_orphaned.extend(Some(orphaned).filter(|orphaned| !orphaned.stanzas.is_empty()));
            snapshots.extend(snapshot);
        }
        (all_orphaned, snapshots)
    }

    /// Whether the session's manager has already resupplied all inbound frames and unacked stanzas, so that a snapshot would add nothing.
    pub fn is_up_to_date(&self, key: SessionKey) -> bool {
        let has_all_frames = |inbox: &Inbox| inbox.received() == inbox.last_seen();
        self.read(key, |mailbox| mailbox.inbox.as_ref().is_some_and(has_all_frames) && !mailbox.outbox.is_incomplete())
    }

    /// Restores from a snapshot any state that the session's manager has not supplied. Returns the frames that must be processed again.
    pub fn restore_snapshot(&self, snapshot: MailboxSnapshot) -> Vec<(Sequence, Inbound)> {
        let MailboxSnapshot { key, progress, stanzas, unsent, frames } = snapshot;
        let mut guard = self.sessions.lock();
        let Some(sessions) = guard.as_mut() else { return Vec::new() };
        let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::inherited(key));
        if mailbox.epoch != Epoch(key.epoch) {
            return Vec::new();
        }
        let SessionProgress { received: last, delivered, accepted, sent: seen, .. } = progress;
        let mut released = ReleasedGuards::new();
        if mailbox.inbox.is_none() {
            released = self.attach(mailbox, key, None, progress);
            mailbox.outbox.restore(last, stanzas);
            released.extend(mailbox.outbox.resynchronise(Sequence(last.0.saturating_sub(unsent.into())), delivered));
        } else {
            mailbox.outbox.restore_missing(last, stanzas);
        }
        let inbox = mailbox.inbox.get_or_insert_with(|| Inbox::inherited(accepted, seen));
        // The earlier leader finished these frames, but the manager may not have received their acceptance.
        let finished = (inbox.received().0 + 1..=accepted.0).map(|sequence| (sequence, Inbound::Rejected(None)));
        let frames =
            finished.chain((accepted.0 + 1..).zip(frames)).map(|(sequence, frame)| (Sequence(sequence), frame));
        let is_new = |(sequence, frame): &(Sequence, Inbound)| {
            matches!(inbox.register_and_keep(*sequence, frame), Arrival::Next | Arrival::Repeated)
        };
        let frames = frames.filter(is_new).collect();
        mailbox.notify_progress();
        drop(guard);
        complete_guards(released);
        frames
    }
}
