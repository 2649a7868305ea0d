//! The stored record of a file or an unused slot. Times are Unix seconds.
//!
//! A file has *ended* when it has expired or was deleted. Its record stays, and counts towards the quota, until its
//! bytes have left the storage.

use vesta_engine::hooks::Context;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, StanzaError};

use crate::entity::{Flag, decode_stored};

pub(crate) const FILE_KEY_PREFIX: &str = "file:";
/// The `expires_at` of a deleted file.
const DELETED: u64 = 0;

vesta_engine::encoded! {
    pub(crate) in vesta_engine::shard_request::upload::NAMESPACE;
    #[derive(Clone, Debug)]
    FileRecord = "file" {
        id: String = "id",
        name: String = "name",
        size_bytes: u64 = "size",
        media_type: Option<String> = "type",
        // When the unused slot expires.
        slot_expires_at: u64 = "slot-until",
        // When this file record expires in its current state: unused upload slot, upload in progress, or stored file.
        expires_at: u64 = "until",
        // The id of the upload attempt that has claimed the slot.
        attempt_id: Option<String> = "attempt",
        is_stored: bool = Flag("stored"),
        // The uploader's current address, if it was renamed after the upload.
        renamed_owner: Option<String> = "account",
        // Whether a sweep has been told to delete the bytes of this ended file.
        is_being_swept: bool = Flag("swept"),
    }
}

fn key(id: &str) -> String {
    [FILE_KEY_PREFIX, id].concat()
}

pub(super) fn now_seconds(context: &Context<'_>) -> u64 {
    context.now().0 / 1000
}

impl FileRecord {
    pub(crate) fn parse(value: &[u8]) -> Result<Self, StoreError> {
        decode_stored(value)
    }

    pub(super) fn to_change(&self) -> Change {
        Change::DataPut { key: key(&self.id), value: self.encode().to_bytes("") }
    }

    pub(super) fn to_removal(&self) -> Change {
        Change::DataRemove { key: key(&self.id) }
    }

    pub(super) fn has_ended(&self, now: u64) -> bool {
        self.expires_at <= now
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.expires_at == DELETED
    }

    /// The record after the file's deletion, which no longer has the file's name and type.
    pub(super) fn into_deleted(self) -> Self {
        Self { name: String::new(), media_type: None, expires_at: DELETED, ..self }
    }

    /// Whether the record counts towards the quota: it has not ended, or the storage may still have its bytes.
    pub(super) fn occupies_quota(&self, now: u64) -> bool {
        !self.has_ended(now) || self.is_stored || self.attempt_id.is_some()
    }

    /// Checks that an upload has the file name, size and media type for which its slot was granted. This counters
    /// threat T43 in `docs/developers/threats.md`.
    pub(super) fn check_upload(&self, name: &str, size: u64, media_type: Option<&str>) -> Result<(), StanzaError> {
        let without_parameters =
            |media_type: &str| media_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let refuse = |text: String| Err(StanzaError::new(Condition::NotAcceptable).with_text(text));
        if name != self.name {
            return Err(Condition::ItemNotFound.into());
        }
        if size != self.size_bytes {
            return refuse(format!("The slot is for a file of {} bytes.", self.size_bytes));
        }
        match (&self.media_type, media_type) {
            (Some(wanted), Some(sent)) if without_parameters(wanted) != without_parameters(sent) => {
                refuse(format!("The slot is for a file of type {wanted}."))
            }
            _ => Ok(()),
        }
    }
}

/// One record of an entity.
pub(super) async fn load_one(store: &dyn Store, entity: &BareJid, id: &str) -> Result<Option<FileRecord>, StoreError> {
    store.data(entity, &key(id)).await?.map(|value| FileRecord::parse(&value)).transpose()
}

/// Returns the current entity's records that count towards a quota, and deletes the others.
pub(super) async fn load_all(context: &Context<'_>) -> Result<Vec<FileRecord>, StoreError> {
    context.wait_for_fence().await?;
    let mut counted = Vec::new();
    let mut removals = Vec::new();
    for (_, value) in context.store().data_with_prefix(&context.account.jid, FILE_KEY_PREFIX).await? {
        let record = FileRecord::parse(&value)?;
        if record.occupies_quota(now_seconds(context)) {
            counted.push(record);
        } else {
            removals.push(record.to_removal());
        }
    }
    if !removals.is_empty() {
        context.write(removals).await?;
    }
    Ok(counted)
}
