//! An account's affiliations, subscriptions and messages in rooms, for its export and erasure.

use async_trait::async_trait;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::StoredMessage;
use vesta_engine::rename::Rename;
use vesta_engine::{DomainKind, Timestamp, audit};
use vesta_management::coded::Result;
use vesta_management::personal_data::{AccountData, Erasure, Export, ExportPart};
use vesta_management::{CommandContext, Database};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::authors::{RoomMessages, erase_from_room, marked_rooms};
use crate::destruction::permit_erasure;
use crate::entity::take_child;
use crate::erasure::refers_to;
use crate::xep0045_muc::mucsub::ended::retained::{load_secrets, unknown_author};
use crate::xep0045_muc::requests::{Author, EraseRetained};
use crate::xep0045_muc::room::affiliation_key;
use crate::xep0045_muc::room::authors::Mark;
use crate::xep0045_muc::room::stored::is_from_any;
use crate::xep0045_muc::subscription::subscription_key;

pub(super) struct RoomPersonalData;

#[async_trait]
impl AccountData for RoomPersonalData {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let key = affiliation_key(account);
        export.add_memberships(database, "room", &key, &key).await?;
        let key = subscription_key(account);
        export.add_memberships(database, "room-subscription", &key, &key).await?;
        let Some(owner) = database.name_owner(account).await? else { return Ok(()) };
        // An account from an earlier release has its name as its id, and so shares the id with the name's former
        // owners. Messages from before the current owner are left out.
        let is_name_as_id = owner.id.as_str().contains('@');
        let created_at = if is_name_as_id { database.creation_time(account).await? } else { None };
        let since = created_at.unwrap_or(Timestamp(0));
        let mut messages = RoomMessages::find(database, account, owner.id).await?;
        while let Some((room, page)) = messages.next().await? {
            for message in page.into_iter().filter(|it| it.id.arrival_time() >= since) {
                export.add(ExportPart::Message { archive_owner: room.clone(), message }).await?;
            }
        }
        Ok(())
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        if erasure.keep_conversations {
            return Ok(());
        }
        for id in call.database().ids_being_erased(&erasure.account).await? {
            erase_messages(call, erasure, id).await?;
        }
        Ok(())
    }

    /// Updates the real JID that the account's messages have in non-anonymous rooms.
    async fn rename(&self, call: &CommandContext, rename: &Rename) -> Result<()> {
        let Some(owner) = call.database().name_owner(&rename.new).await? else { return Ok(()) };
        let mut messages = RoomMessages::find(call.database(), &rename.old, owner.id).await?;
        while let Some((room, page)) = messages.next().await? {
            let rewrite = |it: StoredMessage| with_new_real_jid(&it.stanza, "item", "jid", rename).map(|new| (it, new));
            let rewritten = Vec::from_iter(page.into_iter().filter_map(rewrite));
            if rewritten.is_empty() {
                continue;
            }
            call.database().rewrite_messages(rename, &room, &rewritten).await?;
        }
        Ok(())
    }

    /// Whether a room relayed the message for `account`: an invitation, a decline (XEP-0045 §7.8.2) or a private
    /// message.
    async fn has_relayed_message(&self, call: &CommandContext, message: &Element, account: &BareJid) -> Result<bool> {
        let mut mediated = message.child(ns::MUC_USER, "x").into_iter().flat_map(Element::children);
        if mediated.any(|it| refers_to(it, "from", account)) {
            return Ok(true);
        }
        let is_at_service = |from: &Jid| call.engine().routes().kind(from.domain()) == Some(DomainKind::Service);
        let from = message.attribute("from").and_then(|from| Jid::parse(from).ok()).filter(is_at_service);
        let Some(from) = from else { return Ok(false) };
        let secrets = load_secrets(call.database(), &from.to_bare()).await?;
        let ids = call.database().ids_being_erased(account).await?;
        Ok(is_from_any(message, &secrets, &ids) || audit::author(message).is_some_and(|it| ids.contains(&it)))
    }

    async fn rename_in_relayed_message(
        &self,
        _: &CommandContext,
        stanza: &[u8],
        rename: &Rename,
    ) -> Result<Option<Vec<u8>>> {
        Ok(["invite", "decline"].into_iter().find_map(|child| with_new_real_jid(stanza, child, "from", rename)))
    }
}

/// Erases the account's messages from those that destroyed rooms retain for delivery to their subscribers.
async fn erase_retained_messages(call: &CommandContext, id: &AccountId, author: &Author) -> Result<()> {
    // A retained message of an unknown author may be the account's too.
    for marked in [id, &unknown_author()] {
        for room in marked_rooms(call.database(), Mark::Retained, marked).await? {
            let is_served = call.engine().host_of(room.domain()).is_some();
            if is_served {
                call.request(&room, EraseRetained { author: author.clone() }).await?;
            }
        }
    }
    Ok(())
}

fn sets_subject(message: &Element) -> bool {
    message.child(ns::CLIENT, "subject").is_some() && message.child(ns::CLIENT, "body").is_none()
}

/// Deletes the messages that the account wrote under `id` from the archives and the memory of all rooms that
/// need not keep them.
async fn erase_messages(call: &CommandContext, erasure: &mut Erasure, id: AccountId) -> Result<()> {
    let author = Author { name: erasure.account.to_string(), ids: vec![id.clone()] };
    erase_retained_messages(call, &id, &author).await?;
    let mut messages = RoomMessages::find(call.database(), &erasure.account, id).await?;
    // The account's newest subject change in the room that is being read.
    let mut subject = None;
    while let Some((room, page)) = messages.next().await? {
        let Some(permit) = permit_erasure(call, erasure, &room) else { continue };
        let newest_in_page = page.iter().filter_map(|it| Element::parse(&it.stanza).ok()).rfind(sets_subject);
        subject = newest_in_page.or(subject);
        let ids = Vec::from_iter(page.iter().map(|message| message.id));
        erasure.deleted_message_count += permit.delete_messages(call.database(), &room, &ids).await?;
        // The room is told only after its last page is deleted, so that it cannot reload an erased message.
        if messages.is_room_complete() {
            erase_from_room(call, &room, &erasure.account, &author.ids, subject.take()).await?;
        }
    }
    Ok(())
}

/// Replaces the sender's real JID in a child of the `muc#user` element. `None` if the message does not have the old
/// one.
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
