//! A block list and its stored form.
//!
//! An *item* blocks an address: a full JID, a bare JID or a domain. XEP-0191 has only items. A list that release 0.1.2
//! has imported from a privacy list can also have the item [`BlockList::EVERYONE`], and *exceptions*, which let some or
//! all kinds of traffic with an address pass. The most specific address decides. A release that does not know
//! exceptions blocks each item entirely.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::store::Change;

/// The list's key in the store. Its value has one prepared JID per line.
pub(crate) const STORAGE_KEY: &str = "blocklist";
/// The key of an empty value that exists if the list has exceptions, so that other accounts need no query for them.
pub(super) const HAS_EXCEPTIONS_KEY: &str = "blocklist-exceptions";
/// An exception's key continues with `RESOURCE/:BARE-JID`. Because the key ends in a JID, the engine moves the value
/// when that account is renamed, and deletes it when that account is removed.
pub(super) const EXCEPTION_PREFIX: &str = "blocklist-exception:";

/// A kind of stanza that a privacy list can tell apart (XEP-0016 §2.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    /// Incoming messages.
    Message,
    /// Incoming IQs.
    Iq,
    /// Incoming available and unavailable presence.
    PresenceIn,
    /// Outgoing available and unavailable presence.
    PresenceOut,
    /// Subscriptions, and all other outgoing stanzas.
    Other,
}

impl Traffic {
    /// Every kind.
    pub const ALL: [Self; 5] = [Self::Message, Self::Iq, Self::PresenceIn, Self::PresenceOut, Self::Other];

    /// The name in the store and, except for [`Traffic::Other`], in XEP-0016.
    pub fn name(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Iq => "iq",
            Self::PresenceIn => "presence-in",
            Self::PresenceOut => "presence-out",
            Self::Other => "other",
        }
    }

    /// The inverse of [`Traffic::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

/// An account's block list. All addresses are prepared JIDs.
#[derive(Clone, Debug, Default)]
pub struct BlockList {
    /// The blocked addresses, as clients see them.
    pub(super) items: BTreeSet<String>,
    /// For each address, the kinds of traffic that pass despite a block. An exception for all kinds exempts the address
    /// from broader items, such as its domain. An exception for only some kinds limits the address's own item.
    pub(super) exceptions: BTreeMap<String, BTreeSet<Traffic>>,
}

fn is_everything(traffic: &BTreeSet<Traffic>) -> bool {
    traffic.len() == Traffic::ALL.len()
}

/// The items that match an address (§6), the most specific first.
fn matching_items(address: &str) -> [&str; 4] {
    let bare = address.split_once('/').map_or(address, |(bare, _)| bare);
    let domain = bare.split_once('@').map_or(bare, |(_, domain)| domain);
    [address, bare, domain, BlockList::EVERYONE]
}

/// Whether `items` covers `address` through its bare JID, its domain, or the item for everyone.
fn has_broader_item(items: &BTreeSet<String>, address: &str) -> bool {
    matching_items(address).into_iter().any(|item| item != address && items.contains(item))
}

fn exception_key(address: &str) -> String {
    let (bare, resource) = address.split_once('/').unwrap_or((address, ""));
    format!("{EXCEPTION_PREFIX}{resource}/:{bare}")
}

/// The changes that replace the stored values `old` with `new`.
pub(super) fn changes_between<V: PartialEq + Into<bytes::Bytes>>(
    mut old: BTreeMap<String, V>,
    new: BTreeMap<String, V>,
) -> Vec<Change> {
    let mut changes = Vec::new();
    for (key, value) in new {
        let old_value = old.remove(&key);
        if old_value.as_ref() != Some(&value) {
            changes.push(Change::DataPut { key, value: value.into() });
        }
    }
    // The keys that remain in `old` have no new value.
    changes.extend(old.into_keys().map(|key| Change::DataRemove { key }));
    changes
}

impl BlockList {
    /// The item that matches every address. It has the form of a domain, so that any client can show and unblock it.
    pub const EVERYONE: &str = "everyone-else.invalid";

    /// Adds one of an account's stored values to the list. Returns `false` if the value is not part of a block list.
    pub fn read_stored(&mut self, key: &str, value: &[u8]) -> bool {
        if key == STORAGE_KEY {
            self.items.extend(String::from_utf8_lossy(value).lines().map(str::to_owned));
            return true;
        }
        let Some((resource, bare)) = key.strip_prefix(EXCEPTION_PREFIX).and_then(|it| it.rsplit_once("/:")) else {
            return key == HAS_EXCEPTIONS_KEY;
        };
        let address = if resource.is_empty() { bare.to_owned() } else { format!("{bare}/{resource}") };
        let traffic = String::from_utf8_lossy(value).split(' ').filter_map(Traffic::from_name).collect();
        self.exceptions.insert(address, traffic);
        true
    }

    fn stored_values(&self) -> BTreeMap<String, String> {
        let mut values = BTreeMap::new();
        if !self.items.is_empty() {
            values.insert(STORAGE_KEY.into(), self.items.iter().flat_map(|jid| [jid, "\n"]).collect());
        }
        if !self.exceptions.is_empty() {
            values.insert(HAS_EXCEPTIONS_KEY.into(), String::new());
        }
        for (address, traffic) in &self.exceptions {
            values.insert(exception_key(address), Vec::from_iter(traffic.iter().map(|it| it.name())).join(" "));
        }
        values
    }

    /// The changes that replace the stored list `before` with this one.
    pub fn changes_from(&self, before: &Self) -> Vec<Change> {
        changes_between(before.stored_values(), self.stored_values())
    }

    /// The blocked addresses, as clients see them.
    pub fn items(&self) -> &BTreeSet<String> {
        &self.items
    }

    /// Each address that has an item or an exception.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.items.iter().chain(self.exceptions.keys().filter(|it| !self.items.contains(*it))).map(String::as_str)
    }

    /// Whether this kind of traffic with `address` passes.
    pub fn allows(&self, address: &str, kind: Traffic) -> bool {
        for item in matching_items(address) {
            let exception = self.exceptions.get(item);
            let is_exempt = exception.is_some_and(is_everything);
            if self.items.contains(item) {
                // A full exemption only overrides broader items, so it has no effect on the address's own item.
                return !is_exempt && exception.is_some_and(|traffic| traffic.contains(&kind));
            }
            if is_exempt {
                return true;
            }
        }
        true
    }

    /// Adds an address with which only `allowed` passes, whatever broader items say.
    pub fn insert(&mut self, address: &str, allowed: BTreeSet<Traffic>) {
        if !is_everything(&allowed) {
            self.items.insert(address.into());
        }
        if !allowed.is_empty() {
            self.exceptions.insert(address.into(), allowed);
        }
    }

    /// Blocks addresses entirely, which ends the exceptions within them. An address's own exemption applies again once
    /// it is unblocked.
    pub(super) fn block(&mut self, addresses: &BTreeSet<String>) {
        self.exceptions.retain(|address, traffic| {
            let is_within_new_block = has_broader_item(addresses, address);
            let limits_new_block = addresses.contains(address) && !is_everything(traffic);
            !is_within_new_block && !limits_new_block
        });
        self.items.extend(addresses.iter().cloned());
    }

    /// Unblocks addresses. A broader item still applies to them, unless it is [`Self::EVERYONE`] or they had an
    /// exception from it.
    pub(super) fn unblock(&mut self, addresses: &BTreeSet<String>) {
        self.items.retain(|item| !addresses.contains(item));
        for address in addresses {
            let nearest = matching_items(address).into_iter().find(|item| self.items.contains(*item));
            if nearest == Some(Self::EVERYONE) || self.exceptions.contains_key(address) {
                self.exceptions.insert(address.clone(), Traffic::ALL.into());
            }
        }
        // An exception is obsolete once no item matches its address.
        self.exceptions.retain(|address, _| matching_items(address).iter().any(|item| self.items.contains(*item)));
    }
}
