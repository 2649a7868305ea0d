//! Converts a row of `ofMucRoom` to a room's configuration form.

use vesta_xmpp::payload::data_form::{Field, Form, FormKind};

use super::inventory::choice;
use super::tables::Row;
use crate::xml::set_field;

pub(super) const PASSWORD_FIELD: &str = "muc#roomconfig_roomsecret";
/// Switches both the archive and the notice that tells occupants about it.
pub(super) const LOGGING_FIELD: &str = "muc#roomconfig_enablelogging";
pub(super) const TEXT_BYTES_MAX: usize = 1_024;

/// Each column with its field and its restrictive value.
#[rustfmt::skip]
const FLAGS: [(&str, &str, i64); 6] = [
    ("publicroom",       "muc#roomconfig_publicroom",    0),
    ("moderated",        "muc#roomconfig_moderatedroom", 1),
    ("membersonly",      "muc#roomconfig_membersonly",   1),
    ("caninvite",        "muc#roomconfig_allowinvites",  0),
    ("canchangesubject", "muc#roomconfig_changesubject", 0),
    ("logenabled",       LOGGING_FIELD,                  0),
];
/// Like [`FLAGS`], but a missing value leaves the default, which is the same in both servers.
#[rustfmt::skip]
const NICKNAME_FLAGS: [(&str, &str, i64); 3] = [
    ("canregister",     "x-muc#roomconfig_registration",  0),
    ("canchangenick",   "x-muc#roomconfig_canchangenick", 0),
    ("usereservednick", "x-muc#roomconfig_reservednick",  1),
];
const TEXTS: [(&str, &str); 3] = [
    ("naturalname", "muc#roomconfig_roomname"),
    ("description", "muc#roomconfig_roomdesc"),
    ("roompassword", PASSWORD_FIELD),
];
/// The bits of the column `rolesToBroadcast`.
const ROLE_BITS: [(i64, &str); 3] = [(4, "moderator"), (2, "participant"), (1, "visitor")];
const ALL_ROLE_BITS: i64 = 7;

pub(super) fn from_row(row: &Row<'_>) -> Form {
    let mut form = Form::new(FormKind::Submit);
    let nickname_flags = NICKNAME_FLAGS.into_iter().filter(|(column, ..)| row.get(column).is_some());
    for (column, field, restrictive) in FLAGS.into_iter().chain(nickname_flags) {
        let highest_value = 1;
        let value = choice(row, column, highest_value).unwrap_or(restrictive);
        set_field(&mut form, field, &value.to_string());
    }
    for (column, field) in TEXTS {
        // Openfire does not ask for a password that consists of spaces.
        if let Some(text) = row.clean_text(column).filter(|text| !text.trim_ascii().is_empty()) {
            set_field(&mut form, field, &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
        }
    }
    set_field(&mut form, "muc#roomconfig_whois", if row.flag("candiscoverjid") { "anyone" } else { "moderators" });
    set_field(&mut form, "muc#roomconfig_allowpm", private_message_senders(row));
    if let Some(count) = row.number("maxusers").filter(|count| *count > 0) {
        set_field(&mut form, "muc#roomconfig_maxusers", &count.to_string());
    }
    let mask = broadcast_role_bits(row);
    let roles = ROLE_BITS.into_iter().filter(|(bit, _)| mask & bit != 0);
    form.with(Field::new("muc#roomconfig_presencebroadcast", roles.map(|(_, role)| role)))
}

/// Who may send private messages. An invalid value means nobody.
fn private_message_senders(row: &Row<'_>) -> &'static str {
    let highest_value = 3;
    match choice(row, "allowpm", highest_value) {
        Some(0) => "anyone",
        Some(1) => "participants",
        Some(2) => "moderators",
        _ => "none",
    }
}

/// The `ROLE_BITS` of the roles whose presence is broadcast. A missing value means all roles, and an invalid one none.
fn broadcast_role_bits(row: &Row<'_>) -> i64 {
    if row.get("rolestobroadcast").is_none() {
        return ALL_ROLE_BITS;
    }
    choice(row, "rolestobroadcast", ALL_ROLE_BITS).unwrap_or(0)
}

/// The configuration of a room that only occupies its name.
pub(super) fn most_restrictive() -> Form {
    let fields =
        FLAGS.into_iter().chain(NICKNAME_FLAGS).map(|(_, field, value)| Field::new(field, [value.to_string()]));
    fields.fold(Form::new(FormKind::Submit), Form::with)
}
