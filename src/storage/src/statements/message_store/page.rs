//! Paged queries on an account's message store. Every query scans an index from the start of the page, so a page costs
//! the same at any position.

use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_xmpp::BareJid;

use super::peer;
use crate::database::reads::Reader;
use crate::database::{Row, Value, bind_by_name};
use crate::fault::DatabaseFault;

/// The supported batch sizes, in ids per statement. Unused parameters are padded with [`NO_ID`], so that few statements
/// are prepared.
const ID_BATCH_SIZES: [usize; 3] = [1, 8, 32];
/// An id that matches no entry.
const NO_ID: Value<'static> = Value::Integer(-1);

/// The combination of filters and ordering that a query uses. Each combination has its own prepared statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct QueryShape {
    view: View,
    peer: Option<PeerKind>,
    /// An index into [`ID_BATCH_SIZES`].
    id_batch_size_index: Option<usize>,
    selection: Selection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerKind {
    Bare,
    Full,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Selection {
    FirstPage,
    LastPage,
    Count,
}

/// The names of the parameters for the largest batch of ids.
static ID_PARAMETERS: LazyLock<Vec<String>> =
    LazyLock::new(|| (0..ID_BATCH_SIZES[ID_BATCH_SIZES.len() - 1]).map(|index| format!("id_{index}")).collect());

/// The SQL of every possible shape.
static STATEMENTS: LazyLock<Vec<(QueryShape, String)>> = LazyLock::new(|| {
    let mut statements = Vec::new();
    for view in [View::Archived, View::Waiting] {
        for peer in [None, Some(PeerKind::Bare), Some(PeerKind::Full)] {
            for ids in [None, Some(0), Some(1), Some(2)] {
                for selection in [Selection::FirstPage, Selection::LastPage, Selection::Count] {
                    let shape = QueryShape { view, peer, id_batch_size_index: ids, selection };
                    statements.push((shape, shape.statement()));
                }
            }
        }
    }
    statements
});

impl QueryShape {
    /// The `SELECT` with all filters except the list of ids.
    fn filtered_select(self) -> String {
        let mut sql = match self.selection {
            Selection::Count => "SELECT COUNT(*) AS count FROM log_entries".to_owned(),
            Selection::FirstPage | Selection::LastPage => "SELECT id, archived, stanza FROM log_entries".to_owned(),
        };
        sql += " WHERE owner = (SELECT number FROM logs WHERE account = $account)";
        sql += match self.view {
            View::Archived => " AND archived",
            View::Waiting => " AND waiting",
        };
        if self.id_batch_size_index.is_none() {
            sql += " AND id > $after AND id < $before";
        }
        if let Some(kind) = self.peer {
            // Queries for offline messages or for given ids match few rows, so they should not use the index on
            // `peer_hash`. A unary plus disables that index.
            let sign = if self.view == View::Waiting || self.id_batch_size_index.is_some() { "+" } else { "" };
            sql += &format!(" AND {sign}peer_hash = $peer_hash");
            sql += match kind {
                PeerKind::Full => " AND peer = $peer",
                PeerKind::Bare => " AND (peer = $peer OR substr(peer, 1, length($peer) + 1) = $peer || '/')",
            };
        }
        sql
    }

    /// Builds the SQL. Each id is looked up separately, because both databases scan all of the account's messages when
    /// given a list.
    fn statement(self) -> String {
        let select = self.filtered_select();
        if let Some(size_index) = self.id_batch_size_index {
            let names = &ID_PARAMETERS[..ID_BATCH_SIZES[size_index]];
            let lookups: Vec<_> = names.iter().map(|name| format!("{select} AND id = ${name}")).collect();
            return lookups.join(" UNION ALL ");
        }
        match self.selection {
            Selection::FirstPage => select + " ORDER BY id LIMIT $limit + 0",
            Selection::LastPage => select + " ORDER BY id DESC LIMIT $limit + 0",
            Selection::Count => select,
        }
    }

    fn cached_statement(self) -> Result<&'static str, DatabaseFault> {
        let found = STATEMENTS.iter().find(|(shape, _)| *shape == self);
        found.map(|(_, sql)| sql.as_str()).ok_or_else(|| DatabaseFault::Broken(format!("no statement for {self:?}")))
    }
}

/// A query on one account's message store.
pub(crate) struct MessageQuery<'a> {
    reader: &'a Reader,
    account: &'a BareJid,
    query: &'a StoredQuery,
}

impl<'a> MessageQuery<'a> {
    pub(crate) fn new(reader: &'a Reader, account: &'a BareJid, query: &'a StoredQuery) -> Self {
        Self { reader, account, query }
    }

    /// The matching entries, in id order.
    pub(crate) async fn fetch_page(&self) -> Result<Vec<StoredMessage>, StoreError> {
        let limit = self.query.limit as usize;
        let selection = if self.query.backwards { Selection::LastPage } else { Selection::FirstPage };
        let mut found = Vec::new();
        for ids in self.id_chunks() {
            if found.len() >= limit {
                break;
            }
            let rows = self.fetch_rows(selection, ids.as_deref()).await?;
            let mut messages = rows.iter().map(read_message).collect::<Result<Vec<_>, _>>()?;
            messages.sort_unstable_by_key(|message| message.id);
            if self.query.backwards {
                messages.reverse();
            }
            found.extend(messages);
        }
        found.truncate(limit);
        if self.query.backwards {
            found.reverse();
        }
        Ok(found)
    }

    /// The number of matching entries.
    pub(crate) async fn count(&self) -> Result<u64, StoreError> {
        let mut count = 0;
        for ids in self.id_chunks() {
            for row in self.fetch_rows(Selection::Count, ids.as_deref()).await? {
                count += row.get_u64("count")?;
            }
        }
        Ok(count)
    }

    /// The requested ids that are within the query's range, in result order, in chunks that fit one statement. Returns
    /// a single `None` if the query does not filter by id.
    fn id_chunks(&self) -> Vec<Option<Vec<StoredId>>> {
        let StoredQuery { ids: Some(ids), after, before, backwards, .. } = self.query else { return vec![None] };
        let is_in_range =
            |id: &StoredId| after.is_none_or(|after| *id > after) && before.is_none_or(|before| *id < before);
        let mut ids: Vec<_> = ids.iter().copied().filter(is_in_range).collect();
        ids.sort_unstable();
        ids.dedup();
        if *backwards {
            ids.reverse();
        }
        ids.chunks(ID_BATCH_SIZES[ID_BATCH_SIZES.len() - 1]).map(|chunk| Some(chunk.to_vec())).collect()
    }

    async fn fetch_rows(&self, selection: Selection, ids: Option<&[StoredId]>) -> Result<Vec<Row>, StoreError> {
        let StoredQuery { view, peer, after, before, limit, .. } = self.query;
        let size_index = ids.map(|ids| id_batch_size_index(ids.len()));
        let peer_kind = peer.as_ref().map(|peer| if peer.is_full() { PeerKind::Full } else { PeerKind::Bare });
        let shape = QueryShape { view: *view, peer: peer_kind, id_batch_size_index: size_index, selection };
        let mut values = vec![("account", Value::Text(self.account.as_str()))];
        if ids.is_none() {
            values.push(("after", after.map_or(NO_ID, |StoredId(id)| Value::from_u64(id))));
            values.push(("before", before.map_or(Value::Integer(i64::MAX), |StoredId(id)| Value::from_u64(id))));
            if selection != Selection::Count {
                values.push(("limit", Value::Integer((*limit).into())));
            }
        }
        if let Some(peer) = peer {
            values.push(("peer_hash", Value::Integer(peer::hash(peer))));
            values.push(("peer", Value::Text(peer.as_str())));
        }
        if let (Some(ids), Some(size_index)) = (ids, size_index) {
            for (index, name) in ID_PARAMETERS[..ID_BATCH_SIZES[size_index]].iter().enumerate() {
                let value = ids.get(index).map_or(NO_ID, |StoredId(id)| Value::from_u64(*id));
                values.push((name.as_str(), value));
            }
        }
        let statement = bind_by_name(shape.cached_statement()?, &values)?;
        self.reader.fetch_owner_rows(statement.sql, &statement.values).await
    }
}

/// The index of the smallest of [`ID_BATCH_SIZES`] that holds `id_count` ids.
fn id_batch_size_index(id_count: usize) -> usize {
    ID_BATCH_SIZES.iter().position(|size| *size >= id_count).unwrap_or(ID_BATCH_SIZES.len() - 1)
}

fn read_message(row: &Row) -> Result<StoredMessage, DatabaseFault> {
    Ok(StoredMessage {
        id: StoredId(row.get_u64("id")?),
        archived: row.get("archived")?,
        stanza: row.get::<Vec<u8>>("stanza")?.into(),
    })
}
