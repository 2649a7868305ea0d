//! Answers archive queries: result pages, the query form and the metadata.
//!
//! Archive ids increase with time, so all time and id filters reduce to one range of ids. A page is read with one extra
//! message, whose absence shows that the page is the last.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_engine::retraction::is_tombstone;
use vesta_engine::{Session, StoreError, Timestamp};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::payload::archive::{ArchiveResult, BoundaryMessage, Fin, Metadata, Query};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::payload::forwarded::Forwarded;
use vesta_xmpp::payload::rsm::{self, Position};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, MessageType, StanzaError, StanzaType, ns};

use super::{Config, PAGE_MESSAGES_MAX};

/// The maximum total size of a page's messages in bytes. A session's outbox holds several such pages. A larger page is
/// truncated.
pub(crate) const PAGE_BYTES_MAX: usize = 512 * 1024;

/// The maximum number of message ids in one query.
const QUERY_IDS_MAX: usize = 500;
/// A query whose end is at most this long ago asks for the messages up to the present.
const RECENT_END_MS: u64 = 300_000;

/// The disco feature for full-text search (XEP-0431).
pub(super) const FULL_TEXT_FEATURE: &str = "urn:xmpp:fulltext:0";
const FULL_TEXT_FIELD: &str = "{urn:xmpp:fulltext:0}fulltext";

/// A query's result messages and its `<fin/>`.
pub(crate) type Results = (Vec<Envelope>, Fin);

/// Lets another module answer a user's query from further stores.
#[async_trait]
pub(crate) trait QueryExtension: Sync {
    /// Returns `None` if the user's own store answers the query.
    async fn run_query(&self, context: &Context<'_>, query: &Query, limit: u32)
    -> Result<Option<Results>, StanzaError>;
}

/// Answers `<query/>`. Rooms use it too.
pub(crate) struct QueryHandler {
    page_size_default: u32,
    page_size_max: u32,
    is_searchable: bool,
    extension: Option<&'static dyn QueryExtension>,
}

/// Answers `<metadata/>`.
struct MetadataHandler;

pub(super) fn register(config: &Config, extension: Option<&'static dyn QueryExtension>, hooks: &mut Hooks) {
    let pages = Arc::new(QueryHandler { extension, ..QueryHandler::new(config) });
    hooks.iq_get(ns::ARCHIVE, "query", Scope::OwnAccount, pages.clone());
    hooks.iq_set(ns::ARCHIVE, "query", Scope::OwnAccount, pages);
    hooks.iq_get(ns::ARCHIVE, "metadata", Scope::OwnAccount, Arc::new(MetadataHandler));
}

#[async_trait]
impl IqHandler for QueryHandler {
    fn stores_nothing(&self) -> bool {
        true
    }

    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        if !request.is_set() {
            return Ok(Some(self.filter_form()));
        }
        // The results go to the requesting session, ahead of the IQ result.
        let Some(session) = context.session else { return Err(Condition::NotAllowed.into()) };
        let payload = request.payload()?;
        let mut query = Query::parse(&payload)?;
        let form = self.search_form(&payload);
        let text = form.as_ref().and_then(|form| form.value(FULL_TEXT_FIELD));
        if text.is_some() {
            query.unknown_fields.retain(|name| name != FULL_TEXT_FIELD);
        }
        context.load_former_names().await?;
        let limit = query.page.as_ref().and_then(|page| page.max).unwrap_or(self.page_size_default);
        if let Some(extension) = self.extension
            && text.is_none()
            && let Some((results, fin)) = extension.run_query(context, &query, limit.min(self.page_size_max)).await?
        {
            for result in results {
                context.deliver(session.key, result);
            }
            return Ok(Some(fin.to_element()));
        }
        // The owner sees the messages unredacted.
        let redact = Some;
        let (results, fin) = self.search(context, &query, text, redact).await?;
        if text.is_none() {
            record_read_position(context, session, &query, &fin).await?;
        }
        for result in results {
            context.deliver(session.key, result);
        }
        Ok(Some(fin.to_element()))
    }
}

/// Records how far the client has read, so that those messages are not also delivered as offline messages.
async fn record_read_position(
    context: &mut Context<'_>,
    session: &Session,
    query: &Query,
    fin: &Fin,
) -> Result<(), StanzaError> {
    // A session that is available for messages has already received its offline messages.
    if session.accepts_messages() {
        return Ok(());
    }
    let Some(newest) = newest_read_id(context, session, query, fin).await? else { return Ok(()) };
    if session.reads_archive < Some(newest) {
        context.record_archive_read(session.key, newest).await?;
    }
    Ok(())
}

/// The ids of the messages that contain these words and are not retracted. The search index also holds retracted
/// messages that are kept for audits, so they have to be filtered out here.
async fn search_unretracted(
    context: &Context<'_>,
    text: &str,
    mut query: StoredQuery,
) -> Result<Vec<StoredId>, StanzaError> {
    let store = context.store();
    let owner = &context.account.jid;
    let mut found = Vec::new();
    loop {
        let ids = store.log_search(owner, text, &query).await?.ok_or(Condition::FeatureNotImplemented)?;
        let page = store
            .log_page(owner, &StoredQuery { ids: Some(ids.clone()), limit: query.limit, ..unfiltered_query() })
            .await?;
        let retracted = Vec::from_iter(page.iter().filter(|it| is_tombstone(&it.stanza)).map(|it| it.id));
        found.extend(ids.iter().filter(|id| !retracted.contains(id)));
        if retracted.is_empty() {
            return Ok(found);
        }
        // Continue behind this page, to replace the retracted messages with further matches.
        query.limit = retracted.len() as u32;
        if query.backwards { query.before = ids.into_iter().min() } else { query.after = ids.into_iter().max() }
    }
}

/// The ids of the messages that satisfy `query` and contain the words of `text`.
async fn ids_matching_text(
    context: &Context<'_>,
    text: &str,
    query: &StoredQuery,
    is_count_only: bool,
) -> Result<Vec<StoredId>, StanzaError> {
    // One page and one extra match suffice, unless the matches are counted or narrowed down to named ids afterwards.
    let is_one_page = !is_count_only && query.ids.is_none();
    let limit = if is_one_page { query.limit + 1 } else { QUERY_IDS_MAX as u32 };
    let mut found = search_unretracted(context, text, StoredQuery { limit, ..query.clone() }).await?;
    if let Some(named_ids) = &query.ids {
        found.retain(|id| named_ids.contains(id));
    }
    Ok(found)
}

impl QueryHandler {
    /// Takes the page limits from `config`.
    pub(crate) fn new(config: &Config) -> Self {
        let page_size_max = config.page_max.clamp(1, PAGE_MESSAGES_MAX);
        Self {
            page_size_default: config.page_default.clamp(1, page_size_max),
            page_size_max,
            is_searchable: config.is_searchable,
            extension: None,
        }
    }

    /// Builds the `<query/>` that lists the supported filter fields.
    fn filter_form(&self) -> Element {
        let mut query = Query::filter_form();
        let Some(mut form) = query.take_child(ns::DATA_FORMS, "x") else { return query };
        if self.is_searchable {
            form.push(Element::new(ns::DATA_FORMS, "field").with("var", FULL_TEXT_FIELD).with("type", "text-single"));
        }
        query.with_child(form)
    }

    /// The form in a `<query/>`, which may hold a search text. `None` if the store has no search index.
    fn search_form(&self, payload: &Element) -> Option<Form> {
        if !self.is_searchable {
            return None;
        }
        Form::parse(payload.child(ns::DATA_FORMS, "x")?).ok()
    }

    /// Runs a `<query/>` on the archive of the context's account, and returns the result messages and the `<fin/>`.
    /// `redact` reduces a message to the parts that the requester may see.
    ///
    /// # Errors
    /// The errors of XEP-0313 §4, and store errors.
    pub(crate) async fn run_query(
        &self,
        context: &Context<'_>,
        query: &Query,
        redact: impl Fn(Envelope) -> Option<Envelope>,
    ) -> Result<Results, StanzaError> {
        self.search(context, query, None, redact).await
    }

    /// Like [`QueryHandler::run_query`], but with `text`, returns only the messages that contain all its words.
    async fn search(
        &self,
        context: &Context<'_>,
        query: &Query,
        text: Option<&str>,
        redact: impl Fn(Envelope) -> Option<Envelope>,
    ) -> Result<Results, StanzaError> {
        if !query.unknown_fields.is_empty() {
            let text = format!("unknown fields: {}", query.unknown_fields.join(", "));
            return Err(StanzaError::new(Condition::FeatureNotImplemented).with_text(text));
        }
        // Only pubsub archives have nodes, and this server has no such archives.
        if query.node.is_some() {
            return Err(Condition::ItemNotFound.into());
        }
        let paging = query.page.clone().unwrap_or_default();
        let ids = context.load_archive_ids().await?;
        let mut store_query = self.build_store_query(context, ids, query, &paging).await?;
        let is_count_only = paging.max == Some(0);
        if let Some(text) = text {
            let matching_ids = ids_matching_text(context, text, &store_query, is_count_only).await?;
            store_query.ids = Some(matching_ids);
        }
        if is_count_only {
            return Ok((Vec::new(), count_only_fin(context, &store_query).await?));
        }
        let (messages, complete) = read_page(context, store_query).await?;
        let archive_id =
            |message: Option<&StoredMessage>| message.map(|message| context.format_archive_id(ids, message.id));
        let page = rsm::Page {
            first: archive_id(messages.first()),
            last: archive_id(messages.last()),
            ..rsm::Page::default()
        };
        let to_result = |message: &StoredMessage| {
            let stanza = redact(parse_stored(context, message, ids)?)?;
            Some(result_message(context, message, query, context.format_archive_id(ids, message.id), stanza))
        };
        let mut results: Vec<_> = messages.iter().filter_map(to_result).collect();
        if query.flip_page {
            results.reverse();
        }
        Ok((results, Fin { complete, unstable: false, page }))
    }

    /// Translates `query` into a store query whose limit is the page size.
    async fn build_store_query(
        &self,
        context: &Context<'_>,
        ids: ArchiveIds,
        query: &Query,
        paging: &rsm::Request,
    ) -> Result<StoredQuery, StanzaError> {
        let mut after = None;
        let mut before = None;
        match &paging.position {
            Position::First | Position::Last => {}
            Position::After(id) => after = Some(id),
            Position::Before(id) => before = Some(id),
            // XEP-0059 §2.4: paging by index is not supported.
            Position::Index(_) => return Err(Condition::FeatureNotImplemented.into()),
        }
        // Both the query form and the paging can bound the ids, and the tighter bound applies.
        let after_ids = [query.after_id.as_ref(), after];
        let before_ids = [query.before_id.as_ref(), before];
        let requested_ids: Vec<_> =
            [&after_ids[..], &before_ids, &query.ids.iter().map(Some).collect::<Vec<_>>()].concat();
        let parse_id = |id: Option<&String>| context.parse_archive_id(ids, id?);
        self.check_ids_exist(context, requested_ids.into_iter().filter(Option::is_some).map(parse_id)).await?;
        // Message ids can be dated ahead of the clock. A query that ends about now must still find the newest messages,
        // so its end is then ignored.
        let recently = DateTime::from_unix_ms(context.now().0.saturating_sub(RECENT_END_MS));
        let end = query.end.filter(|end| *end < recently || !context.are_message_ids_ahead());
        Ok(StoredQuery {
            view: View::Archived,
            peer: query.with.clone(),
            after: after_ids.into_iter().filter_map(parse_id).chain(query.start.and_then(last_id_before)).max(),
            before: before_ids.into_iter().filter_map(parse_id).chain(end.and_then(first_id_after)).min(),
            ids: (!query.ids.is_empty()).then(|| query.ids.iter().map(Some).filter_map(parse_id).collect()),
            limit: paging.max.unwrap_or(self.page_size_default).min(self.page_size_max),
            backwards: matches!(paging.position, Position::Last | Position::Before(_)),
        })
    }

    /// §4.1.3, §4.3.2: fails with `item-not-found` if a requested id is not in the archive.
    async fn check_ids_exist(
        &self,
        context: &Context<'_>,
        requested_ids: impl Iterator<Item = Option<StoredId>>,
    ) -> Result<(), StanzaError> {
        let ids: Option<BTreeSet<StoredId>> = requested_ids.collect();
        let Some(ids) = ids else { return Err(Condition::ItemNotFound.into()) };
        if ids.is_empty() {
            return Ok(());
        }
        if ids.len() > QUERY_IDS_MAX {
            let text = format!("A query can request at most {QUERY_IDS_MAX} message ids.");
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        let expected_count = ids.len() as u64;
        let query =
            StoredQuery { ids: Some(ids.into_iter().collect()), limit: QUERY_IDS_MAX as u32, ..unfiltered_query() };
        match context.store().log_count(&context.account.jid, &query).await? {
            found if found == expected_count => Ok(()),
            _ => Err(Condition::ItemNotFound.into()),
        }
    }
}

/// The id of the newest message that the client has once it has read this page, counting messages that it had before
/// the query. Offline messages up to that id need not be delivered to it. `None` if the query skips messages, or if
/// more pages follow and the account has no offline messages.
async fn newest_read_id(
    context: &mut Context<'_>,
    session: &Session,
    query: &Query,
    fin: &Fin,
) -> Result<Option<StoredId>, StoreError> {
    let page = query.page.as_ref();
    let is_forwards = page.is_none_or(|page| matches!(page.position, Position::First | Position::After(_)));
    let is_filtered = query.with.is_some() || !query.ids.is_empty() || query.end.is_some() || query.before_id.is_some();
    let is_count_only = page.is_some_and(|page| page.max == Some(0));
    let skips_older_messages = !is_forwards && !fin.complete;
    if is_filtered || is_count_only || skips_older_messages {
        return Ok(None);
    }
    let start = query.start.and_then(last_id_before);
    // If a client's clock is ahead, its query starts in the future. It cannot have the messages up to that time.
    let starts_in_future = start.is_some_and(|before| before >= StoredId::first_at_or_after(context.now()));
    if starts_in_future {
        return Ok(None);
    }
    let after = match page.map(|page| &page.position) {
        Some(Position::After(id)) => Some(id),
        Some(Position::Before(_)) => return Ok(None),
        _ => None,
    };
    let offline_count = context.offline_message_count().await?;
    // No offline message needs skipping, so the position is recorded only with the last page.
    if offline_count == 0 && !fin.complete {
        return Ok(None);
    }
    let ids = context.load_archive_ids().await?;
    let after_ids =
        [query.after_id.as_ref(), after].into_iter().flatten().filter_map(|id| context.parse_archive_id(ids, id));
    let query_start = after_ids.chain(start).max();
    // There may be offline messages that the client has seen neither on this page nor on earlier ones.
    if let Some(from) = query_start
        && offline_count > 0
        && has_unread_offline_message(context, session, from).await?
    {
        return Ok(None);
    }
    let last = fin.page.last.as_deref().and_then(|id| context.parse_archive_id(ids, id));
    Ok(last.max(query_start))
}

/// Whether an offline message lies after the session's recorded read position, and at or before the id `up_to`.
async fn has_unread_offline_message(
    context: &Context<'_>,
    session: &Session,
    up_to: StoredId,
) -> Result<bool, StoreError> {
    let after = session.reads_archive;
    if after >= Some(up_to) {
        return Ok(false);
    }
    // The bound `before` is exclusive.
    let before = Some(StoredId(up_to.0 + 1));
    let between = StoredQuery { view: View::Waiting, after, before, limit: 1, ..unfiltered_query() };
    let found = context.store().log_page(&context.account.jid, &between).await?;
    Ok(!found.is_empty())
}

#[async_trait]
impl IqHandler for MetadataHandler {
    async fn answer(&self, context: &mut Context<'_>, _: &IqRequest<'_>) -> IqAnswer {
        context.load_former_names().await?;
        Ok(Some(load_archive_metadata(context).await?))
    }
}

/// Builds `<metadata/>`: the first and last message in the archive of the context's account.
pub(crate) async fn load_archive_metadata(context: &Context<'_>) -> Result<Element, StanzaError> {
    let start = archive_bound(context, Bound::Oldest).await?;
    let end = archive_bound(context, Bound::Newest).await?;
    Ok(Metadata { start, end }.to_element())
}

/// An end of the archive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bound {
    Oldest,
    Newest,
}

/// The message at one end of the archive. `None` if the archive is empty.
async fn archive_bound(context: &Context<'_>, bound: Bound) -> Result<Option<BoundaryMessage>, StanzaError> {
    let query = StoredQuery { limit: 1, backwards: bound == Bound::Newest, ..unfiltered_query() };
    let found = context.store().log_page(&context.account.jid, &query).await?;
    let ids = context.load_archive_ids().await?;
    Ok(found.first().map(|message| BoundaryMessage {
        id: context.format_archive_id(ids, message.id),
        timestamp: archived_at(message),
    }))
}

/// XEP-0059 §2.6: returns only the number of matching messages.
async fn count_only_fin(context: &Context<'_>, store_query: &StoredQuery) -> Result<Fin, StanzaError> {
    let count = context.store().log_count(&context.account.jid, store_query).await?;
    let page = rsm::Page { count: Some(count.try_into().unwrap_or(u32::MAX)), ..rsm::Page::default() };
    Ok(Fin { complete: count == 0, unstable: false, page })
}

/// The messages of a page in chronological order, and whether it is the last page.
async fn read_page(context: &Context<'_>, store_query: StoredQuery) -> Result<(Vec<StoredMessage>, bool), StanzaError> {
    let limit = store_query.limit as usize;
    let backwards = store_query.backwards;
    let store_query = StoredQuery { limit: store_query.limit + 1, ..store_query };
    let mut messages = context.store().log_page(&context.account.jid, &store_query).await?;
    // A backward page is truncated at its oldest end, so it is reversed for the truncation and restored afterwards.
    if backwards {
        messages.reverse();
    }
    let mut bytes = 0;
    let fits = |message: &&StoredMessage| {
        bytes += message.stanza.len();
        bytes <= PAGE_BYTES_MAX
    };
    let fitting_count = messages.iter().take(limit).take_while(fits).count();
    // A page has at least one message, however large that is.
    let length = fitting_count.max(1).min(messages.len());
    let complete = length == messages.len();
    messages.truncate(length);
    if backwards {
        messages.reverse();
    }
    Ok((messages, complete))
}

pub(crate) fn parse_stored(context: &Context<'_>, message: &StoredMessage, ids: ArchiveIds) -> Option<Envelope> {
    let owner = &context.account.jid;
    let stanza = context.parse_stored_message(ids, message);
    if stanza.is_none() {
        tracing::error!(account = %owner, id = %message.id, "skipping a corrupt archived message; check the database");
    }
    stanza
}

/// Wraps an archived message in a result message for the client.
pub(crate) fn result_message(
    context: &Context<'_>,
    message: &StoredMessage,
    query: &Query,
    id: String,
    stanza: Envelope,
) -> Envelope {
    let delay = Some(Delay { from: None, stamp: archived_at(message), reason: None });
    let forwarded = Forwarded { delay, stanza };
    let mut content = Vec::with_capacity(message.stanza.len() + 512);
    ArchiveResult { query_id: query.query_id.clone(), id, forwarded }.write(&mut content);
    let mut result = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(context.account.jid.clone());
    result.payload = Some(Name::new(ns::ARCHIVE, "result"));
    result.flags.set(Flags::SESSION_COPY);
    result.content = content.into();
    result
}

fn archived_at(message: &StoredMessage) -> DateTime {
    DateTime::from_unix_ms(message.arrival_time().0)
}

pub(crate) fn unfiltered_query() -> StoredQuery {
    StoredQuery { view: View::Archived, peer: None, after: None, before: None, ids: None, limit: 0, backwards: false }
}

/// The greatest id whose time is before `instant`, or `None` if there can be no such id.
pub(crate) fn last_id_before(instant: DateTime) -> Option<StoredId> {
    let first = StoredId::first_at_or_after(to_timestamp(instant)?);
    first.0.checked_sub(1).map(StoredId)
}

/// The least id whose time is after `instant`. No id is older than 1970.
pub(crate) fn first_id_after(instant: DateTime) -> Option<StoredId> {
    Some(to_timestamp(DateTime(instant.0.saturating_add(1))).map_or(StoredId(0), StoredId::first_at_or_after))
}

/// Converts `instant`. Returns `None` if it is before 1970.
fn to_timestamp(instant: DateTime) -> Option<Timestamp> {
    u64::try_from(instant.0).ok().map(Timestamp)
}
