//! Drops what a hibernating session can do without: superseded presence, chat states and subjects, and old room messages.
//!
//! A stanza that was sent leaves a *placeholder*, because the client's count (XEP-0198) may include it. The resumption removes the
//! placeholders after that count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

use super::{BYTES_MAX, Outbox, STANZAS_MAX, Unconfirmed};

/// The room messages that are kept. The busiest rooms lose theirs first.
const ROOM_MESSAGES_MAX: usize = 1_000;
/// The same in bytes.
const ROOM_BYTES_MAX: usize = 1024 * 1024;

/// A router of an older release delivers it, and clients ignore it.
static PLACEHOLDER: LazyLock<Arc<Envelope>> =
    LazyLock::new(|| Arc::new(Envelope::new(StanzaType::Message(MessageType::Headline))));

pub(super) fn is_placeholder(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Headline) && stanza.from.is_none() && stanza.content.is_empty()
}

#[derive(Clone, Copy)]
enum Worth {
    Needed,
    Superseded,
    /// A room message, with the number of newer ones from its room.
    Ranked(usize),
}

fn is_groupchat(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Groupchat)
}

/// Rates stanzas, which must come newest first.
#[derive(Default)]
struct Rating<'a> {
    presences: BTreeSet<&'a str>,
    chat_states: BTreeSet<&'a str>,
    subjects: BTreeSet<&'a str>,
    rooms: BTreeMap<&'a str, usize>,
}

impl<'a> Rating<'a> {
    fn next(&mut self, Unconfirmed { stanza, guard, .. }: &'a Unconfirmed) -> Worth {
        let Some(from) = stanza.from.as_ref().filter(|_| !guard.is_awaited()) else { return Worth::Needed };
        let is_subject = stanza.flags.has(Flags::SUBJECT) && !stanza.flags.has(Flags::BODY);
        let is_newest = match stanza.kind {
            StanzaType::Presence(_) if stanza.is_fleeting() => self.presences.insert(from.as_str()),
            _ if is_groupchat(stanza) && is_subject => self.subjects.insert(from.bare_str()),
            _ if is_groupchat(stanza) && stanza.is_fleeting() => false,
            _ if is_groupchat(stanza) => {
                let newer = self.rooms.entry(from.bare_str()).or_default();
                *newer += 1;
                return Worth::Ranked(*newer - 1);
            }
            _ if stanza.is_fleeting() => self.chat_states.insert(from.as_str()),
            _ => true,
        };
        if is_newest { Worth::Needed } else { Worth::Superseded }
    }
}

impl Outbox {
    /// Returns how many stanzas were dropped.
    pub fn thin(&mut self) -> usize {
        let mut rating = Rating::default();
        let mut worths: Vec<_> = self.stanzas.iter().rev().map(|it| rating.next(it)).collect();
        worths.reverse();
        let per_room = self.messages_per_room(&worths);
        let mut dropped = 0;
        for (it, worth) in self.stanzas.iter_mut().zip(worths) {
            if matches!(worth, Worth::Superseded) || matches!(worth, Worth::Ranked(newer) if newer >= per_room) {
                self.load.remove(&it.stanza);
                it.stanza = PLACEHOLDER.clone();
                self.load.add(&it.stanza);
                dropped += 1;
            }
        }
        self.remove_unsent_placeholders();
        dropped
    }

    /// How many messages each room can keep, so that an eighth of the outbox stays free.
    fn messages_per_room(&self, worths: &[Worth]) -> usize {
        let (mut stanzas_free, mut bytes_free) = (STANZAS_MAX * 7 / 8, BYTES_MAX * 7 / 8);
        let mut ranks: Vec<(usize, usize)> = Vec::new();
        for (Unconfirmed { stanza, .. }, worth) in self.stanzas.iter().zip(worths) {
            match *worth {
                Worth::Needed if !is_placeholder(stanza) && !super::comes_in_bulk(stanza) => {
                    stanzas_free = stanzas_free.saturating_sub(1);
                    bytes_free = bytes_free.saturating_sub(stanza.weight());
                }
                Worth::Ranked(rank) => {
                    ranks.resize(ranks.len().max(rank + 1), (0, 0));
                    ranks[rank] = (ranks[rank].0 + 1, ranks[rank].1 + stanza.weight());
                }
                Worth::Needed | Worth::Superseded => {}
            }
        }
        let free = (stanzas_free.min(ROOM_MESSAGES_MAX), bytes_free.min(ROOM_BYTES_MAX));
        let fitting = ranks.into_iter().scan(free, |free, (stanzas, bytes)| {
            *free = (free.0.checked_sub(stanzas)?, free.1.checked_sub(bytes)?);
            Some(())
        });
        fitting.count()
    }

    pub(super) fn remove_unsent_placeholders(&mut self) {
        if self.load.placeholders > 0 {
            let (before, mut places) = (self.stanzas.len(), 0..);
            self.stanzas.retain(|it| places.next().is_some_and(|at| at < self.sent) || !is_placeholder(&it.stanza));
            self.load.placeholders -= before - self.stanzas.len();
        }
    }

    /// The sent stanzas, with placeholders for all presence, chat states and room messages.
    pub fn sent_essentials(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.sent().map(|stanza| if stanza.is_fleeting() || is_groupchat(stanza) { &*PLACEHOLDER } else { stanza })
    }

    /// The size of those that are no placeholders.
    pub fn essential_bytes(&self) -> usize {
        self.sent_essentials().filter(|it| !is_placeholder(it)).map(|it| it.weight()).sum()
    }
}
