//! Reads Openfire's tables from files: an SQL dump, the script of a stopped embedded database (HSQLDB), or one file for
//! each table.
//!
//! A first pass indexes the position of each table's rows. Each table is then read from those positions.
//!
//! - `location`: which files, and which database in them
//! - `input`, `code_pages`, `formats`: compression and encodings; advice for other formats
//! - `syntax`: statements and rows
//! - `index`, `layouts`, `checks`, `csv_checks`: the first pass; columns that a dump does not name; what is refused or
//!   reported
//! - `lobs`, `grouping`: HSQLDB's large objects; rows in another order than the dump's

mod checks;
mod code_pages;
mod csv_checks;
pub(super) mod formats;
mod grouping;
mod index;
mod input;
mod layouts;
mod lobs;
mod location;
mod syntax;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::PathBuf;

use self::grouping::Groups;
use self::index::{Index, RowRange, Table};
use self::input::{Input, plain_name};
use self::lobs::Lobs;
use self::location::Location;
use self::syntax::{Action, Dialect, Record};
use super::tables::{Row, RowCallback, Tables};
use crate::xml::SkipReason;
use crate::{Report, Result, input_error};

/// The kind of the report's lines about the dump itself.
const KIND: &str = "parts of the dump";

pub(super) struct Dump {
    /// The only file, or else the directory.
    path: PathBuf,
    inputs: Vec<Input>,
    tables: BTreeMap<String, Table>,
    lobs: Option<Lobs>,
}

impl Dump {
    /// Opens, indexes and checks a dump.
    pub(super) fn open(location: &str, report: &mut Report) -> Result<Self> {
        let location = Location::parse(location);
        let files = location.files(report).map_err(|error| input_error(&location.path, error))?;
        let path = if let [only] = &files[..] { only.clone() } else { location.path.clone() };
        // HSQLDB keeps recent changes in a log, until it stops cleanly.
        let has_unapplied_log = plain_name(&path).ends_with(".script")
            && lobs::sibling(&path, "log").metadata().is_ok_and(|log| log.len() > 0);
        if has_unapplied_log {
            let reason =
                "Openfire is running or has crashed, so its latest data is not in this file; stop it cleanly first";
            return Err(input_error(&path, reason));
        }
        let inputs = files.iter().map(|file| Input::open(file, report).map_err(|error| input_error(file, error)));
        let inputs = inputs.collect::<Result<Vec<_>>>()?;
        let index = Index::build(&inputs)?;
        let tables = location.select(index.tables, report).map_err(|reason| input_error(&path, reason))?;
        let mut dump = Self { path, inputs, tables, lobs: None };
        dump.check(index.lacks_end_marker, report)?;
        dump.lobs = Lobs::open(&dump)?;
        Ok(dump)
    }

    /// The `security.xml` in the dump's directory or in the surrounding Openfire installation, if there is one.
    pub(super) fn security_xml_path(&self) -> Option<PathBuf> {
        let beside_database = self.inputs.first()?.path.parent()?.join("../conf/security.xml");
        [self.path.join("security.xml"), self.path.join("conf/security.xml"), beside_database]
            .into_iter()
            .find(|path| path.is_file())
    }

    fn is_hsqldb(&self) -> bool {
        self.inputs.iter().all(|input| input.session.dialect == Dialect::Hsqldb)
    }

    fn read(&self, name: &str, each: &mut RowCallback<'_>) -> Result<()> {
        let Some(table) = self.tables.get(name) else { return Ok(()) };
        table.ranges.iter().try_for_each(|range| self.read_range(table, range, each))
    }

    /// Parses a range of the file again, and passes each of the table's rows, or the reason why it is unreadable, to
    /// `each`.
    fn read_range(&self, table: &Table, range: &RowRange, each: &mut RowCallback<'_>) -> Result<()> {
        let input = &self.inputs[range.input];
        let failure = |error| input_error(&input.path, error);
        let file_name = if self.inputs.len() > 1 { format!("{}, ", input.path.display()) } else { String::new() };
        let mut parser = input.parser(&range.session, range.start).map_err(failure)?;
        let mut record = Record::default();
        let mut rows_left = range.row_count;
        while rows_left > 0 {
            let statement = parser.next_statement().map_err(failure)?;
            let statement =
                statement.ok_or_else(|| input_error(&input.path, "the file has changed during the import"))?;
            let columns = match &statement.action {
                Action::Insert(list) if statement.name == table.name => list.as_deref().unwrap_or(&range.columns),
                _ => continue,
            };
            if range.has_header {
                parser.next_row(&mut record).map_err(failure)?;
            }
            while rows_left > 0 {
                let has_row = parser.next_row(&mut record).map_err(failure)?;
                if !has_row {
                    break;
                }
                rows_left -= 1;
                match self.values(table, columns, &record) {
                    Ok(values) => each(Ok(&Row { columns, values: &values }))?,
                    Err(reason) => each(Err(format!("{file_name}line {}: {reason}", record.line)))?,
                }
            }
        }
        Ok(())
    }

    /// A record's value for each column. An empty text becomes `None`.
    fn values<'a>(
        &self,
        table: &Table,
        columns: &[String],
        record: &'a Record,
    ) -> Result<Vec<Option<Cow<'a, str>>>, SkipReason> {
        let texts = record.values()?;
        if texts.len() != columns.len() {
            return Err(format!("{} values for {} columns", texts.len(), columns.len()));
        }
        if texts.iter().zip(columns).all(|(text, column)| text.eq_ignore_ascii_case(column)) {
            return Err("it repeats the header".into());
        }
        let is_lob = |column: &String| column == "payload" || table.definition.clobs.contains(column);
        let mut values = Vec::with_capacity(columns.len());
        for (text, column) in texts.into_iter().zip(columns) {
            if text.is_empty() {
                values.push(None);
            } else if let Some(lobs) = &self.lobs
                && is_lob(column)
                && text.parse::<u64>().is_ok()
            {
                // In place of a large object, the script has its numeric id.
                values.push(Some(Cow::Owned(lobs.text(text)?)));
            } else {
                values.push(Some(Cow::Borrowed(text)));
            }
        }
        Ok(values)
    }
}

impl Tables for Dump {
    fn table_names(&self) -> Vec<String> {
        self.tables.keys().cloned().collect()
    }

    fn count(&mut self, table: &str) -> Result<u64> {
        Ok(self.tables.get(table).map_or(0, Table::row_count))
    }

    fn scan(&mut self, table: &str, order: &[&str], each: &mut RowCallback<'_>) -> Result<()> {
        // HSQLDB writes a table in the order of its key.
        let is_in_order = self.is_hsqldb() && table == "ofpubsubitem" && ["serviceid", "nodeid"].starts_with(order);
        if order.is_empty() || is_in_order {
            return self.read(table, each);
        }
        let mut groups = Groups::default();
        self.read(table, &mut |row| match row {
            Ok(row) => groups.add(order, row),
            Err(place) => each(Err(place)),
        })?;
        groups.for_each(each)
    }
}
