//! The cluster's record of a bound session. It is replicated, so that it survives the loss of its shard's leader (P5).

use std::collections::BTreeSet;

use bytes::Bytes;
use vesta_xmpp::{Envelope, FullJid, Jid};

use super::message_store::StoredId;
use super::time::Timestamp;

/// A change in how a session's client can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// The session's connection is lost, and it awaits resumption (XEP-0198).
    Detached,
    /// The session was resumed, and is active.
    Resumed,
    /// The client is in the background (XEP-0352).
    Inactive,
    /// The client is in the foreground again.
    Active,
}

/// Identifies a session and its epoch. A key with an old epoch refers to a stream that has been replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionKey {
    /// The session's number within the shard of its account.
    pub number: u64,
    /// The number of times that another stream has taken over the session.
    pub epoch: u32,
}

/// A *connected resource* in the sense of RFC 6121 §1.4. With [`Session::available`] it is an *available resource*,
/// with [`Session::interested`] an *interested resource*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// The session's number and epoch.
    pub key: SessionKey,
    /// The session's full JID.
    pub jid: FullJid,
    /// When the session was bound.
    pub bound_at: Timestamp,
    /// The latest available presence, if there is one.
    pub available: Option<AvailablePresence>,
    /// Whether the session has requested the roster and therefore gets roster pushes (RFC 6121 §2.2).
    pub interested: bool,
    /// The values that modules keep with the session.
    pub slots: Slots,
    /// The id of the newest stored message when the client last read the archive, if it has. Offline messages
    /// (XEP-0160) that the client can find in the archive are not sent to it.
    pub reads_archive: Option<StoredId>,
    /// The entities outside the roster that got directed presence (RFC 6121 §4.6). They get unavailable presence when
    /// the session ends. Bounded by [`DIRECTED_PRESENCE_RECIPIENTS_MAX`], or by the account's own limit.
    pub directed: BTreeSet<Jid>,
}

/// The maximum number of directed presence recipients per session, unless the account has a limit of its own.
pub const DIRECTED_PRESENCE_RECIPIENTS_MAX: usize = 1000;
/// The highest limit on directed presence recipients that an account can have.
pub const DIRECTED_PRESENCE_RECIPIENTS_CEILING: usize = 10_000;

/// An available presence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AvailablePresence {
    /// RFC 6121 §4.7.2.3: −128 to 127.
    pub priority: i8,
    /// The stanza as broadcast: `from` is the full JID, `to` is empty.
    pub stanza: std::sync::Arc<Envelope>,
    /// When the presence arrived.
    pub since: Timestamp,
}

/// A change to a session's replicated record. Every change is idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionChange {
    /// Sets the available presence. `None` also clears the directed presence (RFC 6121 §4.6.3).
    Presence(Option<AvailablePresence>),
    /// The session has asked for its roster.
    Interested,
    /// Sets or clears a value that a module keeps with the session.
    Slot(Slot, Option<Bytes>),
    /// The client has read the archive up to this entry.
    ReadsArchive(StoredId),
    /// The session sent directed presence to this JID.
    AddDirected(Jid),
    /// The session sent directed unavailable presence to this JID.
    RemoveDirected(Jid),
}

/// The key of a value that a module stores in a session's replicated record. By convention it is the number of the
/// module's XEP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot(pub u16);

impl Slot {
    /// The key of the session value that records how the session logged in: see
    /// [`SessionLogin`](crate::login::SessionLogin).
    pub const LOGIN: Slot = Slot(388);
    /// Set, with any value, if a push notification can wake the session's client. The session then stays resumable for
    /// days.
    pub const WAKEABLE_BY_PUSH: Slot = Slot(198);
    /// Set, with any value, if the client fetches offline messages itself. No session of the account is then sent them
    /// (XEP-0013).
    pub const FETCHES_OFFLINE_MESSAGES: Slot = Slot(13);
    /// Set by the router while the session is behind, so that the next leader continues to deliver its backlog.
    pub const BEHIND: Slot = Slot(0);
    /// The maximum size of a value that a module keeps with a session. Every router of the shard holds the value for as
    /// long as the session lasts.
    pub const BYTES_MAX: usize = 256;
}

/// The values that modules keep with a session, sorted by key. They are opaque to the engine and the router.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slots(Box<[(Slot, Bytes)]>);

impl Slots {
    /// The session's value under the key `slot`, if it is set.
    pub fn get(&self, slot: Slot) -> Option<&Bytes> {
        self.0.iter().find(|(it, _)| *it == slot).map(|(_, value)| value)
    }

    /// Sets or clears the session's value under the key `slot`.
    pub fn set(&mut self, slot: Slot, value: Option<Bytes>) {
        let mut entries: Vec<(Slot, Bytes)> = self.0.iter().filter(|(key, _)| *key != slot).cloned().collect();
        if let Some(value) = value {
            entries.push((slot, value));
        }
        entries.sort_by_key(|(key, _)| *key);
        self.0 = entries.into_boxed_slice();
    }

    /// Iterates over the keys that are set, with their values.
    pub fn iter(&self) -> impl Iterator<Item = &(Slot, Bytes)> {
        self.0.iter()
    }
}

impl Session {
    /// A session that has just been bound.
    pub fn new(key: SessionKey, jid: FullJid, bound_at: Timestamp) -> Self {
        Self {
            key,
            jid,
            bound_at,
            available: None,
            interested: false,
            slots: Default::default(),
            reads_archive: None,
            directed: Default::default(),
        }
    }

    /// Applies a change. The replicated state and the tests share this one implementation.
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
            SessionChange::ReadsArchive(newest) => {
                // The position never moves backwards. `None` is less than any id.
                self.reads_archive = self.reads_archive.max(Some(newest));
            }
            SessionChange::AddDirected(to) => {
                if self.directed.len() < DIRECTED_PRESENCE_RECIPIENTS_CEILING {
                    self.directed.insert(to);
                }
            }
            SessionChange::RemoveDirected(to) => {
                self.directed.remove(&to);
            }
        }
    }

    /// Whether the session accepts messages to the bare JID: it is available with a non-negative priority (RFC
    /// 6121 §8.5.2.1.1).
    pub fn accepts_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority >= 0)
    }

    /// Whether the session is available with a negative priority, and so declines messages to the bare JID.
    pub fn declines_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority < 0)
    }

    /// The priority, if the resource is available.
    pub fn priority(&self) -> Option<i8> {
        self.available.as_ref().map(|available| available.priority)
    }
}

/// The former name of [`DIRECTED_PRESENCE_RECIPIENTS_MAX`].
#[deprecated(note = "renamed to `DIRECTED_PRESENCE_RECIPIENTS_MAX`")]
pub const DIRECTED_MAX: usize = DIRECTED_PRESENCE_RECIPIENTS_MAX;

/// The former name of [`AvailablePresence`].
#[deprecated(note = "renamed to `AvailablePresence`")]
pub type Available = AvailablePresence;
