//! Applies the rename map to Openfire's rows and properties, so that the other files see only the new names.

use std::borrow::Cow;
use std::collections::HashMap;

use super::group_tables::group_name;
use super::inventory::is_data_table;
use super::properties::{Properties, matches_any};
use super::tables::{Row, RowCallback, Tables};
use super::{Context, Import};
use crate::ItemKind;
use crate::Result;
use crate::rename::Renames;

/// The properties, of the server and of its room services, that list addresses.
const ADDRESS_LISTS: &str =
    "admin.authorizedJIDs* create.jid* sysadmin.jid* xmpp.pubsub.create.jid* xmpp.pubsub.sysadmin.jid*";
const LIST_SEPARATORS: [char; 5] = [',', ' ', '\t', '\r', '\n'];
/// The value of `ofBookmarkPerm.bookmarkType` for a user. Any other value means a group.
const BOOKMARK_FOR_USER: i64 = 0;

/// The kinds of values that name an account or a room.
enum Reference {
    UserName,
    RoomName,
    Address,
    AddressList,
    Xml,
}

impl Reference {
    /// What a column of this row refers to. `None` if a rename cannot change it.
    fn of(table: &str, column: &str, row: &Row<'_>) -> Option<Self> {
        Some(match (table, column) {
            ("ofgroupuser", "username") if row.text(column).contains('@') => Self::Address,
            (_, "username") => Self::UserName,
            ("ofbookmarkperm", "name") if row.number("bookmarktype") == Some(BOOKMARK_FOR_USER) => Self::UserName,
            ("ofmucroom" | "ofmucroomretiree", "name") => Self::RoomName,
            // The address of a group encodes its name, and groups are not renamed.
            (_, "jid") if group_name(row.text(column)).is_some() => return None,
            (_, "jid" | "sender" | "fromjid" | "tojid" | "ispmforjid" | "creator" | "owner" | "serviceid") => {
                Self::Address
            }
            // An account's root collection is named after the account, and a bookmark (XEP-0402) after its room.
            (_, "nodeid" | "parent") if row.text(column) == row.text("serviceid") => Self::Address,
            ("ofpubsubitem", "id") | ("ofbookmark", "bookmarkvalue") => Self::Address,
            ("ofmucserviceprop", "propvalue") if matches_any(ADDRESS_LISTS, row.text("name")) => Self::AddressList,
            (_, "stanza" | "list" | "vcard" | "payload" | "privatedata") => Self::Xml,
            ("ofmucroom", "subject") if row.text(column).starts_with("<message ") => Self::Xml,
            _ => return None,
        })
    }
}

/// The domains of the names that Openfire stores without one.
struct Domains {
    users: String,
    rooms_by_service_id: HashMap<Option<i64>, String>,
}

impl Domains {
    fn read(tables: &mut dyn Tables, domain: &str) -> Result<Self> {
        let mut rooms_by_service_id = HashMap::new();
        tables.preview("ofmucservice", |row| {
            rooms_by_service_id.insert(row.number("serviceid"), format!("{}.{domain}", row.text("subdomain")));
        })?;
        Ok(Self { users: domain.into(), rooms_by_service_id })
    }

    /// A column's new value, if it changes.
    fn rewrite(&self, renames: &Renames, table: &str, column: &str, row: &Row<'_>) -> Option<String> {
        let reference = Reference::of(table, column, row)?;
        let value = row.get(column)?;
        match reference {
            Reference::UserName if table == "ofbookmarkperm" => renames.name(value.trim(), &self.users),
            Reference::UserName => renames.name(value, &self.users),
            Reference::RoomName => renames.name(value, self.rooms_by_service_id.get(&row.number("serviceid"))?),
            Reference::Address => renames.address(value),
            Reference::AddressList => Some(rewrite_list(renames, value)),
            Reference::Xml => renames.xml(value),
        }
    }
}

fn rewrite_list(renames: &Renames, list: &str) -> String {
    let addresses = list.split(LIST_SEPARATORS).filter(|it| !it.is_empty());
    Vec::from_iter(addresses.map(|it| renames.address(it).unwrap_or_else(|| it.into()))).join(",")
}

/// Wraps the tables, and rewrites each row as it is read.
struct RenamedTables {
    original: Box<dyn Tables>,
    domains: Domains,
    renames: Renames,
}

impl Tables for RenamedTables {
    fn table_names(&self) -> Vec<String> {
        self.original.table_names()
    }

    fn count(&mut self, table: &str) -> Result<u64> {
        self.original.count(table)
    }

    fn scan(&mut self, table: &str, order: &[&str], each: &mut RowCallback<'_>) -> Result<()> {
        self.original.scan(table, order, &mut |row| {
            let Ok(row) = row else { return each(row) };
            let values = row.columns.iter().zip(row.values).map(|(column, old)| {
                let new = self.domains.rewrite(&self.renames, table, column, row);
                new.map(Cow::Owned).or(old.as_deref().map(Cow::Borrowed))
            });
            each(Ok(&Row { columns: row.columns, values: &Vec::from_iter(values) }))
        })
    }
}

/// Checks the rename map against the whole input, and applies it to everything that is read from now on.
pub(super) fn apply(import: Import<'_>) -> Result<Import<'_>> {
    if import.context.importer.rename_map.is_none() {
        return Ok(import);
    }
    let Import { mut tables, mut context } = import;
    let domains = Domains::read(&mut *tables, &context.domain)?;
    context.importer.plan_renames(|renames| survey(renames, &mut *tables, &mut context.properties, &domains))?;
    let renames = context.importer.renames.clone();
    for (_, list) in context.properties.texts_mut().filter(|(name, _)| matches_any(ADDRESS_LISTS, name)) {
        *list = rewrite_list(&renames, list);
    }
    report_external_users(&mut context);
    Ok(Import { tables: Box::new(RenamedTables { original: tables, domains, renames }), context })
}

/// Looks up every name and address of the input. The results are discarded: in this pass, `renames` records the
/// lookups.
fn survey(renames: &Renames, tables: &mut dyn Tables, properties: &mut Properties, domains: &Domains) -> Result<()> {
    // Without a list, the name `admin` has the administrator's rights.
    if properties.get("admin.authorizedJIDs").is_none() {
        renames.name("admin", &domains.users);
    }
    for (_, list) in properties.texts_mut().filter(|(name, _)| matches_any(ADDRESS_LISTS, name)) {
        rewrite_list(renames, list);
    }
    for table in tables.table_names().iter().filter(|it| is_data_table(it) || *it == "ofmucserviceprop") {
        tables.preview(table, |row| {
            for column in row.columns {
                domains.rewrite(renames, table, column, row);
            }
        })?;
    }
    Ok(())
}

fn report_external_users(context: &mut Context<'_>) {
    if context.has_external_users() && context.importer.renames.affects(&context.domain) {
        let reason =
            "whoever has a new name in the directory gets that account; rename the users there before anybody logs in";
        context.importer.report.record_changed(ItemKind::Renames, "the directory's users", reason);
    }
}
