//! A bound session as the cluster knows it: replicated, so that it outlives the router that leads its shard (P5).

use std::collections::BTreeSet;

use bytes::Bytes;
use vesta_xmpp::{Envelope, FullJid, Jid};

use super::log::LogId;
use super::time::Timestamp;

/// A change in how a session's client can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// Its connection is lost, and it awaits resumption (XEP-0198).
    Detached,
    /// It was resumed, and is active.
    Resumed,
    /// Its client is in the background (XEP-0352).
    Inactive,
    /// Its client is in use again.
    Active,
}

/// A session and its epoch. A key with an old epoch names a stream that has been replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionKey {
    /// The session's number within the shard of its account.
    pub number: u64,
    /// How often another stream has taken it over.
    pub epoch: u32,
}

/// A *connected resource* in the sense of RFC 6121 §1.4. With [`Session::available`] it is an *available resource*, with
/// [`Session::interested`] an *interested resource*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// Number and epoch.
    pub key: SessionKey,
    /// Its address.
    pub jid: FullJid,
    /// When it was bound.
    pub bound_at: Timestamp,
    /// The latest available presence, if there is one.
    pub available: Option<Available>,
    /// Whether it has asked for the roster and so gets roster pushes (RFC 6121 §2.2).
    pub interested: bool,
    /// What modules keep with the session.
    pub slots: Slots,
    /// The newest entry when its client has read the archive, if it has: it needs no offline messages (XEP-0160) that it finds there.
    pub reads_archive: Option<LogId>,
    /// Whom it has sent available presence to beside the roster (RFC 6121 §4.6): they are told when it ends. Bounded by
    /// [`DIRECTED_MAX`].
    pub directed: BTreeSet<Jid>,
}

/// How many entities one session may keep directed presence with.
pub const DIRECTED_MAX: usize = 1000;

/// An available presence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Available {
    /// RFC 6121 §4.7.2.3: −128 to 127.
    pub priority: i8,
    /// The stanza as broadcast: `from` is the full JID, `to` is empty.
    pub stanza: std::sync::Arc<Envelope>,
    /// When it came.
    pub since: Timestamp,
}

/// A change to a session's replicated record. Each may be applied twice without harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionChange {
    /// A new available presence, or none: then the directed presence is over as well (RFC 6121 §4.6.3).
    Presence(Option<Available>),
    /// The session has asked for its roster.
    Interested,
    /// Sets or clears a module's slot.
    Slot(Slot, Option<Bytes>),
    /// Its client has read the archive, up to this entry.
    ReadsArchive(LogId),
    /// Directed presence went to this entity.
    AddDirected(Jid),
    /// Directed unavailable presence went to this entity.
    RemoveDirected(Jid),
}

/// Names a module's value in a session. By convention it is the number of the module's XEP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot(pub u16);

impl Slot {
    /// How the session has logged in: see [`SessionLogin`](crate::login::SessionLogin).
    pub const LOGIN: Slot = Slot(388);
    /// Set, with any value, if the session's client can be woken. The session then stays resumable for days.
    pub const HIBERNATES: Slot = Slot(198);
    /// The largest value. Every router of the shard holds it for as long as the session lasts.
    pub const BYTES_MAX: usize = 256;
}

/// A session's slots, in ascending order. The values are opaque to the engine and the router.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slots(Box<[(Slot, Bytes)]>);

impl Slots {
    /// A slot's value, if it is set.
    pub fn get(&self, slot: Slot) -> Option<&Bytes> {
        self.0.iter().find(|(it, _)| *it == slot).map(|(_, value)| value)
    }

    /// Sets or clears a slot.
    pub fn set(&mut self, slot: Slot, value: Option<Bytes>) {
        let others = self.0.iter().filter(|(it, _)| *it != slot).cloned();
        self.0 = others.chain(value.map(|value| (slot, value))).collect();
        self.0.sort_by_key(|(slot, _)| *slot);
    }

    /// The slots that are set.
    pub fn iter(&self) -> impl Iterator<Item = &(Slot, Bytes)> {
        self.0.iter()
    }
}

impl Session {
    /// A session that has just been bound.
    pub fn new(key: SessionKey, jid: FullJid, bound_at: Timestamp) -> Self {
        let (slots, directed) = Default::default();
        Self { key, jid, bound_at, available: None, interested: false, slots, reads_archive: None, directed }
    }

    /// Applies a change: the one place where it is defined, for the replicated state and for tests.
    pub fn apply(&mut self, change: SessionChange) {
        match change {
            SessionChange::Presence(available) => {
                if available.is_none() {
                    self.directed.clear();
                }
                self.available = available;
            }
            SessionChange::Interested => self.interested = true,
            SessionChange::Slot(slot, value) => self.slots.set(slot, value),
            SessionChange::ReadsArchive(newest) => self.reads_archive = self.reads_archive.max(Some(newest)),
            SessionChange::AddDirected(to) => {
                if self.directed.len() < DIRECTED_MAX {
                    self.directed.insert(to);
                }
            }
            SessionChange::RemoveDirected(to) => {
                self.directed.remove(&to);
            }
        }
    }

    /// Whether it takes messages to the bare JID: available, with a priority that is not negative (RFC 6121 §8.5.2.1.1).
    pub fn takes_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority >= 0)
    }

    /// Whether it is available and takes none of those: its priority is negative.
    pub fn declines_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority < 0)
    }

    /// The priority, if the resource is available.
    pub fn priority(&self) -> Option<i8> {
        self.available.as_ref().map(|available| available.priority)
    }
}
