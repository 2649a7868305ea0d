//! The admin commands that read a user's inbox and mark a conversation as read, and the export of the positions that
//! rooms store.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::hooks::{Context, Hooks};
use vesta_engine::submission::to_text;
use vesta_management::Role::Administrator;
use vesta_management::coded::{Error, ErrorKind, Result};
use vesta_management::command::Effect;
use vesta_management::list::Paging;
use vesta_management::personal_data::{AccountData, Export};
use vesta_management::request::{self, Request, Respond};
use vesta_management::types::{Account, Address, Saved, Time};
use vesta_management::{CommandContext, Database, Declarations};
use vesta_xmpp::{BareJid, Element, ns};

use super::NAME;
use super::archive::Conversation;
use super::listing::{Cursor, Entry, PageRequest, Place, read_page};
use super::markers::{Markers, mark};
use super::message::{Kind, Summary};
use crate::xep0045_muc::inbox::reader_key;
use crate::xep0492_notification_settings;

pub(crate) fn declare(it: &mut Declarations) {
    let text =
        "Inbox. Lists a user's conversations and groups, newest first, with the last message and the unread count.";
    it.define("inbox.list", "GET /users/{account}/inbox", Administrator, text, list)
        .describe_group("Read users' inboxes, and mark conversations as read")
        .allow_back_end_chat()
        .effect = Effect::AuditedRead;
    let text = "Mark as read. Clears the unread count of a user's conversation or group on all devices.";
    it.define("inbox.mark-read", "POST /users/{account}/inbox/read", Administrator, text, mark_read)
        .allow_back_end_chat();
    it.define_account_data(RoomPositions);
}

pub(super) fn register(hooks: &mut Hooks, markers: Arc<Markers>) {
    request::register_json::<ListRequest, _>(hooks, Arc::new(Lister));
    request::register_json::<Forget, _>(hooks, Arc::new(Lister));
    request::register_json::<MarkRead, _>(hooks, markers);
}

/// Checks that the account exists, and that its host has the inbox.
async fn check_available(call: &CommandContext, account: &BareJid) -> Result<()> {
    call.require_account(account).await?;
    let domain = account.domain();
    if !call.engine().hooks(domain).is_some_and(|hooks| hooks.has_module(NAME)) {
        let notice =
            notice!("inbox-disabled", "the inbox is disabled at {domain}; set modules.inbox.enabled = true", domain);
        return Err(ErrorKind::Conflict.because(notice));
    }
    Ok(())
}

#[derive(Deserialize, JsonSchema)]
struct ListInput {
    /// The account, as user@domain.
    account: Account,
    /// Lists only the conversations with unread messages.
    #[serde(default)]
    unread_only: bool,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, Deserialize)]
struct ListRequest {
    unread_only: bool,
    cursor: Option<String>,
    limit: usize,
}

impl Request for ListRequest {
    const NAME: &'static str = "urn:vesta:inbox:list";
    type Response = InboxPage;
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct InboxPage {
    /// The page's conversations.
    items: Vec<Item>,
    /// The cursor of the next page, if there is one.
    next: Option<String>,
    /// The number of conversations on all pages.
    total: usize,
    /// The number of conversations with unread messages.
    unread_conversations: usize,
    /// The number of unread messages in all conversations.
    unread_messages: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Item {
    /// The other user, or the room.
    jid: String,
    /// `chat` or `group`.
    kind: String,
    /// The number of unread messages.
    unread: u64,
    /// Whether the user has muted the conversation.
    muted: bool,
    /// When the last message arrived.
    time: Option<Time>,
    /// The last message's sender.
    from: Option<String>,
    /// The last message's text. A retracted message has none.
    body: Option<String>,
    /// The last message's id in the archive.
    #[schemars(extend("x-column" = false))]
    id: Option<String>,
    /// The last message as XML.
    #[schemars(extend("x-column" = false))]
    stanza: Option<String>,
    /// The room's title.
    #[schemars(extend("x-column" = false))]
    title: Option<String>,
}

impl Item {
    fn new(context: &Context<'_>, ids: ArchiveIds, entry: &Entry, muted: bool) -> Self {
        let last = entry.last_message.as_ref();
        let message = last.and_then(|(_, stanza)| stanza.to_element().ok());
        let unretracted = message.as_ref().filter(|it| !matches!(Summary::of(it).kind, Kind::Retraction(_)));
        Self {
            jid: entry.conversation.as_str().into(),
            kind: if matches!(entry.conversation, Conversation::Chat(_)) { "chat" } else { "group" }.into(),
            unread: entry.unread,
            muted,
            title: entry.title.clone(),
            time: last.map(|(id, _)| Time(id.arrival_time().0)),
            from: last.and_then(|(_, stanza)| Some(stanza.from.as_ref()?.to_string())),
            body: unretracted.and_then(|it| it.child(ns::CLIENT, "body")).map(Element::text),
            id: last.map(|(id, _)| entry.conversation.format_id(context, ids, *id)),
            stanza: last.map(|(_, stanza)| to_text(stanza)),
        }
    }
}

async fn list(call: CommandContext, ListInput { account, unread_only, paging }: ListInput) -> Result<InboxPage> {
    check_available(&call, &account).await?;
    // `fetch_limit` includes one extra item that detects a next page. The inbox knows its total, so it needs none.
    let limit = paging.fetch_limit() as usize - 1;
    call.send_json(&account, ListRequest { unread_only, cursor: paging.cursor, limit }).await
}

/// Answers `ListRequest` and `Forget` in the account's context.
struct Lister;

#[async_trait]
impl Respond<ListRequest, Error> for Lister {
    async fn respond(&self, context: &mut Context<'_>, request: ListRequest) -> Result<InboxPage> {
        let ListRequest { unread_only: is_unread_only, cursor, limit } = request;
        let place = match cursor.as_deref() {
            None | Some("") => Place::Index(0),
            Some(text) => Place::After(
                Cursor::parse(text).ok_or_else(|| invalid!("cursor-invalid", "invalid cursor").at("cursor"))?,
            ),
        };
        let page = read_page(context, PageRequest { is_unread_only, wants_messages: true, place, limit }).await?;
        let settings = xep0492_notification_settings::load(context).await?;
        let ids = context.load_archive_ids().await?;
        let item = |entry: &Entry| Item::new(context, ids, entry, settings.is_muted(entry.conversation.as_str()));
        let has_more = page.first_index + page.entries.len() < page.matching;
        Ok(InboxPage {
            items: page.entries.iter().map(item).collect(),
            next: if has_more { page.entries.last().map(|entry| entry.cursor.to_string()) } else { None },
            total: page.matching,
            unread_conversations: page.unread_conversations,
            unread_messages: page.unread_messages,
        })
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct MarkRead {
    /// The account, as user@domain.
    account: Account,
    /// The other user, or the room.
    jid: Address,
    /// The id of the newest message that was read. By default all messages are marked.
    id: Option<String>,
}

impl Request for MarkRead {
    const NAME: &'static str = "urn:vesta:inbox:mark-read";
    /// Whether the count has changed, and the new count.
    type Response = (bool, u64);
}

#[derive(Serialize, JsonSchema)]
struct Remaining {
    /// The number of messages that are still unread.
    unread: u64,
}

async fn mark_read(call: CommandContext, input: MarkRead) -> Result<Saved<Remaining>> {
    let account = input.account.clone();
    let jid = input.jid.clone();
    check_available(&call, &account).await?;
    let (has_changed, unread) = call.send_json(&account, input).await?;
    let message = match (has_changed, unread) {
        (_, 0) => notice!("inbox-marked", "Marked the conversation with {jid} as read.", jid),
        (true, _) => {
            notice!("inbox-marked-partly", "Marked the conversation with {jid} as read up to that message.", jid)
        }
        (false, _) => notice!("inbox-unchanged", "Nothing has changed, because no unread message has that id."),
    };
    Ok(Saved::new(message, Remaining { unread }))
}

#[async_trait]
impl Respond<MarkRead, Error> for Markers {
    async fn respond(&self, context: &mut Context<'_>, request: MarkRead) -> Result<(bool, u64)> {
        let MarkRead { account, jid, id } = request;
        let Markers(_, total_observer) = self;
        let marked = mark(context, &jid, id.as_deref(), *total_observer).await?;
        let marked = marked.ok_or_else(|| {
            not_found!("chat-not-found", "there is no conversation with {jid} in the inbox of {account}", jid, account)
                .at("jid")
        })?;
        if marked.advanced_to.is_some() {
            context.emit_read(&jid, id.as_deref(), "api");
        }
        self.synchronize(context, &marked).await;
        Ok((marked.advanced_to.is_some(), marked.unread))
    }
}

/// The rooms that store a position for the account. The engine deletes these values with the account.
struct RoomPositions;

#[async_trait]
impl AccountData for RoomPositions {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let key = reader_key(account.as_str());
        // A position both shows that the membership exists and holds its details.
        let details_key = &key;
        Ok(export.add_memberships(database, "inbox", &key, details_key).await?)
    }
}

/// Deletes the conversation with this peer.
#[derive(Serialize, Deserialize)]
struct Forget(Address);

impl Request for Forget {
    const NAME: &'static str = "urn:vesta:inbox:forget";
    type Response = ();
}

#[async_trait]
impl Respond<Forget, Error> for Lister {
    async fn respond(&self, context: &mut Context<'_>, Forget(peer): Forget) -> Result<()> {
        Ok(super::cache::Chats::delete(context, &[peer.0]).await?)
    }
}

/// Removes a private conversation with a room's occupant from an account's inbox, also while the module is disabled.
pub async fn forget_conversation(call: &CommandContext, account: &BareJid, occupant: vesta_xmpp::Jid) -> Result<()> {
    if call.engine().hooks(account.domain()).is_some_and(|hooks| hooks.has_module(NAME)) {
        call.send_json(account, Forget(Address(occupant))).await
    } else {
        let is_guest = false;
        let key = super::cache::key(&occupant, is_guest);
        Ok(call.database().delete_uncached_value(account, &key).await?)
    }
}
