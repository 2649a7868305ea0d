//! Finds the messages about an account in other conversations than those with it: servers' notices, and messages that a
//! module has relayed.
//!
//! The index `message_holders` lists the *holders*: the archives that may have such messages. Without the index, all
//! archives are scanned.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;
use vesta_management::database::MessageHolders;
use vesta_xmpp::{BareJid, ns};

use crate::database::{Value, bind_by_name};
use crate::store::SqlStore;
use crate::store::message_holders::stores::MessageCursor;

/// The number of stored messages that one statement scans. It is larger because few of them are returned.
const MESSAGE_BATCH_SIZE: u64 = 5_000;

/// A stored message.
pub struct Message {
    /// The account whose message store contains the message.
    pub owner: String,
    /// The entry's id in the owner's message store.
    pub id: StoredId,
    /// The stanza.
    pub stanza: Vec<u8>,
}

/// Reads the messages of local accounts that contain an account's address or an occupant id. The caller decides which
/// are about the account.
pub struct Mentions<'a> {
    store: &'a SqlStore,
    hosts: &'a [String],
    account: &'a BareJid,
    /// The account's ids as an author, under which the index lists its messages. `None` if the index is not used.
    authors: Option<&'a [String]>,
    /// The archives that remain to be read, each with its range of ids.
    holders: MessageHolders,
    /// Every archive that has been added to `holders`, so that none is read twice.
    listed: BTreeSet<BareJid>,
    /// The position of the scan that replaces the index. `None` if the index is used, or the scan has ended.
    scan: Option<MessageCursor>,
}

impl<'a> Mentions<'a> {
    /// Reads the archives at `hosts` that the index lists for the account or one of `authors`. Without `authors`, or
    /// while the index is incomplete, it scans all archives of `hosts`.
    pub async fn new(
        store: &'a SqlStore,
        hosts: &'a [String],
        account: &'a BareJid,
        authors: Option<&'a [String]>,
    ) -> Result<Self, StoreError> {
        let mut mentions = Self {
            store,
            hosts,
            account,
            authors,
            holders: Default::default(),
            listed: Default::default(),
            scan: None,
        };
        if !mentions.list_new_holders().await? {
            mentions.authors = None;
            mentions.scan = Some(MessageCursor::default());
        }
        Ok(mentions)
    }

    /// Adds the local archives from the index that were not listed before. Returns `false` if the index cannot be used.
    async fn list_new_holders(&mut self) -> Result<bool, StoreError> {
        let Some(authors) = self.authors else { return Ok(false) };
        let Some(holders) = self.store.find_holders(self.account, authors).await? else { return Ok(false) };
        for (holder, ids) in holders {
            let is_local = self.hosts.iter().any(|host| host == holder.domain());
            if is_local && self.listed.insert(holder.clone()) {
                self.holders.insert(holder, ids);
            }
        }
        Ok(true)
    }

    /// The next batch, which may be empty. `None` at the end.
    pub async fn next_batch(&mut self) -> Result<Option<Vec<Message>>, StoreError> {
        if let Some(after) = self.scan {
            let (messages, next) = self.store.scan_messages_for_mentions(self.hosts, self.account, after).await?;
            self.scan = next;
            return Ok(Some(messages));
        }
        // Consult the index again before the end, because a holder that was renamed meanwhile has not been read.
        if self.holders.is_empty() && !self.listed.is_empty() {
            self.list_new_holders().await?;
        }
        let Some((owner, ids)) = self.holders.pop_first() else { return Ok(None) };
        let (found, rest) = self.store.search_range(&owner, [self.account.as_str(), ns::OCCUPANT_ID], ids).await?;
        if let Some(unread_ids) = rest {
            self.holders.insert(owner.clone(), unread_ids);
        }
        let mut messages = Vec::new();
        for message in found {
            messages.push(Message { owner: owner.to_string(), id: message.id, stanza: message.stanza.into() });
        }
        Ok(Some(messages))
    }
}

impl SqlStore {
    /// Scans one batch of the messages stored for the accounts of `hosts`. Returns those that contain `account`'s
    /// address or any occupant id, and the cursor for the next batch.
    async fn scan_messages_for_mentions(
        &self,
        hosts: &[String],
        account: &BareJid,
        after: MessageCursor,
    ) -> Result<(Vec<Message>, Option<MessageCursor>), StoreError> {
        let stores = self.message_stores_from(after.owner, after.store_limit()).await?;
        let Some(last) = stores.last() else { return Ok((Vec::new(), None)) };
        let mut accounts = BTreeMap::new();
        for store in &stores {
            if let Some(name) = store.account_at(hosts) {
                accounts.insert(store.number, name);
            }
        }
        // Pass the wanted owners as one space-separated string, which both dialects can search.
        let owners = format!(" {} ", Vec::from_iter(accounts.keys().map(u64::to_string)).join(" "));
        let values = [
            ("after_owner", Value::from_u64(after.owner)),
            ("after_id", Value::from_u64(after.id)),
            ("limit", Value::from_u64(MESSAGE_BATCH_SIZE)),
            ("owners", Value::Text(&owners)),
            ("account", Value::Bytes(account.as_str().as_bytes())),
            ("occupant_id_namespace", Value::Bytes(ns::OCCUPANT_ID.as_bytes())),
            ("last_owner", Value::from_u64(last.number)),
        ];
        let statement = bind_by_name(self.select_mentions(), &values)?;
        let mut messages = Vec::new();
        let mut next = MessageCursor::at(&stores, last.number + 1, 0);
        for row in self.reader.fetch_archive_rows(statement.sql, &statement.values).await? {
            let number = row.get_u64("number")?;
            let id = row.get_u64("id")?;
            let stanza: Option<Vec<u8>> = row.get("stanza")?;
            if let Some(stanza) = stanza
                && let Some(&owner) = accounts.get(&number)
            {
                messages.push(Message { owner: owner.into(), id: StoredId(id), stanza });
            } else {
                // The row without a stanza marks the end of a full batch, so the scan continues from there.
                next = MessageCursor::at(&stores, number, id);
            }
        }
        Ok((messages, Some(next)))
    }

    /// The statement that scans one batch, and selects the messages of `$owners` that mention the account. After a full
    /// batch, it also returns one row without a stanza, which is the last scanned message.
    fn select_mentions(&self) -> &'static str {
        macro_rules! select_containing {
            ($condition:literal) => {
                concat!(
                    "WITH step AS MATERIALIZED (SELECT owner, id, CASE WHEN ",
                    $condition,
                    " AND replace($owners, ' ' || owner || ' ', '') <> $owners THEN stanza END AS stanza \
                     FROM log_entries WHERE (owner, id) > ($after_owner, $after_id) AND owner <= $last_owner ORDER BY owner, id LIMIT $limit) \
                     SELECT CAST(owner AS BIGINT) AS number, id, stanza FROM step WHERE stanza IS NOT NULL UNION ALL \
                     SELECT owner, id, NULL FROM (SELECT owner, id FROM step ORDER BY owner, id LIMIT 1 OFFSET $limit - 1) AS tail"
                )
            };
        }
        self.for_dialect(
            select_containing!("(position($account IN stanza) > 0 OR position($occupant_id_namespace IN stanza) > 0)"),
            select_containing!("(instr(stanza, $account) > 0 OR instr(stanza, $occupant_id_namespace) > 0)"),
        )
    }
}
