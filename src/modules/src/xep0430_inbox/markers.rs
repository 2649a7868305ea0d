//! Marks conversations as read, by a displayed marker (XEP-0333), its synchronization (XEP-0490) or an admin command.
//!
//! Markers are stored in the reader's account, so that a large group's markers do not wait for commits in the room's
//! queue.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, OutboundMessage};
use vesta_engine::message_store::StoredId;
use vesta_engine::{DomainKind, StoreError};
use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::{Element, Flags, Jid, ns};

use super::archive::Conversation;
use super::cache::Chats;
use super::groups::Group;
use super::timeline::{Position, Timeline};
use super::{NAME, TotalObserver, badge};
use crate::xep0163_pep::{Pep, Publication, PublishObserver};
use crate::xep0490_displayed::NODE;

/// The outcome of a marker.
pub(super) struct Marked {
    conversation: Conversation,
    /// The newest read message, if the marker has lowered the count.
    pub(super) advanced_to: Option<StoredId>,
    pub(super) unread: u64,
}

/// Marks a conversation as read up to the message `id`, or completely. `None` if the inbox has no such conversation.
pub(super) async fn mark(
    context: &mut Context<'_>,
    peer: &Jid,
    id: Option<&str>,
    observer: TotalObserver,
) -> Result<Option<Marked>, StoreError> {
    let marked = store_marker(context, peer, id).await?;
    if marked.as_ref().is_some_and(|it| it.advanced_to.is_some()) {
        observer(context).await;
    }
    Ok(marked)
}

async fn store_marker(context: &mut Context<'_>, peer: &Jid, id: Option<&str>) -> Result<Option<Marked>, StoreError> {
    let is_local_room = !peer.is_full() && context.domain_kind(peer.domain()) == Some(DomainKind::Service);
    if is_local_room { mark_group(context, peer, id).await } else { mark_chat(context, peer, id).await }
}

/// Stores the account's read position in a room. `None` if the account has neither subscribed to it nor joined it.
async fn mark_group(context: &mut Context<'_>, room: &Jid, id: Option<&str>) -> Result<Option<Marked>, StoreError> {
    let Some(mut group) = Group::load(context, room.to_bare()).await? else { return Ok(None) };
    let conversation = Conversation::Group(group.room.clone());
    let position = advance(context, &conversation, &group.timeline, group.read, id).await?;
    if let Some(position) = position {
        group.save_marker(context, position).await?;
    }
    badge::refresh(context, &group);
    Ok(Some(Marked { conversation, advanced_to: position.map(|it| it.id), unread: group.unread() }))
}

/// Stores the read position in a one-to-one conversation. `None` if there is no such conversation.
async fn mark_chat(context: &mut Context<'_>, peer: &Jid, id: Option<&str>) -> Result<Option<Marked>, StoreError> {
    let mut chats = Chats::take(context).await?;
    let peer = chats.load_for(context, peer).await?;
    let Some(mut chat) = chats.loaded.get(&peer).cloned() else {
        chats.cache(context);
        return Ok(None);
    };
    let conversation = Conversation::Chat(peer.clone());
    let position = advance(context, &conversation, &chat.timeline, chat.read, id).await?;
    chat.read = position.unwrap_or(chat.read);
    let unread = chat.timeline.unread(chat.read, context.archive_cutoff(&context.host.domain));
    if position.is_some() {
        let change = chats.put(peer, chat);
        context.write(vec![change]).await?;
    }
    chats.cache(context);
    Ok(Some(Marked { conversation, advanced_to: position.map(|it| it.id), unread }))
}

/// The new position, if the marker lowers the unread count. A position never moves back, so markers are idempotent.
async fn advance(
    context: &mut Context<'_>,
    conversation: &Conversation,
    timeline: &Timeline,
    read: Position,
    id: Option<&str>,
) -> Result<Option<Position>, StoreError> {
    let read = timeline.clamp(read);
    let position = match id {
        Some(id) if read.count < timeline.count => conversation.find_position(context, timeline, read, id).await?,
        // Without an id, everything is read. Without unread messages, no search is needed.
        _ => Some(timeline.end()),
    };
    let position = position.filter(|it| it.count > read.count);
    context.count_event(NAME, "marked_read", position.is_some().into());
    Ok(position)
}

/// Applies the markers that the account sends. The first field is the PEP module, if XEP-0490 is enabled.
pub(super) struct Markers(pub(super) Option<Arc<Pep>>, pub(super) TotalObserver);

impl Markers {
    /// Tells the account's devices of a new position. The count is already stored, so a failure is only logged.
    pub(super) async fn synchronize(&self, context: &mut Context<'_>, marked: &Marked) {
        let (Some(pep), Some(id)) = (&self.0, marked.advanced_to) else { return };
        let conversation = &marked.conversation;
        let publish = async {
            context.load_former_names().await?;
            let id = conversation.format_id(context, context.load_archive_ids().await?, id);
            let stanza_id = StanzaId { id, by: conversation.archive_owner(context).clone().into() };
            let payload = Element::new(NODE, "displayed").with_child(stanza_id.to_element());
            let publication = Publication { node: NODE, options: &[], id: conversation.as_str().into(), payload };
            let nodes = pep.open_transaction(context).await?;
            pep.publish(context, nodes, vec![publication]).await
        };
        if let Err(refusal) = Box::pin(publish).await {
            context.count_event(NAME, "failed", 1);
            tracing::debug!(account = %context.account.jid, error = ?refusal.error, "cannot publish a read position");
        }
    }
}

/// Whether the account has a session besides the one that has sent the current stanza.
fn has_other_sessions(context: &Context<'_>) -> bool {
    let sending_sessions = usize::from(context.session.is_some());
    context.session_count() > sending_sessions
}

/// The stanza id in a `<displayed/>` of XEP-0490, which is a child of `parent`.
fn synchronized_id(parent: &Element) -> Option<&str> {
    parent.child(NODE, "displayed")?.child(ns::STANZA_ID, "stanza-id")?.attribute("id")
}

#[async_trait]
impl Hook<OutboundMessage> for Markers {
    fn applies(&self, OutboundMessage { stanza, .. }: &OutboundMessage) -> bool {
        let mentions = |name: &str| memchr::memmem::find(&stanza.content, name.as_bytes()).is_some();
        (stanza.flags.has(Flags::MARKER) || stanza.flags.has(Flags::OTHER))
            && !stanza.kind.is_error()
            && (mentions("displayed") || mentions("acknowledged"))
    }

    /// A marker that cannot be stored is refused, so that its client can repeat it.
    async fn on(&self, context: &mut Context<'_>, OutboundMessage { stanza, .. }: &mut OutboundMessage) -> Flow {
        let (Ok(message), Some(to)) = (stanza.to_element(), &stanza.to) else { return Flow::Continue };
        let marker = message.child(ns::MARKERS, "displayed").or_else(|| message.child(ns::MARKERS, "acknowledged"));
        let synchronized = synchronized_id(&message);
        let Some(id) = synchronized.or_else(|| marker?.attribute("id")) else { return Flow::Continue };
        let Self(_, total_observer) = self;
        let outcome = mark(context, to, Some(id), *total_observer).await;
        // The plug-ins report a marker of XEP-0333 themselves, so only one of XEP-0490 is reported here.
        if marker.is_none() && matches!(outcome, Ok(Some(Marked { advanced_to: Some(_), .. }))) {
            context.emit_read(to, Some(id), "xmpp");
        }
        match outcome {
            // Only the account's other sessions need the position. A device that connects later asks for the inbox.
            Ok(Some(marked)) if synchronized.is_none() && has_other_sessions(context) => {
                self.synchronize(context, &marked).await;
            }
            Ok(_) => {}
            Err(error) => {
                context.count_event(NAME, "failed", 1);
                return Flow::Reject(error.into());
            }
        }
        Flow::Continue
    }
}

/// Applies the items that clients publish to the node of XEP-0490.
pub(super) struct PublishedMarkers(pub(super) TotalObserver);

#[async_trait]
impl PublishObserver for PublishedMarkers {
    async fn published(&self, context: &mut Context<'_>, item: &Element) -> Result<(), StoreError> {
        // The item's id is the conversation's address.
        let Some(Ok(peer)) = item.attribute("id").map(Jid::parse) else { return Ok(()) };
        let Some(id) = synchronized_id(item) else { return Ok(()) };
        let Self(total_observer) = self;
        let marked = mark(context, &peer, Some(id), *total_observer).await?;
        if marked.is_some_and(|it| it.advanced_to.is_some()) {
            context.emit_read(&peer, Some(id), "xmpp");
        }
        Ok(())
    }
}
