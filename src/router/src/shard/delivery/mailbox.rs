//! One session: its inbox and outbox, and the link that its stream is behind.

use std::sync::Arc;

use tokio::sync::Notify;
use vesta_engine::SessionKey;
use vesta_wire::heard::{BroadcastEntry, Entries, Heard};
use vesta_wire::{Epoch, Sequence, SessionId};
use vesta_xmpp::{Envelope, Flags};

use super::csi::CsiBuffer;
use super::inbox::Inbox;
use super::outbox::{Outbox, Released};
use super::{AckGuard, Left, Unconfirmed};
use crate::links::managers::ManagerHandle;

/// Whether the shard remembers what a session's lost manager had ([`super::super::checkpoint`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckpointState {
    /// No.
    None,
    /// It does, from this leader.
    Saved,
    /// It does, and this leader knows it from there.
    Heard,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Mailbox {
    pub(super) epoch: Epoch,
    /// `None` until the manager has announced the session: what was accepted before is not known.
    pub(super) inbox: Option<Inbox>,
    pub(super) outbox: Outbox,
    /// `None` until the manager has announced the session, while its link is away, and when it takes nothing more.
    pub(super) link: Option<Arc<ManagerHandle>>,
    /// Whether the link's writer is sending what the outbox holds: new stanzas queue behind.
    pub(super) lagging: bool,
    /// Whether the session is about to end because its outbox is full: nothing is sent any more.
    pub(super) overflowing: bool,
    /// Whether its client is away, or goes on over another stream: see [`Mailbox::go_away`]. Until its manager announces it.
    pub(super) is_away: bool,
    /// What had come to the manager of the account's log when it first announced the session here.
    pub(super) announced: Entries,
    /// What it has of the rooms that it is in.
    pub(super) heard: Option<Box<Heard>>,
    /// What waits while the client is inactive (XEP-0352).
    pub(super) csi_buffer: Option<Box<CsiBuffer>>,
    /// Who speaks for the session's manager, if that is lost.
    pub(super) checkpoint: CheckpointState,
    /// The number of the wish by which it was last resumed here; 0: it was not.
    pub(super) attempt: u64,
    /// While the session is being resumed: told of each step towards its being [`Delivery::settled`].
    pub(super) fence: Option<Arc<Notify>>,
}

impl Mailbox {
    /// A session that another leader has served before, not yet announced.
    pub(super) fn inherited(key: SessionKey) -> Self {
        Self {
            epoch: Epoch(key.epoch),
            inbox: None,
            outbox: Outbox::inherited(),
            link: None,
            lagging: false,
            overflowing: false,
            is_away: false,
            announced: Entries::default(),
            heard: None,
            csi_buffer: None,
            checkpoint: CheckpointState::None,
            attempt: 0,
            fence: None,
        }
    }

    /// Something has come a step further that somebody who resumes the session may wait for.
    pub(super) fn moved(&self) {
        if let Some(fence) = &self.fence {
            fence.notify_waiters();
        }
    }

    /// Its client is away: from now on nobody waits until a manager has what the shard could not keep for it.
    pub(super) fn go_away(&mut self) -> Released {
        self.is_away = true;
        self.outbox.release_unowed()
    }

    /// What was handed to a manager that is there is with it too.
    pub(super) fn into_left(self, number: u64) -> Left {
        let (sent, mut stanzas) = match (self.link, self.checkpoint) {
            (None, CheckpointState::None) => (self.outbox.sent().count(), self.outbox.into_unconfirmed()),
            _ => (0, self.outbox.into_untaken()),
        };
        let csi_buffer = self.csi_buffer.map(|mut csi_buffer| csi_buffer.take()).unwrap_or_default();
        stanzas.extend(csi_buffer.into_iter().map(|stanza| Unconfirmed { stanza, guard: AckGuard::none(), others: 1 }));
        Left { key: SessionKey { number, epoch: self.epoch.0 }, stanzas, sent }
    }

    /// Its manager takes nothing more for it. Whoever waits for what is on its way there waits for what becomes of it here, too.
    pub(super) fn leave_manager(&mut self, id: SessionId) -> Option<Arc<ManagerHandle>> {
        self.lagging = false;
        let link = self.link.take()?;
        link.on_its_way_to(id, |place, it| self.outbox.hold_sent(place, &it.stanza, &it.guard));
        Some(link)
    }

    /// A message of a room is among what the session is sent.
    pub(super) fn hear(&mut self, stanza: &Envelope, entry: BroadcastEntry) {
        self.heard.get_or_insert_default().hear(stanza, entry);
    }

    /// Whether one comes late from a leader of its room that is over: see [`Heard::is_late`].
    pub(super) fn is_late(&self, stanza: &Envelope, entry: BroadcastEntry) -> bool {
        self.heard.as_ref().is_some_and(|heard| heard.is_late(stanza, entry))
    }

    /// Whether the stanza has been sent before, mostly by another leader, and has arrived. Before the session is announced nobody knows. A copy
    /// counts when its client has got it: should the session end before, nobody is handed the message for it.
    pub(super) fn has_got(&self, stanza: &Envelope, entry: Option<BroadcastEntry>) -> bool {
        self.inbox.is_some()
            && match entry {
                Some(entry) => self.heard.as_ref().is_none_or(|heard| heard.has(entry)),
                None => {
                    let has_come = match stanza.flags.has(Flags::AGAIN) {
                        true => self.announced.has(stanza.logged),
                        // What waits in the log may be older than much that has come.
                        false => self.announced.names(stanza.logged),
                    };
                    let is_known = has_come || self.outbox.names(stanza.logged);
                    is_known && (stanza.flags.has(Flags::COPY) || !self.outbox.has_copy_alone(stanza.logged))
                }
            }
    }

    /// What was held back goes before the next stanza.
    pub(super) fn flush_csi_buffer(&mut self, id: SessionId) {
        let Some(stanzas) = self.csi_buffer.as_mut().map(|csi_buffer| csi_buffer.take()) else { return };
        self.take_all(&stanzas);
        self.lag(id);
    }

    /// Where that is too much, the next stanza finds it so. Should the session end first, nobody else needs them.
    pub(super) fn take_all(&mut self, stanzas: &[Arc<Envelope>]) {
        for stanza in stanzas {
            let _is_room = self.take(stanza, 1);
        }
    }

    /// The client is active: nothing is held back any more. Returns whether an earlier leader may have held something back.
    pub(super) fn take_held_back(&mut self) -> bool {
        let Some(mut csi_buffer) = self.csi_buffer.take() else { return false };
        self.take_all(&csi_buffer.take());
        csi_buffer.missed
    }

    /// Has the link's writer send what the outbox holds, unless it is at it.
    pub(super) fn lag(&mut self, id: SessionId) {
        if let Some(link) = self.link.as_ref().filter(|_| !self.lagging && self.outbox.has_unsent()) {
            self.lagging = true;
            link.lag(id);
        }
    }

    /// What its client has of rooms, if it has everything up to `delivered`.
    pub(super) fn heard_up_to(&self, delivered: Sequence) -> Heard {
        let mut heard = self.heard.as_deref().cloned().unwrap_or_default();
        for open in self.outbox.behind(delivered).filter_map(|stanza| BroadcastEntry::of(stanza)) {
            let of_room = heard.0.iter_mut().filter(|it| it.source == open.source);
            of_room.for_each(|it| it.logged = it.logged.min(open.logged - 1));
        }
        heard
    }

    /// Its manager speaks for itself again: what the shard remembered may be out of date.
    pub(super) fn dismiss_witness(&mut self) {
        if std::mem::replace(&mut self.checkpoint, CheckpointState::None) == CheckpointState::Heard {
            self.inbox = None;
            self.outbox.forget_sent();
        }
    }

    pub(super) fn is_behind(&self, link: &Arc<ManagerHandle>) -> bool {
        self.link.as_ref().is_some_and(|it| Arc::ptr_eq(it, link))
    }

    /// Puts a stanza into the outbox that so many other sessions are handed. `false`: it is too full for the session to go on. The stanza that
    /// finds it so is kept with the others, to be routed again; far beyond the limit the next ones are lost with the session.
    pub(super) fn take(&mut self, stanza: &Arc<Envelope>, others: usize) -> bool {
        if !self.overflowing && self.outbox.push(stanza.clone(), others).is_ok() {
            return true;
        }
        if self.outbox.push_over(stanza.clone(), others).is_err() {
            tracing::warn!("dropped a stanza for a session that is closing because its outbox overflowed");
        }
        false
    }
}
