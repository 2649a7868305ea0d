//! One account's data, with its changes and queries.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::Timestamp;
use crate::data::account_id::AccountId;
use crate::login::{AccountAccess, CredentialGeneration};
use crate::message_store::{MessageEntry, StoredId, StoredQuery, View};
use crate::store::{Change, Credentials, StoreError, StoredRoster};

#[derive(Default)]
pub(super) struct AccountRow {
    pub(super) id: Option<AccountId>,
    pub(super) credentials: Option<Credentials>,
    pub(super) created_at: Timestamp,
    pub(super) generation: CredentialGeneration,
    pub(super) roster: StoredRoster,
    pub(super) messages: BTreeMap<StoredId, MessageEntry>,
    pub(super) last_message_id: StoredId,
    pub(super) values: BTreeMap<String, Bytes>,
    /// Keys and values by collection and position.
    pub(super) items: BTreeMap<(String, u64), (String, Bytes)>,
}

impl AccountRow {
    pub(super) fn apply(&mut self, change: Change) -> Result<(), StoreError> {
        match change {
            Change::RosterPut { version, item } => {
                self.roster.version = version;
                self.roster.items.retain(|it| it.contact != item.contact);
                self.roster.items.push(item);
                self.roster.items.sort_by(|left, right| left.contact.cmp(&right.contact));
            }
            Change::RosterRemove { version, contact } => {
                self.roster.version = version;
                self.roster.items.retain(|it| it.contact != contact);
            }
            Change::Log(entry) => self.add_message(entry)?,
            Change::LogReplace { id, stanza } => {
                if let Some(entry) = self.messages.get_mut(&id) {
                    entry.stanza = stanza;
                }
            }
            Change::LogWait(id) => {
                if let Some(entry) = self.messages.get_mut(&id) {
                    entry.waiting = true;
                }
            }
            Change::LogSettle { from, up_to } => self.settle_messages(from, up_to),
            Change::DataPut { key, value } => {
                self.values.insert(key, value);
            }
            Change::DataRemove { key } => {
                self.values.remove(&key);
            }
            Change::ItemPut { collection, key, position, value } => {
                // An item with the same key is replaced, even if it has another position.
                self.items
                    .retain(|(item_collection, _), (item_key, _)| *item_collection != collection || *item_key != key);
                self.items.insert((collection, position), (key, value));
            }
            Change::ItemsRemove { collection, positions } => {
                self.items.retain(|(item_collection, position), _| {
                    *item_collection != collection || !positions.contains(position)
                });
            }
        }
        Ok(())
    }

    /// Stores a message, unless its id exists already. An archived message with a deduplication key must have a higher
    /// id than all earlier messages.
    fn add_message(&mut self, entry: MessageEntry) -> Result<(), StoreError> {
        let has_deduplication_key = entry.ingress.is_some() || entry.origin.is_some();
        if entry.archived && has_deduplication_key && entry.id <= self.last_message_id {
            return Err(StoreError::Broken(format!("{} does not come after {}", entry.id, self.last_message_id)));
        }
        self.last_message_id = self.last_message_id.max(entry.id);
        self.messages.entry(entry.id).or_insert(entry);
        Ok(())
    }

    /// Marks a range of messages as no longer waiting for delivery, and deletes those that are not archived.
    fn settle_messages(&mut self, from: StoredId, up_to: StoredId) {
        for (_, entry) in self.messages.range_mut(from..=up_to) {
            entry.waiting = false;
        }
        self.messages.retain(|_, entry| entry.archived || entry.waiting);
    }

    /// All messages that match the query's filters, oldest first. The query's limit is not applied.
    pub(super) fn query_messages(&self, query: &StoredQuery) -> Vec<&MessageEntry> {
        self.messages.values().filter(|entry| matches_query(entry, query)).collect()
    }

    pub(super) fn access(&self) -> AccountAccess {
        let links = self.values.iter().filter(|(key, _)| key.starts_with("identity:"));
        AccountAccess {
            generation: self.generation,
            has_password: self.credentials.as_ref().is_some_and(|it| !it.verifiers.is_empty()),
            provider_links: links.map(|(key, value)| (key.clone(), value.clone())).collect(),
            ..AccountAccess::default()
        }
    }
}

fn matches_query(entry: &MessageEntry, query: &StoredQuery) -> bool {
    let matches_view = match query.view {
        View::Archived => entry.archived,
        View::Waiting => entry.waiting,
    };
    let matches_peer = match &query.peer {
        None => true,
        Some(peer) if peer.is_full() => entry.peer == *peer,
        Some(peer) => entry.peer.bare_str() == peer.as_str(),
    };
    let is_after_start = query.after.is_none_or(|after| entry.id > after);
    let is_before_end = query.before.is_none_or(|before| entry.id < before);
    let matches_ids = query.ids.as_ref().is_none_or(|ids| ids.contains(&entry.id));
    matches_view && matches_peer && is_after_start && is_before_end && matches_ids
}
