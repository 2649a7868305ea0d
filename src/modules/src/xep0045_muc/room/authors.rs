//! Lets an erasure find the rooms that have an account's texts outside their archives, or under an occupant id only.
//!
//! Stored texts get a [`Mark`]. Unarchived messages exist only in memory and must leave nothing in the database, so
//! each process lists their authors itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use vesta_engine::account_id::AccountId;
use vesta_engine::store::Change;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::digest128;

/// A value in a room's data which records that the room holds a text of an account. Its key names the account.
/// The store's backfill of message holders reads these keys too.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    /// The account has set a subject.
    Subject,
    /// The account has moderated a message.
    Moderation,
    /// The destroyed room keeps one of the account's messages.
    Retained,
}

impl Mark {
    /// The key of this mark for an account. It has a digest of the id, because an id may be a JID, and a key that ends
    /// in a JID would count as a grant.
    pub(crate) fn key(self, account: &AccountId) -> String {
        format!("{}{:032x}", self.key_prefix(), digest128(&[account.as_str().as_bytes()]))
    }

    pub(crate) fn key_prefix(self) -> &'static str {
        match self {
            Mark::Subject => "subject-by:",
            Mark::Moderation => "moderated-by:",
            Mark::Retained => "undelivered-by:",
        }
    }

    pub(crate) fn put(self, account: &AccountId, occupant_id: &str) -> Change {
        Change::DataPut { key: self.key(account), value: occupant_id.to_owned().into() }
    }

    pub(crate) fn remove(self, account: &AccountId) -> Change {
        Change::DataRemove { key: self.key(account) }
    }
}

/// For each author, the rooms in this process that have unarchived messages of that author. A room is listed twice if
/// it was loaded again while an earlier leadership of its shard still holds the old copy in memory.
fn rooms_by_author() -> MutexGuard<'static, BTreeMap<AccountId, Vec<BareJid>>> {
    static ROOMS: Mutex<BTreeMap<AccountId, Vec<BareJid>>> = Mutex::new(BTreeMap::new());
    ROOMS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The rooms in this process's memory that may have unarchived messages of these accounts.
pub fn rooms_with_unarchived_messages(authors: &[AccountId]) -> BTreeSet<BareJid> {
    let rooms = rooms_by_author();
    authors.iter().filter_map(|it| rooms.get(it)).flatten().cloned().collect()
}

/// Lists a room in [`rooms_with_unarchived_messages`] until it is dropped.
#[derive(Debug)]
pub(super) struct UnarchivedAuthor {
    pub(super) id: AccountId,
    room: BareJid,
}

impl UnarchivedAuthor {
    pub(super) fn new(id: AccountId, room: BareJid) -> Self {
        rooms_by_author().entry(id.clone()).or_default().push(room.clone());
        Self { id, room }
    }
}

impl Drop for UnarchivedAuthor {
    fn drop(&mut self) {
        let mut all = rooms_by_author();
        let Some(rooms) = all.get_mut(&self.id) else { return };
        if let Some(index) = rooms.iter().position(|it| *it == self.room) {
            rooms.swap_remove(index);
        }
        if rooms.is_empty() {
            all.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_is_listed_until_its_last_copy_is_dropped() {
        let ids = [AccountId::new("listed")];
        let room = BareJid::parse("den@rooms.example").unwrap();
        let [old, new] = [(); 2].map(|()| UnarchivedAuthor::new(ids[0].clone(), room.clone()));
        drop(old);
        assert_eq!(rooms_with_unarchived_messages(&ids), BTreeSet::from([room]));
        drop(new);
        assert!(rooms_with_unarchived_messages(&ids).is_empty());
    }
}
