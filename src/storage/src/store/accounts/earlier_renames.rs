//! Derives the [tenure](vesta_engine::tenure) of an account that release 0.1.3 or earlier has renamed to the name of a
//! removed account. Those releases stored neither the time of a rename nor marks.
//!
//! The audit log and the credential generation give the time. Among the older messages with the name, the account's own
//! are those of which its message store has a copy.

use std::collections::HashMap;

use vesta_engine::message_store::StoredId;
use vesta_engine::tenure::Tenure;
use vesta_engine::{StoreError, Timestamp, audit};
use vesta_xmpp::{BareJid, Element};

use crate::database::Value;
use crate::database::bind_by_name;
use crate::database::reads::Reader;
use crate::statements::message_store::peer;
use crate::store::SqlStore;

/// The number of messages per query.
const BATCH_SIZE: u64 = 256;
/// The longest time between the arrivals of a message's two copies.
const COPY_DELAY_MS_MAX: u64 = 60_000;

/// The tenure that starts with the account's last rename, which was no later than `latest`. `None` if nothing shows
/// that the account was renamed.
pub(super) async fn derive_tenure(
    reader: &Reader,
    name: &BareJid,
    created_at: Timestamp,
    latest: Timestamp,
) -> Result<Option<Tenure>, StoreError> {
    if let Some(time) = last_audited_rename(reader, name).await?
        && time > created_at
    {
        return Ok(Some(Tenure(time.min(latest))));
    }
    // The audit entry has expired, or is not written yet. An account was also renamed if it has former names, or is
    // older than a removed owner of its name.
    let sql = "SELECT 1 FROM account_data WHERE account = $1 AND key = 'former-names' \
               UNION ALL SELECT 1 FROM account_ids WHERE name = $1 AND account IS NULL AND since > $2 LIMIT 1";
    let evidence = reader.fetch_optional_row(sql, &[Value::Jid(name), Value::from_u64(created_at.0)]).await?;
    Ok(evidence.map(|_| Tenure(latest)))
}

/// The time of the last rename from or to this name that the audit log has.
async fn last_audited_rename(reader: &Reader, name: &BareJid) -> Result<Option<Timestamp>, StoreError> {
    let sql = "SELECT a.at FROM audit_mentions m JOIN audit_log a ON a.id = m.id WHERE m.address = substr($1, 1, 200) \
               AND a.command = 'user.rename' AND a.outcome = 'done' ORDER BY m.id DESC LIMIT 1";
    let Some(row) = reader.fetch_optional_row(sql, &[Value::Jid(name)]).await? else { return Ok(None) };
    Ok(Some(Timestamp(row.get_u64("at")?)))
}

/// What the sender's and the recipient's copies of a message have in common.
#[derive(PartialEq, Eq, Hash)]
struct Fingerprint {
    from: Option<String>,
    id: Option<String>,
    body: Option<String>,
}

impl Fingerprint {
    /// `None` if the stored message is malformed.
    fn of(stanza: &[u8]) -> Option<Self> {
        let message = Element::parse(stanza).ok()?;
        let attribute = |name| message.attribute(name).map(str::to_owned);
        Some(Self { from: attribute("from"), id: attribute("id"), body: audit::body(&message) })
    }
}

/// One side of a conversation.
#[derive(Clone, Copy)]
struct Conversation<'a> {
    /// The number of the message store.
    store: u64,
    peer: &'a BareJid,
}

struct Message {
    id: StoredId,
    stanza: Vec<u8>,
}

impl SqlStore {
    /// Marks other accounts' copies of the messages that the account has exchanged before `tenure`.
    pub(super) async fn mark_older_messages(&self, account: &BareJid, tenure: Tenure) -> Result<(), StoreError> {
        let Some(own_store) = self.message_store_number(account.as_str()).await? else { return Ok(()) };
        let mut next_store = 0;
        loop {
            let stores = self.stores_with_peer(account, next_store).await?;
            let Some(last) = stores.last() else { return Ok(()) };
            next_store = last.number + 1;
            for store in stores.iter().filter(|store| store.number != own_store) {
                let Some(Ok(owner)) = store.account.as_deref().map(BareJid::from_prepared) else { continue };
                let theirs = Conversation { store: store.number, peer: account };
                let own = Conversation { store: own_store, peer: &owner };
                self.mark_conversation(theirs, own, tenure).await?;
            }
        }
    }

    /// Marks the messages of `theirs` that are older than `tenure`, and of which `own` has a copy.
    async fn mark_conversation(
        &self,
        theirs: Conversation<'_>,
        own: Conversation<'_>,
        tenure: Tenure,
    ) -> Result<(), StoreError> {
        let mut after = StoredId(0);
        loop {
            let batch = self.read_conversation(theirs, after, tenure.last_earlier_id()).await?;
            let Some(last) = batch.last() else { return Ok(()) };
            after = last.id;
            for message in self.messages_with_copy(&batch, own).await? {
                let Some(marked) = tenure.mark_message(&message.stanza) else { continue };
                // The comparison keeps this from undoing a retraction.
                let sql = "UPDATE log_entries SET stanza = $4 WHERE owner = $1 AND id = $2 AND stanza = $3";
                let values = [
                    Value::from_u64(theirs.store),
                    Value::from_u64(message.id.0),
                    Value::Bytes(&message.stanza),
                    Value::Bytes(&marked),
                ];
                self.reader.fetch_archive_rows(sql, &values).await?;
            }
        }
    }

    /// Those of `batch`, which is in the order of ids, of which `own` has a copy.
    async fn messages_with_copy<'a>(
        &self,
        batch: &'a [Message],
        own: Conversation<'_>,
    ) -> Result<Vec<&'a Message>, StoreError> {
        let (Some(first), Some(last)) = (batch.first(), batch.last()) else { return Ok(Vec::new()) };
        let mut unmatched: HashMap<Fingerprint, Vec<&Message>> = HashMap::new();
        for message in batch {
            if let Some(fingerprint) = Fingerprint::of(&message.stanza) {
                unmatched.entry(fingerprint).or_default().push(message);
            }
        }
        let StoredId(margin) = StoredId::first_at_or_after(Timestamp(COPY_DELAY_MS_MAX));
        let mut after = StoredId(first.id.0.saturating_sub(margin));
        let end = StoredId(last.id.0.saturating_add(margin));
        let mut matched = Vec::new();
        loop {
            let copies = self.read_conversation(own, after, end).await?;
            let Some(last_copy) = copies.last() else { return Ok(matched) };
            after = last_copy.id;
            for copy in &copies {
                let fingerprint = Fingerprint::of(&copy.stanza);
                let Some(candidates) = fingerprint.and_then(|it| unmatched.get_mut(&it)) else { continue };
                matched.extend(candidates.extract_if(.., |it| it.id.0.abs_diff(copy.id.0) <= margin));
            }
        }
    }

    /// The next messages of a conversation after the id `after`, up to and including the id `end`.
    async fn read_conversation(
        &self,
        conversation: Conversation<'_>,
        after: StoredId,
        end: StoredId,
    ) -> Result<Vec<Message>, StoreError> {
        let sql = "SELECT id, stanza FROM log_entries \
                   WHERE owner = $store AND peer_hash = $peer_hash AND id > $after AND id <= $end \
                   AND (peer = $peer OR (peer >= $peer || '/' AND peer < $peer || '0')) ORDER BY id LIMIT $limit";
        let values = [
            ("store", Value::from_u64(conversation.store)),
            ("peer_hash", Value::Integer(peer::hash(conversation.peer))),
            ("after", Value::from_u64(after.0)),
            ("end", Value::from_u64(end.0)),
            ("peer", Value::Jid(conversation.peer)),
            ("limit", Value::from_u64(BATCH_SIZE)),
        ];
        let statement = bind_by_name(sql, &values)?;
        let rows = self.reader.fetch_archive_rows(statement.sql, &statement.values).await?;
        rows.iter().map(|row| Ok(Message { id: StoredId(row.get_u64("id")?), stanza: row.get("stanza")? })).collect()
    }
}
