//! Retracts and removes one-to-one messages, in archives and offline storage.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, InboundMessage, Order, OutboundMessage};
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_engine::retraction::{self, author, is_tombstone, sender_assigned_ids};
use vesta_engine::{Store, StoreError, Timestamp, audit};
use vesta_management::Role::Administrator;
use vesta_management::coded::Error;
use vesta_management::request::{self, Request, Respond};
use vesta_management::types::{Account, Done};
use vesta_management::{CommandContext, Declarations};
use vesta_notice::Notice;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::{RetractedMessages, Scan, Tombstone};
use crate::entity::parse_stored_xml;
use crate::senders::{Senders, is_local_occupant};

const PAGE_MESSAGES: u32 = 64;
/// After a failed search, that peer's retractions search only one page for this long.
const SEARCH_PAUSE_MS: u64 = 5_000;
/// The most time between the sender's and the recipient's copy of a message.
const COPY_DELAY_MS_MAX: u64 = 60_000;
const VIEWS: [View; 2] = [View::Archived, View::Waiting];

pub(crate) fn register(hooks: &mut Hooks, policy: RetractedMessages) {
    let handler = Arc::new(Retractor(policy));
    hooks.outbound_message(Order::Records, handler.clone());
    hooks.inbound_message(Order::Records, handler.clone());
    request::register_json::<Remove, _>(hooks, handler);
}

pub(crate) fn declare(it: &mut Declarations) {
    let text = "Remove message. Removes one chat message from the archives of both participants.";
    it.define("archive.remove-message", "DELETE /users/{account}/messages/{id}", Administrator, text, remove);
}

pub(crate) fn no_message() -> Error {
    not_found!("message-not-found", "there is no such message")
}

pub(crate) fn message_removed() -> Notice {
    notice!("chat-message-removed", "Removed the message.")
}

fn conversation(view: View, peer: Option<&BareJid>) -> StoredQuery {
    let peer = peer.cloned().map(Jid::from);
    StoredQuery { view, peer, after: None, before: None, ids: None, limit: PAGE_MESSAGES, backwards: true }
}

fn tombstone(context: &Context<'_>, id: &str, keeps_original: bool) -> Tombstone {
    let stamp = DateTime::from_unix_ms(context.now().0).to_string();
    Tombstone {
        notices: vec![Element::new(ns::RETRACTION, "retracted").with("id", id).with("stamp", stamp)],
        keeps_original,
    }
}

/// The peer and the time of the account's last failed search.
struct FailedSearch(BareJid, Timestamp);

struct Retractor(RetractedMessages);

impl Retractor {
    async fn retract(
        &self,
        context: &mut Context<'_>,
        stanza: &Envelope,
        peer: Option<&Jid>,
    ) -> Result<(), StoreError> {
        let Some(((request, target), peer)) = retraction::parse(stanza).zip(peer.map(Jid::to_bare)) else {
            return Ok(());
        };
        let store = context.store();
        let (retractor, _) = author(&request);
        let is_own = retractor == context.account.jid.as_str();
        // A name's next owner cannot retract the messages of an earlier one.
        let owner =
            if !is_own && context.routes.is_host(peer.domain()) { store.name_owner(&peer).await? } else { None };
        let after = owner.and_then(|it| StoredId::first_at_or_after(it.since).0.checked_sub(1)).map(StoredId);
        let is_target = |it: &Element| {
            let (sender, _) = author(it);
            let is_author = if is_own { sender == retractor } else { author(it) == author(&request) };
            is_author && retraction::target(it).is_none() && sender_assigned_ids(it).any(|id| id == target)
        };
        let is_paused = context
            .account
            .cached()
            .is_some_and(|FailedSearch(with, at)| *with == peer && at.0.abs_diff(context.now().0) < SEARCH_PAUSE_MS);

        context.wait_for_writes().await?;
        for view in VIEWS {
            let query = StoredQuery { after, ..conversation(view, Some(&peer)) };
            let Some(stored) = find_newest(context, query.clone(), is_paused, is_target).await? else { continue };
            if !is_tombstone(&stored.stanza) {
                let keeps_original = match self.0 {
                    RetractedMessages::Auto => store.has_kept_retracted_messages().await?,
                    policy => policy == RetractedMessages::Keep,
                };
                tombstone(context, stanza.id.as_deref().unwrap_or(&target), keeps_original)
                    .store(context, &stored, query)
                    .await?;
            }
            return Ok(());
        }
        let failed = FailedSearch(peer, context.now());
        context.account.cache(failed);
        Ok(())
    }
}

async fn find_newest(
    context: &Context<'_>,
    query: StoredQuery,
    is_one_page: bool,
    is_wanted: impl Fn(&Element) -> bool,
) -> Result<Option<StoredMessage>, StoreError> {
    let mut scan = Scan::new(query);
    while let Some(page) = scan.next(context.store(), &context.account.jid).await? {
        let found = page.iter().rfind(|it| Element::parse(&it.stanza).is_ok_and(|it| is_wanted(&it)));
        if found.is_some() || is_one_page {
            return Ok(found.cloned());
        }
    }
    Ok(None)
}

fn may_be_retraction(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(MessageType::Chat | MessageType::Normal))
        && stanza.flags.has(Flags::VISIBLE_CONTENT)
}

#[async_trait]
impl Hook<OutboundMessage> for Retractor {
    fn applies(&self, event: &OutboundMessage) -> bool {
        may_be_retraction(&event.stanza)
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        match self.retract(context, &event.stanza, event.stanza.to.as_ref()).await {
            Ok(()) => Flow::Continue,
            Err(error) => Flow::Reject(error.into()),
        }
    }
}

#[async_trait]
impl Hook<InboundMessage> for Retractor {
    fn applies(&self, event: &InboundMessage) -> bool {
        may_be_retraction(&event.stanza)
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        match self.retract(context, &event.stanza, event.stanza.from.as_ref()).await {
            Ok(()) => Flow::Continue,
            Err(error) => Flow::Reject(error.into()),
        }
    }
}

/// Replaces the entry with this id by a tombstone.
#[derive(Serialize, Deserialize)]
struct Remove(u64);

impl Request for Remove {
    const NAME: &'static str = "urn:vesta:retraction:remove";
    type Response = ();
}

/// An entry, its parsed stanza, and the query for its conversation.
async fn load(store: &dyn Store, account: &BareJid, id: u64) -> Result<(StoredMessage, Element, StoredQuery), Error> {
    for view in VIEWS {
        let query = StoredQuery { ids: Some(vec![StoredId(id)]), ..conversation(view, None) };
        if let Some(stored) = store.log_page(account, &query).await?.pop() {
            let message = parse_stored_xml(&stored.stanza)?;
            let mut addresses =
                ["from", "to"].into_iter().filter_map(|it| Some(Jid::parse(message.attribute(it)?).ok()?.to_bare()));
            let query = conversation(view, Some(addresses.find(|it| it != account).as_ref().unwrap_or(account)));
            return Ok((stored, message, query));
        }
    }
    Err(no_message())
}

#[async_trait]
impl Respond<Remove, Error> for Retractor {
    async fn respond(&self, context: &mut Context<'_>, Remove(id): Remove) -> Result<(), Error> {
        let (stored, _, conversation) = load(context.store(), &context.account.jid, id).await?;
        tombstone(context, &context.random_id(), self.0 == RetractedMessages::Keep)
            .store(context, &stored, conversation)
            .await?;
        Ok(())
    }
}

#[derive(Deserialize, JsonSchema)]
struct OneMessage {
    /// The account whose archive has the message, as user@domain.
    account: Account,
    /// The message's `id` in the result of a search.
    id: String,
    /// Why you remove it. It is recorded in the audit log.
    reason: String,
}

async fn remove(call: CommandContext, OneMessage { account, id, reason }: OneMessage) -> Result<Done, Error> {
    call.require_account(&account).await?;
    if reason.trim().is_empty() {
        return Err(invalid!("removal-reason-missing", "a removal needs a reason").at("reason"));
    }
    let id = id.trim().parse().map_err(|_| no_message())?;
    Ok(remove_from_both_archives(&call, &account, id).await?.into())
}

/// Removes an entry of the account's archive, and the other party's copy if the caller manages that domain.
pub(crate) async fn remove_from_both_archives(
    call: &CommandContext,
    account: &BareJid,
    id: u64,
) -> Result<Notice, Error> {
    let (stored, message, query) = load(call.database(), account, id).await?;
    let is_managed = |peer: &BareJid| {
        call.require_host(peer.domain()).is_ok() && call.caller_domain().is_none_or(|it| it == peer.domain())
    };
    let mut peer = query.peer.map(|it| it.to_bare());
    let mut known_as = account.clone();
    // The sender of a private message in a room has stored it under the room's address.
    let is_from_occupant = is_local_occupant(call.engine().routes(), message.attribute("from").unwrap_or_default());
    if is_from_occupant && let Some(room) = peer.take() {
        let sender = Senders::default().name(call.database(), audit::author(&message)).await?.sender;
        peer = sender.and_then(|it| BareJid::parse(&it).ok());
        known_as = room;
    }
    let peer = peer.filter(is_managed);
    // The peer's copy comes first, because a second attempt could not recognise it by a tombstone.
    if let Some(peer) = &peer
        && let Some(copy) = find_copy(call.database(), peer, &known_as, stored.id, &message).await?
    {
        call.send_json(peer, Remove(copy.0)).await?;
    }
    call.send_json(account, Remove(id)).await?;
    match peer {
        Some(_) => Ok(message_removed()),
        None => Ok(notice!("chat-message-removed-here", "Removed the message from this archive only.")),
    }
}

/// The entry in `owner`'s store with the same message as the entry `id` of `peer`. Of equal messages, the closest in
/// time.
async fn find_copy(
    store: &dyn Store,
    owner: &BareJid,
    peer: &BareJid,
    id: StoredId,
    message: &Element,
) -> Result<Option<StoredId>, StoreError> {
    let is_relayed = message.child(ns::OCCUPANT_ID, "occupant-id").is_some();
    let identity = |it: &Element| {
        (
            [if is_relayed { None } else { it.attribute("from") }, it.attribute("id")].map(|it| it.map(str::to_owned)),
            audit::body(it),
        )
    };
    let time = id.arrival_time().0;
    let mut copies = Vec::new();
    let [start, end] = [time.saturating_sub(COPY_DELAY_MS_MAX), time + COPY_DELAY_MS_MAX]
        .map(|it| Some(StoredId::first_at_or_after(Timestamp(it))));
    for view in VIEWS {
        let mut query = StoredQuery { after: start, before: end, ..conversation(view, Some(peer)) };
        while let page = store.log_page(owner, &query).await?
            && let Some(oldest) = page.first()
        {
            query.before = Some(oldest.id);
            let is_copy = |it: Element| identity(&it) == identity(message);
            copies.extend(page.iter().filter(|it| Element::parse(&it.stanza).is_ok_and(is_copy)).map(|it| it.id));
        }
    }
    Ok(copies.into_iter().min_by_key(|it| it.0.abs_diff(id.0)))
}
