//! The archived messages of a room, or of one account's conversation. Commands read them from the database, so no shard
//! waits.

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
use crate::retraction::no_message;
use crate::senders::{Sender, Senders};
use crate::xep0045_muc::administration::senders::subscribers_by_occupant_id;
use crate::xep0045_muc::administration::{check_room, no_room};

/// Bounds the search for the id that sending has returned.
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

pub(super) struct Archive<'a> {
    call: &'a CommandContext,
    pub(super) host: String,
    pub(super) owner: BareJid,
    pub(super) peer: Option<BareJid>,
    senders: Senders,
    subscribers: Option<BTreeMap<String, BareJid>>,
}

impl<'a> Archive<'a> {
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
            None if call.database().account_exists(&owner).await? => check_room(call, &owner)?,
            None => return Err(no_room(owner)),
        }
        Ok(Self { call, host, owner, peer, senders: Senders::default(), subscribers: None })
    }

    /// Selects the newest messages.
    pub(super) fn query(&self, limit: u32) -> StoredQuery {
        let peer = self.peer.clone().map(Into::into);
        StoredQuery { view: View::Archived, peer, after: None, before: None, ids: None, limit, backwards: true }
    }

    pub(super) async fn load(&self, ids: Vec<StoredId>) -> Result<Vec<StoredMessage>> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let query = self.query(ids.len() as u32);
        Ok(self.call.database().log_page(&self.owner, &StoredQuery { ids: Some(ids), ..query }).await?)
    }

    /// The stanza ids of these entries, which come newest first, up to the first one that has expired.
    pub(super) async fn stanza_ids(&self, format: Vec<u64>) -> Result<Vec<String>> {
        let (stanza_ids, _) = self.call.send_json(&self.owner, ConvertIds { format, parse: String::new() }).await?;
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
        let start = time.checked_sub(CLOCK_SKEW_MS).filter(|it| *it <= self.call.now().0).unwrap_or(0);
        let mut after = StoredId::first_at_or_after(Timestamp(start));
        for _ in 0..SEARCH_BATCHES_MAX {
            let (candidates, next) = self.call.database().messages_containing(&self.owner, id, after).await?;
            let found =
                candidates.iter().find(|it| Element::parse(&it.stanza).is_ok_and(|it| it.attribute("id") == Some(id)));
            match (found, next) {
                (None, Some(next)) => after = next,
                _ => return Ok(found.map(|it| it.id)),
            }
        }
        Ok(None)
    }

    /// The sender's nickname in a room.
    pub(super) fn nick<'m>(&self, message: &'m Element) -> Option<&'m str> {
        if self.peer.is_some() {
            return None;
        }
        Some(message.attribute("from")?.split_once('/')?.1)
    }

    /// The real sender. Earlier releases have stored it only in rooms that show real addresses.
    pub(super) async fn sender(&mut self, message: &Element) -> Result<Sender> {
        let store = self.call.database();
        let (from, occupant_id) = retraction::author(message);
        let real_address =
            message.child(ns::MUC_USER, "x").and_then(|it| it.child(ns::MUC_USER, "item")?.attribute("jid"));
        let sender = match (self.nick(message), audit::author(message), real_address) {
            (None, ..) => Some(from.to_owned()),
            (_, Some(author), _) => return Ok(self.senders.name(store, Some(author)).await?),
            (.., Some(address)) => Some(address.to_owned()),
            // Only the occupant id is left, which may be that of a subscriber.
            _ => {
                if self.subscribers.is_none() {
                    self.subscribers = Some(subscribers_by_occupant_id(store, &self.owner).await?);
                }
                self.subscribers.as_ref().and_then(|it| Some(it.get(occupant_id)?.to_string()))
            }
        };
        Ok(Sender { sender, sender_removed: false })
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
        let cutoff = StoredId::first_at_or_after(retention_cutoff(days.unwrap_or(0), context.now()));
        let cutoff = cutoff.max(context.archive_cutoff(&context.host.domain));
        let ids = context.load_archive_ids().await?;
        let unexpired = request.format.into_iter().map(StoredId).take_while(|id| *id >= cutoff);
        Ok((
            unexpired.map(|id| context.format_archive_id(ids, id)).collect(),
            context.parse_archive_id(ids, &request.parse).map(|id| id.0),
        ))
    }
}
