//! Imports room history and the message archive of Openfire's Monitoring plug-in.

use std::collections::HashMap;

use vesta_engine::Timestamp;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, StanzaType, ns};

use super::rooms::{Room, Rooms, groupchat_message};
use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::importer::{MessageCategory, message_entry};
use crate::{Result, xml};

/// How far a room message's timestamp may differ between Openfire's room log and its message archive.
const TIMESTAMP_TOLERANCE_MS: u64 = 1_000;

pub(super) fn import(import: &mut Import<'_>, Rooms { services, rooms }: &mut Rooms) -> Result<()> {
    import.for_each_row("ofmucconversationlog", "room messages", &["roomid", "messageid"], |context, row| {
        let room = row.number("roomid").and_then(|id| rooms.get_mut(&id)).ok_or("their room is not imported")?;
        let (at, sender) = (row.time("logtime")?, xml::parse_jid(row.text("sender")).ok().map(|jid| jid.to_bare()));
        let message = row.get("stanza").map_or_else(
            || groupchat_message([("subject", row.clean_text("subject")), ("body", row.clean_text("body"))]),
            xml::parse_stanza,
        )?;
        let id = context.importer.message_id(MessageCategory::RoomHistory, at, message_number(row))?;
        import_room_message(context, room, id, message, row.get("nickname"), sender.as_ref())?;
        room.history_range = Some(room.history_range.map_or((at, at), |(first, last)| (first.min(at), last.max(at))));
        if row.get("subject").is_some() && row.get("body").is_none() {
            room.subject_author = room.subject_author.take().max(sender.map(|sender| (at, sender)));
        }
        Ok(())
    })?;
    rooms.values_mut().try_for_each(|room| import_subject(&mut import.context, room))?;
    let services = Vec::from_iter(services.iter().map(|subdomain| format!("{subdomain}.{}", import.context.domain)));
    let rooms: HashMap<&str, &Room> = rooms.values().map(|room| (room.stored.jid.as_str(), room)).collect();
    import.for_each_row("ofmessagearchive", "archived messages", &["messageid", "fromjid"], |context, row| {
        let (from, to, at) = (
            xml::parse_jid(row.text("fromjid"))?.to_bare(),
            xml::parse_jid(row.text("tojid"))?.to_bare(),
            row.time("sentdate")?,
        );
        let id = context.importer.message_id(MessageCategory::Archive, at, message_number(row))?;
        let message = row
            .get("stanza")
            .map_or_else(|| groupchat_message([("body", row.clean_text("body"))]), xml::parse_stanza)?;
        let kind = if row.get("stanza").is_some() { message.kind } else { StanzaType::Message(MessageType::Chat) };
        let occupant = || with_optional_resource(&to, row.get("tojidresource"));
        if let Some(recipient) = row.get("ispmforjid") {
            let (recipient, message) = (xml::parse_jid(recipient)?.to_bare(), Envelope { kind, ..message });
            // Only the stanza contains the recipient's nickname.
            let addressed =
                message.to.clone().filter(|it| it.bare_str() == to.as_str()).unwrap_or_else(|| to.clone().into());
            let sent =
                message.clone().with_from(with_optional_resource(&from, row.get("fromjidresource"))).with_to(addressed);
            return import_direct_message(
                context,
                id,
                [(&from, sent), (&recipient, message.with_from(occupant()).with_to(recipient.clone()))],
            );
        }
        if services.iter().any(|service| service == to.domain()) {
            let room = rooms.get(to.as_str()).ok_or("their room is not imported")?;
            if room.history_range.is_some_and(|(first, last)| {
                (first.0.saturating_sub(TIMESTAMP_TOLERANCE_MS)..=last.0 + TIMESTAMP_TOLERANCE_MS).contains(&at.0)
            }) {
                return Err("the room's own log covers that time".into());
            }
            return import_room_message(context, room, id, message, row.get("tojidresource"), Some(&from));
        }
        let sender = message.from.clone().unwrap_or_else(|| with_optional_resource(&from, row.get("fromjidresource")));
        let message =
            Envelope { kind, to: message.to.clone().or_else(|| Some(occupant())), ..message }.with_from(sender);
        import_direct_message(context, id, [(&from, message.clone()), (&to, message)])
    })
}

/// A number that distinguishes a message from others with the same millisecond timestamp.
fn message_number(row: &Row<'_>) -> u64 {
    let hash = || {
        digest128(&["stanza", "body", "fromjid", "tojid", "sender"].map(|column| row.text(column).as_bytes())) as u64
    };
    row.number("messageid").filter(|id| *id > 0).map_or_else(hash, i64::unsigned_abs)
}

fn with_optional_resource(bare: &BareJid, resource: Option<&str>) -> Jid {
    resource.and_then(|resource| bare.with_resource(resource).ok()).map_or_else(|| bare.clone().into(), Into::into)
}

/// Imports a one-to-one message. Openfire has one row for it, which goes into both the sender's and the recipient's archive.
fn import_direct_message(context: &mut Context<'_>, id: StoredId, copies: [(&BareJid, Envelope); 2]) -> RowResult {
    let mut is_imported = false;
    for (owner, message) in copies {
        if context.ensure_importing(owner).is_ok() {
            context.importer.add_changes(
                owner,
                [Change::Log(message_entry(owner, id, message, None, MessageCategory::Archive)?)],
            )?;
            is_imported = true;
        }
    }
    context.importer.report.record_imported("archived messages", is_imported.into());
    if is_imported { Ok(()) } else { Err("their account is not imported".into()) }
}

fn import_room_message(
    context: &mut Context<'_>,
    room: &Room,
    id: StoredId,
    mut message: Envelope,
    nick: Option<&str>,
    sender: Option<&BareJid>,
) -> RowResult {
    let jid = &room.stored.jid;
    // Remove `<addresses/>`: it contains the sender's real JID, which the room may have to hide.
    const ADDRESSES_NAMESPACE: &str = "http://jabber.org/protocol/address";
    if message.content.windows(ADDRESSES_NAMESPACE.len()).any(|window| window == ADDRESSES_NAMESPACE.as_bytes()) {
        let mut element = message.to_element().map_err(|error| error.to_string())?;
        element.take_child(ADDRESSES_NAMESPACE, "addresses");
        message = xml::to_client_stanza(&element)?;
    }
    let from = message
        .from
        .clone()
        .filter(|from| from.bare_str() == jid.as_str())
        .unwrap_or_else(|| with_optional_resource(jid, nick));
    let message = room.stored.to_archived_message(message, from.clone(), sender).ok_or("invalid XML")?;
    let entry = message_entry(jid, id, message, Some(from), MessageCategory::RoomHistory)?;
    context.importer.report.record_imported("room messages", 1);
    Ok(context.importer.add_changes(jid, [Change::Log(entry)])?)
}

fn import_subject(context: &mut Context<'_>, room: &mut Room) -> Result<()> {
    let Some((message, modified)) = room.subject.take() else { return Ok(()) };
    let (stored, author) = (&room.stored, room.subject_author.as_ref());
    let stamp = |element: Element| {
        DateTime::parse(element.child(ns::DELAY, "delay")?.attribute("stamp")?)?.0.try_into().ok().map(Timestamp)
    };
    let at = message.to_element().ok().and_then(stamp).or(author.map(|(at, _)| *at)).unwrap_or(modified);
    let from = message
        .from
        .clone()
        .filter(|from| from.bare_str() == stored.jid.as_str())
        .unwrap_or_else(|| stored.jid.clone().into());
    let author = author.map(|(_, author)| author).filter(|_| from.is_full());
    context.importer.add_changes(
        &stored.jid,
        stored.to_archived_message(message, from, author).and_then(|message| stored.subject_change(message, at)),
    )
}
