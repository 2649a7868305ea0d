//! Finds the accounts that a stored message is about, and derives its rows of the index `message_holders`. A row
//! *lists* a *holder*, the account or room whose store has the message, under a `Key`. Erasures and renames look up
//! those keys instead of reading all archives.
//!
//! Direct messages and rooms' ordinary messages are only scanned as text, and not parsed as XML.

use std::collections::BTreeMap;

use vesta_engine::audit;
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::{BareJid, Element, ns};

/// A message with more addresses is listed under [`Key::AnyAddress`], so that its sender cannot cause thousands of
/// rows.
const ADDRESSES_MAX: usize = 64;
/// The end of a range is rounded up to 70 minutes, so that few messages have to move it. An id is a time in
/// milliseconds shifted left by 20 bits, so these 42 bits span 2^22 ms.
const LAST_ID_MASK: u64 = (1 << 42) - 1;
/// The same for a conversation, whose row only has to expire: about six days.
const CONVERSATION_LAST_ID_MASK: u64 = (1 << 49) - 1;
/// Punctuation that may precede an address in a text, and is also valid within a localpart.
const LEADING_PUNCTUATION: [char; 8] = [',', ';', '=', '(', '[', '{', '\\', '`'];

/// The reason for which a message store is listed.
#[derive(Clone, Copy)]
pub(crate) enum Key<'a> {
    /// It has a conversation with this bare JID.
    Peer(&'a str),
    /// Another conversation names this bare JID: as the value of an attribute or element, or in the text of a server's
    /// notice.
    Address(&'a str),
    /// A message names too many addresses to list them.
    AnyAddress,
    /// A room's message has this account id as its author, or has only this occupant id.
    Author(&'a str),
}

impl Key<'_> {
    /// The stored form, which must never change. It resists collisions, because an erasure deletes the rows of its
    /// keys.
    pub(crate) fn digest(self) -> i64 {
        let (kind, text) = match self {
            Key::Peer(jid) => (0, jid),
            Key::Address(jid) => (1, jid),
            Key::AnyAddress => (2, ""),
            Key::Author(id) => (3, id),
        };
        digest128(&[&[kind], text.as_bytes()]) as i64
    }
}

/// An inclusive range of message ids.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ids {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl Ids {
    pub(crate) const NONE: Self = Self { first: u64::MAX, last: 0 };
    pub(crate) const ALL: Self = Self { first: 0, last: u64::MAX };

    pub(crate) fn starting_at(id: StoredId) -> Self {
        Self { first: id.0, last: id.0 | LAST_ID_MASK }
    }

    /// The range of a [`Key::Peer`] for a conversation with this message.
    pub(crate) fn of_conversation(id: StoredId) -> Self {
        Self { first: 0, last: id.0 | CONVERSATION_LAST_ID_MASK }
    }

    pub(crate) fn extend(&mut self, other: Self) {
        *self = Self { first: self.first.min(other.first), last: self.last.max(other.last) };
    }
}

/// Rows of the index. Each belongs to the store that has the message, so two writers never wait for the same row.
#[derive(Default)]
pub(crate) struct Holders<'a> {
    /// By the holder's bare JID and the key's digest.
    pub(crate) rows: BTreeMap<(&'a str, i64), Ids>,
    /// The messages that are listed only by an occupant id, by their holder and room. Their row has the number of the
    /// room's store in place of a digest, so that a lookup can list the rooms.
    pub(crate) rooms: BTreeMap<(&'a str, &'a str), Ids>,
}

impl<'a> Holders<'a> {
    pub(crate) fn of(entries: impl IntoIterator<Item = (&'a BareJid, &'a MessageEntry)>) -> Self {
        let mut holders = Self::default();
        for (owner, entry) in entries {
            holders.add_message(owner.as_str(), entry.peer.bare_str(), entry.id, &entry.stanza);
        }
        holders
    }

    fn add(&mut self, holder: &'a str, key: Key<'_>, ids: Ids) {
        self.rows.entry((holder, key.digest())).or_insert(ids).extend(ids);
    }

    pub(crate) fn add_occupant(&mut self, holder: &'a str, room: &'a str, occupant_id: &str, ids: Ids) {
        self.add(holder, Key::Author(occupant_id), ids);
        self.rooms.entry((holder, room)).or_insert(ids).extend(ids);
    }

    /// Adds the rows of one message. `peer` is a bare JID, which in a room's archive is the room's own.
    pub(crate) fn add_message(&mut self, owner: &'a str, peer: &'a str, id: StoredId, stanza: &[u8]) {
        if peer != owner && peer.contains('@') {
            self.add(owner, Key::Peer(peer), Ids::of_conversation(id));
        }
        // An entry in another server's queue begins with its id. An erasure leaves those alone.
        let Some(text) = str::from_utf8(stanza).ok().filter(|it| it.starts_with('<')) else { return };
        let ids = Ids::starting_at(id);
        if peer == owner
            && let Some(author) = trailing_author(text)
        {
            return self.add(owner, Key::Author(author), ids);
        }
        self.add_addresses(owner, peer, text, ids);
        if text.contains(ns::OCCUPANT_ID)
            && let Ok(message) = Element::parse(stanza)
        {
            self.add_room_author(owner, peer, &message, ids);
        }
    }

    /// Adds a row for each further address that a message names.
    fn add_addresses(&mut self, owner: &'a str, peer: &str, stanza: &str, ids: Ids) {
        // A rename must also find an account's invitations to itself.
        let is_mediated = stanza.contains("<invite") || stanza.contains("<decline");
        let needs_row = |address: &&str| *address != peer && (*address != owner || is_mediated);
        let others = Vec::from_iter(addresses(stanza).filter(needs_row).take(ADDRESSES_MAX + 1));
        if others.len() > ADDRESSES_MAX {
            self.add(owner, Key::AnyAddress, ids);
        } else {
            for address in others {
                self.add(owner, Key::Address(address), ids);
            }
        }
    }

    /// Adds the author of a room's message: by account id if the message has one, and otherwise by occupant id.
    fn add_room_author(&mut self, owner: &'a str, peer: &'a str, message: &Element, ids: Ids) {
        if let Some(author) = audit::author(message) {
            return self.add(owner, Key::Author(author.as_str()), ids);
        }
        let Some(occupant) = occupant_id(message) else { return };
        // In the room's own archive, a message with its sender's real JID is already listed under that address.
        let is_listed_by_address = peer == owner && real_jid(message).is_some();
        if !is_listed_by_address {
            self.add_occupant(owner, peer, occupant, ids);
        }
    }
}

/// The sender's real JID in a room's message.
fn real_jid(message: &Element) -> Option<&str> {
    message.child(ns::MUC_USER, "x")?.child(ns::MUC_USER, "item")?.attribute("jid")
}

/// The occupant id (XEP-0421) among an element's children.
pub(crate) fn occupant_id(parent: &Element) -> Option<&str> {
    parent.child(ns::OCCUPANT_ID, "occupant-id")?.attribute("id")
}

/// The id from [`audit::add_author`], if that was the last change to the message.
fn trailing_author(stanza: &str) -> Option<&str> {
    let (start, id) = stanza.strip_suffix("'/></message>")?.rsplit_once('\'')?;
    let is_author = start.ends_with("<author xmlns='urn:vesta:audit' id=");
    let is_escaped = id.contains('&');
    if is_author && !is_escaped { Some(id) } else { None }
}

/// The texts in a stanza that may be the bare JID of a [`Key::Address`].
fn addresses(stanza: &str) -> impl Iterator<Item = &str> {
    let is_notice = is_from_server(stanza);
    stanza.match_indices('@').flat_map(move |(at, _)| addresses_at(stanza, at, is_notice))
}

/// Whether the sender has no localpart. In a server's notices, an address can also stand within a sentence.
fn is_from_server(stanza: &str) -> bool {
    let Some((_, after_from)) = stanza.split_once(" from=") else { return false };
    // The bare JID lies between the opening quote and the next quote or slash.
    let sender = after_from.split(['\'', '"', '/']).nth(1);
    sender.is_some_and(|it| !it.contains('@'))
}

/// The addresses that the word with an `@` at the position `at` may stand for.
fn addresses_at(stanza: &str, at: usize, is_notice: bool) -> impl Iterator<Item = &str> {
    // `before` and `after` are the rest of the stanza on either side of the word.
    let before = stanza[..at].trim_end_matches(|it| !ends_address(it));
    let after = stanza[at + 1..].trim_start_matches(|it| !ends_address(it));
    let word = &stanza[before.len()..stanza.len() - after.len()];
    let is_whole_value = before.ends_with(['\'', '"', '>']) && after.starts_with(['\'', '"', '/', '<']);
    let is_id = before.ends_with(" id='");
    let as_value = if is_whole_value && !is_id { Some(word) } else { None };
    let in_sentence = if is_notice && !is_id { Some(without_punctuation(word, at - before.len())) } else { None };
    as_value.into_iter().chain(in_sentence.into_iter().flatten())
}

/// Whether a character cannot be part of a localpart or a domain in XML text.
fn ends_address(character: char) -> bool {
    character.is_whitespace() || matches!(character, '"' | '&' | '\'' | '/' | ':' | '<' | '>' | '@')
}

/// Each address that a word of a sentence may stand for. `at` is the position of its `@`.
fn without_punctuation(word: &str, at: usize) -> impl Iterator<Item = &str> {
    let is_in_domain = |it: char| it.is_alphanumeric() || matches!(it, '.' | '-' | '_');
    let after_domain = word[at + 1..].trim_start_matches(is_in_domain);
    let word = word[..word.len() - after_domain.len()].trim_end_matches('.');
    // The address is the whole word, or begins after any punctuation in its localpart.
    let suffixes = word[..at].match_indices(LEADING_PUNCTUATION).map(move |(index, _)| &word[index + 1..]);
    std::iter::once(word).chain(suffixes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use vesta_engine::account_id::AccountId;
    use vesta_xmpp::Envelope;

    use super::Key::{Address, AnyAddress, Author, Peer};
    use super::*;

    const ANN: &str = "ann@a.example";
    const BOB: &str = "bob@a.example";
    const ROOM: &str = "den@rooms.a.example";
    const OCCUPANT: &str = "<occupant-id xmlns='urn:xmpp:occupant-id:0' id='o'/>";

    #[track_caller]
    fn assert_rows(owner: &str, from: &str, content: &str, expected: &[(&str, Key<'_>)]) {
        let stanza =
            format!("<message xmlns='jabber:client' from='{from}/r' to='{owner}' id='1@b'>{content}</message>");
        let mut holders = Holders::default();
        holders.add_message(owner, from, StoredId(1), stanza.as_bytes());
        let expected = BTreeSet::from_iter(expected.iter().map(|(holder, key)| (*holder, key.digest())));
        assert_eq!(BTreeSet::from_iter(holders.rows.into_keys()), expected);
    }

    #[test]
    fn addresses_in_a_sentence_count_only_in_notices() {
        let body = format!("<body>Ask é ({BOB}.)</body>");
        assert_rows(ANN, "cy@a.example", &body, &[(ANN, Peer("cy@a.example"))]);
        assert_rows(ANN, "a.example", &body, &[(ANN, Address(BOB)), (ANN, Address("(bob@a.example"))]);
        assert_rows(ANN, "a.example", &body.repeat(ADDRESSES_MAX), &[(ANN, AnyAddress)]);
    }

    #[test]
    fn room_message_is_listed_by_author_or_real_jid_or_occupant_id() {
        let authored = format!("{OCCUPANT}<author xmlns='urn:vesta:audit' id='7'/>");
        assert_rows(ROOM, ROOM, &authored, &[(ROOM, Author("7"))]);
        assert_rows(ROOM, ROOM, &format!("{authored}<retracted/>"), &[(ROOM, Author("7"))]);
        assert_rows(ANN, ROOM, &authored, &[(ANN, Peer(ROOM)), (ANN, Author("7"))]);
        let item = format!("{OCCUPANT}<x xmlns='{}'><item jid='{BOB}'/></x>", ns::MUC_USER);
        assert_rows(ROOM, ROOM, &item, &[(ROOM, Address(BOB))]);
        assert_rows(ANN, ROOM, OCCUPANT, &[(ANN, Peer(ROOM)), (ANN, Author("o"))]);
    }

    #[test]
    fn appended_author_is_read_without_parsing() {
        let mut message = Envelope::read_standalone(b"<message xmlns='jabber:client'/>").unwrap();
        audit::add_author(&mut message, &AccountId::new(BOB));
        let mut stored = Vec::new();
        message.write_standalone(&mut stored);
        assert_eq!(trailing_author(str::from_utf8(&stored).unwrap()), Some(BOB));
    }

    #[test]
    fn digest_is_stable() {
        assert_eq!(Peer(ANN).digest(), -1_979_788_731_763_289_721);
    }
}
