//! Deletes an erased account's messages from rooms, and from other accounts' archives and offline messages.

use vesta_engine::{DomainKind, Store};
use vesta_migration::personal::RoomMessages;
use vesta_modules::erasure::{is_from_account, is_from_occupant};
use vesta_modules::xep0045_muc::{erase_request, occupant_id_in};
use vesta_storage::traces::MessageCursor;
use vesta_xmpp::{BareJid, Element, Jid, ns};

use crate::error::{Result, optional};
use crate::{Admin, mentions};

/// Returns how many there were.
pub(super) async fn erase(admin: &Admin, account: &BareJid) -> Result<u64> {
    let direct = admin.store.erase_conversations(account).await?;
    Ok(direct + erase_relayed(admin, account).await? + erase_in_rooms(admin, account).await?)
}

async fn erase_in_rooms(admin: &Admin, account: &BareJid) -> Result<u64> {
    let (mut messages, mut count, mut previous) = (RoomMessages::new(&admin.store, account), 0, None::<BareJid>);
    loop {
        let next = messages.next().await?;
        // A room is told after its last part, so that it cannot load a message again.
        if let Some(room) = previous.take_if(|room| next.as_ref().is_none_or(|(other, _)| other != room))
            && admin.host_of(room.domain()).is_some()
        {
            optional(admin.ask(&room, true, erase_request(account)).await)?;
        }
        let Some((room, part)) = next else { return Ok(count) };
        count += admin.store.delete_messages(&room, &Vec::from_iter(part.iter().map(|message| message.id))).await?;
        previous = Some(room);
    }
}

/// Deletes the messages that reached other accounts from a room or from the server. No index finds them.
async fn erase_relayed(admin: &Admin, account: &BareJid) -> Result<u64> {
    let (hosts, mut next, mut count) = (admin.hosts(), Some(MessageCursor::default()), 0);
    while let Some(after) = next {
        let messages;
        (messages, next) = admin.store.messages_with_traces(&hosts, account, after).await?;
        for message in messages {
            if let (Ok(owner), Ok(stanza)) = (BareJid::parse(&message.owner), Element::parse(&message.stanza))
                && is_relayed(admin, &stanza, account).await?
            {
                count += admin.store.delete_messages(&owner, &[message.id]).await?;
            }
        }
    }
    Ok(count)
}

/// Whether a message is the account's invitation or private message through a room, or a notice of the server that names the account.
async fn is_relayed(admin: &Admin, message: &Element, account: &BareJid) -> Result<bool> {
    let Some(from) = message.attribute("from").and_then(|from| Jid::parse(from).ok()) else { return Ok(false) };
    if is_from_account(message, account) {
        return Ok(true);
    }
    if from.is_domain() {
        let body = message.child(ns::CLIENT, "body").map(Element::text).unwrap_or_default();
        return Ok(admin.host_of(from.domain()).is_some() && mentions::contains(&body, account));
    }
    if !admin.router.engine().routes().domains(DomainKind::Service).any(|service| service == from.domain()) {
        return Ok(false);
    }
    let room = admin.store.data(&from.to_bare(), "room").await?;
    Ok(room.and_then(|room| occupant_id_in(&room, account)).is_some_and(|id| is_from_occupant(message, &id)))
}
