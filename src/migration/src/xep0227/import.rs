//! Imports the outer structure of XEP-0227 input: files, includes, hosts, and Vesta's services.

use std::collections::HashSet;
use std::path::{Component, Path, PathBuf};

use vesta_engine::Timestamp;
use vesta_engine::store::Change;
use vesta_storage::import::Row;
use vesta_xmpp::{BareJid, Element, Jid};

use super::reader::Reader;
use super::user::{self, parse_stored_value};
use super::{NS_PIE, NS_PIE_MAM, NS_VESTA};
use crate::importer::MessageCategory;
use crate::{Importer, Result, input_error, xml};

const NS_XINCLUDE: &str = "http://www.w3.org/2001/XInclude";
/// The namespace of XEP-0227 before version 1.0.
const LEGACY_NS_PIE: &str = "http://www.xmpp.org/extensions/xep-0227.html#ns";
/// The longest chain of files that include each other.
const INCLUDE_DEPTH_MAX: usize = 8;
const GROUP_HEADER_KEY: &str = "group";

struct Import<'a> {
    importer: &'a mut Importer,
    visited_files: HashSet<PathBuf>,
    total_bytes: u64,
    include_depth: usize,
    /// Whether a room or a group is imported. Both refer to groups by name.
    may_refer_to_groups: bool,
    /// The names of the groups that are skipped because they exist.
    existing_groups: Vec<String>,
}

/// Imports files, and the `.xml` files in directories.
pub fn import(importer: &mut Importer, paths: &[PathBuf]) -> Result<()> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let entries = std::fs::read_dir(path).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
        let mut found: Vec<PathBuf> = entries.map_err(|error| input_error(path, error))?;
        found.retain(|file| file.extension().is_some_and(|it| it.eq_ignore_ascii_case("xml")));
        found.sort();
        if found.is_empty() {
            return Err(input_error(path, "the directory has no .xml files"));
        }
        files.extend(found);
    }
    let total_bytes = files.iter().map(|file| file_size(file)).sum::<Result<_>>()?;
    importer.progress.begin(total_bytes);
    let mut import = Import {
        importer,
        visited_files: HashSet::new(),
        total_bytes,
        include_depth: 0,
        may_refer_to_groups: false,
        existing_groups: Vec::new(),
    };
    files.iter().try_for_each(|file| import.import_file(file, None))?;
    if import.may_refer_to_groups {
        for name in import.existing_groups {
            let reason =
                "imported rooms and groups that refer to it now refer to the existing group; check its members";
            import.importer.report.record_changed("groups", name, reason);
        }
    }
    Ok(())
}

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

fn file_size(path: &Path) -> Result<u64> {
    std::fs::metadata(path).map(|it| it.len()).map_err(|error| input_error(path, error))
}

impl Import<'_> {
    fn import_file(&mut self, path: &Path, host: Option<&BareJid>) -> Result<()> {
        if !self.visited_files.insert(path.canonicalize().map_err(|error| input_error(path, error))?) {
            self.importer.progress.advance(if self.include_depth == 0 { file_size(path)? } else { 0 });
            return Ok(());
        }
        if self.include_depth > 0 {
            self.total_bytes += file_size(path)?;
            self.importer.progress.begin(self.total_bytes);
        }
        let mut reader = Reader::open(path)?;
        let root = reader
            .next_child()?
            .filter(|root| [NS_PIE, LEGACY_NS_PIE].contains(&root.namespace()) || self.include_depth > 0);
        let root = root
            .ok_or_else(|| input_error(path, format_args!("not XEP-0227: expected <server-data xmlns='{NS_PIE}'>")))?;
        self.import_element(&mut reader, path, &root, host)?;
        reader.next_child()?.map_or(Ok(()), |_| Err(reader.error("there is more than one root element")))
    }

    fn import_children(&mut self, reader: &mut Reader, path: &Path, host: Option<&BareJid>) -> Result<()> {
        while let Some(child) = reader.next_child()? {
            self.import_element(reader, path, &child, host)?;
            self.importer.progress.advance(reader.take_progress());
        }
        Ok(())
    }

    fn import_element(
        &mut self,
        reader: &mut Reader,
        path: &Path,
        element: &Element,
        host: Option<&BareJid>,
    ) -> Result<()> {
        let text = |name| element.attribute(name).unwrap_or_default();
        match (element.namespace(), element.name(), host) {
            (NS_XINCLUDE, "include", _) => {
                let target = Path::new(text("href"));
                let is_inside =
                    target.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
                if !is_inside || text("href").contains("://") || self.include_depth == INCLUDE_DEPTH_MAX {
                    return Err(reader.error(format_args!(
                        "cannot include {target:?}: only files in this directory or below, at most 8 deep"
                    )));
                }
                self.include_depth += 1;
                self.import_file(&path.with_file_name(target), host)?;
                self.include_depth -= 1;
            }
            (_, "server-data", None) => return self.import_children(reader, path, None),
            (_, "host", None) | (NS_VESTA, "services", None) => match BareJid::parse(text("jid")) {
                Ok(host) if host.local().is_none() => return self.import_children(reader, path, Some(&host)),
                _ => self.importer.report.record_skipped("hosts", text("jid"), "not a domain"),
            },
            (_, "user", Some(host)) => match Jid::from_parts(Some(text("name")), host.domain(), None) {
                Ok(account) => return user::import(self.importer, reader, &account.to_bare(), element),
                Err(error) => {
                    self.importer.report.record_skipped("accounts", text("name"), format!("invalid address: {error}"))
                }
            },
            (NS_VESTA, "entity", Some(host)) => return self.import_entity(reader, host, element),
            (_, name, _) => self.importer.report.record_skipped(
                "elements",
                format_args!("<{name}> in {}", path.display()),
                "unknown here",
            ),
        }
        reader.skip()
    }

    fn import_entity(&mut self, reader: &mut Reader, host: &BareJid, start_element: &Element) -> Result<()> {
        let (text, importer) = (|name| start_element.attribute(name).unwrap_or_default(), &mut *self.importer);
        let (kind, subdomain) = match text("kind") {
            "room" => ("rooms", text("service").to_owned()),
            "node" => ("pubsub nodes", importer.ensure_host(host.as_str()).pubsub_subdomain),
            _ => ("groups", vesta_modules::groups::SUBDOMAIN.into()),
        };
        let jid = match Jid::from_parts(Some(text("name")), &format!("{subdomain}.{host}"), None) {
            Ok(jid) => jid.to_bare(),
            Err(error) => {
                importer.report.record_skipped(kind, text("name"), format!("invalid address: {error}"));
                return reader.skip();
            }
        };
        let is_existing_group = kind == "groups" && importer.exists(&jid);
        if !importer.create_account_or_entity(
            kind,
            &jid,
            jid.as_str(),
            text("created").parse().map_or(reader.modified_at, Timestamp),
        )? {
            if !is_existing_group {
                return reader.skip();
            }
            self.existing_groups.push(read_group_name(reader)?.unwrap_or_else(|| jid.to_string()));
            return Ok(());
        }
        self.may_refer_to_groups |= kind != "pubsub nodes";
        if kind == "rooms" {
            importer.ensure_room_service(host.as_str(), &subdomain);
        }
        while let Some(child) = reader.next_child()? {
            if child.is(NS_PIE_MAM, "archive") {
                user::import_messages(importer, reader, &jid, MessageCategory::RoomHistory)?;
                continue;
            }
            match reader.read_element()?.and_then(|element| entity_row(&element)) {
                Ok(row) => importer.add_row(&jid, row)?,
                Err(reason) => importer.report.record_skipped("values", &jid, reason),
            }
        }
        Ok(())
    }
}

fn entity_row(element: &Element) -> std::result::Result<Row, xml::SkipReason> {
    let (text, value) =
        (|name| element.attribute(name).unwrap_or_default().to_owned(), parse_stored_value(element)?.into());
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
