//! An account's [shared bookmarks](crate::groups::bookmarks) as clients see them, and how to recognize them in a
//! client's write.
//!
//! Administrators define these bookmarks, and they are not stored with the account. A client saves its whole list, so
//! the unchanged shared ones must be removed from it again. A bookmark's *target* is its room address or URL.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_xmpp::{BareJid, Element, ns};

use super::formats::{LEGACY_NODE, NATIVE_NODE, room_jid, translate_conference};
use crate::entity::{hash_name, parse_boolean};
use crate::groups::GroupCache;
use crate::groups::bookmarks::{Bookmark, Nickname, Target};
use crate::xep0054_vcard;
use crate::xep0060_pubsub::Notification;

/// The *marker* is a child element of each shared bookmark. Smack and Spark do not save a bookmark that has it. For
/// clients that do, the marker has a digest of the bookmark, which identifies an unchanged one even after an
/// administrator has edited or withdrawn it.
const MARKER_NAME: &str = "shared_bookmark";
const MARKER_NAMESPACE: &str = "http://jivesoftware.com/jeps/bookmarks";
/// The length of the digest in a marker, in hexadecimal digits.
const DIGEST_DIGITS: usize = 12;

/// An account's shared bookmarks in the legacy format, by room address or URL.
#[derive(Default)]
pub(super) struct SharedBookmarks(BTreeMap<String, Element>);

impl SharedBookmarks {
    pub(super) async fn load(context: &mut Context<'_>, groups: &GroupCache) -> Result<Self, StoreError> {
        let bookmarks = groups.bookmarks_of_account(context).await?;
        let needs_name = bookmarks.iter().any(|it| it.nickname == Nickname::FullName);
        let full_name = if needs_name { read_full_name(context).await? } else { None };
        let entries = bookmarks.iter().map(|bookmark| {
            let nickname = match bookmark.nickname {
                Nickname::None => None,
                Nickname::FullName => full_name.as_deref(),
                Nickname::Username => context.account.jid.local(),
            };
            (bookmark.target.as_str().to_owned(), to_entry(bookmark, nickname))
        });
        Ok(Self(entries.collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the room that a native item's id names from this view. Returns whether the room had a shared bookmark.
    pub(super) fn remove_room(&mut self, id: &str) -> bool {
        BareJid::parse(id).is_ok_and(|room| self.0.remove(room.as_str()).is_some())
    }

    /// Removes from this view the bookmarks that a legacy list lacks.
    pub(super) fn retain_listed(&mut self, storage: &Element) {
        let listed = targets(storage);
        self.0.retain(|target, _| listed.contains(target));
    }

    pub(super) fn native_payload(&self, room: &str) -> Option<Element> {
        self.0.get(room).filter(|it| it.name() == "conference").map(|it| translate_conference(it, NATIVE_NODE))
    }

    pub(super) fn native_items(&self) -> impl Iterator<Item = (String, Element)> {
        self.0.keys().filter_map(|room| Some((room.clone(), self.native_payload(room)?)))
    }

    /// Adds the bookmarks whose targets the account's own legacy list lacks.
    pub(super) fn merge_into(&self, storage: Element) -> Element {
        if self.is_empty() || !storage.is(LEGACY_NODE, "storage") {
            return storage;
        }
        let own = targets(&storage);
        storage.with_children(self.0.iter().filter(|(target, _)| !own.contains(*target)).map(|(_, it)| it.clone()))
    }

    /// Adds the bookmarks to the legacy lists that go to the account itself.
    pub(super) fn merge_into_notifications(&self, account: &BareJid, notifications: &mut Vec<Notification>) {
        if self.is_empty() {
            return;
        }
        // Other recipients must not see the shared bookmarks, so the account gets its own copy of each notification.
        let mut copies = Vec::new();
        for notification in notifications.iter_mut().filter(|it| it.node == LEGACY_NODE) {
            if let Some(copy) = notification.split_off(account, |own| self.merge_into(own)) {
                copies.push(copy);
            }
        }
        notifications.extend(copies);
    }

    /// Whether a client's bookmark, in either format, only repeats a shared one.
    pub(super) fn is_repeated_by(&self, target: &str, entry: &Element) -> bool {
        let has_digest = |marked: &str| marked == digest(target, entry);
        let equals_current_version = self.0.get(target).and_then(marked_digest).is_some_and(has_digest);
        // The client's own marker identifies a version that an administrator has since edited or withdrawn.
        equals_current_version || marked_digest(entry).is_some_and(has_digest)
    }

    /// Whether [`Self::remove_from`] may change a legacy list.
    pub(super) fn may_be_in(&self, storage: &Element) -> bool {
        storage.is(LEGACY_NODE, "storage")
            && (!self.is_empty() || storage.children().any(|it| marked_digest(it).is_some()))
    }

    /// Removes the unchanged shared bookmarks from a client's list, unless they are in the account's `stored` list too.
    pub(super) fn remove_from(&self, submitted: &Element, stored: &Element) -> Element {
        let own = targets(stored);
        let mut kept = submitted.without_content();
        for entry in submitted.children() {
            let is_only_shared =
                target(entry).is_some_and(|target| !own.contains(&target) && self.is_repeated_by(&target, entry));
            if !is_only_shared {
                let mut entry = entry.clone();
                entry.retain_children(|it| !it.is(MARKER_NAMESPACE, MARKER_NAME));
                kept.push(entry);
            }
        }
        kept
    }
}

/// The full name in the account's vCard, if it is a valid nickname. The vCard module reports a corrupt card.
async fn read_full_name(context: &mut Context<'_>) -> Result<Option<String>, StoreError> {
    let card = context.read_value(xep0054_vcard::STORAGE_KEY).await?.and_then(|it| Element::parse(&it).ok());
    let name = card.and_then(|card| Some(card.child(ns::VCARD, "FN")?.text().trim().to_owned()));
    Ok(name.filter(|name| context.account.jid.with_resource(name).is_ok()))
}

/// Builds a bookmark's entry in the legacy format, with its marker.
fn to_entry(bookmark: &Bookmark, nickname: Option<&str>) -> Element {
    let entry = match &bookmark.target {
        Target::Room(room) => Element::new(LEGACY_NODE, "conference")
            .with("jid", room.as_str())
            .with("autojoin", bookmark.autojoin.to_string())
            .with_children(nickname.map(|it| Element::new(LEGACY_NODE, "nick").with_text(it))),
        Target::Url(url) => {
            Element::new(LEGACY_NODE, "url").with("url", url).with_optional("rss", bookmark.is_feed.then_some("true"))
        }
    };
    let entry = entry.with("name", bookmark.display_name());
    let marker = Element::new(MARKER_NAMESPACE, MARKER_NAME).with("digest", digest(bookmark.target.as_str(), &entry));
    entry.with_child(marker)
}

/// The URL or room address of an entry in a legacy list.
fn target(entry: &Element) -> Option<String> {
    if entry.is(LEGACY_NODE, "url") {
        entry.attribute("url").map(str::to_owned)
    } else {
        room_jid(entry).map(|room| room.to_string())
    }
}

/// The room addresses and URLs in a legacy list.
pub(super) fn targets(storage: &Element) -> BTreeSet<String> {
    storage.children().filter_map(target).collect()
}

/// The digest in an entry's marker, if the entry has one.
fn marked_digest(entry: &Element) -> Option<&str> {
    entry.child(MARKER_NAMESPACE, MARKER_NAME)?.attribute("digest")
}

/// Hashes a bookmark's meaning. Clients differ in the order of fields, the spelling of booleans, and whether they write
/// empty fields.
fn digest(target: &str, entry: &Element) -> String {
    let attributes = entry.attributes().filter_map(|(_, name, value)| normalize_attribute(name, value));
    let is_meaningful = |child: &&Element| match child.namespace() {
        LEGACY_NODE | NATIVE_NODE => !child.nodes().is_empty(),
        namespace => namespace != MARKER_NAMESPACE,
    };
    let children = entry.children().filter(is_meaningful).map(|it| format!("<{}>{}", it.name(), it.text()));
    let mut fields = Vec::from_iter(attributes.chain(children).chain([target.to_owned()]));
    fields.sort_unstable();
    hash_name(&fields.join("\0"))[..DIGEST_DIGITS].to_owned()
}

/// The text with which an attribute enters the digest. Returns `None` if the digest ignores the attribute.
fn normalize_attribute(name: &str, value: &str) -> Option<String> {
    if matches!(name, "jid" | "url" | "rss") || value.is_empty() {
        return None;
    }
    // A bookmark's name is text, even if it reads like a boolean.
    let flag = if name == "name" { None } else { parse_boolean(value) };
    match flag {
        Some(true) => Some(name.to_owned()),
        Some(false) => None,
        None => Some(format!("{name}={value}")),
    }
}
