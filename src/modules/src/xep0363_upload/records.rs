//! The stored record of a file, and its state transitions from an unused slot to a stored file. Times are Unix seconds.

use vesta_engine::StoreError;
use vesta_engine::hooks::{Context, IqAnswer};
use vesta_engine::store::Change;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError};

use super::{Config, INTERNAL_NAMESPACE};
use crate::entity::parse_stored_xml;

pub(crate) const FILE_KEY_PREFIX: &str = "file:";
/// The time limit for an upload once it has started.
const TRANSFER_SECONDS_MAX: u64 = 6 * 3600;

#[derive(Clone, Debug)]
pub(crate) struct FileRecord {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) size_bytes: u64,
    pub(super) media_type: Option<String>,
    /// When the unused slot expires.
    pub(super) slot_expires_at: u64,
    /// When this file record expires in its current state: unused upload slot, upload in progress, or stored file.
    pub(super) expires_at: u64,
    /// The id of the upload attempt that has claimed the slot.
    pub(super) attempt_id: Option<String>,
    pub(crate) is_stored: bool,
    /// The uploader's current address, if it was renamed after the upload.
    pub(super) renamed_owner: Option<String>,
}

pub(super) fn now_seconds(context: &Context<'_>) -> u64 {
    context.now().0 / 1000
}

impl FileRecord {
    pub(crate) fn parse(value: &[u8]) -> Result<Self, StoreError> {
        let element = parse_stored_xml(value)?;
        let text = |name| element.attribute(name).map(str::to_owned);
        let number = |name| element.attribute(name)?.parse().ok();
        let record = || {
            Some(Self {
                id: text("id")?,
                name: text("name")?,
                size_bytes: number("size")?,
                media_type: text("type"),
                slot_expires_at: number("slot-until")?,
                expires_at: number("until")?,
                attempt_id: text("attempt"),
                is_stored: element.attribute("stored").is_some(),
                renamed_owner: text("account"),
            })
        };
        record().ok_or_else(|| StoreError::Broken("a file's record is incomplete".into()))
    }

    pub(super) fn to_element(&self) -> Element {
        Element::new(INTERNAL_NAMESPACE, "file")
            .with("id", &self.id)
            .with("name", &self.name)
            .with("size", self.size_bytes.to_string())
            .with_optional("type", self.media_type.as_ref())
            .with("slot-until", self.slot_expires_at.to_string())
            .with("until", self.expires_at.to_string())
            .with_optional("attempt", self.attempt_id.as_ref())
            .with_optional("stored", self.is_stored.then_some("true"))
            .with_optional("account", self.renamed_owner.as_ref())
    }

    pub(super) async fn save(&self, context: &Context<'_>) -> Result<(), StoreError> {
        let value = self.to_element().to_bytes("");
        context.write(vec![Change::DataPut { key: format!("{FILE_KEY_PREFIX}{}", self.id), value }]).await
    }

    /// Checks that an upload has the file name, size and media type for which its slot was granted (T43).
    fn check_upload(&self, request: &Element) -> Result<(), StanzaError> {
        let without_parameters =
            |media_type: &str| media_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let refuse = |text: String| Err(StanzaError::new(Condition::NotAcceptable).with_text(text));
        if request.attribute("name") != Some(&self.name) {
            return Err(Condition::ItemNotFound.into());
        }
        if request.attribute("size") != Some(&self.size_bytes.to_string()) {
            return refuse(format!("The slot is for a file of {} bytes.", self.size_bytes));
        }
        match (&self.media_type, request.attribute("type")) {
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
    let (mut live, mut expired) = (Vec::new(), Vec::new());
    for (key, value) in context.store().data_with_prefix(&context.account.jid, FILE_KEY_PREFIX).await? {
        match FileRecord::parse(&value)? {
            record if record.expires_at > now_seconds(context) => live.push(record),
            _ => expired.push(Change::DataRemove { key }),
        }
    }
    if !expired.is_empty() {
        context.write(expired).await?;
    }
    Ok(live)
}

/// Answers a connection manager's request about one file.
pub(super) async fn handle_file_request(context: &Context<'_>, config: &Config, request: &Element) -> IqAnswer {
    context.wait_for_fence().await?;
    let key = format!("{FILE_KEY_PREFIX}{}", request.attribute("id").ok_or(Condition::BadRequest)?);
    let record =
        context.store().data(&context.account.jid, &key).await?.map(|it| FileRecord::parse(&it)).transpose()?;
    let now = now_seconds(context);
    let mut record = record.filter(|record| record.expires_at > now).ok_or(Condition::ItemNotFound)?;
    let attempt_id = request.attribute("attempt");
    let is_claimant = attempt_id.is_some() && attempt_id == record.attempt_id.as_deref();
    match request.name() {
        "get" if record.is_stored && request.attribute("name") == Some(&record.name) => {
            return Ok(Some(record.to_element()));
        }
        "get" => return Err(Condition::ItemNotFound.into()),
        "claim" if record.attempt_id.is_none() => {
            record.check_upload(request)?;
            record.attempt_id = Some(attempt_id.ok_or(Condition::BadRequest)?.to_owned());
            record.expires_at = now + TRANSFER_SECONDS_MAX;
        }
        // A retransmitted request has already taken effect.
        "claim" | "stored" if is_claimant && (record.is_stored || request.name() == "claim") => return Ok(None),
        "stored" if is_claimant => {
            record.is_stored = true;
            record.expires_at =
                if config.keep_seconds == 0 { u64::MAX } else { now.saturating_add(config.keep_seconds) };
        }
        "release" if is_claimant && !record.is_stored => {
            (record.attempt_id, record.expires_at) = (None, record.slot_expires_at)
        }
        _ => return Err(StanzaError::new(Condition::Conflict).with_text("The slot has been used.")),
    }
    record.save(context).await?;
    Ok(None)
}
