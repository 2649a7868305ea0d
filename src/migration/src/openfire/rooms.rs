//! Imports persistent rooms, with their configuration and subject.

use std::collections::{BTreeMap, HashMap};

use vesta_engine::Timestamp;
use vesta_modules::xep0045_muc::StoredRoom;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::{Result, xml};

const FLAG_OPTIONS: [(&str, &str); 6] = [
    ("publicroom", "publicroom"),
    ("moderated", "moderatedroom"),
    ("membersonly", "membersonly"),
    ("caninvite", "allowinvites"),
    ("canchangesubject", "changesubject"),
    ("logenabled", "enablelogging"),
];
const TEXT_OPTIONS: [(&str, &str); 3] =
    [("naturalname", "roomname"), ("description", "roomdesc"), ("roompassword", "roomsecret")];
const TEXT_BYTES_MAX: usize = 1_024;

pub(super) struct Room {
    pub(super) stored: StoredRoom,
    /// The subject message, and the room's modification time as a fallback for the message's timestamp.
    pub(super) subject: Option<(Envelope, Timestamp)>,
    /// When the subject was last set according to the room history, and by whom.
    pub(super) subject_author: Option<(Timestamp, BareJid)>,
    /// The times of the first and the last message in the room history.
    pub(super) history_range: Option<(Timestamp, Timestamp)>,
}

#[derive(Default)]
pub(super) struct Rooms {
    /// The subdomains of the services.
    pub(super) services: Vec<String>,
    /// The rooms, keyed by Openfire's room id.
    pub(super) rooms: HashMap<i64, Room>,
}

pub(super) fn import(import: &mut Import<'_>) -> Result<Rooms> {
    let (mut services, mut rooms) = (BTreeMap::new(), HashMap::new());
    import.for_each_row("ofmucservice", "room services", &["subdomain"], |context, row| {
        let subdomain = vesta_xmpp::jid::prepare_domain(row.text("subdomain")).map_err(|error| error.to_string())?;
        context.importer.ensure_room_service(&context.domain, &subdomain);
        services.insert(row.number("serviceid"), subdomain.into_owned());
        Ok(())
    })?;
    import.for_each_row("ofmucroom", "rooms", &["name"], |context, row| {
        let subdomain = services.get(&row.number("serviceid")).ok_or("its service does not exist")?;
        let jid = Jid::from_parts(Some(row.text("name")), &format!("{subdomain}.{}", context.domain), None);
        let id = row.number("roomid").ok_or("roomID is not a number")?;
        rooms.extend(
            import_room(context, jid.map_err(|error| format!("invalid address: {error}"))?.to_bare(), row)?
                .map(|room| (id, room)),
        );
        Ok(())
    })?;
    Ok(Rooms { services: services.into_values().collect(), rooms })
}

fn config_form(row: &Row<'_>) -> Form {
    let field = |name: &str, values: Vec<String>| Field::new(&format!("muc#roomconfig_{name}"), values);
    let flags = FLAG_OPTIONS.iter().map(|(column, name)| field(name, vec![u8::from(row.flag(column)).to_string()]));
    let truncate = |text: String| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
    let texts =
        TEXT_OPTIONS.iter().filter_map(|(column, name)| Some(field(name, vec![truncate(row.clean_text(column)?)])));
    let broadcast = row.number("rolestobroadcast").unwrap_or(7);
    let roles =
        [(4, "moderator"), (2, "participant"), (1, "visitor")].into_iter().filter(|(bit, _)| broadcast & bit != 0);
    let private_messages =
        ["anyone", "participants", "moderators", "none"][row.number("allowpm").unwrap_or(0).clamp(0, 3) as usize];
    let others = [
        field("whois", vec![if row.flag("candiscoverjid") { "anyone" } else { "moderators" }.into()]),
        field("allowpm", vec![private_messages.into()]),
        field(
            "maxusers",
            vec![row.number("maxusers").filter(|count| *count > 0).map_or("none".into(), |count| count.to_string())],
        ),
        field("presencebroadcast", roles.map(|(_, role)| role.into()).collect()),
    ];
    let nick_rules =
        [("canregister", "registration"), ("canchangenick", "canchangenick"), ("usereservednick", "reservednick")]
            .into_iter()
            .filter(|(column, _)| row.get(column).is_some())
            .map(|(column, name)| {
                Field::new(&format!("x-muc#roomconfig_{name}"), [u8::from(row.flag(column)).to_string()])
            });
    flags.chain(nick_rules).chain(texts).chain(others).fold(Form::new(FormKind::Submit), Form::with)
}

fn import_room(context: &mut Context<'_>, jid: BareJid, row: &Row<'_>) -> RowResult<Option<Room>> {
    let importer = &mut *context.importer;
    let stored = StoredRoom::new(jid.clone(), &config_form(row), importer.room_secret(&jid))?;
    let [created, modified] =
        ["creationdate", "modificationdate"].map(|column| row.time(column).unwrap_or(importer.options.now));
    if !importer.create_account_or_entity("rooms", &jid, jid.as_str(), created)? {
        return Ok(None);
    }
    importer.add_changes(&jid, stored.store_changes())?;
    let dropped = [
        (row.number("lockeddate").is_some_and(|time| time > 0), "it is no longer locked"),
        (row.flag("fmucenabled"), "it is not federated with FMUC"),
        (row.text("naturalname").len() > TEXT_BYTES_MAX, "its title is cut to 1,024 bytes"),
        (row.text("roompassword").len() > TEXT_BYTES_MAX, "its password is cut to 1,024 bytes"),
        (row.text("description").len() > TEXT_BYTES_MAX, "its description is cut to 1,024 bytes"),
    ];
    dropped
        .into_iter()
        .filter(|(applies, _)| *applies)
        .for_each(|(_, reason)| importer.report.record_changed("rooms", &jid, reason));
    let subject = row.get("subject").map(|text| match text.starts_with("<message ") {
        true => xml::parse_stanza(text),
        false => groupchat_message([("subject", Some(xml::sanitize(text)))]),
    });
    let subject = subject.transpose().unwrap_or_else(|reason| {
        importer.report.record_skipped("room subjects", &jid, reason);
        None
    });
    Ok(Some(Room {
        stored,
        subject: subject.map(|message| (message, modified)),
        subject_author: None,
        history_range: None,
    }))
}

/// A room message with these children.
pub(super) fn groupchat_message<const N: usize>(
    texts: [(&str, Option<String>); N],
) -> std::result::Result<Envelope, xml::SkipReason> {
    let children = texts.into_iter().filter_map(|(name, text)| Some(Element::new(ns::CLIENT, name).with_text(text?)));
    xml::to_client_stanza(&Element::new(ns::CLIENT, "message").with("type", "groupchat").with_children(children))
}
