//! An account's affiliations, subscriptions and messages in rooms, for its export and erasure.

use async_trait::async_trait;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::rename::Rename;
use vesta_engine::{DomainKind, StoreError};
use vesta_management::error::{Result, none_if_not_found};
use vesta_management::personal_data::{Erasure, Export, ExportPart, PersonalData};
use vesta_management::{CommandContext, Database};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::super::mucsub::ended::retained::update_author_everywhere;
use super::super::mucsub::subscription_key;
use super::super::removal::erase_request;
use super::super::room::stored::{is_from_occupant, occupant_id_from_record};
use super::super::room::{ROOM_KEY, affiliation_key};
use crate::entity::take_child;
use crate::erasure::refers_to;

pub(super) struct RoomPersonalData;

#[async_trait]
impl PersonalData for RoomPersonalData {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let key = affiliation_key(account);
        export.add_memberships(database, "room", &key, &key).await?;
        let key = subscription_key(account);
        export.add_memberships(database, "room-subscription", &key, &key).await?;
        let mut messages = RoomMessages::new(database, account);
        while let Some((room, page)) = messages.next().await? {
            for message in page {
                export.add(ExportPart::Message { archive_owner: room.clone(), message }).await?;
            }
        }
        Ok(())
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        if erasure.keep_conversations {
            return Ok(());
        }
        update_author_everywhere(call, &erasure.account, None).await?;
        let (mut messages, mut previous) = (RoomMessages::new(call.database(), &erasure.account), None::<BareJid>);
        loop {
            let next = messages.next().await?;
            // Notify a room only after the last page of the account's messages in it is deleted, so that the room cannot reload an erased
            // message.
            if let Some(room) = previous.take_if(|room| next.as_ref().is_none_or(|(other, _)| other != room))
                && call.engine().host_of(room.domain()).is_some()
            {
                none_if_not_found(call.send_iq(&room, true, erase_request(&erasure.account)).await)?;
            }
            let Some((room, page)) = next else { return Ok(()) };
            let ids = Vec::from_iter(page.iter().map(|message| message.id));
            erasure.deleted_message_count += call.database().delete_messages(&room, &ids).await?;
            previous = Some(room);
        }
    }

    /// Gives the account's messages its new occupant id, so that they are its own to retract, export and erase, and no later account's.
    async fn rename(&self, call: &CommandContext, rename: &Rename) -> Result<()> {
        update_author_everywhere(call, &rename.old, Some(&rename.new)).await?;
        let mut messages = RoomMessages::new(call.database(), &rename.old);
        while let Some((room, page)) = messages.next().await? {
            if page.is_empty() {
                continue;
            }
            let record = call.database().data(&room, ROOM_KEY).await?.unwrap_or_default();
            let [Some(old_id), Some(new_id)] =
                [&rename.old, &rename.new].map(|it| occupant_id_from_record(&record, it))
            else {
                continue;
            };
            let rewritten = Vec::from_iter(page.into_iter().map(|message| {
                let stanza = String::from_utf8_lossy(&message.stanza).replace(&old_id, &new_id).into_bytes();
                (message, with_new_real_jid(&stanza, "item", "jid", rename).unwrap_or(stanza))
            }));
            call.database().rewrite_messages(rename, &room, &rewritten).await?;
            call.reload_after_rename(&room, rename).await?;
        }
        Ok(())
    }

    /// Whether a room relayed the message for `account`: an invitation, a decline (XEP-0045 §7.8.2) or a private message.
    async fn has_relayed_message(&self, call: &CommandContext, message: &Element, account: &BareJid) -> Result<bool> {
        if message
            .child(ns::MUC_USER, "x")
            .into_iter()
            .flat_map(Element::children)
            .any(|it| refers_to(it, "from", account))
        {
            return Ok(true);
        }
        let id = sending_room(call, message).await?.and_then(|room| occupant_id_from_record(&room, account));
        Ok(id.is_some_and(|id| is_from_occupant(message, &id)))
    }

    async fn rename_in_relayed_message(
        &self,
        call: &CommandContext,
        stanza: &[u8],
        rename: &Rename,
    ) -> Result<Option<Vec<u8>>> {
        let Ok(message) = Element::parse(stanza) else { return Ok(None) };
        let record = sending_room(call, &message).await?.unwrap_or_default();
        Ok(match [&rename.old, &rename.new].map(|it| occupant_id_from_record(&record, it)) {
            [Some(old_id), Some(new_id)] if is_from_occupant(&message, &old_id) => {
                Some(String::from_utf8_lossy(stanza).replace(&old_id, &new_id).into_bytes())
            }
            _ => ["invite", "decline"].into_iter().find_map(|child| with_new_real_jid(stanza, child, "from", rename)),
        })
    }
}

/// The stored record of the local room that sent the message.
async fn sending_room(call: &CommandContext, message: &Element) -> Result<Option<Vec<u8>>> {
    let is_at_service = |from: &Jid| call.engine().routes().domains(DomainKind::Service).any(|it| it == from.domain());
    let from = message.attribute("from").and_then(|from| Jid::parse(from).ok()).filter(is_at_service);
    let Some(from) = from else { return Ok(None) };
    Ok(call.database().data(&from.to_bare(), ROOM_KEY).await?.map(Vec::from))
}

/// Replaces the sender's real JID in a child of the `muc#user` element. `None` if the message does not have the old one.
fn with_new_real_jid(stored: &[u8], child: &str, attribute: &str, rename: &Rename) -> Option<Vec<u8>> {
    let mut message = Envelope::read_standalone(stored).ok()?;
    let mut user = take_child(&mut message, ns::MUC_USER, "x")?;
    let mut item = user.take_child(ns::MUC_USER, child)?;
    let address = rename.apply(item.attribute(attribute)?)?;
    item.set(attribute, address.as_str());
    message.append(&user.with_child(item));
    let mut bytes = Vec::new();
    message.write_standalone(&mut bytes);
    Some(bytes)
}

/// Reads an account's messages from the archives of all rooms, one page at a time.
struct RoomMessages<'a> {
    store: &'a dyn Database,
    account: &'a BareJid,
    /// The room being read, and the account's occupant id in it.
    room_and_occupant_id: Option<(BareJid, String)>,
    /// The cursor for the current room's next page.
    page_cursor: Option<StoredId>,
}

impl<'a> RoomMessages<'a> {
    /// Creates a reader that starts at the first room.
    fn new(store: &'a dyn Database, account: &'a BareJid) -> Self {
        Self { store, account, room_and_occupant_id: None, page_cursor: None }
    }

    /// Returns the next page, which may be empty. Every room yields at least one page.
    async fn next(&mut self) -> std::result::Result<Option<(BareJid, Vec<StoredMessage>)>, StoreError> {
        if self.page_cursor.is_none() {
            let last = self.room_and_occupant_id.as_ref().map_or("", |(room, _)| room.as_str());
            let Some((name, value)) = self.store.next_owner_with_value(ROOM_KEY, last).await? else { return Ok(None) };
            let room = BareJid::from_prepared(&name).ok().zip(occupant_id_from_record(&value, self.account));
            self.room_and_occupant_id =
                Some(room.ok_or_else(|| StoreError::Broken(format!("the room {name} is corrupt")))?);
        }
        let Some((room, id)) = &self.room_and_occupant_id else { return Ok(None) };
        let (mut messages, after) =
            self.store.messages_containing(room, id, self.page_cursor.unwrap_or_default()).await?;
        // Check the sender, because another occupant's message may quote the id.
        messages.retain(|message| Element::parse(&message.stanza).is_ok_and(|it| is_from_occupant(&it, id)));
        self.page_cursor = after;
        Ok(Some((room.clone(), messages)))
    }
}
