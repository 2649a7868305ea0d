//! The optional full-text index of the archives: a GIN index in PostgreSQL, and FTS5 in SQLite.
//!
//! `writes/search_index` splits text into words, so that both databases find the same messages, and no user's text is
//! query syntax. `matches` finds index entries, in steps that `windows` sizes. `archives` then looks up their owners
//! and messages, in separate statements because Citus keeps those on different nodes. `recent` and `newest` serve the
//! searches without an index.

mod archives;
mod matches;
mod newest;
mod recent;
mod windows;

use std::sync::atomic::Ordering;

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery};
use vesta_xmpp::{BareJid, Jid};

use matches::{Matches, Scope};
use windows::Windows;

use super::SqlStore;
use crate::database::reads::Reader;
use crate::database::{Database, Row, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::call::comma_separated;
use crate::statements::message_store::peer;
use crate::writes::search_index::{REINDEX_POSTGRES, REINDEX_SQLITE, extract_words, index_entry};

const WORDS_PER_SEARCH_MAX: usize = 32;
/// The fewest matches that one statement looks up, even for a smaller page.
const LOOKUPS_MIN: usize = 16;

/// A message that a search of a whole domain has found.
pub struct SearchHit {
    /// The account or room whose archive contains the message.
    pub owner: String,
    /// The entry's id in the owner's archive.
    pub id: StoredId,
    /// The stanza.
    pub stanza: Vec<u8>,
}

/// The primary key of a message and of its index entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Key {
    owner: i64,
    id: u64,
}

impl Key {
    fn read(row: &Row) -> Result<Self, DatabaseFault> {
        Ok(Self { owner: row.get::<i32>("owner")?.into(), id: row.get_u64("id")? })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Backend {
    Sqlite,
    Postgres,
    Citus,
}

/// Runs the statements of one search, on a replica if there is one.
struct Searcher {
    reader: Reader,
    backend: Backend,
}

fn search_words(text: &str) -> Vec<String> {
    extract_words(text).into_iter().take(WORDS_PER_SEARCH_MAX).collect()
}

fn is_with_peer(stored_peer: &str, wanted: &Jid) -> bool {
    stored_peer == wanted.as_str() || stored_peer.split('/').next() == Some(wanted.as_str())
}

impl SqlStore {
    /// Indexes the messages that are archived from now on, and allows searches.
    pub fn enable_search_index(&self) {
        self.has_search_index.store(true, Ordering::Relaxed);
    }

    /// Whether [`SqlStore::enable_search_index`] was called.
    pub fn has_search_index(&self) -> bool {
        self.has_search_index.load(Ordering::Relaxed)
    }

    async fn searcher(&self) -> Result<Searcher, StoreError> {
        let backend = match *self.database {
            Database::Sqlite { .. } => Backend::Sqlite,
            Database::Postgres(_) if self.reader.is_archive_distributed().await? => Backend::Citus,
            Database::Postgres(_) => Backend::Postgres,
        };
        Ok(Searcher { reader: self.reader.prefer_replica(), backend })
    }

    /// The first id after `after` that is within the retention of one of these domains.
    fn first_searchable_id(&self, domains: &[&str], after: StoredId) -> u64 {
        let cutoffs = domains.iter().map(|domain| self.cutoffs.first_unexpired_id(domain).0);
        let earliest_cutoff = cutoffs.min().unwrap_or(0);
        after.0.saturating_add(1).max(earliest_cutoff)
    }

    /// Whether an account's message belongs to one of these domains, and is within that domain's retention.
    fn is_unexpired_in(&self, domains: &[&str], account: &str, id: StoredId) -> bool {
        let domain = account.rsplit('@').next().unwrap_or_default();
        domains.contains(&domain) && id >= self.cutoffs.first_unexpired_id(domain)
    }

    /// The ids of one account's messages that contain all words of `text`. `None` if there is no index.
    pub(crate) async fn search_archive(
        &self,
        account: &BareJid,
        text: &str,
        query: &StoredQuery,
    ) -> Result<Option<Vec<StoredId>>, StoreError> {
        if !self.has_search_index() {
            return Ok(None);
        }
        let searcher = self.searcher().await?;
        let Some(owner) = archives::number_of(&searcher.reader, account).await? else { return Ok(Some(Vec::new())) };
        let scope = Scope::Archive { owner, peer_hash: query.peer.as_ref().map(peer::hash) };
        let first_id = query.after.map_or(0, |id| id.0.saturating_add(1));
        let end_id = query.before.map_or(u64::MAX, |id| id.0);
        let windows = Windows::new(first_id..end_id, query.backwards, query.limit);
        let mut matches = Matches::new(&searcher, search_words(text), scope, windows);
        let is_wanted = |peer: &String| query.peer.as_ref().is_none_or(|wanted| is_with_peer(peer, wanted));
        let limit = query.limit as usize;
        let mut found = Vec::new();
        while found.len() < limit
            && let Some(keys) = matches.next_batch().await?
        {
            let peers = searcher.peers(&keys).await?;
            for key in &keys {
                if peers.get(key).is_some_and(is_wanted) {
                    found.push(StoredId(key.id));
                }
            }
        }
        found.truncate(limit);
        Ok(Some(found))
    }

    /// Searches the archives of several domains, such as a host and its room service. The results are newest first, and
    /// start after the cursor `before`, which is an entry's id and its owner.
    pub async fn search_domains(
        &self,
        domains: &[&str],
        text: &str,
        after: StoredId,
        before: (StoredId, &str),
        limit: u32,
    ) -> Result<Vec<SearchHit>, StoreError> {
        let searcher = self.searcher().await?;
        let scope = Scope::Keys(searcher.keys_of_domains(domains).await?);
        let (before_id, _) = before;
        // The cursor's own id is included, because other owners may have an entry with the same id.
        let ids = self.first_searchable_id(domains, after)..before_id.0.saturating_add(1);
        let is_newest_first = true;
        let windows = Windows::new(ids, is_newest_first, limit);
        let mut matches = Matches::new(&searcher, search_words(text), scope, windows);
        let limit = limit as usize;
        let mut hits = Vec::new();
        while hits.len() < limit
            && let Some(keys) = matches.next_batch().await?
        {
            let mut found = searcher.with_accounts(&keys).await?;
            found.retain(|(key, account)| {
                let id = StoredId(key.id);
                self.is_unexpired_in(domains, account, id) && (id, account.as_str()) < before
            });
            // Newest first, and then by descending owner, as the cursor requires.
            found.sort_unstable_by(|(a, a_account), (b, b_account)| (b.id, b_account).cmp(&(a.id, a_account)));
            let lookups_per_statement = (limit - hits.len()).max(LOOKUPS_MIN);
            for chunk in found.chunks(lookups_per_statement) {
                if hits.len() < limit {
                    hits.extend(searcher.hits(chunk).await?);
                }
            }
        }
        hits.truncate(limit);
        Ok(hits)
    }

    /// Indexes messages that were archived earlier. Entries that an earlier release has written get their domain.
    pub async fn index_messages(&self, account: &BareJid, messages: &[StoredMessage]) -> Result<(), StoreError> {
        let Some(owner) = archives::number_of(&self.reader, account).await? else {
            return Ok(());
        };
        let entries: serde_json::Value =
            messages.iter().filter_map(|it| index_entry(account, it.id, &it.stanza)).collect();
        let sql = self.for_dialect(REINDEX_POSTGRES, REINDEX_SQLITE);
        self.reader.fetch_archive_rows(sql, &[Value::Text(&entries.to_string()), Value::Integer(owner)]).await.map(drop)
    }
}

/// The former name of [`SearchHit`].
#[deprecated(note = "renamed to `SearchHit`")]
pub type Found = SearchHit;
