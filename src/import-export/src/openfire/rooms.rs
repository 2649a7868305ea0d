//! Imports persistent rooms and retired room names. A room is stored last, because its bans and its history can change
//! its configuration.

use std::collections::BTreeMap;

use vesta_engine::Timestamp;
use vesta_engine::store::Change;
use vesta_modules::xep0045_muc::StoredRoom;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, ns};

use super::room_config::{self, PASSWORD_FIELD, TEXT_BYTES_MAX};
use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::xml::SkipReason;
use crate::{Error, Importer, Report, Result, xml};

const RETIRED_KIND: &str = "retired room names";

/// A room that is created, and whose configuration `save` has yet to store.
pub(super) struct Room {
    pub(super) stored: StoredRoom,
    pub(super) form: Form,
    /// Why nobody may join until an owner has looked at the room.
    pub(super) closing_cause: Option<&'static str>,
    /// The earliest time at which the room is known to have existed.
    pub(super) created_at: Timestamp,
    modified_at: Timestamp,
    subject: Option<Envelope>,
    /// When the subject was last set according to the room history, and by whom.
    pub(super) subject_author: Option<(Timestamp, BareJid)>,
    /// Whether the Monitoring plug-in has messages of the room.
    pub(super) has_monitored_messages: bool,
}

pub(super) struct Rooms {
    /// The subdomains of the services.
    pub(super) services: Vec<String>,
    /// The rooms, keyed by Openfire's room id.
    pub(super) rooms: BTreeMap<i64, Room>,
}

/// The subdomains by Openfire's service id.
type Services = BTreeMap<Option<i64>, String>;

pub(super) fn import(import: &mut Import<'_>) -> Result<Rooms> {
    let services = import_services(import)?;
    let mut rooms = BTreeMap::new();
    import.for_each_row("ofmucroom", "rooms", &["name"], |context, row| {
        let jid = room_jid(context, &services, row)?;
        let id = row.number("roomid").ok_or("roomID is not a number")?;
        if rooms.contains_key(&id) {
            return Err("another room has the same roomID".into());
        }
        if let Some(room) = create_room(context.importer, jid, row)? {
            rooms.insert(id, room);
        }
        Ok(())
    })?;
    import.for_each_row("ofmucroomretiree", RETIRED_KIND, &["name"], |context, row| {
        let jid = room_jid(context, &services, row)?;
        reserve_name(context.importer, &jid)
    })?;
    Ok(Rooms { services: services.into_values().collect(), rooms })
}

/// Reads the room services, and adds the enabled ones to the host.
fn import_services(import: &mut Import<'_>) -> Result<Services> {
    let mut services = Services::new();
    let disabled = super::settings::disabled_room_services(import)?;
    import.for_each_row("ofmucservice", "room services", &["subdomain"], |context, row| {
        let subdomain = vesta_xmpp::jid::prepare_domain(row.text("subdomain")).map_err(|error| error.to_string())?;
        let is_enabled = disabled.iter().all(|it| *it != subdomain);
        if is_enabled {
            context.importer.ensure_room_service(&context.domain, &subdomain);
        }
        if row.flag("ishidden") {
            let reason =
                "it is no longer hidden; if a plug-in controlled the access to its rooms, check their configuration";
            context.importer.report.record_changed("room services", &subdomain, reason);
        }
        if row.get("description").is_some() {
            context.importer.report.record_changed("room services", &subdomain, "its description is left out");
        }
        services.insert(row.number("serviceid"), subdomain.into_owned());
        Ok(())
    })?;
    Ok(services)
}

fn room_jid(context: &Context<'_>, services: &Services, row: &Row<'_>) -> RowResult<BareJid> {
    let subdomain = services.get(&row.number("serviceid")).ok_or("its service does not exist")?;
    Ok(crate::rename::address(row.text("name"), &format!("{subdomain}.{}", context.domain))?)
}

/// Keeps a retired name taken, by creating a room that nobody can join.
fn reserve_name(importer: &mut Importer, jid: &BareJid) -> RowResult {
    let room = StoredRoom::new(jid.clone(), &room_config::most_restrictive(), importer.room_secret(jid))?;
    let is_created = importer.create_account_or_entity(RETIRED_KIND, jid, jid.as_str(), importer.options.now)?;
    if is_created {
        let reason = "a hidden room without members holds the name; `vesta ctl room close` frees it";
        importer.report.record_changed(RETIRED_KIND, jid, reason);
        importer.add_changes(jid, room.store_changes())?;
    }
    Ok(())
}

/// Creates a room's entity. `None` if the importer has skipped the room, and has reported why.
fn create_room(importer: &mut Importer, jid: BareJid, row: &Row<'_>) -> RowResult<Option<Room>> {
    let form = room_config::from_row(row);
    let stored = StoredRoom::new(jid.clone(), &form, importer.room_secret(&jid))?;
    let created_at = row.time("creationdate").ok();
    let creation_time = created_at.unwrap_or(importer.options.now);
    let is_created = importer.create_account_or_entity("rooms", &jid, jid.as_str(), creation_time)?;
    if !is_created {
        return Ok(None);
    }
    report_changes(&jid, row, &mut importer.report);
    // For a room that is not locked, the date consists of zeros.
    let is_locked = !row.text("lockeddate").trim_matches(['0', ' ']).is_empty();
    Ok(Some(Room {
        stored,
        form,
        closing_cause: is_locked.then_some("it was locked"),
        created_at: created_at.unwrap_or_default(),
        modified_at: row.time("modificationdate").unwrap_or(importer.options.now),
        subject: read_subject(&jid, row, &mut importer.report),
        subject_author: None,
        has_monitored_messages: false,
    }))
}

fn report_changes(jid: &BareJid, row: &Row<'_>, report: &mut Report) {
    let changes = [
        (row.flag("fmucenabled"), "it is not federated with FMUC"),
        (row.flag("retireondeletion"), "its name is not retired when it is destroyed"),
        (row.text("naturalname").len() > TEXT_BYTES_MAX, "its title is cut to 1,024 bytes"),
        (row.text("roompassword").len() > TEXT_BYTES_MAX, "its password is cut to 1,024 bytes"),
        (row.text("description").len() > TEXT_BYTES_MAX, "its description is cut to 1,024 bytes"),
    ];
    for (_, reason) in changes.into_iter().filter(|(applies, _)| *applies) {
        report.record_changed("rooms", jid, reason);
    }
}

/// The subject as a message. The column holds either a whole stanza or only the text.
fn read_subject(jid: &BareJid, row: &Row<'_>, report: &mut Report) -> Option<Envelope> {
    let text = row.clean_text("subject")?;
    let message = if text.starts_with("<message ") {
        xml::parse_stanza(&text).and_then(without_real_address)
    } else {
        groupchat_message([("subject", Some(text))])
    };
    match message {
        Ok(message) => Some(message),
        Err(reason) => {
            report.record_skipped("room subjects", jid, reason);
            None
        }
    }
}

impl Room {
    /// Stores the room's configuration and subject.
    pub(super) fn save(&mut self, importer: &mut Importer) -> Result<()> {
        let jid = self.stored.jid.clone();
        let secret = importer.room_secret(&jid);
        if let Some(cause) = self.closing_cause {
            self.close_with_password(&secret);
            let reason = format!(
                "{cause}, so a random password closes it; an owner can change that in the room's configuration"
            );
            importer.report.record_changed("rooms", &jid, reason);
        }
        let room = StoredRoom::new(jid.clone(), &self.form, secret)
            .map_err(|reason| Error::Input(format!("{jid}: {reason}")))?;
        let subject_changes = self.subject_changes(importer).unwrap_or_default();
        importer.add_changes(&jid, subject_changes.into_iter().chain(room.store_changes()))
    }

    /// Appends an unguessable suffix to the room's password. Vesta's own lock would not do: it is for new rooms, and
    /// destroys a room once it is empty.
    fn close_with_password(&mut self, secret: &str) {
        let suffix = format!("-closed-{:032x}", digest128(&[secret.as_bytes(), b"closed room"]));
        let old = self.form.value(PASSWORD_FIELD).unwrap_or_default();
        let password = [&old[..old.floor_char_boundary(TEXT_BYTES_MAX - suffix.len())], &suffix].concat();
        xml::set_field(&mut self.form, PASSWORD_FIELD, &password);
    }

    /// The changes that store the subject with its time and author. `None` if the room has no usable subject.
    fn subject_changes(&self, importer: &Importer) -> Option<Vec<Change>> {
        let message = self.subject.clone()?;
        let delay_stamp = |element: Element| {
            let stamp = element.child(ns::DELAY, "delay")?.attribute("stamp")?;
            let unix_ms = DateTime::parse(stamp)?.0;
            unix_ms.try_into().ok().map(Timestamp)
        };
        let (logged_at, author) = self.subject_author.clone().unzip();
        let delayed_at = message.to_element().ok().and_then(delay_stamp);
        let set_at = delayed_at.or(logged_at).unwrap_or(self.modified_at);
        let from = self.occupant_of(&message).unwrap_or_else(|| self.stored.jid.clone().into());
        // A subject that comes from the room's own address has no author.
        let author = if from.is_full() { author } else { None };
        let author_with_id = author.as_ref().map(|it| (it, importer.id_of(it)));
        let archived = self.stored.to_archived_message(message, from, author_with_id)?;
        self.stored.subject_changes(archived, set_at)
    }

    /// The message's sender, if that is an address in this room.
    pub(super) fn occupant_of(&self, message: &Envelope) -> Option<Jid> {
        message.from.clone().filter(|from| from.bare_str() == self.stored.jid.as_str())
    }
}

/// Removes `<addresses/>`. It contains the sender's real JID, which the room may have to hide.
pub(super) fn without_real_address(message: Envelope) -> Result<Envelope, SkipReason> {
    const NAMESPACE: &str = "http://jabber.org/protocol/address";
    if !String::from_utf8_lossy(&message.content).contains(NAMESPACE) {
        return Ok(message);
    }
    let mut element = message.to_element().map_err(|error| error.to_string())?;
    element.retain_children(|child| child.namespace() != NAMESPACE);
    xml::to_client_stanza(&element)
}

/// A room message with these children.
pub(super) fn groupchat_message<const N: usize>(texts: [(&str, Option<String>); N]) -> Result<Envelope, SkipReason> {
    let children = texts.into_iter().filter_map(|(name, text)| Some(Element::new(ns::CLIENT, name).with_text(text?)));
    xml::to_client_stanza(&Element::new(ns::CLIENT, "message").with("type", "groupchat").with_children(children))
}
