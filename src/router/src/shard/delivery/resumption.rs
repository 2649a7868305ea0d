//! A session goes on over another stream.
//!
//! One that is being resumed is *fenced*: what its old stream still sends is not heard, so that the count that the new one is told, and
//! goes on from, is final.

use std::sync::Arc;

use tokio::sync::Notify;
use vesta_engine::SessionKey;
use vesta_engine::log::LogId;
use vesta_wire::heard::{Entries, Heard};
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::Envelope;

use super::inbox::Inbox;
use super::mailbox::{CheckpointState, Mailbox};
use super::{Delivery, MessageId, Progress, end_all};
use crate::links::managers::ManagerHandle;

/// A session of which nothing is under way: it can go on over another stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settled {
    /// The last frame that came from its client.
    pub accepted: Sequence,
    /// The last frame that was sent to it.
    pub sent: Sequence,
    /// The last of them that it is known to have got.
    pub confirmed: Sequence,
}

impl Delivery {
    /// From now on nothing that the session's stream sends is heard. Returns what tells of each step towards its being settled;
    /// `None`: the leadership is over, or the session goes on over another stream by now, and that is heard.
    pub fn fence(&self, key: SessionKey) -> Option<Arc<Notify>> {
        let mut sessions = self.sessions.lock();
        let mailbox = sessions.as_mut()?.entry(key.number).or_insert_with(|| Mailbox::inherited(key));
        if mailbox.epoch > Epoch(key.epoch) {
            return None;
        }
        let step = mailbox.fence.get_or_insert_default().clone();
        let released = mailbox.go_away();
        drop(sessions);
        end_all(released);
        Some(step)
    }

    /// Whether another stream is about to go on with a session.
    pub fn is_fenced(&self, key: SessionKey) -> bool {
        self.with(key.number, Epoch(key.epoch), |mailbox| mailbox.fence.is_some()).unwrap_or(false)
    }

    /// The entries of the account's log that are held for a session, and that somebody waits for until a manager has them.
    pub fn awaited(&self, key: SessionKey) -> Vec<LogId> {
        let sessions = self.sessions.lock();
        sessions
            .as_ref()
            .and_then(|mailbox| mailbox.get(&key.number))
            .map(|mailbox| mailbox.outbox.awaited())
            .unwrap_or_default()
    }

    /// Nobody waits any longer until a manager has these stanzas.
    pub fn release(&self, key: SessionKey, is_safe: impl Fn(&Envelope) -> bool) {
        let mut sessions = self.sessions.lock();
        let mailbox = sessions.as_mut().and_then(|sessions| sessions.get_mut(&key.number));
        let released = mailbox.map(|mailbox| mailbox.outbox.release(is_safe)).unwrap_or_default();
        drop(sessions);
        end_all(released);
    }

    /// The entries of the account's log that a session has not got, if it has got everything up to `delivered`.
    pub fn open(&self, key: SessionKey, delivered: Sequence) -> Vec<LogId> {
        let sessions = self.sessions.lock();
        let mailbox = sessions.as_ref().and_then(|mailbox| mailbox.get(&key.number));
        mailbox.map(|mailbox| mailbox.outbox.open(delivered).collect()).unwrap_or_default()
    }

    /// Likewise the messages to the account, be they in its log or not, oldest first.
    pub fn open_messages(&self, key: SessionKey, delivered: Sequence) -> Vec<Arc<Envelope>> {
        let sessions = self.sessions.lock();
        let mailbox = sessions.as_ref().and_then(|mailbox| mailbox.get(&key.number));
        let open = mailbox.into_iter().flat_map(|mailbox| mailbox.outbox.behind(delivered));
        open.filter(|stanza| MessageId::to_account(stanza).is_some()).cloned().collect()
    }

    /// How far the session has come, if all that its client had sent is done. `None`: not yet, or nobody has announced it here.
    pub fn settled(&self, key: SessionKey) -> Option<Settled> {
        let sessions = self.sessions.lock();
        let mailbox = sessions.as_ref()?.get(&key.number)?;
        let inbox = mailbox.inbox.as_ref().filter(|inbox| inbox.is_settled())?;
        let (sent, confirmed) = mailbox.outbox.progress()?;
        Some(Settled { accepted: inbox.accepted(), sent, confirmed })
    }

    /// The entries of the account's log that a session has got, if it has got everything up to `delivered`.
    pub fn got(&self, key: SessionKey, delivered: Sequence) -> Entries {
        let sessions = self.sessions.lock();
        let mailbox = sessions.as_ref().and_then(|mailbox| mailbox.get(&key.number));
        mailbox.map(|mailbox| mailbox.outbox.got(delivered)).unwrap_or_default()
    }

    /// The same of the rooms that it is in.
    pub fn heard(&self, key: SessionKey, delivered: Sequence) -> Heard {
        let sessions = self.sessions.lock();
        let mailbox = sessions.as_ref().and_then(|mailbox| mailbox.get(&key.number));
        mailbox.map(|mailbox| mailbox.heard_up_to(delivered)).unwrap_or_default()
    }

    /// Whether it is known here what came from the session's client, and all is here that it has not got.
    pub fn is_whole(&self, key: SessionKey) -> bool {
        let sessions = self.sessions.lock();
        let mailbox = sessions.as_ref().and_then(|mailbox| mailbox.get(&key.number));
        mailbox.is_some_and(|mailbox| mailbox.inbox.is_some() && !mailbox.outbox.lacks())
    }

    /// Whether a wish to resume the session has been granted that came later than this one.
    pub fn is_granted_after(&self, key: SessionKey, attempt: u64) -> bool {
        let sessions = self.sessions.lock();
        sessions.as_ref().and_then(|mailbox| mailbox.get(&key.number)).is_some_and(|mailbox| mailbox.attempt > attempt)
    }

    /// A session goes on behind `link` in the epoch of `key`, and its client has everything up to `delivered`: the rest is sent again.
    /// Its client is active again; returns whether presence was missed, as [`Delivery::set_state`]. `attempt`: see [`Delivery::is_granted_after`].
    pub fn resumed(&self, key: SessionKey, link: Arc<ManagerHandle>, attempt: u64, delivered: Sequence) -> bool {
        let mut sessions = self.sessions.lock();
        let Some(mailbox) = sessions.as_mut().and_then(|mailbox| mailbox.get_mut(&key.number)) else { return false };
        mailbox.epoch = Epoch(key.epoch);
        mailbox.attempt = attempt;
        mailbox.fence = None;
        mailbox.link = None;
        mailbox.lagging = false;
        let missed = mailbox.take_held_back();
        let progress =
            Progress { received: delivered, delivered, entries: mailbox.announced.clone(), ..Progress::default() };
        mailbox.checkpoint = CheckpointState::None;
        let released = self.attach(mailbox, key, Some(link), progress);
        drop(sessions);
        end_all(released);
        missed
    }

    /// How far a session has come whose manager is not linked, and what its client has not acknowledged. `None`: it is linked, something is
    /// under way, or it is not known here.
    pub fn last_of(&self, key: SessionKey) -> Option<(Progress, Vec<Arc<Envelope>>)> {
        let sessions = self.sessions.lock();
        let mailbox =
            sessions.as_ref()?.get(&key.number).filter(|mailbox| mailbox.link.is_none() && mailbox.fence.is_none())?;
        let inbox = mailbox.inbox.as_ref().filter(|inbox| inbox.is_settled())?;
        let (sent, confirmed) = mailbox.outbox.progress()?;
        let progress = Progress {
            received: sent,
            delivered: confirmed,
            accepted: inbox.accepted(),
            sent: inbox.accepted(),
            entries: mailbox.outbox.got(sent),
            heard: mailbox.heard_up_to(sent),
        };
        Some((progress, mailbox.outbox.sent().cloned().collect()))
    }

    /// The shard remembers [`Delivery::last_of`] from now on. `false`: the manager is there again, and it is out of date.
    pub fn note_checkpoint(&self, key: SessionKey) -> bool {
        let mut sessions = self.sessions.lock();
        let Some(mailbox) = sessions.as_mut().and_then(|mailbox| mailbox.get_mut(&key.number)) else { return true };
        if mailbox.link.is_none() {
            mailbox.checkpoint = CheckpointState::Saved;
        }
        mailbox.link.is_none()
    }

    /// What another leader has remembered so. `false`: more is known here.
    pub fn restore_checkpoint(&self, key: SessionKey, progress: Progress) -> bool {
        let mut guard = self.sessions.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::inherited(key));
        if mailbox.inbox.is_some() {
            return false;
        }
        let inbox = Inbox::inherited(progress.accepted, progress.sent);
        let released = self.attach(mailbox, key, None, progress);
        mailbox.inbox = Some(inbox);
        mailbox.checkpoint = CheckpointState::Heard;
        drop(guard);
        end_all(released);
        true
    }
}
