//! Rewrites a renamed account's address in stored messages. It works in small batches, directly in the database, and
//! not through the shard leaders of the messages' owners.
//!
//! An update applies only if the stanza is unchanged, so it cannot undo a retraction. It is sent only if the rename is
//! still pending after the stanza was read, so a delayed one cannot reach the messages of the old name's next owner.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::rename::Rename;
use vesta_engine::tenure::TenureChange;
use vesta_xmpp::{BareJid, Jid};

use crate::database::{BulkStatement, ColumnType, Value};
use crate::statements::message_store::holders::{Ids, Key};
use crate::statements::message_store::peer;
use crate::store::SqlStore;
use crate::store::query::number_list;

/// The number of messages per statement.
const BATCH_SIZE: u64 = 256;

/// Replaces stanzas and peers. It also accepts a stanza that already has the new text, so that a retry succeeds.
static UPDATE_MESSAGES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let columns = [
        ("store", ColumnType::Integer),
        ("entry", ColumnType::Integer),
        ("old_stanza", ColumnType::OptionalBytes),
        ("new_stanza", ColumnType::OptionalBytes),
        ("new_peer", ColumnType::OptionalText),
        ("new_hash", ColumnType::Integer),
    ];
    let sql = "UPDATE log_entries SET stanza = new_stanza, peer = COALESCE(new_peer, peer), \
               peer_hash = CASE WHEN new_peer IS NULL THEN peer_hash ELSE new_hash END \
               FROM rows WHERE owner = store AND id = entry AND stanza IN (old_stanza, new_stanza) RETURNING id";
    // All rows have the same owner. As a constant, it lets Citus send the statement to one shard.
    BulkStatement::per_dialect(&columns, &sql.replace("owner = store", "owner = ($1::bigint[])[1]"), sql)
});

/// The rewrite of one stored message.
struct Update {
    id: u64,
    old_stanza: Vec<u8>,
    new_stanza: Vec<u8>,
    /// `None` if the peer stays.
    new_peer: Option<Jid>,
}

/// The messages of one store that a rename readdresses.
#[derive(Clone, Copy)]
enum Scope {
    /// All messages, because the store is the renamed account's.
    OwnStore,
    /// Another account's conversation with the old address, except the messages of that name's earlier owners.
    Conversation(TenureChange),
}

impl SqlStore {
    /// Replaces the old address as sender, recipient and peer in the renamed account's messages, and in the copies of
    /// the accounts at `hosts`.
    pub async fn readdress_conversations(&self, rename: &Rename, hosts: &[String]) -> Result<(), StoreError> {
        if let Some(store) = self.message_store_number(rename.new.as_str()).await? {
            self.readdress_store(rename, store, Scope::OwnStore).await?;
        }
        self.copy_address_holders(rename).await?;
        let tenures = self.read_tenure_change(rename).await?;
        let mut first = 0;
        loop {
            let stores = self.stores_with_peer(&rename.old, first).await?;
            let Some(last) = stores.last() else { return Ok(()) };
            first = last.number + 1;
            let local = stores.iter().filter(|store| store.account_at(hosts).is_some());
            let local = Vec::from_iter(local.map(|store| store.number));
            // Once its conversation is readdressed, a store is removed from the index `message_holders` under the old
            // name. But conversations with the old name's earlier owners keep that name, so then the rows must stay.
            let stores_to_unlist: &[u64] = if tenures.has_predecessor { &[] } else { &local };
            let marked = self.mark_peer(&rename.old, stores_to_unlist).await?;
            self.readdress_peers(rename, &local, tenures).await?;
            self.forget_holders(marked, |_holder| true).await?;
        }
    }

    /// Readdresses those of `stores` that have a conversation with the old address.
    async fn readdress_peers(&self, rename: &Rename, stores: &[u64], tenures: TenureChange) -> Result<(), StoreError> {
        let sql = self.for_dialect(
            "SELECT CAST(owner AS BIGINT) AS number FROM log_entries WHERE owner = ANY (translate($1, '[]', '{}')::int[]) \
             AND peer_hash = $2 LIMIT $3",
            "SELECT owner AS number FROM log_entries WHERE owner IN (SELECT value FROM json_each($1)) AND peer_hash = $2 LIMIT $3",
        );
        let hash = peer::hash(&rename.old);
        let mut stores = BTreeSet::from_iter(stores.iter().copied());
        while !stores.is_empty() {
            let owners = number_list(stores.iter().copied());
            let values = [Value::Text(&owners), Value::Integer(hash), Value::from_u64(BATCH_SIZE)];
            let rows = self.reader.fetch_archive_rows(sql, &values).await?;
            for row in &rows {
                if let Some(store) = stores.take(&row.get_u64("number")?) {
                    self.readdress_store(rename, store, Scope::Conversation(tenures)).await?;
                }
            }
            if (rows.len() as u64) < BATCH_SIZE {
                break;
            }
        }
        Ok(())
    }

    /// Readdresses one store's messages.
    async fn readdress_store(&self, rename: &Rename, store: u64, scope: Scope) -> Result<(), StoreError> {
        let peer_hash = match scope {
            Scope::OwnStore => None,
            Scope::Conversation(_) => Some(peer::hash(&rename.old)),
        };
        let mut after = 0;
        let sql = match peer_hash {
            Some(_) => {
                "SELECT id, peer, stanza FROM log_entries WHERE owner = $1 AND id > $2 AND peer_hash = $4 ORDER BY id LIMIT $3"
            }
            None => "SELECT id, peer, stanza FROM log_entries WHERE owner = $1 AND id > $2 ORDER BY id LIMIT $3",
        };
        loop {
            let mut values = [store, after, BATCH_SIZE].map(Value::from_u64).to_vec();
            values.extend(peer_hash.map(Value::Integer));
            let rows = self.reader.fetch_archive_rows(sql, &values).await?;
            let mut updates = Vec::new();
            let Some(last) = rows.last() else { return Ok(()) };
            after = last.get_u64("id")?;
            for row in &rows {
                let old_stanza = row.get::<Vec<u8>>("stanza")?;
                let new_peer = rename.apply(&row.get::<String>("peer")?);
                let new_stanza = rename.apply_to_stanza(&old_stanza);
                if new_stanza.is_none() && new_peer.is_none() {
                    continue;
                }
                let id = row.get_u64("id")?;
                let readdressed = new_stanza.map_or_else(|| old_stanza.clone(), Vec::from);
                let moved = match scope {
                    Scope::OwnStore => Some(readdressed),
                    Scope::Conversation(tenures) => tenures.move_message(StoredId(id), &old_stanza, readdressed),
                };
                if let Some(new_stanza) = moved {
                    updates.push(Update { id, old_stanza, new_stanza, new_peer });
                }
            }
            self.update_messages(rename, store, &updates).await?;
        }
    }

    /// Replaces each of these messages' stanzas with the new one that it is paired with.
    pub(crate) async fn replace_stanzas(
        &self,
        rename: &Rename,
        owner: &BareJid,
        messages: &[(StoredMessage, Vec<u8>)],
    ) -> Result<(), StoreError> {
        let Some(store) = self.message_store_number(owner.as_str()).await? else { return Ok(()) };
        let updates = Vec::from_iter(messages.iter().map(|(old, new)| Update {
            id: old.id.0,
            old_stanza: old.stanza.to_vec(),
            new_stanza: new.clone(),
            new_peer: None,
        }));
        self.update_messages(rename, store, &updates).await
    }

    /// Lists the store under the new address in the index `message_holders`, before its messages have that address.
    async fn index_new_address(&self, rename: &Rename, store: u64, updates: &[Update]) -> Result<(), StoreError> {
        let mut as_peer = None;
        let mut as_address = None;
        for update in updates {
            match update.new_peer {
                Some(_) => as_peer.get_or_insert(Ids::NONE).extend(Ids::of_conversation(StoredId(update.id))),
                None => as_address.get_or_insert(Ids::NONE).extend(Ids::starting_at(StoredId(update.id))),
            }
        }
        let mut rows = Vec::new();
        if let Some(ids) = as_peer {
            rows.push((store, Key::Peer(rename.new.as_str()).digest(), ids));
        }
        if let Some(ids) = as_address {
            rows.push((store, Key::Address(rename.new.as_str()).digest(), ids));
        }
        self.add_holders(&rows).await
    }

    /// Stores updates in batches. Fails if the rename has ended, or a message has changed since it was read.
    async fn update_messages(&self, rename: &Rename, store: u64, updates: &[Update]) -> Result<(), StoreError> {
        for batch in updates.chunks(BATCH_SIZE as usize) {
            let sql = "SELECT 1 FROM pending_renames WHERE old_name = $1";
            if self.reader.fetch_optional_row(sql, &[Value::Jid(&rename.old)]).await?.is_none() {
                return Err(StoreError::Unavailable("the rename is no longer pending".into()));
            }
            self.index_new_address(rename, store, batch).await?;
            let mut values = Vec::new();
            for update in batch {
                values.extend([
                    Value::from_u64(store),
                    Value::from_u64(update.id),
                    Value::Bytes(&update.old_stanza),
                    Value::Bytes(&update.new_stanza),
                    Value::OptionalText(update.new_peer.as_ref().map(Jid::as_str)),
                    Value::Integer(peer::hash(&rename.new)),
                ]);
            }
            let updated_count = self.reader.fetch_archive_bulk_rows(&UPDATE_MESSAGES, &values).await?.len();
            if updated_count < batch.len() {
                return Err(StoreError::Unavailable("a message has changed during the rename".into()));
            }
        }
        Ok(())
    }
}
