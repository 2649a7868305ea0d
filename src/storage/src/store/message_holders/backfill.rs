//! Adds the messages that are already stored to `message_holders`, the index of the stores that hold messages about an
//! account. A *holder* is the account or room that owns such a store. An index row has the store's number, a range of
//! message ids, and the digest of a `Key`, which is an address or an author's id.
//!
//! Each start of a single process or of a new cluster increments the counters `generation` and `indexed-generation`. An
//! earlier release, which does not maintain the index, increments only `generation`. So the index is complete only
//! while both are equal, and otherwise the backfill starts again.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::message_store::StoredId;
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{Element, ns};

use super::stores::{MessageCursor, MessageStore};
use crate::database::{Profile, Row, Value};
use crate::statements::citus::settings;
use crate::statements::message_store::holders::{ADD_BY_NUMBER, ADD_ON_WORKERS, Holders, Ids, occupant_id, row_values};
use crate::store::SqlStore;

/// Makes erasures scan until all messages are indexed again.
pub(crate) const RESTART_BACKFILL: &str = "DELETE FROM backfills WHERE name = 'message-holders'";
const BATCH_SIZE: u64 = 2_000;
/// In a deadlock with a writer, the statement gives up after 500 ms, before PostgreSQL would abort the writer.
const YIELDING: Profile = Profile { settings: &[("lock_timeout", "500")], ..Profile::DEFAULT };

impl SqlStore {
    /// The name of the backfill whose step is [`SqlStore::backfill_message_holders`].
    pub const MESSAGE_HOLDERS_BACKFILL: &str = "message-holders";

    /// Whether the index covers all stored messages.
    pub(crate) async fn has_message_holders(&self) -> Result<bool, StoreError> {
        Ok(!self.has_earlier_release_run().await? && self.is_backfilled(Self::MESSAGE_HOLDERS_BACKFILL).await?)
    }

    async fn has_earlier_release_run(&self) -> Result<bool, StoreError> {
        let sql = "SELECT 1 FROM deployment_counters WHERE name = 'generation' \
                   AND value NOT IN (SELECT value FROM deployment_counters WHERE name = 'indexed-generation')";
        Ok(self.reader.fetch_optional_row(sql, &[]).await?.is_some())
    }

    /// Restarts the backfill if an earlier release has run since it began. All routers must maintain the index by now.
    pub async fn restart_outdated_message_holders(&self) -> Result<(), StoreError> {
        if self.has_earlier_release_run().await? {
            self.reader.fetch_rows(RESTART_BACKFILL, &[]).await?;
            let sql = "INSERT INTO deployment_counters (name, value) SELECT 'indexed-generation', value FROM deployment_counters \
                       WHERE name = 'generation' ON CONFLICT (name) DO UPDATE SET value = excluded.value";
            self.reader.fetch_rows(sql, &[]).await?;
        }
        Ok(())
    }

    /// Increments both counters, and returns the generation.
    pub(crate) async fn increment_generation(&self) -> Result<u64, StoreError> {
        let sql = "INSERT INTO deployment_counters (name, value) VALUES ('generation', 1), ('indexed-generation', 1) \
                   ON CONFLICT (name) DO UPDATE SET value = deployment_counters.value + 1 RETURNING name, value";
        for row in self.reader.fetch_rows(sql, &[]).await? {
            if row.text("name")? == "generation" {
                return row.number("value");
            }
        }
        Err(StoreError::Broken("the generation counter returned no value".into()))
    }

    /// Indexes one batch of messages after a position, which is empty at first. Returns the next position, or `None` at
    /// the end.
    pub async fn backfill_message_holders(&self, position: &str) -> Result<Option<String>, StoreError> {
        let after = MessageCursor::from_position(position);
        let stores = self.message_stores_from(after.owner, after.store_limit()).await?;
        let Some(last) = stores.last() else { return Ok(None) };
        let sql = "SELECT CAST(owner AS BIGINT) AS number, id, peer, stanza FROM log_entries \
                   WHERE (owner, id) > ($1, $2) AND owner <= $3 ORDER BY owner, id LIMIT $4";
        let values = [after.owner, after.id, last.number, BATCH_SIZE].map(Value::from_u64);
        let rows = self.reader.fetch_archive_rows(sql, &values).await?;
        // A full batch continues after its last message. A shorter one has completed all of `stores`.
        let next = match rows.get(BATCH_SIZE as usize - 1) {
            Some(row) => MessageCursor::at(&stores, row.number("number")?, row.number("id")?),
            None => MessageCursor::at(&stores, last.number + 1, 0),
        };
        let rooms = self.read_room_values(after.owner, next.owner.min(last.number)).await?;
        self.add_holders_of(&stores, &rows, &rooms).await?;
        Ok(Some(next.to_position()))
    }

    /// Adds the index rows for a batch of messages and for the subjects of the batch's rooms.
    async fn add_holders_of(
        &self,
        stores: &[MessageStore],
        rows: &[Row],
        rooms: &RoomValues,
    ) -> Result<(), StoreError> {
        let mut names = BTreeMap::new();
        for store in stores {
            if let Some(name) = store.account.as_deref() {
                names.insert(store.number, name);
            }
        }
        let peers = rows.iter().map(|row| row.text("peer")).collect::<Result<Vec<_>, _>>()?;
        let mut holders = Holders::default();
        for (row, peer) in rows.iter().zip(&peers) {
            // The store of a removed account has no name, and is not indexed.
            let Some(owner) = names.get(&row.number("number")?) else { continue };
            let id = StoredId(row.number("id")?);
            let stanza = row.bytes("stanza")?;
            let peer = peer.split('/').next().unwrap_or_default();
            holders.add_message(owner, peer, id, &stanza);
            if let Some(moderator) = moderator(&stanza)
                && !rooms.known_moderators.contains(&moderator)
            {
                holders.add_occupant(owner, peer, &moderator, Ids::starting_at(id));
            }
            tokio::task::consume_budget().await;
        }
        for subject in &rooms.subjects_by_unknown_authors {
            if let Some(room) = names.get(&subject.store) {
                holders.add_occupant(room, room, &subject.author, subject.ids);
            }
        }
        let index_rows = self.index_rows_for(holders, &names).await?;
        self.add_holders(&index_rows).await
    }

    /// Converts holders to the rows that [`SqlStore::add_holders`] takes. `names` has the account of each store in the
    /// batch.
    async fn index_rows_for(
        &self,
        holders: Holders<'_>,
        names: &BTreeMap<u64, &str>,
    ) -> Result<Vec<(u64, i64, Ids)>, StoreError> {
        // Rows name their store by its number, because an account may have been renamed since it was read.
        let numbers = BTreeMap::from_iter(names.iter().map(|(number, name)| (*name, *number)));
        let mut index_rows = Vec::new();
        for ((holder, digest), ids) in holders.rows {
            if let Some(&number) = numbers.get(holder) {
                index_rows.push((number, digest, ids));
            }
        }
        // Messages that name their author only by an occupant id also need a row for their room, so that
        // `find_rooms_with_occupant_ids` finds it. One row in the room's own store suffices for all holders.
        let mut ids_by_room = BTreeMap::new();
        for ((_, room), ids) in holders.rooms {
            ids_by_room.entry(room).or_insert(ids).extend(ids);
        }
        for (room, ids) in ids_by_room {
            let number = match numbers.get(room) {
                Some(number) => Some(*number),
                None => self.message_store_number(room).await?,
            };
            if let Some(number) = number {
                // A room's row has the number of its store in place of a digest.
                index_rows.push((number, number.cast_signed(), ids));
            }
        }
        Ok(index_rows)
    }

    /// Adds distinct rows, each given by its store's number and its key's digest.
    pub(crate) async fn add_holders(&self, rows: &[(u64, i64, Ids)]) -> Result<(), StoreError> {
        let for_workers = settings::for_workers(&YIELDING);
        for batch in rows.chunks(BATCH_SIZE as usize) {
            let values =
                &Vec::from_iter(batch.iter().flat_map(|&(store, digest, ids)| row_values(store.into(), digest, ids)));
            let add = |profile, sql| self.reader.with_retries(move |it| it.fetch_bulk_rows_with(profile, sql, values));
            self.reader.by_layout(add(&YIELDING, &ADD_BY_NUMBER), |_| add(&for_workers, &ADD_ON_WORKERS)).await?;
        }
        Ok(())
    }

    /// Reads the subjects and the known authors of the rooms whose stores are numbered from `first` to `last`.
    async fn read_room_values(&self, first: u64, last: u64) -> Result<RoomValues, StoreError> {
        let sql = self.for_dialect(
            "SELECT CAST(l.number AS BIGINT) AS number, d.key, d.value FROM logs l, LATERAL (SELECT key, value FROM account_data \
             WHERE account = l.account AND key >= $3 AND key < $3 || '~' OFFSET 0) d WHERE l.number BETWEEN $1 AND $2",
            "SELECT l.rowid AS number, d.key, d.value FROM logs l CROSS JOIN account_data d \
             WHERE l.number BETWEEN $1 AND $2 AND d.account = l.account AND d.key >= $3 AND d.key < $3 || '~'",
        );
        let mut rooms = RoomValues::default();
        let mut known_subject_authors = BTreeSet::new();
        // This prefix matches both the subject itself and the keys `subject-by:…`, which hold known authors.
        for row in self.reader.fetch_rows(sql, &[first.into(), last.into(), "subject".into()]).await? {
            let value = row.bytes("value")?;
            if row.text("key")? != "subject" {
                known_subject_authors.insert(String::from_utf8_lossy(&value).into_owned());
            } else if let Ok(subject) = Element::parse(&value)
                && let Some(author) = occupant_id(&subject)
            {
                rooms.subjects_by_unknown_authors.push(Subject {
                    store: row.number("number")?,
                    author: author.to_owned(),
                    ids: subject_ids(&subject).unwrap_or(Ids::ALL),
                });
            }
        }
        rooms.subjects_by_unknown_authors.retain(|subject| !known_subject_authors.contains(&subject.author));

        for row in self.reader.fetch_rows(sql, &[first.into(), last.into(), "moderated-by:".into()]).await? {
            let value = row.bytes("value")?;
            rooms.known_moderators.insert(String::from_utf8_lossy(&value).into_owned());
        }
        Ok(rooms)
    }
}

/// The rooms' stored values that decide which subjects and moderations need an index row.
///
/// Those name their author only by an occupant id. Since release 0.1.3, a room links that id to the account in a value
/// under `subject-by:…` or `moderated-by:…`. Only the authors without such a link need the index.
#[derive(Default)]
struct RoomValues {
    subjects_by_unknown_authors: Vec<Subject>,
    /// The occupant ids of the moderators that a room has linked to an account.
    known_moderators: BTreeSet<String>,
}

/// A room's current subject.
struct Subject {
    /// The number of the room's store.
    store: u64,
    /// The occupant id of the subject's author.
    author: String,
    /// The message ids for the time at which the subject was set.
    ids: Ids,
}

/// The range for the time at which a subject was set. The room's own stamp is the last one.
fn subject_ids(subject: &Element) -> Option<Ids> {
    let delay = subject.children().filter(|it| it.is(ns::DELAY, "delay")).last()?;
    let stamp = DateTime::parse(delay.attribute("stamp")?)?;
    let time = Timestamp(stamp.0.try_into().ok()?);
    Some(Ids::starting_at(StoredId::first_at_or_after(time)))
}

/// The moderator's occupant id in the tombstone or the announcement of a moderation (XEP-0425).
fn moderator(stanza: &[u8]) -> Option<String> {
    let may_be_moderation = str::from_utf8(stanza).is_ok_and(|text| text.contains(ns::MODERATION));
    if !may_be_moderation {
        return None;
    }
    let message = Element::parse(stanza).ok()?;
    let mut retractions = message.children().filter(|it| it.namespace() == ns::RETRACTION);
    retractions.find_map(|it| occupant_id(it.child(ns::MODERATION, "moderated")?)).map(str::to_owned)
}
