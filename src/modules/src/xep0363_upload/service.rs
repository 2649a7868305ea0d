//! The service `upload.DOMAIN`: discovery, slot requests, and the dispatch of connection managers' requests.
//!
//! A *slot* is the permission to upload one file. The records of an account's slots and files are stored in an *entity*
//! of this service, whose localpart is the hash of the account's JID.

use std::sync::Arc;

use async_trait::async_trait;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountError, Context, IqAnswer};
use vesta_engine::service::{Service, is_service_itself};
use vesta_engine::shard_request::Encoded;
use vesta_engine::shard_request::upload::{DUE_HOSTS_NAME, FileRequest, Purge, Request, Resolved, Slot};
use vesta_management::request::answer_json;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::disco::{Identity, Info, Items};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::records::{self, FileRecord};
use super::token::{self, FileId, Signer};
use super::{Upload, deletion, due, owners};
use crate::entity::{hash_name, payload_of};
use crate::refusal::{Refusal, respond};

/// Maximum number of files and unused slots per account.
const FILES_PER_ACCOUNT_MAX: usize = 5_000;
/// The longest file name or media type.
const NAME_BYTES_MAX: usize = 255;
/// The time limit for an upload once it has started.
const TRANSFER_SECONDS_MAX: u64 = 6 * 3600;
const PATH_ESCAPE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

/// A file's size for the quota. Its name and media type are stored too, so a tiny file counts as their combined length.
fn counted_bytes(record: &FileRecord) -> u64 {
    record.size_bytes.max((record.name.len() + record.media_type.as_ref().map_or(0, String::len)) as u64)
}

/// The records that count towards an account's quota. The context is the account's entity.
async fn counted_records(context: &Context<'_>, account: &BareJid) -> Result<Vec<FileRecord>, StoreError> {
    let mut counted = records::load_all(context).await?;
    // Records that name another owner belong to a renamed account that had this name earlier.
    counted.retain(|record| record.renamed_owner.as_ref().is_none_or(|owner| owner == account.as_str()));
    for entity in owners::former_entities(context.store(), account).await? {
        let (own, _) = owners::records_by_owner(context.store(), &entity, account).await?;
        counted.extend(own.into_iter().filter(|record| record.occupies_quota(records::now_seconds(context))));
    }
    Ok(counted)
}

/// The `<slot/>` that gives a client the URLs for its upload and for downloads.
fn slot_element(Slot { put, get, .. }: Slot) -> Element {
    Element::new(ns::HTTP_UPLOAD, "slot")
        .with_child(Element::new(ns::HTTP_UPLOAD, "put").with("url", put))
        .with_child(Element::new(ns::HTTP_UPLOAD, "get").with("url", get))
}

/// The error for an administrator whose slot request is refused. A full quota becomes a conflict, because
/// `resource-constraint` would be taken for an outage.
fn administrator_error(refusal: Refusal) -> StanzaError {
    match refusal.error {
        StanzaError { condition: Condition::ResourceConstraint, text: Some(text), .. } => {
            StanzaError::new(Condition::Conflict).with_text(text)
        }
        error => error,
    }
}

#[async_trait]
impl Service for Upload {
    fn locate(&self, stanza: &Envelope) -> Option<String> {
        let is_request = stanza.payload.as_ref()?.is(ns::HTTP_UPLOAD, "request");
        if !is_request {
            return None;
        }
        Some(hash_name(stanza.from.as_ref()?.bare_str()))
    }

    fn is_stateless(&self, stanza: &Envelope) -> bool {
        crate::entity::is_discovery_or_ping(stanza)
    }

    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        if !stanza.kind.may_be_answered() || matches!(stanza.kind, StanzaType::Presence(_)) {
            return;
        }
        let is_query = stanza.kind == StanzaType::Iq(IqType::Get) && stanza.to.as_ref().is_some_and(Jid::is_domain);
        let query = if is_query { payload_of(&stanza) } else { None };
        let outcome = match (query, &stanza.from) {
            (Some(request), Some(from)) if request.is(ns::HTTP_UPLOAD, "request") => {
                self.grant_slot(context, from, &request).await.map(|slot| Some(slot_element(slot)))
            }
            (Some(query), _) if query.attribute("node").is_some() => Err(Condition::ItemNotFound.into()),
            (Some(query), _) if query.is(ns::DISCO_INFO, "query") => Ok(Some(self.disco_info().to_element())),
            (Some(query), _) if query.is(ns::DISCO_ITEMS, "query") => Ok(Some(Items::default().to_element())),
            _ => Err(Condition::ServiceUnavailable.into()),
        };
        respond(context, &stanza, outcome);
    }

    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer {
        let is_set = true;
        match payload_of(request).and_then(|it| Request::decode(is_set, &it)) {
            Some(Request::Purge { account: Some(account) }) => owners::purge(context, &account).await?,
            // Routers before protocol version 7 name no account. No account is renamed while they run.
            Some(Request::Purge { account: None }) => context.remove_entity().await?,
            Some(Request::Swept { kept }) => due::complete_sweep(context, kept).await?,
            Some(Request::Grant { account, name, size, media_type }) => {
                let request = Element::new(ns::HTTP_UPLOAD, "request")
                    .with("filename", name)
                    .with("size", size.to_string())
                    .with_optional("content-type", media_type);
                let slot = self.grant_slot(context, &account, &request).await.map_err(administrator_error)?;
                return Ok(Some(slot.encode()));
            }
            Some(Request::Delete { id }) => deletion::end_file(context, &id).await?,
            _ => return Err(Condition::BadRequest.into()),
        }
        Ok(None)
    }

    async fn call(&self, context: &mut Context<'_>, request: &Element) -> IqAnswer {
        if request.namespace() == DUE_HOSTS_NAME {
            return answer_json::<due::DueHosts, _>(self, context, request).await;
        }
        let is_set = true;
        // The service's own address handles the requests that concern no single owner. An owner's entity has the rest.
        let is_at_service = is_service_itself(&context.account.jid);
        match Request::decode(is_set, request) {
            // Every upload and download begins with this request.
            Some(Request::Resolve { .. }) if context.is_suspended() => Err(Condition::ServiceUnavailable.into()),
            Some(Request::Resolve { token, signature }) if is_at_service => {
                let verified = self.signer(context).await?.verify(&token, signature.as_deref());
                let FileId { owner_id, id } = verified.ok_or(Condition::ItemNotFound)?;
                let [id, owner] = [id, owner_id].map(token::format_token_part);
                Ok(Some(Resolved { id, owner }.encode()))
            }
            Some(Request::Due { after }) if is_at_service => Ok(Some(due::owners(context, after).await?.encode())),
            Some(Request::Swept { kept }) if !is_at_service => {
                due::complete_sweep(context, kept).await?;
                Ok(None)
            }
            Some(Request::List {}) if !is_at_service => Ok(Some(due::begin_sweep(context).await?.encode())),
            _ => self.use_file(context, FileRequest::decode(is_set, request).ok_or(Condition::BadRequest)?).await,
        }
    }

    /// Deletes the account's file records. The files can then no longer be downloaded, and the next sweep deletes the
    /// bytes that `delete_bytes_of` has left.
    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError> {
        let account = &context.account.jid;
        let Some(home) = owners::home_entity(account).filter(|entity| entity.domain() == domain) else { return Ok(()) };
        for entity in owners::former_entities(context.store(), account).await?.into_iter().chain([home]) {
            context.ask_shard(&entity, Purge { account: Some(account.clone()) }).await?;
        }
        Ok(())
    }
}

impl Upload {
    /// Answers a connection manager's request about one file. An upload attempt first claims the slot, which excludes
    /// other attempts. It then reports the file as stored, or releases the slot after a failure. `Get` serves a
    /// download.
    async fn use_file(&self, context: &Context<'_>, request: FileRequest) -> IqAnswer {
        use FileRequest::{Claim, Get, Release, Stored};
        context.wait_for_fence().await?;
        let (Claim { id, .. } | Stored { id, .. } | Release { id, .. } | Get { id, .. }) = &request;
        let record = records::load_one(context.store(), &context.account.jid, id).await?;
        let mut record = record.ok_or(Condition::ItemNotFound)?;
        let now = records::now_seconds(context);
        let keep_seconds = self.config.keep_seconds;
        let is_claimant = |attempt| record.attempt_id.as_ref() == Some(attempt);
        if record.has_ended(now) {
            return Err(Condition::ItemNotFound.into());
        }
        match &request {
            Get { name, .. } if record.is_stored && *name == record.name => return Ok(Some(record.encode())),
            Get { .. } => return Err(Condition::ItemNotFound.into()),
            Claim { attempt, name, size, media_type, .. } if record.attempt_id.is_none() => {
                record.check_upload(name, *size, media_type.as_deref())?;
                record.attempt_id = Some(attempt.clone());
                record.expires_at = now + TRANSFER_SECONDS_MAX;
            }
            // A retransmitted request has already taken effect.
            Claim { attempt, .. } if is_claimant(attempt) => return Ok(None),
            Stored { attempt, .. } if is_claimant(attempt) && record.is_stored => return Ok(None),
            Stored { attempt, .. } if is_claimant(attempt) => {
                record.is_stored = true;
                let keeps_forever = keep_seconds == 0;
                record.expires_at = if keeps_forever { u64::MAX } else { now.saturating_add(keep_seconds) };
            }
            Release { attempt, .. } if is_claimant(attempt) && !record.is_stored => {
                record.attempt_id = None;
                record.expires_at = record.slot_expires_at;
            }
            _ => return Err(StanzaError::new(Condition::Conflict).with_text("The slot has been used.")),
        }
        due::save(context, &record).await?;
        Ok(None)
    }

    fn disco_info(&self) -> Info {
        let limit = Field::new("max-file-size", [self.config.file_bytes_max.to_string()]);
        Info {
            node: None,
            identities: vec![Identity::new("store", "file").with_name("File upload")],
            features: [ns::DISCO_INFO, ns::DISCO_ITEMS, ns::HTTP_UPLOAD].map(str::to_owned).into(),
            forms: vec![Form::of_type(FormKind::Result, ns::HTTP_UPLOAD).with(limit)],
        }
    }

    /// The signer of the URLs. Its secret is loaded at the first use.
    async fn signer(&self, context: &Context<'_>) -> Result<&Signer, StoreError> {
        if let Some(signer) = self.signer.get() {
            return Ok(signer);
        }
        let secret = context.deployment_secret("upload").await?;
        Ok(self.signer.get_or_init(|| Signer(secret)))
    }

    /// Handles a slot request (§4): checks the quota, stores the record, and returns the PUT and GET URLs.
    async fn grant_slot(&self, context: &mut Context<'_>, from: &Jid, request: &Element) -> Result<Slot, Refusal> {
        self.check_uploader(context, from)?;
        let id = hash_name(&context.random_id());
        let record = self.read_request(request, id, records::now_seconds(context))?;
        let counted = counted_records(context, &from.to_bare()).await?;
        self.check_quota(&counted, counted_bytes(&record), records::now_seconds(context))?;
        let owner_id = context.account.jid.local().and_then(token::parse_token_part);
        let file = FileId {
            owner_id: owner_id.ok_or(Condition::InternalServerError)?,
            id: token::parse_token_part(&record.id).ok_or(Condition::InternalServerError)?,
        };
        let signer = self.signer(context).await?;
        context.create_entity().await?;
        due::save(context, &record).await?;
        context.count_event("upload", "slot", 1);
        let [host, name] = [&context.host.domain, &record.name].map(|it| utf8_percent_encode(it, PATH_ESCAPE_SET));
        let url = format!("{}/upload/{host}/{}/{name}", self.config.url.trim_end_matches('/'), signer.token(file));
        Ok(Slot { id: record.id.clone(), put: format!("{url}?{}", signer.signature(file)), get: url })
    }

    /// Admits the host's users, and those of its components that have the upload privilege.
    fn check_uploader(&self, context: &Context<'_>, from: &Jid) -> Result<(), StanzaError> {
        let refusal = match self.components.get(from.domain()) {
            Some(true) => return Ok(()),
            Some(false) => "This component may not upload. Set `upload = true` in its privileges.",
            None if from.domain() == context.host.domain && !from.is_domain() => return Ok(()),
            None => "Only this domain's users may upload.",
        };
        Err(StanzaError::new(Condition::Forbidden).with_text(refusal))
    }

    /// Checks a slot request, and returns the record of the unused slot. `now` is in Unix seconds.
    fn read_request(&self, request: &Element, id: String, now: u64) -> Result<FileRecord, Refusal> {
        let bad_request = |text: &str| StanzaError::new(Condition::BadRequest).with_text(text);
        let size_bytes = request
            .attribute("size")
            .and_then(|size_bytes| size_bytes.trim().parse::<u64>().ok())
            .filter(|size_bytes| *size_bytes > 0);
        let size_bytes = size_bytes.ok_or_else(|| bad_request("The size must be a positive number of bytes."))?;
        let limit = self.config.file_bytes_max;
        if size_bytes > limit {
            let maximum = Element::new(ns::HTTP_UPLOAD, "max-file-size").with_text(limit.to_string());
            let detail = Element::new(ns::HTTP_UPLOAD, "file-too-large").with_child(maximum);
            let text = format!("The file is too large. The limit is {limit} bytes.");
            return Err(Refusal::new(Condition::NotAcceptable, detail).with_text(text));
        }
        // The file name never becomes a path on the server, but it may on a recipient's device.
        let name = request.attribute("filename").unwrap_or_default();
        let is_unsafe = |character: char| character.is_control() || matches!(character, '/' | '\\');
        if matches!(name, "" | "." | "..") || name.len() > NAME_BYTES_MAX || name.contains(is_unsafe) {
            let text = "The file name must be 1 to 255 bytes, without slashes or control characters, and not . or ..";
            return Err(bad_request(text).into());
        }
        let media_type = request.attribute("content-type").filter(|it| !it.is_empty());
        let is_header_value = |text: &str| text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
        if media_type.is_some_and(|it| it.len() > NAME_BYTES_MAX || !is_header_value(it)) {
            return Err(bad_request("The content type is not a media type.").into());
        }
        let name = name.to_owned();
        let media_type = media_type.map(str::to_owned);
        let expires_at = now.saturating_add(self.config.slot_seconds);
        Ok(FileRecord {
            id,
            name,
            size_bytes,
            media_type,
            slot_expires_at: expires_at,
            expires_at,
            attempt_id: None,
            is_stored: false,
            renamed_owner: None,
            is_being_swept: false,
        })
    }

    /// Refuses a file of this size if it exceeds the account's quota. If possible, the error says when to retry.
    fn check_quota(&self, records: &[FileRecord], size: u64, now: u64) -> Result<(), Refusal> {
        let quota = self.config.account_bytes_max;
        let mut total = records.iter().fold(size, |total, record| total.saturating_add(counted_bytes(record)));
        if total <= quota && records.len() < FILES_PER_ACCOUNT_MAX {
            return Ok(());
        }
        let mut text = format!("Your quota of {quota} bytes or {FILES_PER_ACCOUNT_MAX} files is used up.");
        if records.iter().any(|record| record.has_ended(now)) {
            text.push_str(" Expired and deleted files count until the server's next clean-up.");
        }
        let error = StanzaError::new(Condition::ResourceConstraint).with_text(text);
        let mut by_expiry: Vec<_> = records.iter().map(|record| (record.expires_at, counted_bytes(record))).collect();
        by_expiry.sort_unstable();
        // Find the time at which enough files will have expired for the new one to fit.
        let mut fits_at = None;
        for (expires_at, freed_bytes) in by_expiry {
            total -= freed_bytes;
            if total <= quota {
                fits_at = Some(expires_at);
                break;
            }
        }
        // If enough files have ended already, the quota waits for a sweep, whose time only the managers know.
        let retry_at = fits_at.filter(|seconds| *seconds > now);
        Err(match retry_at.and_then(|seconds| seconds.checked_mul(1000)) {
            Some(at) => {
                let stamp = DateTime::from_unix_ms(at).to_string();
                Refusal::new(error, Element::new(ns::HTTP_UPLOAD, "retry").with("stamp", stamp))
            }
            None => error.into(),
        })
    }
}
