//! Keeps a room's archive for administrators after the room has ended: that of a temporary room, or of any room at a
//! host that keeps all messages.
//!
//! The messages move to an entity of the same service, `NAME~TIME~RANDOM`, which is no room. So searches, retention and
//! erasure cover them like any other archive, and a later room of that name inherits nothing.

use std::collections::BTreeSet;

use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_engine::store::{Change, RETENTION_DAYS_KEY};
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_management::{CommandContext, coded};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element};

use super::requests::RemoveArchive;
use super::room::ROOM_KEY;
use super::room::authors::Mark;
use super::room::stored::{is_persistent, secret_of};
use crate::catalog::UPDATE_INTERVAL;
use crate::destruction::{Act, Guard, has_archived_messages};
use crate::due_work;
use crate::entity::{hash_name, stored_values};
use crate::xep0313_archive::TemporaryRooms;

/// The key that marks an entity as a kept archive. Like a room's record, the value has the secret of the occupant ids.
pub(super) const KEPT_ARCHIVE_KEY: &str = "ended-room";
/// The most bytes of a room's name in its archive's address. The rest of the localpart is for `~TIME~RANDOM`.
const NAME_BYTES_MAX: usize = 900;

/// The key that the kept archives of a room's name have.
fn name_key(room: &BareJid) -> String {
    format!("ended-room-of:{}", hash_name(room.as_str()))
}

/// The key of the archives that `remove_empty` checks at this time of day. An archive gets the key of the time at which
/// its room has ended, so it is checked once a day.
fn check_key(now: Timestamp) -> String {
    let second_of_day = now.0 / 1_000 % 86_400;
    format!("ended-room-check:{}", second_of_day / UPDATE_INTERVAL.as_secs())
}

/// Moves the messages of the context's room aside, unless they may be destroyed with the room. `policy` can keep those
/// of a temporary room even then.
pub(super) async fn keep(context: &mut Context<'_>, policy: TemporaryRooms) -> Result<(), StoreError> {
    let store = context.store();
    let room = context.account.jid.clone();
    let must_keep = Guard::for_user(context).may_destroy(Act::RemoveRoom).is_err();
    // A router of an earlier release would take the archive for an incomplete room, and delete it.
    let may_keep = policy != TemporaryRooms::Delete && context.all_routers_support(ClusterFeature::KeptArchives);
    if !must_keep && !may_keep {
        return Ok(());
    }
    context.wait_for_writes().await?;
    if !has_archived_messages(store, &room).await? {
        return Ok(());
    }
    let mut values = store.all_data(&room).await?;
    let record = values.iter().find(|(key, _)| key == ROOM_KEY).map(|(_, record)| record);
    if !must_keep {
        let is_temporary = record.is_some_and(|it| !is_persistent(it));
        // `Auto` keeps no archives in a database from before release 0.1.3. Such a database is recognised by its mark
        // for keeping retracted messages.
        if !is_temporary || (policy == TemporaryRooms::Auto && store.has_kept_retracted_messages().await?) {
            return Ok(());
        }
    }
    let secret = record.and_then(|it| secret_of(it)).unwrap_or_default();
    // The archive inherits the room's retention and its marks of moderations, and gets the keys by which it is found.
    values.retain(|(key, _)| key == RETENTION_DAYS_KEY || key.starts_with(Mark::Moderation.key_prefix()));
    values.push((KEPT_ARCHIVE_KEY.into(), Element::new("", "room").with("secret", secret).to_bytes("")));
    values.push((name_key(&room), Default::default()));
    values.push((check_key(context.now()), Default::default()));
    let changes = values.into_iter().map(|(key, value)| Change::DataPut { key, value }).collect();
    let is_moved = context.move_messages(&new_address(context)?, changes).await?;
    if must_keep && !is_moved {
        return Err(StoreError::Broken(format!("cannot keep the archive of {room}")));
    }
    Ok(())
}

/// A new address of the form `NAME~TIME~RANDOM` for the archive of the context's room.
fn new_address(context: &Context<'_>) -> Result<BareJid, StoreError> {
    let name = context.account.jid.local().unwrap_or_default();
    let domain = context.account.jid.domain();
    let now = DateTime::from_unix_ms(context.now().0).to_string();
    let digits = String::from_iter(now.matches(char::is_numeric));
    // The time is padded to 17 digits, which is the length of a date and time with milliseconds.
    let suffix = format!("~{digits:0<17}~{}@{domain}", &hash_name(&context.random_id())[..6]);
    let short_name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
    let address = BareJid::parse(&[short_name, &suffix].concat());
    // A name in a right-to-left script cannot be followed by Latin letters, so such an address has only the suffix.
    address.or_else(|_| BareJid::parse(&suffix)).map_err(|error| StoreError::Broken(error.to_string()))
}

/// A room's address, followed by the kept archives of earlier rooms of its name, newest first.
pub async fn archives_of(store: &dyn Store, room: &BareJid) -> Result<Vec<BareJid>, StoreError> {
    let earlier = stored_values(store, room.domain(), &name_key(room)).await?.into_iter().rev();
    Ok([room.clone()].into_iter().chain(earlier.map(|(archive, _)| archive)).collect())
}

/// Those of [`archives_of`] that are no room.
pub(super) async fn kept_archives_of(store: &dyn Store, address: &BareJid) -> Result<Vec<BareJid>, StoreError> {
    let is_room = store.data(address, KEPT_ARCHIVE_KEY).await?.is_none();
    // The list begins with `address` itself, which stays only if it is a kept archive.
    let first_kept = usize::from(is_room);
    Ok(archives_of(store, address).await?.split_off(first_kept))
}

/// Deletes the context's entity if it is a kept archive.
pub(super) async fn remove(context: &mut Context<'_>) -> Result<(), StoreError> {
    match context.store().data(&context.account.jid, KEPT_ARCHIVE_KEY).await? {
        Some(_) => context.remove_entity().await,
        None => Ok(()),
    }
}

/// The services in which [`remove_empty`] has archives to check.
pub(super) async fn due_services(call: &CommandContext) -> Result<BTreeSet<String>, StoreError> {
    call.database().domains_with_value(&check_key(call.now())).await
}

/// Deletes the archives that are due for a check and have no message left.
pub(super) async fn remove_empty(call: &CommandContext, service: &BareJid) -> coded::Result<()> {
    let due = stored_values(call.database(), service.as_str(), &check_key(call.now())).await?;
    let removals = Vec::from_iter(due.iter().map(|(archive, _)| remove_if_empty(call, archive)));
    due_work::run_all(removals).await?;
    Ok(())
}

async fn remove_if_empty(call: &CommandContext, archive: &BareJid) -> coded::Result<()> {
    if !has_archived_messages(call.database(), archive).await? {
        call.request(archive, RemoveArchive {}).await?;
    }
    Ok(())
}
