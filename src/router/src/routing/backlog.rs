//! The stanzas that a recipient has yet to get from one source, such as a room or a contact. They wait here because the
//! recipient is *behind*: it takes stanzas more slowly than they arrive.
//!
//! Sessions, other servers and components all use this queue, so a stanza's fate depends on its class and not on its
//! recipient:
//!
//! | class | the backlog holds |
//! |---|---|
//! | a message in its source's store | a range of ids, which is read when the recipient has capacity |
//! | [state](is_state) | the newest stanza of each sender |
//! | any other stanza | the stanza |

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use vesta_engine::message_store::StoredId;
use vesta_engine::replay::{IdRange, Page};
use vesta_xmpp::hash::HashSet;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::{Envelope, Flags, MessageType, PresenceType, StanzaType};

/// A backlog of up to this many entries is compacted after each addition, and a longer one whenever it has doubled.
const EAGER_COMPACTION_ENTRIES_MAX: usize = 16;

#[derive(Debug)]
enum Entry {
    /// Messages that must be read from the source's store.
    Stored(IdRange),
    /// A stanza that is held in memory.
    Stanza(Arc<Envelope>),
}

/// The stanzas and the ranges of stored messages that one recipient has yet to get from one source, oldest first.
#[derive(Debug, Default)]
pub struct Backlog {
    entries: VecDeque<Entry>,
    /// The size of the held stanzas.
    bytes: usize,
    range_count: usize,
    /// The id of the newest stored message that was added.
    newest_id: Option<StoredId>,
    length_after_compaction: usize,
}

/// Whether a stanza is a message or presence that a room has sent to its occupants or subscribers.
pub fn is_room_traffic(stanza: &Envelope) -> bool {
    match stanza.kind {
        StanzaType::Message(kind) => kind == MessageType::Groupchat,
        StanzaType::Presence(_) => stanza.is_ephemeral() && stanza.flags.has(Flags::MUC_USER),
        StanzaType::Iq(_) => false,
    }
}

/// Whether a stanza is a message for occupants that their room has stored.
pub fn is_stored_room_message(stanza: &Envelope) -> bool {
    let is_groupchat = stanza.kind == StanzaType::Message(MessageType::Groupchat);
    let is_ordinary = !stanza.flags.has(Flags::FEED) && !stanza.flags.has(Flags::SESSION_COPY);
    is_groupchat && is_ordinary && stanza.stored_id() > 0
}

/// Whether the sender's next stanza of the same kind supersedes this one: presence, a chat state, or a read marker in a
/// room.
pub fn is_state(stanza: &Envelope) -> bool {
    // A client waits for the whole response to a join, and a stanza with a stored id advances the recipient's position
    // in the room's store. So neither may be replaced.
    if stanza.flags.has(Flags::JOIN_RESPONSE) || stanza.stored_id() > 0 {
        return false;
    }
    if stanza.is_ephemeral() {
        return !is_removal_from_room(stanza);
    }
    let has_content = [Flags::BODY, Flags::SUBJECT, Flags::VISIBLE_CONTENT].into_iter().any(|it| stanza.flags.has(it));
    is_room_traffic(stanza) && stanza.flags.has(Flags::MARKER) && !has_content
}

/// Whether a stanza tells its recipient that it is no longer in a room (XEP-0045 §7.14).
pub fn is_removal_from_room(stanza: &Envelope) -> bool {
    if stanza.kind != StanzaType::Presence(PresenceType::Unavailable) {
        return false;
    }
    // Status code 110 marks the recipient's own presence. Searching for it avoids parsing other occupants' departures.
    if !stanza.content.windows(3).any(|bytes| bytes == b"110") {
        return false;
    }
    let user = stanza.to_element().ok().and_then(|presence| User::from_stanza(&presence));
    user.is_some_and(|user| user.statuses.contains(&Status::OwnPresence))
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    pub fn has_range(&self) -> bool {
        self.range_count > 0
    }

    pub fn newest_id(&self) -> Option<StoredId> {
        self.newest_id
    }

    /// The held stanzas, oldest first.
    pub fn stanzas(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.entries.iter().filter_map(|entry| match entry {
            Entry::Stanza(stanza) => Some(stanza),
            Entry::Stored(_) => None,
        })
    }

    /// Adds a range of stored messages. It extends the last entry if that is a range which it touches.
    pub fn push_range(&mut self, range: IdRange) {
        self.newest_id = Some(range.up_to);
        if let Some(Entry::Stored(last)) = self.entries.back_mut()
            && last.up_to >= range.after
        {
            last.up_to = last.up_to.max(range.up_to);
            return;
        }
        self.range_count += 1;
        self.push_entry(Entry::Stored(range));
    }

    /// Adds a stanza, and drops superseded state if a compaction is due.
    pub fn push(&mut self, stanza: Arc<Envelope>) {
        self.hold(stanza);
        if self.len() <= EAGER_COMPACTION_ENTRIES_MAX || self.len() >= 2 * self.length_after_compaction {
            self.compact();
        }
    }

    /// Adds a stanza without compacting.
    fn hold(&mut self, stanza: Arc<Envelope>) {
        if stanza.stored_id() > 0 {
            self.newest_id = Some(StoredId(stanza.stored_id()));
        }
        self.bytes += stanza.estimated_size();
        self.push_entry(Entry::Stanza(stanza));
    }

    fn push_entry(&mut self, entry: Entry) {
        // Most backlogs of a sleeping phone never get a second entry.
        if self.entries.capacity() == 0 {
            self.entries.reserve_exact(1);
        }
        self.entries.push_back(entry);
    }

    /// Adds the entries of a backlog that is newer than this one.
    pub fn append(&mut self, newer: Backlog) {
        for entry in newer.entries {
            match entry {
                Entry::Stored(range) => self.push_range(range),
                Entry::Stanza(stanza) => self.hold(stanza),
            }
        }
    }

    /// Drops the state that newer stanzas supersede.
    pub fn compact(&mut self) {
        let mut seen = HashSet::default();
        // One flag for each held stanza, newest first. `replace` visits the oldest first, and so pops from the end.
        let mut superseded = Vec::new();
        for entry in self.entries.iter().rev() {
            let Entry::Stanza(stanza) = entry else { continue };
            let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
            let kind = (is_presence, stanza.flags.has(Flags::MARKER));
            if is_state(stanza) {
                let is_newest_of_its_kind = seen.insert((&stanza.from, kind));
                superseded.push(!is_newest_of_its_kind);
            } else {
                superseded.push(false);
            }
        }
        if superseded.contains(&true) {
            self.replace(|stanza| if superseded.pop() == Some(true) { None } else { Some(stanza) });
        }
        self.length_after_compaction = self.len();
    }

    /// Replaces or drops each held stanza, oldest first. Ranges that become adjacent are joined.
    pub fn replace(&mut self, mut replacement: impl FnMut(Arc<Envelope>) -> Option<Arc<Envelope>>) {
        let old = std::mem::take(self);
        for entry in old.entries {
            match entry {
                Entry::Stored(range) => self.push_range(range),
                Entry::Stanza(stanza) => {
                    if let Some(kept) = replacement(stanza) {
                        self.hold(kept);
                    }
                }
            }
        }
        self.length_after_compaction = self.len();
    }

    /// Makes the backlog's stored messages start after `position`, the id of the newest message that the recipient has
    /// reported. The first range then starts there. If a held message comes first, a range is inserted for the gap
    /// before it.
    pub fn start_at(&mut self, position: StoredId) {
        for (index, entry) in self.entries.iter_mut().enumerate() {
            match entry {
                Entry::Stored(range) => {
                    range.after = position;
                    return;
                }
                Entry::Stanza(stanza) if is_stored_room_message(stanza) => {
                    let range = IdRange { after: position, up_to: StoredId(stanza.stored_id() - 1) };
                    self.entries.insert(index, Entry::Stored(range));
                    self.range_count += 1;
                    return;
                }
                // The response to a join sets a new position.
                Entry::Stanza(stanza) if stanza.stored_id() > 0 => return,
                Entry::Stanza(_) => {}
            }
        }
    }

    /// The ids to read, if a range comes next. They extend to the newest message, so that one page can serve several
    /// ranges.
    pub fn range_to_read(&self) -> Option<IdRange> {
        let Entry::Stored(next) = self.entries.front()? else { return None };
        let up_to = self.newest_id.map_or(next.up_to, |newest| newest.max(next.up_to));
        Some(IdRange { after: next.after, up_to })
    }

    /// Takes the next stanza. `None` if the backlog is empty, or if its next message is not in `page`.
    pub fn pop(&mut self, page: Option<&Page>) -> Option<Arc<Envelope>> {
        while let Entry::Stored(range) = self.entries.front_mut()? {
            if range.is_empty() {
                self.entries.pop_front();
                self.range_count -= 1;
                continue;
            }
            let page = page.filter(|page| page.continues_after(range.after))?;
            let next = page.message_after(range.after);
            match next.filter(|message| message.stored_id() <= range.up_to.0) {
                Some(message) => {
                    range.after = StoredId(message.stored_id());
                    return Some(message.clone());
                }
                // The page has no further message in this range, so skip the ids that the page covers.
                None => range.after = range.up_to.min(page.range.up_to),
            }
        }
        let Entry::Stanza(stanza) = self.entries.pop_front()? else { return None };
        self.bytes -= stanza.estimated_size();
        self.length_after_compaction = self.length_after_compaction.min(self.len());
        Some(stanza)
    }
}
