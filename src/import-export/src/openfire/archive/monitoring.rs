//! Finds the rooms that the Monitoring plug-in archives. It does so whether or not a room has Openfire's own log.

use std::collections::HashSet;

use crate::openfire::Import;
use crate::openfire::providers::split_list;
use crate::openfire::room_config::LOGGING_FIELD;
use crate::openfire::rooms::Rooms;
use crate::{Result, xml};

/// The plug-in's schema version during which `conversation.roomArchiving` became true by default.
const SCHEMA_WITH_BOTH_DEFAULTS: i64 = 9;

/// Whether the plug-in archives rooms. `None` if that depends on the default of an unknown version.
fn archives_rooms(import: &mut Import<'_>) -> Result<Option<bool>> {
    if let Some(value) = import.context.property("conversation.roomArchiving") {
        return Ok(Some(value.eq_ignore_ascii_case("true")));
    }
    let mut schema = None;
    import.tables.preview("ofversion", |row| {
        if row.text("name") == "monitoring" {
            schema = row.number("version");
        }
    })?;
    Ok(match schema {
        Some(version) if version > SCHEMA_WITH_BOTH_DEFAULTS => Some(true),
        None if !import.tables.has_table("ofmessagearchive") => Some(false),
        _ => None,
    })
}

/// Switches the archive on in the rooms that only the plug-in archived. Reports the other rooms without a log that the
/// plug-in has archived, or may have.
pub(super) fn continue_archiving(import: &mut Import<'_>, rooms: &mut Rooms) -> Result<()> {
    let is_enabled = archives_rooms(import)?;
    // An empty list stands for all rooms.
    let names = split_list(import.context.property("conversation.roomsArchived").unwrap_or_default());
    for room in rooms.rooms.values_mut().filter(|room| room.form.value(LOGGING_FIELD) != Some("1")) {
        let is_listed = names.is_empty() || names.contains(&import.context.original_name(&room.stored.jid));
        // If the setting is unknown, archived messages show that the plug-in was active.
        let was_archiving = is_listed && is_enabled.unwrap_or(room.has_monitored_messages);
        let reason = if was_archiving {
            xml::set_field(&mut room.form, LOGGING_FIELD, "1");
            "the Monitoring plug-in archived it, so it stays archived, and occupants are now told so"
        } else if room.has_monitored_messages {
            "new messages are not archived, because the Monitoring plug-in had stopped archiving it"
        } else if is_listed && is_enabled.is_none() {
            "it is not archived, because it has no log and the Monitoring plug-in has none of its messages; see `vesta ctl room update`"
        } else {
            continue;
        };
        import.context.importer.report.record_changed("rooms", &room.stored.jid, reason);
    }
    Ok(())
}

/// The ids of the conversations that took place in none of the imported rooms. The plug-in records room ids from its
/// schema 9.
pub(super) fn conversations_of_other_rooms(import: &mut Import<'_>, rooms: &Rooms) -> Result<HashSet<i64>> {
    let mut conversations = HashSet::new();
    import.for_each_row("ofconversation", "conversations", &["conversationid"], |_, row| {
        let is_in_other_room = row.number("roomid").is_some_and(|id| id > 0 && !rooms.rooms.contains_key(&id));
        if is_in_other_room && let Some(id) = row.number("conversationid") {
            conversations.insert(id);
        }
        Ok(())
    })?;
    Ok(conversations)
}
