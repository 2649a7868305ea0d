//! Imports the rooms, groups and pubsub nodes in Vesta's own exports.

use vesta_engine::Timestamp;
use vesta_engine::store::Change;
use vesta_storage::import::Row;
use vesta_xmpp::{BareJid, Element};

use super::NS_PIE_MAM;
use super::import::Import;
use super::messages::MessageList;
use super::reader::Reader;
use super::user::parse_stored_value;
use crate::importer::MessageCategory;
use crate::rename::Renames;
use crate::{Result, xml};

const GROUP_HEADER_KEY: &str = "group";

/// Reads the rest of a group's `<entity/>`, and returns the name in its header.
fn read_group_name(reader: &mut Reader) -> Result<Option<String>> {
    let mut name = None;
    while reader.next_child()?.is_some() {
        if let Ok(value) = reader.read_element()?
            && value.attribute("key") == Some(GROUP_HEADER_KEY)
            && let Ok(header) = Element::parse(value.text().as_bytes())
        {
            name = header.attribute("name").map(str::to_owned);
        }
    }
    Ok(name)
}

impl Import<'_> {
    /// Imports the `<entity/>` that was just entered: a room, a group or a pubsub node.
    pub(super) fn import_entity(&mut self, reader: &mut Reader, host: &BareJid, start_element: &Element) -> Result<()> {
        let text = |name| start_element.attribute(name).unwrap_or_default();
        let importer = &mut *self.importer;
        let (kind, subdomain) = match text("kind") {
            "room" => ("rooms", text("service").to_owned()),
            "node" => ("pubsub nodes", importer.ensure_host(host.as_str()).pubsub_subdomain),
            "group" => ("groups", vesta_modules::groups::SUBDOMAIN.into()),
            _ => return self.skip_unknown(reader, start_element),
        };
        // The address of a group or node is derived from its name, and cannot be chosen.
        let renames = if kind == "rooms" { &importer.renames } else { &Renames::None };
        let jid = match renames.new_address(text("name"), &format!("{subdomain}.{host}")) {
            Ok(jid) => jid,
            Err(reason) => {
                importer.report.record_skipped(kind, text("name"), reason);
                return reader.skip();
            }
        };
        let is_existing_group = kind == "groups" && importer.exists(&jid);
        let created = text("created").parse().map_or(reader.modified_at, Timestamp);
        let is_created = importer.create_account_or_entity(kind, &jid, jid.as_str(), created)?;
        if !is_created {
            if !is_existing_group {
                return reader.skip();
            }
            let name = read_group_name(reader)?.unwrap_or_else(|| jid.to_string());
            self.existing_groups.push(name);
            return Ok(());
        }
        self.may_refer_to_groups |= kind != "pubsub nodes";
        if kind == "rooms" {
            importer.ensure_room_service(host.as_str(), &subdomain);
        }
        self.import_entity_content(reader, &jid)
    }

    /// Imports the children of an `<entity/>`: its values, its items and its archive.
    fn import_entity_content(&mut self, reader: &mut Reader, jid: &BareJid) -> Result<()> {
        let mut history = MessageList::new(jid, MessageCategory::RoomHistory, reader.modified_at);
        while let Some(child) = reader.next_child()? {
            if child.is(NS_PIE_MAM, "archive") {
                history.import(self, reader, &child)?;
                continue;
            }
            match reader.read_element()?.and_then(|element| entity_row(&element)) {
                Ok(row) => self.importer.add_row(jid, row)?,
                Err(reason) => self.importer.report.record_skipped("values", jid, reason),
            }
        }
        Ok(())
    }
}

fn entity_row(element: &Element) -> Result<Row, xml::SkipReason> {
    let text = |name| element.attribute(name).unwrap_or_default().to_owned();
    let value = parse_stored_value(element)?.into();
    Ok(match element.name() {
        "value" => Row::Change(Change::DataPut { key: text("key"), value }),
        "properties" => Row::Properties(element.text()),
        "item" => {
            let position = text("position").parse().map_err(|_| "the item's position is not a number")?;
            Row::Change(Change::ItemPut { collection: text("collection"), key: text("key"), position, value })
        }
        _ => return Err("unknown element".into()),
    })
}
