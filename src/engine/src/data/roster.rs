//! An account's roster as its shard's leader caches it (RFC 6121 §2).

use std::collections::BTreeMap;

use bytes::Bytes;
use vesta_xmpp::payload::roster as payload;
use vesta_xmpp::{Envelope, IqType, Jid, StanzaType, ns};

use super::store::StoredRoster;
use super::subscription_state::State;

/// The direction of a presence subscription (RFC 6121 §2.1.2.5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Subscription {
    /// No subscription in either direction.
    #[default]
    None,
    /// The user is subscribed to the contact's presence.
    To,
    /// The contact is subscribed to the user's presence.
    From,
    /// The user and the contact are subscribed to each other's presence.
    Both,
}

/// One contact of an account, in one of the nine states of RFC 6121 §A.1 (pending parts included).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RosterItem {
    /// The contact, almost always a bare JID.
    pub contact: Jid,
    /// The name that the user assigned.
    pub name: Option<String>,
    /// The groups that the user assigned, in order and without duplicates.
    pub groups: Vec<String>,
    /// The direction of the subscription.
    pub subscription: Subscription,
    /// The user's subscription request is unanswered: `Pending Out`, `ask='subscribe'`.
    pub pending_out: bool,
    /// The contact's unanswered subscription request (`Pending In`). The stanza is delivered again at each login.
    pub pending_in: Option<Bytes>,
    /// The user has pre-approved the contact (RFC 6121 §3.4).
    pub approved: bool,
    /// Whether the user has added the contact to the roster. An item that exists only for `Pending In` or `approved` is
    /// hidden from clients (RFC 6121 §3.1.3).
    pub listed: bool,
}

impl RosterItem {
    /// An item in the state `None`, not listed.
    pub fn new(contact: impl Into<Jid>) -> Self {
        Self {
            contact: contact.into(),
            name: None,
            groups: Vec::new(),
            subscription: Subscription::None,
            pending_out: false,
            pending_in: None,
            approved: false,
            listed: false,
        }
    }

    /// Moves the item to `state`. `request` yields the contact's stanza, which is kept in the `Pending In` states.
    pub(crate) fn set_state(&mut self, state: State, request: impl FnOnce() -> Bytes) {
        self.subscription = state.subscription();
        self.pending_out = state.pending_out();
        if !state.pending_in() {
            self.pending_in = None;
        } else if self.pending_in.is_none() {
            // Only the contact's first request is kept.
            self.pending_in = Some(request());
        }
    }

    /// Sets the subscription without the handshake of RFC 6121 §3, and drops the pending requests that it grants.
    pub(crate) fn set_subscription(&mut self, subscription: Subscription) {
        self.subscription = subscription;
        if matches!(subscription, Subscription::To | Subscription::Both) {
            self.pending_out = false;
        }
        if matches!(subscription, Subscription::From | Subscription::Both) {
            self.pending_in = None;
        }
    }

    /// The approximate memory use in a [`Roster`], including the spare capacity of its tree.
    fn size_bytes(&self) -> usize {
        // Half an entry is added for the tree's spare capacity.
        let entry_bytes = size_of::<(Jid, Self)>() * 3 / 2;
        let texts = self.groups.iter().chain(&self.name);
        let text_bytes: usize = texts.map(|text| size_of::<String>() + text.len()).sum();
        let request_bytes = self.pending_in.as_ref().map_or(0, Bytes::len);
        entry_bytes + self.contact.as_str().len() + text_bytes + request_bytes
    }

    /// Whether the item holds no state worth storing.
    pub(crate) fn is_blank(&self) -> bool {
        !self.listed && !self.approved && State::from_item(self) == State::None
    }

    /// The item as a client sees it; `None` if it is hidden.
    pub(crate) fn to_client_item(&self) -> Option<payload::Item> {
        self.listed.then(|| payload::Item {
            name: self.name.clone(),
            groups: self.groups.clone(),
            subscription: match self.subscription {
                Subscription::None => payload::Subscription::None,
                Subscription::To => payload::Subscription::To,
                Subscription::From => payload::Subscription::From,
                Subscription::Both => payload::Subscription::Both,
            },
            ask: self.pending_out,
            approved: self.approved,
            ..payload::Item::new(self.contact.clone())
        })
    }
}

/// A roster, cached with its account. Changed only through the engine, which stores each change first.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    pub(crate) version: u64,
    /// Changed only by [`Roster::save`].
    pub(crate) items: BTreeMap<Jid, RosterItem>,
    /// The approximate memory use of the items.
    pub(crate) size_bytes: usize,
}

impl From<StoredRoster> for Roster {
    fn from(stored: StoredRoster) -> Self {
        let bytes = stored.items.iter().map(RosterItem::size_bytes).sum();
        let items = stored.items.into_iter().map(|item| (item.contact.clone(), item)).collect();
        Self { version: stored.version, items, size_bytes: bytes }
    }
}

impl Roster {
    /// Adds or replaces an item, or removes it if it is blank.
    pub(crate) fn save(&mut self, item: RosterItem) {
        let replaced = self.items.remove(&item.contact);
        if let Some(replaced) = replaced {
            self.size_bytes -= replaced.size_bytes();
        }
        if !item.is_blank() {
            self.size_bytes += item.size_bytes();
            self.items.insert(item.contact.clone(), item);
        }
    }

    /// Whether `entity`, by its bare JID, is subscribed to the account's presence.
    pub fn is_subscriber(&self, entity: &Jid) -> bool {
        self.items.get(entity.bare_str()).is_some_and(|item| State::from_item(item).is_contact_subscribed())
    }

    /// Whether the account is subscribed to the presence of `entity`, by its bare JID.
    pub fn is_subscribed_to(&self, entity: &Jid) -> bool {
        self.items.get(entity.bare_str()).is_some_and(is_subscribed_to_contact)
    }

    /// The contacts that are subscribed to the account's presence.
    pub fn subscribers(&self) -> impl Iterator<Item = &Jid> {
        self.items.values().filter(|item| State::from_item(item).is_contact_subscribed()).map(|item| &item.contact)
    }

    /// The contacts whose presence the account is subscribed to.
    pub fn subscriptions(&self) -> impl Iterator<Item = &Jid> {
        self.items.values().filter(|item| is_subscribed_to_contact(item)).map(|item| &item.contact)
    }

    /// All items, including hidden ones.
    pub fn items(&self) -> impl Iterator<Item = &RosterItem> {
        self.items.values()
    }

    /// A contact's item.
    pub fn get(&self, contact: &Jid) -> Option<&RosterItem> {
        self.items.get(contact)
    }

    /// A copy of a contact's item, or a new blank item.
    pub(crate) fn item_or_default(&self, contact: &Jid) -> RosterItem {
        self.get(contact).cloned().unwrap_or_else(|| RosterItem::new(contact.clone()))
    }

    /// The number of items whose `listed` flag equals the argument.
    pub(crate) fn count_with_listed_flag(&self, listed: bool) -> usize {
        self.items.values().filter(|item| item.listed == listed).count()
    }
}

/// Whether the account is subscribed to the presence of the item's contact.
pub(crate) fn is_subscribed_to_contact(item: &RosterItem) -> bool {
    matches!(item.subscription, Subscription::To | Subscription::Both)
}

/// Whether a stanza in a session's queue is a push from the server, such as a roster push. It is dropped if the session
/// does not get it, because the next session fetches the current state.
pub fn is_server_push(stanza: &Envelope) -> bool {
    // A stanza without a sender comes from the server.
    let Some(from) = &stanza.from else { return true };
    let is_roster_set = stanza.kind == StanzaType::Iq(IqType::Set)
        && stanza.payload.as_ref().is_some_and(|payload| payload.is(ns::ROSTER, "query"));
    let is_from_own_account = stanza.to.as_ref().is_none_or(|to| to.bare_str() == from.as_str());
    is_roster_set && is_from_own_account
}
