//! The stored record of a file or an unused slot. Times are Unix seconds.

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

use crate::entity::{Flag, decode_stored};

pub(crate) const FILE_KEY_PREFIX: &str = "file:";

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
    }
}

pub(super) fn now_seconds(context: &Context<'_>) -> u64 {
    context.now().0 / 1000
}

impl FileRecord {
    pub(crate) fn parse(value: &[u8]) -> Result<Self, StoreError> {
        decode_stored(value)
    }

    pub(super) fn to_change(&self) -> Change {
        Change::DataPut { key: format!("{FILE_KEY_PREFIX}{}", self.id), value: self.encode().to_bytes("") }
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

/// Returns the records of one account's unexpired files and upload slots, and deletes the expired ones.
pub(super) async fn load_unexpired(context: &Context<'_>) -> Result<Vec<FileRecord>, StoreError> {
    context.wait_for_fence().await?;
    let mut live = Vec::new();
    let mut expired = Vec::new();
    for (key, value) in context.store().data_with_prefix(&context.account.jid, FILE_KEY_PREFIX).await? {
        let record = FileRecord::parse(&value)?;
        if record.expires_at > now_seconds(context) {
            live.push(record);
        } else {
            expired.push(Change::DataRemove { key });
        }
    }
    if !expired.is_empty() {
        context.write(expired).await?;
    }
    Ok(live)
}
