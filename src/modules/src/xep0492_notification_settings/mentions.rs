//! Decides whether a message mentions the user, for the setting `on-mention`.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use vesta_engine::hooks::Context;
use vesta_engine::{DomainKind, StoreError, Timestamp};
use vesta_xmpp::{BareJid, Element, Jid, ns};

use super::MAP_OVERHEAD_FACTOR;
use crate::xep0045_muc::mucsub::{Subscription, subscription_key};

/// How long a subscriber's nicknames are cached. The rooms store them, and do not invalidate this cache.
const NICKNAME_LIFETIME_MS: u64 = 60_000;

/// The account's nickname as a subscriber, for the rooms that are set to `on-mention`.
struct SubscriberNicknames {
    since: Timestamp,
    /// `None` for a room to which the account has no subscription.
    by_room: BTreeMap<BareJid, Option<String>>,
}

impl SubscriberNicknames {
    /// An estimate of the memory that the entries take.
    fn size_bytes(&self) -> usize {
        let mut bytes = 0;
        for (room, nickname) in &self.by_room {
            bytes += room.as_str().len() + nickname.as_ref().map_or(0, String::len);
            bytes += MAP_OVERHEAD_FACTOR * size_of::<(BareJid, String)>();
        }
        bytes
    }
}

/// Whether a message in the conversation with a contact or room names the user, or replies to them.
pub(crate) async fn is_mentioned(
    context: &mut Context<'_>,
    conversation: &BareJid,
    message: &Element,
) -> Result<bool, StoreError> {
    let names = user_names(context, conversation, message).await?;
    let is_user = |address: Jid| {
        let is_account = address.bare_str() == context.account.jid.as_str();
        let is_in_conversation = address.bare_str() == conversation.as_str();
        is_account || (is_in_conversation && names.iter().any(|it| address.resource() == Some(it)))
    };
    if message.children().filter_map(mentioned_address).any(is_user) {
        return Ok(true);
    }
    let body = message.child(ns::CLIENT, "body").map(|it| it.text().to_lowercase()).unwrap_or_default();
    Ok(names.iter().any(|name| contains_word(&body, &name.to_lowercase())))
}

/// The names by which a message can mention the user: the user's nicknames in the room, or else the user name.
async fn user_names(
    context: &mut Context<'_>,
    conversation: &BareJid,
    message: &Element,
) -> Result<Vec<String>, StoreError> {
    let mut names = Vec::new();
    if message.attribute("type") == Some("groupchat") {
        names.extend(subscriber_nickname(context, conversation).await?);
        // A session joins a room by sending directed presence to `ROOM/NICKNAME`.
        let sessions = context.sessions();
        let occupants = sessions.iter().flat_map(|it| &it.directed).filter(|it| it.bare_str() == conversation.as_str());
        names.extend(occupants.filter_map(Jid::resource).map(str::to_owned));
    }
    if names.is_empty() {
        names.extend(context.account.jid.local().map(str::to_owned));
    }
    Ok(names)
}

/// The address in a reference (XEP-0372) or a reply (XEP-0461).
fn mentioned_address(element: &Element) -> Option<Jid> {
    match (element.namespace(), element.name()) {
        ("urn:xmpp:reference:0", "reference") if element.attribute("type") == Some("mention") => {
            let address = element.attribute("uri")?.strip_prefix("xmpp:")?.split('?').next()?;
            Jid::parse(&percent_decode_str(address).decode_utf8().ok()?).ok()
        }
        ("urn:xmpp:reply:0", "reply") => Jid::parse(element.attribute("to")?).ok(),
        _ => None,
    }
}

/// Whether lower-case `text` contains `word`, other than inside a longer word. Letters without case, as in Chinese and
/// Thai, do not extend a word, because many such scripts have no spaces.
fn contains_word(text: &str, word: &str) -> bool {
    let extends_word = |character: char| character.is_lowercase() || character.is_numeric();
    text.match_indices(word)
        .any(|(at, _)| !text[..at].ends_with(extends_word) && !text[at + word.len()..].starts_with(extends_word))
}

/// The nickname with which the account has subscribed to a local room (MUC/Sub). `None` without a subscription.
async fn subscriber_nickname(context: &mut Context<'_>, room: &BareJid) -> Result<Option<String>, StoreError> {
    if !context.hooks.has_module("mucsub") || context.domain_kind(room.domain()) != Some(DomainKind::Service) {
        return Ok(None);
    }
    let now = context.now();
    let is_fresh = |cache: &SubscriberNicknames| cache.since.0.abs_diff(now.0) < NICKNAME_LIFETIME_MS;
    let fresh_cache = context.account.cached::<SubscriberNicknames>().filter(|it| is_fresh(it));
    if let Some(nickname) = fresh_cache.and_then(|cache| cache.by_room.get(room)) {
        return Ok(nickname.clone());
    }
    let value = context.store().data(room, &subscription_key(&context.account.jid)).await?;
    let nickname = value.and_then(|value| Subscription::parse(&value)).map(|it| it.nick);
    let mut cache = context
        .account
        .take_cached()
        .filter(is_fresh)
        .unwrap_or(SubscriberNicknames { since: now, by_room: BTreeMap::new() });
    cache.by_room.insert(room.clone(), nickname.clone());
    let bytes = cache.size_bytes();
    context.account.cache_sized(cache, bytes);
    Ok(nickname)
}
