//! Finds an account's messages in rooms. Exports, renames and erasures need them.
//!
//! The database has an index of *holders*: the archives that may have messages of an author, each with a range of
//! message ids. While that index is incomplete, every room's archive is read instead. Within an archive, a message is
//! recognised by its author's occupant id (XEP-0421), which follows from the account's id and the room's secret.

use std::ops::RangeInclusive;

use vesta_engine::StoreError;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_management::coded::{self, none_if_not_found};
use vesta_management::database::MessageHolders;
use vesta_management::{CommandContext, Database};
use vesta_xmpp::{BareJid, Element};

use crate::xep0045_muc::kept_archives::KEPT_ARCHIVE_KEY;
use crate::xep0045_muc::requests::{Author, Erase};
use crate::xep0045_muc::room::ROOM_KEY;
use crate::xep0045_muc::room::authors::Mark;
pub use crate::xep0045_muc::room::authors::rooms_with_unarchived_messages;
use crate::xep0045_muc::room::stored::{is_from_occupant, occupant_id_of, secret_of};

type Ids = RangeInclusive<StoredId>;

/// The keys of the stored values that hold the secret from which an archive's occupant ids are computed.
const RECORD_KEYS: [&str; 2] = [ROOM_KEY, KEPT_ARCHIVE_KEY];
const ALL_IDS: Ids = StoredId(0)..=StoredId(u64::MAX);
/// An empty range.
const NO_IDS: Ids = StoredId(1)..=StoredId(0);

/// The authors under which [`Database::message_holders`] lists these accounts' messages. `None` while the index is
/// incomplete.
///
/// A message from before release 0.1.3 may have only an occupant id, from which nobody can compute the account. So this
/// adds the accounts' occupant ids in each room that has such messages from their lifetime.
pub async fn indexed_authors(
    database: &dyn Database,
    accounts: &[AccountId],
) -> Result<Option<Vec<String>>, StoreError> {
    let mut secrets = Vec::new();
    for key in RECORD_KEYS {
        let Some(found) = database.rooms_with_occupant_ids(accounts, key, secret_of).await? else { return Ok(None) };
        secrets.extend(found);
    }
    let occupant_ids = secrets.iter().flat_map(|secret| accounts.iter().map(move |it| occupant_id_of(secret, it)));
    Ok(Some(accounts.iter().map(|it| it.as_str().to_owned()).chain(occupant_ids).collect()))
}

/// Tells a room to drop an erased account's messages from its memory, and a subject that the account has set. `subject`
/// is the account's last subject change in the archive. Does nothing if the room is gone or its domain is not served.
pub async fn erase_from_room(
    call: &CommandContext,
    room: &BareJid,
    name: &BareJid,
    ids: &[AccountId],
    subject: Option<Element>,
) -> coded::Result<()> {
    if call.engine().host_of(room.domain()).is_some() {
        let author = Author { name: name.to_string(), ids: ids.to_vec() };
        none_if_not_found(call.request(room, Erase { author, subject: Vec::from_iter(subject) }).await)?;
    }
    Ok(())
}

/// The rooms that have this mark of an account.
pub(super) async fn marked_rooms(
    database: &dyn Database,
    mark: Mark,
    account: &AccountId,
) -> Result<Vec<BareJid>, StoreError> {
    let key = mark.key(account);
    database.owners_with_value(&key, &key).await?.iter().map(|(name, _)| parse_room(name)).collect()
}

fn parse_room(name: &str) -> Result<BareJid, StoreError> {
    BareJid::from_prepared(name).map_err(|_| corrupt_room(name))
}

fn corrupt_room(name: &str) -> StoreError {
    StoreError::Broken(format!("the room {name} is corrupt"))
}

/// Reads an account's messages from rooms' archives, one page at a time.
pub(super) struct RoomMessages<'a> {
    database: &'a dyn Database,
    account: AccountId,
    /// The remaining archives. `None` while the index is incomplete, so that all rooms are read.
    holders: Option<MessageHolders>,
    /// The room being read, and the account's occupant id in it.
    room_and_occupant_id: Option<(BareJid, String)>,
    /// The rest of that room's archive.
    unread: Option<Ids>,
}

impl<'a> RoomMessages<'a> {
    /// `name` is the real JID that the account's messages have in non-anonymous rooms.
    pub(super) async fn find(
        database: &'a dyn Database,
        name: &BareJid,
        account: AccountId,
    ) -> Result<Self, StoreError> {
        let mut holders = match indexed_authors(database, std::slice::from_ref(&account)).await? {
            Some(authors) => database.message_holders(name, &authors).await?,
            None => None,
        };
        if let Some(holders) = &mut holders {
            // A room whose subject the account has set is visited even if its archive has no message to read.
            for room in marked_rooms(database, Mark::Subject, &account).await? {
                holders.entry(room).or_insert(NO_IDS);
            }
            // A moderation changes a message of any age.
            for room in marked_rooms(database, Mark::Moderation, &account).await? {
                holders.insert(room, ALL_IDS);
            }
        }
        Ok(Self { database, account, holders, room_and_occupant_id: None, unread: None })
    }

    /// Whether the last page has completed its room.
    pub(super) fn is_room_complete(&self) -> bool {
        self.unread.is_none()
    }

    /// Returns the next page, which may be empty. Every room that may have a text of the account yields at least one
    /// page.
    pub(super) async fn next(&mut self) -> Result<Option<(BareJid, Vec<StoredMessage>)>, StoreError> {
        if self.is_room_complete()
            && let Some((room, record, ids)) = self.next_room().await?
        {
            let secret = secret_of(&record).ok_or_else(|| corrupt_room(room.as_str()))?;
            self.room_and_occupant_id = Some((room, occupant_id_of(&secret, &self.account)));
            self.unread = Some(ids);
        }
        let (Some((room, id)), Some(ids)) = (&self.room_and_occupant_id, self.unread.take()) else { return Ok(None) };
        let (mut messages, unread) = self.database.messages_in_range(room, id, ids).await?;
        self.unread = unread;
        // Check the sender, because another occupant's message may quote the id.
        messages.retain(|message| Element::parse(&message.stanza).is_ok_and(|it| is_from_occupant(&it, id)));
        Ok(Some((room.clone(), messages)))
    }

    /// The next room, with the stored value that holds its secret, and the ids to read.
    async fn next_room(&mut self) -> Result<Option<(BareJid, Vec<u8>, Ids)>, StoreError> {
        let Some(holders) = &mut self.holders else {
            return self.next_room_without_index().await;
        };
        while let Some((holder, ids)) = holders.pop_first() {
            for key in RECORD_KEYS {
                if let Some(record) = self.database.data(&holder, key).await? {
                    return Ok(Some((holder, record.into(), ids)));
                }
            }
        }
        Ok(None)
    }

    /// Like `next_room`, but goes through all rooms and kept archives in the order of their addresses.
    async fn next_room_without_index(&self) -> Result<Option<(BareJid, Vec<u8>, Ids)>, StoreError> {
        let last_room = self.room_and_occupant_id.as_ref().map_or("", |(room, _)| room.as_str());
        let mut candidates = Vec::new();
        for key in RECORD_KEYS {
            if let Some(candidate) = self.database.next_owner_with_value(key, last_room).await? {
                candidates.push(candidate);
            }
        }
        let Some((name, record)) = candidates.into_iter().min() else { return Ok(None) };
        Ok(Some((parse_room(&name)?, record, ALL_IDS)))
    }
}
