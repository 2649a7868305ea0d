//! Answers a client's `<inbox/>` request (XEP-0430 §3.1).

use async_trait::async_trait;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::hooks::{Context, IqAnswer, IqHandler, IqRequest};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::payload::forwarded::Forwarded;
use vesta_xmpp::payload::rsm::{self, Position};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, MessageType, StanzaError, StanzaType, ns};

use super::NAMESPACE;
use super::listing::{Cursor, Entry, Page, PageRequest, Place, read_page};
use crate::entity::parse_boolean;

const PAGE_ENTRIES_DEFAULT: u32 = 100;

pub(super) struct QueryHandler;

#[async_trait]
impl IqHandler for QueryHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let Some(session) = context.session else { return Err(Condition::NotAllowed.into()) };
        let page = read_page(context, parse_request(&request.payload()?)?).await?;
        let fin = fin(&page);
        let ids = context.load_archive_ids().await?;
        for entry in page.entries {
            context.deliver(session.key, entry_message(context, ids, request.stanza.id.as_deref(), entry));
        }
        Ok(Some(fin))
    }
}

fn parse_request(inbox: &Element) -> Result<PageRequest, StanzaError> {
    let boolean = |name: &str, default| {
        let error = || StanzaError::new(Condition::BadRequest).with_text(format!("{name} must be true or false."));
        inbox.attribute(name).map_or(Some(default), parse_boolean).ok_or_else(error)
    };
    let cursor = |text: &str| {
        let hint = "Unknown position. Use the value of <first/> or <last/> from an earlier page.";
        Cursor::parse(text).ok_or_else(|| StanzaError::new(Condition::ItemNotFound).with_text(hint))
    };
    let set = inbox.child(ns::RSM, "set").map(rsm::Request::parse).transpose()?.unwrap_or_default();
    Ok(PageRequest {
        is_unread_only: boolean("unread-only", false)?,
        wants_messages: boolean("messages", true)?,
        place: match &set.position {
            Position::First => Place::Index(0),
            Position::Index(index) => Place::Index(*index as usize),
            Position::After(text) => Place::After(cursor(text)?),
            Position::Before(text) => Place::Before(cursor(text)?),
            Position::Last => Place::Last,
        },
        limit: set.max.unwrap_or(PAGE_ENTRIES_DEFAULT) as usize,
    })
}

/// The message that gives the client one conversation: its `<entry/>`, and its last message as an archive result.
fn entry_message(context: &Context<'_>, ids: ArchiveIds, query_id: Option<&str>, entry: Entry) -> Envelope {
    let format_id = |id| entry.conversation.format_id(context, ids, id);
    let mut content = Vec::new();
    Element::new(NAMESPACE, "entry")
        .with("unread", entry.unread.to_string())
        .with("jid", entry.conversation.as_str())
        .with_optional("id", entry.newest.map(format_id).as_deref())
        .with_children(entry.title.as_ref().map(|it| Element::new("urn:vesta:inbox:0", "title").with_text(it)))
        .write(&mut content, ns::CLIENT);
    if let Some((id, stanza)) = entry.last_message {
        // A message id can be dated ahead of the clock, but the stamp must not lie in the future.
        let arrived_at = id.arrival_time().min(context.now());
        let delay = Some(Delay { from: None, stamp: DateTime::from_unix_ms(arrived_at.0), reason: None });
        let forwarded = Forwarded { delay, stanza };
        ArchiveResult { query_id: query_id.map(Into::into), id: format_id(id), forwarded }.write(&mut content);
    }
    let mut message = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(context.account.jid.clone());
    message.payload = Some(Name::new(NAMESPACE, "entry"));
    message.flags.set(Flags::SESSION_COPY);
    message.content = content.into();
    message
}

/// The payload of the IQ result, with the inbox's totals and the page's bounds.
fn fin(page: &Page) -> Element {
    let set = rsm::Page {
        first: page.entries.first().map(|entry| entry.cursor.to_string()),
        first_index: page.entries.first().map(|_| page.first_index as u32),
        last: page.entries.last().map(|entry| entry.cursor.to_string()),
        count: Some(page.matching as u32),
    };
    Element::new(NAMESPACE, "fin")
        .with("total", page.total.to_string())
        .with("unread", page.unread_conversations.to_string())
        .with("all-unread", page.unread_messages.to_string())
        .with_child(set.to_element())
}
