//! The first pass over a dump, which finds each table's columns and the positions of its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;

use super::csv_checks;
use super::formats::DUMP_AGAIN;
use super::input::{FileParser, Input};
use super::layouts::Evidence;
use super::syntax::{Action, Definition, Dialect, Position, Record, Session, TableName};
use crate::{Result, input_error};

/// Bounds the index of a dump that alternates between tables. The last range then also spans other tables' rows.
const RANGES_PER_TABLE_MAX: usize = 256;

/// Statements that fill one table.
pub(super) struct RowRange {
    /// The index of the file.
    pub input: usize,
    pub start: Position,
    pub session: Session,
    /// The columns of rows without a column list. Empty while they are unknown.
    pub columns: Vec<String>,
    /// Whether a CSV header precedes the rows.
    pub has_header: bool,
    pub row_count: u64,
}

#[derive(Default)]
pub(super) struct Table {
    pub name: TableName,
    pub definition: Definition,
    pub ranges: Vec<RowRange>,
    /// The columns that any statement has values for.
    pub filled_columns: BTreeSet<String>,
    /// Present if the dump has not named the columns of some rows.
    pub evidence: Option<Evidence>,
    /// Why the rows in the dump may not be the table's content.
    pub problem: Option<String>,
    pub has_non_ascii_utf8: bool,
    pub line_with_invalid_utf8: Option<u64>,
    pub has_null_word: bool,
    /// The column list of the last statement.
    last_list: Option<Rc<[String]>>,
}

impl Table {
    pub fn row_count(&self) -> u64 {
        self.ranges.iter().map(|range| range.row_count).sum()
    }

    /// Starts a range at this statement, unless the last one can take its rows. `is_adjacent` says whether the
    /// previous rows in the file belong to this table too.
    fn open_range(&mut self, input: usize, start: Position, session: &Session, is_adjacent: bool) {
        let columns = &self.definition.columns;
        let can_extend = self.ranges.last().is_some_and(|last| last.input == input && last.columns == *columns);
        let skips_other_tables = !is_adjacent && self.ranges.len() < RANGES_PER_TABLE_MAX;
        if !can_extend || skips_other_tables {
            let session = session.clone();
            let columns = columns.clone();
            self.ranges.push(RowRange { input, start, session, columns, has_header: false, row_count: 0 });
        }
    }

    fn add_rows(
        &mut self,
        parser: &mut FileParser<'_>,
        list: Option<Rc<[String]>>,
        record: &mut Record,
    ) -> io::Result<()> {
        let Some(range) = self.ranges.last_mut() else { return Ok(()) };
        let has_new_columns = range.row_count == 0 || list != self.last_list;
        while parser.next_row(record)? {
            if range.session.dialect == Dialect::Csv {
                let name = &self.name.table;
                let fields = record.values().unwrap_or_default();
                let is_first = range.row_count == 0 && !range.has_header;
                if let Some(problem) = csv_checks::find_problem(name, &range.columns, &fields, is_first) {
                    self.problem.get_or_insert_with(|| format!("line {}: the table {name} {problem}", record.line));
                }
                if is_first && let Some(columns) = csv_checks::read_header(name, &fields) {
                    range.columns = columns;
                    range.has_header = true;
                    continue;
                }
            }
            range.row_count += 1;
            self.has_null_word |= record.has_null_word;
            match str::from_utf8(&record.bytes) {
                Ok(text) => self.has_non_ascii_utf8 = self.has_non_ascii_utf8 || !text.is_ascii(),
                Err(_) => {
                    self.line_with_invalid_utf8.get_or_insert(record.line);
                }
            }
            if list.is_none() && range.columns.is_empty() {
                self.evidence.get_or_insert_default().add(&self.name.table, &record.values().unwrap_or_default());
            }
        }
        if has_new_columns {
            self.filled_columns.extend(list.as_deref().unwrap_or(&range.columns).iter().cloned());
            self.last_list = list;
        }
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Index {
    pub tables: BTreeMap<TableName, Table>,
    /// Whether some file's format does not show that the file is complete.
    pub lacks_end_marker: bool,
}

impl Index {
    pub fn build(inputs: &[Input]) -> Result<Self> {
        let mut index = Self::default();
        for (number, input) in inputs.iter().enumerate() {
            let mut parser =
                input.parser(&input.session, Position::default()).map_err(|error| input_error(&input.path, error))?;
            index
                .add_file(number, &mut parser)
                .map_err(|error| input_error(&input.path, format_args!("line {}: {error}", parser.line())))?;
            index.lacks_end_marker |= !parser.session().has_end_marker();
        }
        Ok(index)
    }

    fn add_file(&mut self, input: usize, parser: &mut FileParser<'_>) -> io::Result<()> {
        let mut record = Record::default();
        let mut previous = TableName::default();
        while let Some(statement) = parser.next_statement()? {
            let name = statement.name;
            if !self.tables.contains_key(&name) && !matches!(statement.action, Action::Alter(_) | Action::Modify) {
                self.tables.insert(name.clone(), Table { name: name.clone(), ..Table::default() });
            }
            let Some(table) = self.tables.get_mut(&name) else { continue };
            let problem = |text| Some(format!("line {}: the table {} {text}; {DUMP_AGAIN}", parser.line(), name.table));
            match statement.action {
                Action::Create(_) if table.row_count() > 0 && !table.definition.columns.is_empty() => {
                    table.problem = problem("is dumped a second time")
                }
                Action::Create(definition) => table.definition = definition,
                Action::Alter(clauses) if !table.definition.columns.is_empty() => table.definition.alter(&clauses),
                Action::Modify if table.ranges.iter().any(|range| range.input == input && range.row_count > 0) => {
                    table.problem = problem("is changed after it was filled, and the import runs no SQL");
                }
                Action::Alter(_) | Action::Modify => {}
                Action::Unsupported => table.problem = problem("is filled by neither INSERT … VALUES nor a plain COPY"),
                Action::Insert(list) => {
                    table.open_range(input, statement.start, parser.session(), previous == name);
                    table.add_rows(parser, list, &mut record)?;
                    previous = name;
                }
            }
        }
        Ok(())
    }
}
