//! Retracts and removes one-to-one messages, in archives and offline storage.
//!
//! A user *retracts* a message (XEP-0424) with another message, which the shards of both parties see. An administrator
//! *removes* one with a command. Either way, the stored entry is replaced by a tombstone.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, InboundMessage, Order, OutboundMessage};
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_engine::retraction::{self, author, is_tombstone, sender_assigned_ids};
use vesta_engine::tenure::Tenure;
use vesta_engine::{Store, StoreError, Timestamp, audit};
use vesta_management::Role::Administrator;
use vesta_management::coded::Error;
use vesta_management::request::{self, Request, Respond};
use vesta_management::types::{Account, Done};
use vesta_management::{CommandContext, Declarations};
use vesta_notice::Notice;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::earlier_owners::AmendmentFilter;
use super::{RetractedMessages, Scan, Tombstone};
use crate::destruction::{Act, Guard, Permit};
use crate::entity::parse_stored_xml;
use crate::senders::{Senders, is_local_occupant};

const PAGE_MESSAGES: u32 = 64;
/// After a search has found nothing, retractions in that conversation search only one page for this long. Retractions
/// with unknown ids thus cannot cause one long scan after another.
const SEARCH_PAUSE_MS: u64 = 5_000;
/// The most time between the sender's and the recipient's copy of a message.
const COPY_DELAY_MS_MAX: u64 = 60_000;
/// The subsets of a message store that are searched: the archive, then offline storage.
const VIEWS: [View; 2] = [View::Archived, View::Waiting];

pub(crate) fn register(hooks: &mut Hooks, policy: RetractedMessages) {
    let handler = Arc::new(Retractor { policy });
    hooks.outbound_message(Order::Records, handler.clone());
    hooks.inbound_message(Order::Filters, Arc::new(AmendmentFilter));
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

/// The query for the newest page of the messages with `peer`, or of all messages if `peer` is `None`.
fn conversation(view: View, peer: Option<&BareJid>) -> StoredQuery {
    let peer = peer.cloned().map(Jid::from);
    StoredQuery { view, peer, after: None, before: None, ids: None, limit: PAGE_MESSAGES, backwards: true }
}

/// A tombstone that says that the retraction with this `id` has withdrawn the message just now.
fn tombstone(context: &Context<'_>, id: &str, permit: Option<Permit>) -> Tombstone {
    let stamp = DateTime::from_unix_ms(context.now().0).to_string();
    Tombstone { notices: vec![Element::new(ns::RETRACTION, "retracted").with("id", id).with("stamp", stamp)], permit }
}

/// The account's last search for a retracted message that found nothing.
struct FailedSearch {
    peer: BareJid,
    at: Timestamp,
}

/// Replaces retracted and removed messages in an account's store by tombstones.
struct Retractor {
    policy: RetractedMessages,
}

impl Retractor {
    /// If `stanza` is a retraction, replaces the message that it names by a tombstone. `peer` is the other party of the
    /// conversation. A retraction that names no stored message is not an error.
    async fn retract(
        &self,
        context: &mut Context<'_>,
        stanza: &Envelope,
        peer: Option<&Jid>,
    ) -> Result<(), StoreError> {
        let Some((request, target_id)) = retraction::parse(stanza) else { return Ok(()) };
        let Some(peer) = peer.map(Jid::to_bare) else { return Ok(()) };
        let (requester, _occupant) = author(&request);
        let is_own = requester == context.account.jid.as_str();
        // A name's next owner cannot retract the messages of an earlier one.
        let tenure = if is_own { Tenure::UNLIMITED } else { context.tenure_of(&peer).await? };
        let is_target = |message: &Element| is_retracted_by(message, &request, &target_id, is_own);
        let is_one_page = has_search_failed_recently(context, &peer);

        // The retracted message may still be on its way to the store.
        context.wait_for_writes().await?;
        for view in VIEWS {
            let query = conversation(view, Some(&peer));
            let scan = Scan::new(query.clone()).within(tenure);
            let Some(stored) = find_newest(context, scan, is_one_page, is_target).await? else { continue };
            if !is_tombstone(&stored.stanza) {
                let retraction_id = stanza.id.as_deref().unwrap_or(&target_id);
                let permit = self.permit_for_author(context).await?;
                tombstone(context, retraction_id, permit).store_within(context, &stored, query, tenure).await?;
            }
            return Ok(());
        }
        let failed = FailedSearch { peer, at: context.now() };
        context.account.cache(failed);
        Ok(())
    }

    /// The permit to destroy a message that its author retracts. `None` if the content is kept for audited searches.
    async fn permit_for_author(&self, context: &Context<'_>) -> Result<Option<Permit>, StoreError> {
        if self.policy == RetractedMessages::Auto && context.store().has_kept_retracted_messages().await? {
            return Ok(None);
        }
        Ok(Guard::for_user(context).may_destroy(Act::Retract).ok())
    }
}

/// Whether `message` has the id `target_id` and the same author as the retraction `request`. `is_own` says that the
/// account itself has sent the request. In that case the bare JID alone identifies the author.
fn is_retracted_by(message: &Element, request: &Element, target_id: &str, is_own: bool) -> bool {
    let (sender, sender_occupant) = author(message);
    let (requester, requester_occupant) = author(request);
    let has_same_author = sender == requester && (is_own || sender_occupant == requester_occupant);
    has_same_author && !is_retraction(message) && sender_assigned_ids(message).any(|id| id == target_id)
}

fn is_retraction(message: &Element) -> bool {
    retraction::target(message).is_some()
}

/// Whether the account's last failed search was in the conversation with `peer`, less than `SEARCH_PAUSE_MS` ago.
fn has_search_failed_recently(context: &Context<'_>, peer: &BareJid) -> bool {
    let Some(failed) = context.account.cached::<FailedSearch>() else { return false };
    failed.peer == *peer && failed.at.0.abs_diff(context.now().0) < SEARCH_PAUSE_MS
}

/// The newest entry of `scan` for which `is_wanted` holds. With `is_one_page`, only the first page is searched.
async fn find_newest(
    context: &Context<'_>,
    mut scan: Scan,
    is_one_page: bool,
    is_wanted: impl Fn(&Element) -> bool,
) -> Result<Option<StoredMessage>, StoreError> {
    while let Some(page) = scan.next(context.store(), &context.account.jid).await? {
        let found = page.iter().rfind(|entry| Element::parse(&entry.stanza).is_ok_and(|message| is_wanted(&message)));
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
            let peer = other_party(&message, account);
            let query = conversation(view, Some(&peer));
            return Ok((stored, message, query));
        }
    }
    Err(no_message())
}

/// The sender or recipient of `message` that is not `account`. For a message to itself, that is the account too.
fn other_party(message: &Element, account: &BareJid) -> BareJid {
    for attribute in ["from", "to"] {
        let Some(address) = message.attribute(attribute).and_then(|it| Jid::parse(it).ok()) else { continue };
        let party = address.to_bare();
        if party != *account {
            return party;
        }
    }
    account.clone()
}

#[async_trait]
impl Respond<Remove, Error> for Retractor {
    async fn respond(&self, context: &mut Context<'_>, Remove(id): Remove) -> Result<(), Error> {
        let (stored, message, conversation) = load(context.store(), &context.account.jid, id).await?;
        let peer = other_party(&message, &context.account.jid);
        let (sender, _occupant) = author(&message);
        // A next owner's correction is no version of an earlier owner's message.
        let peer_tenure = context.tenure_of(&peer).await?;
        let is_from_current_peer = peer != context.account.jid
            && sender == peer.as_str()
            && peer_tenure.covers_message(stored.id, &stored.stanza);
        let tenure = if is_from_current_peer { peer_tenure } else { Tenure::UNLIMITED };
        let permit = Guard::for_user(context).may_destroy(Act::Retract).ok();
        tombstone(context, &context.random_id(), permit).store_within(context, &stored, conversation, tenure).await?;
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
    let peer = query.peer.map(|it| it.to_bare());
    let place = place_of_copy(call, account, peer, &message).await?;
    let managed_place = place.filter(|it| is_managed_by_caller(call, &it.owner));
    // The copy is recognised by the content of the account's entry, which a tombstone may no longer have. So the copy
    // is removed first: if the command fails in between, repeating it still removes both.
    if let Some(place) = &managed_place {
        let copy = find_copy(call.database(), place, stored.id, &message).await?;
        if let Some(StoredId(copy_id)) = copy {
            call.send_json(&place.owner, Remove(copy_id)).await?;
        }
    }
    call.send_json(account, Remove(id)).await?;
    match managed_place {
        Some(_) => Ok(message_removed()),
        None => Ok(notice!("chat-message-removed-here", "Removed the message from this archive only.")),
    }
}

/// The conversation that holds the other party's copy of a message.
struct CopyPlace {
    /// The account whose store has the copy.
    owner: BareJid,
    /// The address under which that account has stored the conversation.
    peer: BareJid,
}

/// Where the other party has its copy of `message`, which `account` has exchanged with `peer`. `None` if that party is
/// not known.
async fn place_of_copy(
    call: &CommandContext,
    account: &BareJid,
    peer: Option<BareJid>,
    message: &Element,
) -> Result<Option<CopyPlace>, StoreError> {
    let Some(peer) = peer else { return Ok(None) };
    let from = message.attribute("from").unwrap_or_default();
    if !is_local_occupant(call.engine().routes(), from) {
        return Ok(Some(CopyPlace { owner: peer, peer: account.clone() }));
    }
    // This is a private message in a room, so `peer` is the room. The sender has stored it under the room's address
    // too.
    let sender = Senders::default().name(call.database(), audit::author(message)).await?.sender;
    let owner = sender.and_then(|it| BareJid::parse(&it).ok());
    Ok(owner.map(|owner| CopyPlace { owner, peer }))
}

/// Whether `account` is at a virtual host that the caller may manage.
fn is_managed_by_caller(call: &CommandContext, account: &BareJid) -> bool {
    call.require_host(account.domain()).is_ok() && call.caller_domain().is_none_or(|it| it == account.domain())
}

/// The entry at `place` that is a copy of `message`. Of several equal messages, it is the one that is closest in time
/// to `id`, the id of `message` in its own store.
async fn find_copy(
    store: &dyn Store,
    place: &CopyPlace,
    id: StoredId,
    message: &Element,
) -> Result<Option<StoredId>, StoreError> {
    let Timestamp(arrival_ms) = id.arrival_time();
    let start = StoredId::first_at_or_after(Timestamp(arrival_ms.saturating_sub(COPY_DELAY_MS_MAX)));
    let end = StoredId::first_at_or_after(Timestamp(arrival_ms + COPY_DELAY_MS_MAX));
    let mut copies = Vec::new();
    for view in VIEWS {
        let mut query = StoredQuery { after: Some(start), before: Some(end), ..conversation(view, Some(&place.peer)) };
        loop {
            let page = store.log_page(&place.owner, &query).await?;
            let Some(oldest) = page.first() else { break };
            query.before = Some(oldest.id);
            for entry in &page {
                if Element::parse(&entry.stanza).is_ok_and(|candidate| is_copy_of(&candidate, message)) {
                    copies.push(entry.id);
                }
            }
        }
    }
    Ok(copies.into_iter().min_by_key(|copy| copy.0.abs_diff(id.0)))
}

/// Whether `candidate` has the same sender, id and body as `message`.
fn is_copy_of(candidate: &Element, message: &Element) -> bool {
    // A room replaces the sender's address in the messages that it relays, so their copies differ in `from`.
    let is_relayed = message.child(ns::OCCUPANT_ID, "occupant-id").is_some();
    let has_same_sender = is_relayed || candidate.attribute("from") == message.attribute("from");
    has_same_sender
        && candidate.attribute("id") == message.attribute("id")
        && audit::body(candidate) == audit::body(message)
}
