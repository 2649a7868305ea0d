//! The archived messages of a room, or of one account's conversation. Commands read them from the database, so no shard
//! waits.
//!
//! A command can name a message in two ways: by its stanza id in the archive, or by the id that the command which sent
//! it has returned. Only the owner's shard can convert between stanza ids and the store's own ids.

use std::collections::BTreeMap;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_engine::store::{RETENTION_DAYS_KEY, parse_retention_days, retention_cutoff};
use vesta_engine::{DomainKind, Timestamp, audit, retraction};
use vesta_management::CommandContext;
use vesta_management::coded::{Error, Result};
use vesta_management::request::{Request, Respond};
use vesta_management::types::{Account, Address, Room};
use vesta_xmpp::{BareJid, Element, ns};

use super::commands::enabled_host;
use super::delivery::CLOCK_SKEW_MS;
use super::idempotency;
use crate::retraction::{EarlierOwners, no_message};
use crate::senders::{Sender, Senders};
use crate::xep0045_muc::administration::senders::subscribers_by_occupant_id;
use crate::xep0045_muc::administration::{check_room, no_room};

/// The most batches of an archive that `Archive::find_sent` searches.
const SEARCH_BATCHES_MAX: usize = 50;

/// The fields of a command's input that name an archive.
pub(super) trait Place: Send {
    /// The archive's owner, and the other party unless the owner is a room.
    fn addresses(self) -> (BareJid, Option<BareJid>);
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct InRoom {
    /// The room, as name@rooms.domain.
    room: Room,
}

impl Place for InRoom {
    fn addresses(self) -> (BareJid, Option<BareJid>) {
        (self.room.0, None)
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct InConversation {
    /// The account whose archive has the conversation, as user@domain.
    account: Account,
    /// The other user.
    jid: Address,
}

impl Place for InConversation {
    fn addresses(self) -> (BareJid, Option<BareJid>) {
        (self.account.0, Some(self.jid.to_bare()))
    }
}

/// The archive of a room, or the part of an account's archive that holds one conversation.
pub(super) struct Archive<'a> {
    call: &'a CommandContext,
    pub(super) host: String,
    pub(super) owner: BareJid,
    /// The other party of the conversation. `None` if the owner is a room.
    pub(super) peer: Option<BareJid>,
    /// `None` if the peer's name has had no other owner.
    pub(super) earlier_owners: Option<EarlierOwners>,
    senders: Senders,
    /// The room's subscribers by occupant id. They are read when first needed.
    subscribers: Option<BTreeMap<String, BareJid>>,
}

impl<'a> Archive<'a> {
    /// Checks that the owner exists and that the peer, if there is one, is a user.
    pub(super) async fn open(call: &'a CommandContext, (owner, peer): (BareJid, Option<BareJid>)) -> Result<Self> {
        let host = enabled_host(call, &owner)?;
        match &peer {
            Some(jid) if call.engine().routes().kind(jid.domain()) == Some(DomainKind::Service) => {
                return Err(invalid!(
                    "peer-not-user",
                    "{jid} is not a user; for a room, use /rooms/{{room}}/messages",
                    jid
                )
                .at("jid"));
            }
            Some(_) => call.require_account(&owner).await?,
            None => {
                // The database has a room as an account.
                if !call.database().account_exists(&owner).await? {
                    return Err(no_room(owner));
                }
                check_room(call, &owner)?;
            }
        }
        let earlier_owners = match &peer {
            Some(peer) => EarlierOwners::find(call.database(), call.engine().routes(), &owner, peer).await?,
            None => None,
        };
        Ok(Self { call, host, owner, peer, earlier_owners, senders: Senders::default(), subscribers: None })
    }

    /// Selects the newest messages.
    pub(super) fn query(&self, limit: u32) -> StoredQuery {
        let peer = self.peer.clone().map(Into::into);
        StoredQuery { view: View::Archived, peer, after: None, before: None, ids: None, limit, backwards: true }
    }

    /// Reads the messages with these ids.
    pub(super) async fn load(&self, ids: Vec<StoredId>) -> Result<Vec<StoredMessage>> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let query = self.query(ids.len() as u32);
        Ok(self.call.database().log_page(&self.owner, &StoredQuery { ids: Some(ids), ..query }).await?)
    }

    /// The stanza ids of these entries, which come newest first, up to the first one that has expired.
    pub(super) async fn stanza_ids(&self, stored_ids: Vec<u64>) -> Result<Vec<String>> {
        let request = ConvertIds { format: stored_ids, parse: String::new() };
        let (stanza_ids, _) = self.call.send_json(&self.owner, request).await?;
        Ok(stanza_ids)
    }

    /// Finds a message by its stanza id, or by the id that sending has returned.
    pub(super) async fn find(&self, id: &str) -> Result<StoredMessage> {
        let found = match idempotency::time_of(id) {
            Some(time) => self.find_sent(id, time).await?,
            None => {
                let request = ConvertIds { format: Vec::new(), parse: id.into() };
                let (_, parsed) = self.call.send_json(&self.owner, request).await?;
                parsed.map(StoredId)
            }
        };
        self.load(Vec::from_iter(found)).await?.pop().ok_or_else(|| no_message().at("id"))
    }

    /// Finds a message by the id that sending has returned, which contains `time`. The oldest match counts, because a
    /// client can reuse the id.
    async fn find_sent(&self, id: &str, time: u64) -> Result<Option<StoredId>> {
        // An id of release 0.1.2 has random digits in place of the time. So if the time is implausible, the search
        // starts at the beginning of the archive.
        let start = time.checked_sub(CLOCK_SKEW_MS).filter(|start| *start <= self.call.now().0).unwrap_or(0);
        let has_id = |stored: &StoredMessage| {
            Element::parse(&stored.stanza).is_ok_and(|message| message.attribute("id") == Some(id))
        };
        let mut after = StoredId::first_at_or_after(Timestamp(start));
        for _ in 0..SEARCH_BATCHES_MAX {
            let (candidates, next) = self.call.database().messages_containing(&self.owner, id, after).await?;
            if let Some(found) = candidates.iter().find(|candidate| has_id(candidate)) {
                return Ok(Some(found.id));
            }
            let Some(next) = next else { break };
            after = next;
        }
        Ok(None)
    }

    /// The sender's nickname in a room.
    pub(super) fn nick<'m>(&self, message: &'m Element) -> Option<&'m str> {
        if self.peer.is_some() {
            return None;
        }
        let (_room, nick) = message.attribute("from")?.split_once('/')?;
        Some(nick)
    }

    /// The real sender of an entry, whose parsed stanza is `message`. Earlier releases have stored it only in rooms
    /// that show real addresses.
    pub(super) async fn sender(&mut self, entry: &StoredMessage, message: &Element) -> Result<Sender> {
        let store = self.call.database();
        let (from, occupant_id) = retraction::author(message);
        let is_from_occupant = self.nick(message).is_some();
        if !is_from_occupant {
            let sender_removed = self.earlier_owners.as_ref().is_some_and(|it| it.have_written(entry, message));
            return Ok(Sender { sender: Some(from.to_owned()), sender_removed });
        }
        if let Some(author) = audit::author(message) {
            return Ok(self.senders.name(store, Some(author)).await?);
        }
        let item = message.child(ns::MUC_USER, "x").and_then(|it| it.child(ns::MUC_USER, "item"));
        if let Some(real_address) = item.and_then(|it| it.attribute("jid")) {
            return Ok(Sender { sender: Some(real_address.to_owned()), sender_removed: false });
        }
        // Only the occupant id is left, which may be that of a subscriber.
        if self.subscribers.is_none() {
            self.subscribers = Some(subscribers_by_occupant_id(store, &self.owner).await?);
        }
        let subscriber = self.subscribers.as_ref().and_then(|subscribers| subscribers.get(occupant_id));
        Ok(Sender { sender: subscriber.map(BareJid::to_string), sender_removed: false })
    }
}

/// Asks an archive's owner to turn the stored ids in `format` into stanza ids, and the stanza id in `parse` into a
/// stored id. The response has the two results in that order.
#[derive(Serialize, Deserialize)]
pub(super) struct ConvertIds {
    format: Vec<u64>,
    parse: String,
}

impl Request for ConvertIds {
    const NAME: &'static str = "urn:vesta:any-owner:convert-archive-ids";
    type Response = (Vec<String>, Option<u64>);
}

pub(super) struct IdConverter;

#[async_trait]
impl Respond<ConvertIds, Error> for IdConverter {
    async fn respond(&self, context: &mut Context<'_>, request: ConvertIds) -> Result<(Vec<String>, Option<u64>)> {
        context.load_former_names().await?;
        let days = context.read_value(RETENTION_DAYS_KEY).await?.and_then(|it| parse_retention_days(&it));
        let owner_cutoff = StoredId::first_at_or_after(retention_cutoff(days.unwrap_or(0), context.now()));
        // A message has expired once the owner's or the host's retention has passed.
        let cutoff = owner_cutoff.max(context.archive_cutoff(&context.host.domain));
        let ids = context.load_archive_ids().await?;
        let unexpired = request.format.into_iter().map(StoredId).take_while(|id| *id >= cutoff);
        let stanza_ids = unexpired.map(|id| context.format_archive_id(ids, id)).collect();
        let stored_id = context.parse_archive_id(ids, &request.parse).map(|id| id.0);
        Ok((stanza_ids, stored_id))
    }
}
