//! Records messages in an account's one-to-one conversations, and enforces their limits.
//!
//! A conversation is *accepted* if its peer is a contact, or if the user has written to the peer. Any other peer is a
//! *stranger*. The two kinds have separate limits, beyond which the oldest conversations are evicted.

use std::collections::BTreeMap;

use vesta_engine::hooks::{ArchivedMessage, Context, Direction};
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_engine::{DomainKind, StoreError};
use vesta_xmpp::{Envelope, Flags, Jid};

use super::cache::{Chat, Chats};
use super::message::{Kind, Summary};
use super::{Config, Inbox, NAME};

/// Removes the oldest conversations beyond the limits. Strangers have their own limit, so they displace only each
/// other.
async fn evict(
    context: &mut Context<'_>,
    chats: &mut Chats,
    added: &Jid,
    config: &Config,
) -> Result<Vec<Change>, StoreError> {
    let total = chats.loaded.len() + chats.unloaded.chats as usize;
    if total <= config.conversations_max.min(config.strangers_max) {
        return Ok(Vec::new());
    }
    let accepted = chats.loaded.values().filter(|it| it.is_accepted).count() + chats.unloaded.accepted as usize;
    let excess_accepted = accepted.saturating_sub(config.conversations_max);
    let excess_strangers = total.saturating_sub(accepted).saturating_sub(config.strangers_max);
    let is_accepted = chats.loaded.get(added).is_some_and(|it| it.is_accepted);
    // If the added conversation is the only one too many, the store's index finds the one that it displaces. Any other
    // case needs all conversations.
    let displaced = match (excess_accepted, excess_strangers) {
        (0, 0) => return Ok(Vec::new()),
        (1, 0) if is_accepted => chats.load_displaced(context, None).await?,
        (0, 1) if !is_accepted => chats.load_displaced(context, Some(added.domain())).await?,
        _ => None,
    };
    let mut changes = accept_contacts(context, chats).await?;
    let evicted = match displaced {
        // The index's choice holds only if no conversation has just been accepted.
        Some(peer) if changes.is_empty() => vec![peer],
        _ => {
            chats.load_all(context).await?;
            changes.extend(accept_contacts(context, chats).await?);
            beyond_limits(&chats.loaded, config)
        }
    };
    context.count_event(NAME, "evicted", evicted.len());
    changes.extend(evicted.iter().map(|peer| chats.remove(peer)));
    Ok(changes)
}

/// Accepts the loaded conversations with strangers who have become contacts, because the store's index does not know
/// the roster.
async fn accept_contacts(context: &mut Context<'_>, chats: &mut Chats) -> Result<Vec<Change>, StoreError> {
    let roster = context.roster().await?;
    let contacts =
        chats.loaded.iter().filter(|(peer, chat)| !chat.is_accepted && roster.get(peer).is_some_and(|it| it.listed));
    let accepted =
        Vec::from_iter(contacts.map(|(peer, chat)| (peer.clone(), Chat { is_accepted: true, ..chat.clone() })));
    Ok(accepted.into_iter().map(|(peer, chat)| chats.put(peer, chat)).collect())
}

/// The peers to evict, given all conversations.
fn beyond_limits(chats: &BTreeMap<Jid, Chat>, config: &Config) -> Vec<Jid> {
    let (mut accepted, mut strangers): (Vec<_>, Vec<_>) = chats.iter().partition(|(_, chat)| chat.is_accepted);
    accepted.sort_by_key(|(_, chat)| chat.timeline.last());
    accepted.truncate(accepted.len().saturating_sub(config.conversations_max));
    // The domain with the most strangers loses first, so that one server cannot displace the users of all others.
    let mut per_domain = BTreeMap::<&str, usize>::new();
    for (peer, _) in &strangers {
        *per_domain.entry(peer.domain()).or_default() += 1;
    }
    strangers.sort_by_cached_key(|(peer, chat)| (std::cmp::Reverse(per_domain[peer.domain()]), chat.timeline.last()));
    strangers.truncate(strangers.len().saturating_sub(config.strangers_max));
    accepted.into_iter().chain(strangers).map(|(peer, _)| peer.clone()).collect()
}

/// Whether the account has sent a message of its archive.
pub(super) fn is_own(context: &Context<'_>, stanza: &Envelope) -> bool {
    stanza.from.as_ref().is_some_and(|from| from.bare_str() == context.account.jid.as_str())
}

/// Updates the conversation of a message in the account's archive, and returns the changes to write with it.
pub(super) async fn record(
    context: &mut Context<'_>,
    inbox: &Inbox,
    message: &ArchivedMessage<'_>,
    summary: &Summary,
) -> Result<Vec<Change>, StoreError> {
    let mut chats = Chats::take(context).await?;
    let mut changes = Vec::new();
    if let Some(peer) = load_peer(context, &mut chats, message).await? {
        changes = update_chat(context, inbox, &mut chats, &peer, message, summary).await?;
    }
    chats.cache(context);
    Ok(changes)
}

/// A copy of the loaded conversation with a peer. It is empty if there is none, or if all its messages have expired.
fn current_chat(context: &Context<'_>, chats: &Chats, peer: &Jid) -> Chat {
    let cutoff = context.archive_cutoff(&context.host.domain);
    let loaded = chats.loaded.get(peer);
    let mut chat = loaded.filter(|it| !it.timeline.is_expired(cutoff)).cloned().unwrap_or_default();
    // The flag is part of the conversation's key, so even an expired conversation keeps its value.
    chat.is_with_guest = loaded.map_or_else(|| context.is_guest(peer), |it| it.is_with_guest);
    chat
}

/// Adds a message to the conversation with `peer`. Returns the changes that store the conversation, and those that
/// evict the conversations that it displaces.
async fn update_chat(
    context: &mut Context<'_>,
    Inbox { config, total_observer, .. }: &Inbox,
    chats: &mut Chats,
    peer: &Jid,
    message: &ArchivedMessage<'_>,
    summary: &Summary,
) -> Result<Vec<Change>, StoreError> {
    let is_own = is_own(context, message.stanza);
    // In a one-to-one conversation, the author is 1 for the account and 0 for its peer.
    let author = u64::from(is_own);
    let mut chat = current_chat(context, chats, peer);
    let is_new = chat.timeline.count == 0;
    let was_accepted = chat.is_accepted;
    let had_unread = chat.read.count < chat.timeline.count;
    let mut is_count_lowered = false;
    if had_unread && let Kind::Retraction(target) = summary.kind {
        let no_stanza_id = |_: StoredId| None;
        is_count_lowered = chat.timeline.retract(Some(author), target, no_stanza_id);
    }
    let has_changed = chat.timeline.record(message.id, author, summary);
    if !has_changed {
        return Ok(Vec::new());
    }
    if is_own && summary.kind == Kind::Instant {
        // By writing to the peer, the user accepts the conversation and marks it as read.
        chat.read = chat.timeline.end();
        chat.is_accepted = true;
        if had_unread {
            total_observer(context).await;
        }
    } else if is_new {
        chat.is_accepted = context.presence_is_visible_to(peer).await?;
    } else if is_count_lowered {
        total_observer(context).await;
    }
    let may_exceed_limit = is_new || chat.is_accepted != was_accepted;
    let mut changes = vec![chats.put(peer.clone(), chat)];
    if may_exceed_limit {
        changes.extend(evict(context, chats, peer, config).await?);
    }
    Ok(changes)
}

/// Returns the change that stores a message's conversation again, if the cache has already counted that message. This
/// serves a message that was stored without its inbox changes, and must not count twice.
pub(super) async fn rewrite(
    context: &mut Context<'_>,
    message: &ArchivedMessage<'_>,
) -> Result<Option<Change>, StoreError> {
    let mut chats = Chats::take(context).await?;
    let mut change = None;
    if let Some(peer) = load_peer(context, &mut chats, message).await?
        && let Some(chat) = chats.loaded.get(&peer)
        && chat.timeline.newest >= message.id
    {
        let chat = chat.clone();
        change = Some(chats.put(peer, chat));
    }
    chats.cache(context);
    Ok(change)
}

/// Stops counting a deleted message.
pub(super) async fn remove(
    context: &mut Context<'_>,
    message: &ArchivedMessage<'_>,
) -> Result<Option<Change>, StoreError> {
    let mut chats = Chats::take(context).await?;
    let mut change = None;
    if let Some(peer) = load_peer(context, &mut chats, message).await?
        && let Some(mut chat) = chats.loaded.get(&peer).cloned()
    {
        let was_counted = chat.timeline.remove(message.id);
        if was_counted {
            change = Some(chats.put(peer, chat));
        }
    }
    chats.cache(context);
    Ok(change)
}

/// Loads a message's conversation, and returns its peer. The peer of a private message in a room is the occupant's full
/// JID. `None` for a notice from a local room or service itself, which belongs to no conversation.
async fn load_peer(
    context: &Context<'_>,
    chats: &mut Chats,
    message: &ArchivedMessage<'_>,
) -> Result<Option<Jid>, StoreError> {
    let stanza = message.stanza;
    let address = if message.direction == Direction::Inbound { &stanza.from } else { &stanza.to };
    let Some(address) = address else { return Ok(None) };
    match context.domain_kind(address.domain()) {
        Some(DomainKind::Service) if !address.is_full() => return Ok(None),
        // This arm and the next are private messages in a local and in a remote room.
        Some(DomainKind::Service) => {}
        Some(DomainKind::Remote | DomainKind::Component) if stanza.flags.has(Flags::MUC_USER) => {}
        _ => return chats.load_for(context, address).await.map(Some),
    }
    chats.load(context, address).await?;
    Ok(Some(address.clone()))
}
