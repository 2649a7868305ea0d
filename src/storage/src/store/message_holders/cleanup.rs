//! Deletes the rows of the index `message_holders` that an erasure or a rename makes obsolete. A row says that a
//! *holder*, an account or a room, has stored messages about a key: an address or an author's id. A message that
//! arrives during the cleanup must keep its row, so there are four steps:
//!
//! 1. Mark the rows, and invalidate the writers' caches. From now on, a message that needs a row clears its mark.
//! 2. Wait for the running transactions, which may have relied on a row before it was marked.
//! 3. The caller erases or readdresses the messages.
//! 4. Delete the rows that still have this mark.
//!
//! Lookups ignore marks, so an interruption loses nothing. Steps 1 and 4 skip locked rows, so they cannot deadlock with
//! a writer.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::warn;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::stores::{MessageStore, STORES_PER_STATEMENT};
use super::workers;
use crate::database::{Database, OPERATION_TIMEOUT, Value, bind_by_name};
use crate::statements::message_store::holders::Key;
use crate::statements::random_step::random_step;
use crate::store::SqlStore;
use crate::store::query::number_list;

const WRITER_POLL_PAUSE: Duration = Duration::from_millis(20);

/// The rows of the index that [`SqlStore::forget_holders`] may delete.
#[derive(Default)]
pub struct MarkedHolders(Vec<MarkedPage>);

/// The rows of one key that one statement has marked.
struct MarkedPage {
    digest: i64,
    /// A random number that tells this cleanup's mark from those of others.
    mark: Value<'static>,
    stores: Vec<MessageStore>,
}

impl SqlStore {
    /// Marks the rows of these stores' conversations with `peer`.
    pub(crate) async fn mark_peer(&self, peer: &BareJid, stores: &[u64]) -> Result<MarkedHolders, StoreError> {
        let page = self.mark_page(Key::Peer(peer.as_str()).digest(), peer, stores).await?;
        self.wait_for_writers(Vec::from_iter(page)).await
    }

    /// Marks the rows of a removed account's address and of its ids as an author. Call it before reading the messages
    /// to erase.
    pub async fn mark_mentions(&self, address: &BareJid, authors: &[String]) -> Result<MarkedHolders, StoreError> {
        let mut pages = Vec::new();
        for digest in self.used_keys(address, authors).await? {
            for rows in self.all_holders(digest).await?.chunks(STORES_PER_STATEMENT as usize) {
                let stores = rows.iter().map(|row| row.number("number")).collect::<Result<Vec<_>, _>>()?;
                pages.extend(self.mark_page(digest, address, &stores).await?);
            }
        }
        self.wait_for_writers(pages).await
    }

    /// Marks these stores' rows of a key. Marks none if an account called `name` exists, because the rows may be about
    /// that account. The stores must be in order. Returns `None` if no row was marked.
    async fn mark_page(&self, digest: i64, name: &BareJid, stores: &[u64]) -> Result<Option<MarkedPage>, StoreError> {
        let (Some(&first), Some(&last)) = (stores.first(), stores.last()) else { return Ok(None) };
        // On PostgreSQL, the statement also raises the counter `holder-deletions`, which invalidates the writers'
        // caches.
        let sql = self.for_dialect(
            "WITH marked AS (UPDATE message_holders SET mark = $mark WHERE digest = $digest AND owner BETWEEN $first_owner AND $last_owner AND owner = ANY (ARRAY(\
             SELECT owner FROM message_holders WHERE digest = $digest AND owner BETWEEN $first_owner AND $last_owner AND owner = ANY (translate($owners, '[]', '{}')::int[]) \
             FOR UPDATE SKIP LOCKED)) AND NOT EXISTS (SELECT 1 FROM accounts WHERE account = $name) RETURNING owner), \
             counted AS (INSERT INTO deployment_counters AS c (name, value) SELECT 'holder-deletions', 1 FROM marked LIMIT 1 \
             ON CONFLICT (name) DO UPDATE SET value = c.value + 1) \
             SELECT CAST(owner AS BIGINT) AS number, (SELECT account FROM logs WHERE number = owner) AS account FROM marked",
            "UPDATE message_holders SET mark = $mark WHERE digest = $digest AND owner BETWEEN $first_owner AND $last_owner AND owner IN (SELECT value FROM json_each($owners)) \
             AND NOT EXISTS (SELECT 1 FROM accounts WHERE account = $name) \
             RETURNING owner AS number, (SELECT account FROM logs WHERE number = owner) AS account",
        );
        let mark = random_step(i32::MAX.unsigned_abs())?;
        let owners = number_list(stores.iter().copied());
        let values = [
            ("digest", Value::Integer(digest)),
            ("mark", mark),
            ("owners", Value::Text(&owners)),
            ("first_owner", first.into()),
            ("last_owner", last.into()),
            ("name", Value::Jid(name)),
        ];
        let statement = bind_by_name(sql, &values)?;
        let worker_values = [Value::Integer(digest), mark, Value::Text(&owners)];
        let on_workers = |_| self.mark_on_workers(name, &worker_values);
        let rows = self.reader.by_layout(self.reader.fetch_rows(statement.sql, &statement.values), on_workers).await?;
        if rows.is_empty() {
            return Ok(None);
        }
        let stores = rows.iter().map(MessageStore::read).collect::<Result<_, _>>()?;
        Ok(Some(MarkedPage { digest, mark, stores }))
    }

    /// Returns the pages once the transactions that are writing messages have ended. After a timeout it returns no
    /// pages, so that no row is deleted. On SQLite and Citus, marking has already waited for those transactions.
    async fn wait_for_writers(&self, pages: Vec<MarkedPage>) -> Result<MarkedHolders, StoreError> {
        let is_plain_postgres = matches!(*self.database, Database::Postgres(_)) && !self.is_distributed();
        if !pages.is_empty() && is_plain_postgres {
            let mut running = self.writing_transactions().await?;
            let started = Instant::now();
            while !running.is_empty() {
                if started.elapsed() > OPERATION_TIMEOUT {
                    warn!(
                        "archives keep the hash of an erased or renamed address, because a long transaction is writing messages"
                    );
                    return Ok(MarkedHolders::default());
                }
                sleep(WRITER_POLL_PAUSE).await;
                // Keep the intersection: transactions that began after the marking need not end.
                let still_running = self.writing_transactions().await?;
                running.retain(|id| still_running.contains(id));
            }
        }
        Ok(MarkedHolders(pages))
    }

    /// The virtual ids of the transactions that are writing messages. They are found by their locks, because a
    /// statement locks its tables before it takes its snapshot, but may get a transaction id only later.
    async fn writing_transactions(&self) -> Result<BTreeSet<String>, StoreError> {
        let sql = "SELECT virtualtransaction FROM pg_locks WHERE mode = 'RowExclusiveLock' \
                   AND relation IN ('log_entries'::regclass, 'message_holders'::regclass) \
                   AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
        self.reader.fetch_rows(sql, &[]).await?.iter().map(|row| row.text("virtualtransaction")).collect()
    }

    /// Deletes the marked rows that no message has needed since. Only the holders that `is_erased_from` accepts lose
    /// their rows, so that a later erasure finds the others.
    pub async fn forget_holders(
        &self,
        marked: MarkedHolders,
        is_erased_from: impl Fn(&BareJid) -> bool,
    ) -> Result<(), StoreError> {
        for mut page in marked.0 {
            page.stores.retain(|store| {
                // The store of a removed account has no name, and always loses its row.
                let Some(account) = &store.account else { return true };
                BareJid::from_prepared(account).is_ok_and(|holder| is_erased_from(&holder))
            });
            self.delete_marked_rows(page).await?;
        }
        Ok(())
    }

    /// Deletes those rows of a page that still have its mark.
    async fn delete_marked_rows(&self, page: MarkedPage) -> Result<(), StoreError> {
        let MarkedPage { digest, mark, stores } = page;
        let sql = self.for_dialect(
            "DELETE FROM message_holders WHERE digest = $digest AND owner BETWEEN $first_owner AND $last_owner AND owner = ANY (ARRAY(\
             SELECT owner FROM message_holders WHERE digest = $digest AND owner BETWEEN $first_owner AND $last_owner AND owner = ANY (translate($owners, '[]', '{}')::int[]) \
             AND mark = $mark FOR UPDATE SKIP LOCKED))",
            "DELETE FROM message_holders WHERE digest = $digest AND owner BETWEEN $first_owner AND $last_owner AND owner IN (SELECT value FROM json_each($owners)) \
             AND mark = $mark",
        );
        let numbers = BTreeSet::from_iter(stores.iter().map(|it| it.number));
        let (Some(&first), Some(&last)) = (numbers.first(), numbers.last()) else { return Ok(()) };
        let owners = number_list(numbers.iter().copied());
        let values = [
            ("digest", Value::Integer(digest)),
            ("mark", mark),
            ("owners", Value::Text(&owners)),
            ("first_owner", first.into()),
            ("last_owner", last.into()),
        ];
        let statement = bind_by_name(sql, &values)?;
        let worker_values = [Value::Integer(digest), mark, Value::Text(&owners)];
        let on_workers = |_| self.reader.fetch_archive_rows(workers::DELETE_MARKED, &worker_values);
        self.reader.by_layout(self.reader.fetch_rows(statement.sql, &statement.values), on_workers).await?;
        Ok(())
    }
}
