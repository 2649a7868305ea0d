//! Imports offline messages, the rooms' logs, and the archive of Openfire's Monitoring plug-in.
//!
//! | file | subject |
//! |---|---|
//! | `sorter` | sorts more messages than fit in memory |
//! | `timeline` | stores all messages in the order of their times, each with an id of its own |
//! | `room_history` | merges a room's log with the plug-in's copy |
//! | `monitoring` | the rooms that the plug-in archives |

mod monitoring;
mod room_history;
mod sorter;
mod timeline;

use std::collections::HashMap;

use vesta_xmpp::{BareJid, Envelope, Jid, MessageType, StanzaType};

use self::room_history::{History, Origin, RoomMessage};
use self::timeline::{Entry, List, Position, Timeline};
use super::access::bare_jid;
use super::rooms::{Room, Rooms, groupchat_message};
use super::tables::Row;
use super::{Context, Import, RowError, RowResult};
use crate::{Report, Result, xml};

/// The rows of these tables count twice in the progress display: when they are read, and when they are stored.
pub(super) const MESSAGE_TABLES: [&str; 3] = ["ofoffline", "ofmucconversationlog", "ofmessagearchive"];
const ARCHIVE_KIND: &str = "archived messages";
const ROOM_KIND: &str = "room messages";
const CHAT: StanzaType = StanzaType::Message(MessageType::Chat);

pub(super) fn import(import: &mut Import<'_>, rooms: &mut Rooms) -> Result<()> {
    let mut timeline = Timeline::default();
    let mut history = History::default();
    import.for_each_row("ofoffline", "offline messages", &["username", "messageid"], |context, row| {
        let account = context.row_account(row)?;
        let position = Position::read(context.importer, row, "creationdate")?;
        timeline.push(Entry::new(position, List::Offline, &account, xml::parse_stanza(row.text("stanza"))?)?)?;
        context.importer.report.record_imported("offline messages", 1);
        Ok(())
    })?;
    import.for_each_row("ofmucconversationlog", ROOM_KIND, &["roomid", "messageid"], |context, row| {
        let room = row.number("roomid").and_then(|id| rooms.rooms.get_mut(&id)).ok_or("their room is not imported")?;
        let message = read_logged_message(context, room, row)?;
        history.push(room, message, context.importer)
    })?;
    import_monitored_messages(import, rooms, &mut history, &mut timeline)?;
    monitoring::continue_archiving(import, rooms)?;
    history.merge_into(&mut timeline, &mut import.context.importer.report)?;
    let work = MESSAGE_TABLES.iter().map(|table| import.tables.count(table)).sum::<Result<_>>()?;
    timeline.save(import.context.importer, work)
}

/// Reads a row of a room's log. Also moves the room's creation time back to the message if that is older, and records
/// who changed the subject last.
fn read_logged_message<'a>(context: &mut Context<'_>, room: &mut Room, row: &'a Row<'_>) -> RowResult<RoomMessage<'a>> {
    let position = Position::read(context.importer, row, "logtime")?;
    let sender = bare_jid(row, "sender").ok().filter(|sender| *sender != room.stored.jid);
    room.created_at = room.created_at.min(position.time());
    let is_subject_change = row.get("subject").is_some() && row.get("body").is_none();
    if is_subject_change {
        // The pairs compare by their time first, so the author of the latest change is kept.
        room.subject_author = room.subject_author.take().max(sender.clone().map(|sender| (position.time(), sender)));
    }
    let content = Content::read(row, ROOM_KIND, &mut context.importer.report)?;
    Ok(RoomMessage { origin: Origin::Log, position, sender, nick: row.get("nickname"), content })
}

/// Reads the Monitoring plug-in's archive. One-to-one messages go to `timeline`. Room messages go to `history`, which
/// merges them with the rooms' own logs.
fn import_monitored_messages(
    import: &mut Import<'_>,
    rooms: &mut Rooms,
    history: &mut History,
    timeline: &mut Timeline,
) -> Result<()> {
    let orphans = monitoring::conversations_of_other_rooms(import, rooms)?;
    let services =
        Vec::from_iter(rooms.services.iter().map(|subdomain| format!("{subdomain}.{}", import.context.domain)));
    let mut rooms: HashMap<BareJid, &mut Room> =
        rooms.rooms.values_mut().map(|room| (room.stored.jid.clone(), room)).collect();
    import.for_each_row("ofmessagearchive", ARCHIVE_KIND, &["messageid", "fromjid"], |context, row| {
        let to = bare_jid(row, "tojid")?;
        let position = Position::read(context.importer, row, "sentdate")?;
        let content = Content::read(row, ARCHIVE_KIND, &mut context.importer.report)?;
        let is_private_message = row.get("ispmforjid").is_some();
        let is_to_room = services.iter().any(|service| service == to.domain());
        if is_private_message || !is_to_room {
            return import_direct_message(context, timeline, position, direct_copies(row, to, content)?);
        }
        let room = rooms.get_mut(&to).ok_or("their room is not imported")?;
        let is_older_than_room = position.time() < room.created_at;
        let is_from_other_room = row.number("conversationid").is_some_and(|id| orphans.contains(&id));
        if is_older_than_room || is_from_other_room {
            return Err("they belong to a destroyed room, whose name another room has now".into());
        }
        if content.stanza.kind == CHAT {
            return Err("a private message in a room, whose recipient is not recorded".into());
        }
        room.has_monitored_messages = true;
        let sender = bare_jid(row, "fromjid").ok();
        let message =
            RoomMessage { origin: Origin::Monitoring, position, sender, nick: row.get("tojidresource"), content };
        history.push(room, message, context.importer)
    })
}

/// A row's stanza.
struct Content {
    stanza: Envelope,
    /// Whether the stanza was built from the columns `subject` and `body`.
    is_rebuilt: bool,
}

impl Content {
    /// Parses the column `stanza`. If that is empty or invalid, builds a stanza from the columns `subject` and `body`.
    fn read(row: &Row<'_>, kind: &'static str, report: &mut Report) -> RowResult<Self> {
        let stored_stanza = row.get("stanza").filter(|text| !text.trim().is_empty());
        let has_text = row.get("body").is_some() || row.get("subject").is_some();
        match stored_stanza.map(xml::parse_stanza) {
            Some(Ok(stanza)) => return Ok(Self { stanza, is_rebuilt: false }),
            Some(Err(reason)) if !has_text => return Err(reason.into()),
            Some(Err(_)) => report.record_changed(
                kind,
                row.text("messageid"),
                "the stanza is invalid, so only its text is imported",
            ),
            None => {}
        }
        let stanza = groupchat_message(["subject", "body"].map(|column| (column, row.clean_text(column))))?;
        Ok(Self { stanza, is_rebuilt: true })
    }
}

/// The full address, or the bare one if the resource is missing or invalid.
fn with_optional_resource(bare: &BareJid, resource: Option<&str>) -> Jid {
    resource.and_then(|resource| bare.with_resource(resource).ok()).map_or_else(|| bare.clone().into(), Into::into)
}

/// The copies of a one-to-one message for the sender's and the recipient's archive, each with the owner of that
/// archive. Openfire has one row for both.
fn direct_copies(row: &Row<'_>, to: BareJid, content: Content) -> RowResult<Vec<(BareJid, Envelope)>> {
    let from = bare_jid(row, "fromjid")?;
    let full_from = with_optional_resource(&from, row.get("fromjidresource"));
    let full_to = with_optional_resource(&to, row.get("tojidresource"));
    let mut message = content.stanza;
    if content.is_rebuilt {
        message.kind = CHAT;
    }
    if row.get("ispmforjid").is_none() {
        message.from.get_or_insert(full_from);
        message.to.get_or_insert(full_to);
        return Ok(if from == to { vec![(from, message)] } else { vec![(from, message.clone()), (to, message)] });
    }
    // This is a private message in a room. `to` is the room, and `full_to` has the sender's nickname. Only the stanza
    // contains the recipient's nickname.
    let recipient = bare_jid(row, "ispmforjid")?;
    let addressed = message.to.clone().filter(|it| it.bare_str() == to.as_str()).unwrap_or_else(|| to.into());
    let sent = message.clone().with_from(full_from).with_to(addressed);
    let received = message.with_from(full_to).with_to(recipient.clone());
    Ok(vec![(from, sent), (recipient, received)])
}

/// Adds each copy to its owner's archive, if that account is imported. Skips the row if no owner is.
fn import_direct_message(
    context: &mut Context<'_>,
    timeline: &mut Timeline,
    position: Position,
    copies: Vec<(BareJid, Envelope)>,
) -> RowResult {
    let count = copies.len();
    let mut left_out = Vec::new();
    for (owner, message) in copies {
        match context.ensure_importing(&owner) {
            Ok(()) => timeline.push(Entry::new(position, List::Archive, &owner, message)?)?,
            Err(RowError::Row(_)) => left_out.push(owner),
            Err(error) => return Err(error),
        }
    }
    if left_out.len() == count {
        return Err("their account is not imported".into());
    }
    for owner in left_out.iter().filter(|owner| owner.domain() == context.domain && owner.local().is_some()) {
        let reason = "only in the other party's archive, because this account is not imported";
        context.importer.report.record_changed(ARCHIVE_KIND, owner, reason);
    }
    context.importer.report.record_imported(ARCHIVE_KIND, 1);
    Ok(())
}
