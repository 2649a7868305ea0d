//! Replaces sent stanzas that a session's queue need not keep.
//!
//! A stanza that was sent leaves a *placeholder*, because the client's count (XEP-0198) may include it. The resumption
//! removes the placeholders after that count. The placeholder of a stored room message names it, so that it can be read
//! from the store.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_wire::Sequence;
use vesta_wire::erasure::PLACEHOLDER_STANZA;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::postmark::Postmark;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

use super::{Outbox, ReleasedGuards, is_rerouted_on_session_end};

/// Whether a stanza is a placeholder, which is an empty headline message without a sender.
pub fn is_placeholder(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Headline) && stanza.from.is_none() && stanza.content.is_empty()
}

fn is_groupchat(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Groupchat)
}

/// Whether a stanza is neither ephemeral nor a `groupchat` message outside a feed.
fn is_direct_or_feed(stanza: &Envelope) -> bool {
    !stanza.is_ephemeral() && (!is_groupchat(stanza) || stanza.flags.has(Flags::FEED))
}

/// Whether a stanza is neither ephemeral nor a `groupchat` message.
fn is_direct(stanza: &Envelope) -> bool {
    !stanza.is_ephemeral() && !is_groupchat(stanza)
}

/// Whether a stanza is a message to the account that is neither ephemeral nor a copy, such as a carbon.
fn is_original_message(stanza: &Envelope) -> bool {
    !stanza.is_ephemeral() && is_rerouted_on_session_end(stanza) && !stanza.flags.has(Flags::SESSION_COPY)
}

/// A placeholder that names the stored room message which it stands for.
fn placeholder_naming(BroadcastEntry { sender_hash, stored_id }: BroadcastEntry) -> Arc<Envelope> {
    let mut placeholder = Envelope::clone(&PLACEHOLDER_STANZA);
    Postmark::Omitted { source_hash: sender_hash, stored_id }.attach_to(&mut placeholder);
    Arc::new(placeholder)
}

/// Replaces the stanzas that are not kept with placeholders.
fn with_placeholders(mut stanzas: Vec<Arc<Envelope>>, is_kept: impl Fn(&Envelope) -> bool) -> Vec<Arc<Envelope>> {
    // The rooms that the session joins later in the queue. The loop runs from the newest stanza, and recognises a join
    // by its last stanza, a `SESSION_COPY` with a stored id. A join sets a new position in the room, so the
    // placeholders before it need not name their messages.
    let mut joined_later = BTreeSet::new();
    for stanza in stanzas.iter_mut().rev().filter(|it| !is_placeholder(it)) {
        let entry = if stanza.flags.has(Flags::FEED) { None } else { BroadcastEntry::from_envelope(stanza) };
        if stanza.flags.has(Flags::SESSION_COPY)
            && let Some(entry) = entry
        {
            joined_later.insert(entry.sender_hash);
        }
        if is_kept(stanza) {
            continue;
        }
        *stanza = match entry.filter(|entry| !joined_later.contains(&entry.sender_hash)) {
            Some(entry) => placeholder_naming(entry),
            None => PLACEHOLDER_STANZA.clone(),
        };
    }
    stanzas
}

impl Outbox {
    /// Replaces each stanza for which `replacement` returns a new one, such as a deleted or redacted stanza. Returns
    /// the guards of the stanzas that have become placeholders.
    pub fn replace(&mut self, mut replacement: impl FnMut(&Arc<Envelope>) -> Option<Arc<Envelope>>) -> ReleasedGuards {
        let mut released = Vec::new();
        for it in &mut self.stanzas {
            let Some(new) = replacement(&it.stanza) else { continue };
            self.usage.remove(&it.stanza);
            self.usage.add(&new);
            if is_placeholder(&new) {
                released.push(std::mem::take(&mut it.guard));
            }
            it.stanza = new;
        }
        self.remove_unsent_placeholders();
        released
    }

    /// Replaces the sent stanzas that are not kept with placeholders.
    pub fn omit_sent(&mut self, is_kept: impl Fn(&Envelope) -> bool) -> ReleasedGuards {
        let mut replacements = with_placeholders(self.sent_stanzas().cloned().collect(), is_kept).into_iter();
        // `replace` visits the stanzas in order, so each sent stanza meets its own replacement. The unsent stanzas come
        // after the replacements have run out.
        self.replace(|old| {
            let new = replacements.next()?;
            if Arc::ptr_eq(old, &new) { None } else { Some(new) }
        })
    }

    /// Removes the placeholders of unsent stanzas, which the client's count cannot include.
    pub(super) fn remove_unsent_placeholders(&mut self) {
        if self.usage.placeholder_count > 0 {
            let count_before = self.stanzas.len();
            let mut index = 0;
            self.stanzas.retain(|it| {
                let is_sent = index < self.sent_count;
                index += 1;
                is_sent || !is_placeholder(&it.stanza)
            });
            self.usage.placeholder_count -= count_before - self.stanzas.len();
        }
    }

    /// The sent stanzas for a checkpoint of at most `bytes_max` bytes, with placeholders for the least important ones.
    /// `None` if even the messages to the account exceed that size.
    pub fn essential_sent_stanzas(&self, bytes_max: usize) -> Option<Vec<Arc<Envelope>>> {
        // Each level keeps fewer stanzas than the one before. The first level that fits is used.
        let levels: [fn(&Envelope) -> bool; 3] = [is_direct_or_feed, is_direct, is_original_message];
        let bytes = |is_kept: fn(&Envelope) -> bool| -> usize {
            self.sent_stanzas().filter(|it| is_kept(it) && !is_placeholder(it)).map(|it| it.estimated_size()).sum()
        };
        let is_kept = levels.into_iter().find(|level| bytes(*level) <= bytes_max)?;
        Some(with_placeholders(self.sent_stanzas().cloned().collect(), is_kept))
    }

    /// Whether the placeholders after `delivered` may stand for room messages that they do not name, as in a checkpoint
    /// of release 0.1.2.
    pub fn may_omit_unnamed_room_messages(&self, delivered: Sequence) -> bool {
        let names_nothing = |stanza: &Arc<Envelope>| Postmark::of(stanza) == Postmark::None;
        self.stanzas_after(delivered).any(|it| is_placeholder(it))
            && self.sent_stanzas().filter(|it| is_placeholder(it)).all(names_nothing)
    }

    /// The room messages after `delivered` that are left out. Their placeholders name them.
    pub fn omitted_room_messages(&self, delivered: Sequence) -> impl Iterator<Item = BroadcastEntry> {
        let placeholders =
            self.stanzas_after(delivered).filter(|it| is_placeholder(it)).take(self.usage.placeholder_count);
        placeholders.filter_map(|placeholder| match Postmark::of(placeholder) {
            Postmark::Omitted { source_hash, stored_id } => {
                Some(BroadcastEntry { sender_hash: source_hash, stored_id })
            }
            _ => None,
        })
    }
}
