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
    /// Where the first statement begins.
    pub start: Position,
    /// The parser's settings at `start`, which a later pass needs to resume there.
    pub session: Session,
    /// The columns of rows without a column list. Empty while they are unknown.
    pub columns: Vec<String>,
    /// Whether a CSV header precedes the rows.
    pub has_header: bool,
    pub row_count: u64,
}

/// What the first pass has learned about one table.
#[derive(Default)]
pub(super) struct Table {
    pub name: TableName,
    pub definition: Definition,
    /// Where the table's rows are, in the order of the dump.
    pub ranges: Vec<RowRange>,
    /// The columns that any statement has values for.
    pub filled_columns: BTreeSet<String>,
    /// Which known column layouts the rows fit. Present only if the dump has not named the columns of some rows.
    pub evidence: Option<Evidence>,
    /// Why the rows in the dump may not be the table's content.
    pub problem: Option<String>,
    /// Whether some row is valid UTF-8 beyond ASCII, which suggests that the dump is in UTF-8.
    pub has_non_ascii_utf8: bool,
    /// The line of the first row that is not valid UTF-8.
    pub line_with_invalid_utf8: Option<u64>,
    /// Whether some CSV field with the word `NULL` was read as no value.
    pub has_null_word: bool,
    /// The column list of the last statement.
    last_list: Option<Rc<[String]>>,
}

/// What a record turned out to be.
#[derive(PartialEq, Eq)]
enum RecordKind {
    CsvHeader,
    Row,
}

impl Table {
    pub fn row_count(&self) -> u64 {
        self.ranges.iter().map(|range| range.row_count).sum()
    }

    fn has_rows_in_file(&self, input: usize) -> bool {
        self.ranges.iter().any(|range| range.input == input && range.row_count > 0)
    }

    /// Starts a range at this statement, unless the last one can take its rows. `is_adjacent` says whether the
    /// previous rows in the file belong to this table too.
    fn open_range(&mut self, input: usize, start: Position, session: &Session, is_adjacent: bool) {
        let columns = &self.definition.columns;
        let can_extend = self.ranges.last().is_some_and(|last| last.input == input && last.columns == *columns);
        // After another table's rows, a new range saves later passes from reading through those rows.
        let has_room_for_range = self.ranges.len() < RANGES_PER_TABLE_MAX;
        let prefers_new_range = !is_adjacent && has_room_for_range;
        if !can_extend || prefers_new_range {
            let session = session.clone();
            let columns = columns.clone();
            self.ranges.push(RowRange { input, start, session, columns, has_header: false, row_count: 0 });
        }
    }

    /// Reads the current statement's rows into the last range, which `open_range` has prepared. `list` is the
    /// statement's column list, and `record` is a buffer.
    fn add_rows(
        &mut self,
        parser: &mut FileParser<'_>,
        list: Option<Rc<[String]>>,
        record: &mut Record,
    ) -> io::Result<()> {
        let Some(range) = self.ranges.last() else { return Ok(()) };
        let has_new_columns = range.row_count == 0 || list != self.last_list;
        let is_csv = range.session.dialect == Dialect::Csv;
        let has_column_list = list.is_some();
        while parser.next_row(record)? {
            let kind = if is_csv { self.read_csv_record(record) } else { RecordKind::Row };
            if kind == RecordKind::Row {
                self.count_row(record, has_column_list);
                self.note_encoding(record);
            }
        }
        if has_new_columns {
            self.note_filled_columns(list);
        }
        Ok(())
    }

    /// Records the first problem with a CSV record. If the record is a header, the last range takes its columns.
    fn read_csv_record(&mut self, record: &Record) -> RecordKind {
        let Some(range) = self.ranges.last_mut() else { return RecordKind::Row };
        let name = &self.name.table;
        let fields = record.values().unwrap_or_default();
        let is_first = range.row_count == 0 && !range.has_header;
        if let Some(problem) = csv_checks::find_problem(name, &range.columns, &fields, is_first) {
            self.problem.get_or_insert_with(|| format!("line {}: the table {name} {problem}", record.line));
        }
        if is_first && let Some(columns) = csv_checks::read_header(name, &fields) {
            range.columns = columns;
            range.has_header = true;
            return RecordKind::CsvHeader;
        }
        RecordKind::Row
    }

    /// Counts a row in the last range. If nothing names the row's columns, its values become evidence for the layout.
    fn count_row(&mut self, record: &Record, has_column_list: bool) {
        let Some(range) = self.ranges.last_mut() else { return };
        range.row_count += 1;
        if !has_column_list && range.columns.is_empty() {
            self.evidence.get_or_insert_default().add(&self.name.table, &record.values().unwrap_or_default());
        }
    }

    /// Records how a row encodes text and missing values.
    fn note_encoding(&mut self, record: &Record) {
        self.has_null_word |= record.has_null_word;
        match str::from_utf8(&record.bytes) {
            Ok(text) => self.has_non_ascii_utf8 = self.has_non_ascii_utf8 || !text.is_ascii(),
            Err(_) => {
                self.line_with_invalid_utf8.get_or_insert(record.line);
            }
        }
    }

    /// Records the columns that a statement has filled: those of its column list, or else those of the last range.
    fn note_filled_columns(&mut self, list: Option<Rc<[String]>>) {
        let Some(range) = self.ranges.last() else { return };
        self.filled_columns.extend(list.as_deref().unwrap_or(&range.columns).iter().cloned());
        self.last_list = list;
    }
}

/// The tables of all files of a dump.
#[derive(Default)]
pub(super) struct Index {
    pub tables: BTreeMap<TableName, Table>,
    /// Whether some file's format does not show that the file is complete.
    pub lacks_end_marker: bool,
}

impl Index {
    /// Reads all files of the dump once.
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

    /// Indexes the statements of one file. `input` is the index of that file.
    fn add_file(&mut self, input: usize, parser: &mut FileParser<'_>) -> io::Result<()> {
        let mut record = Record::default();
        let mut previous = TableName::default();
        while let Some(statement) = parser.next_statement()? {
            let name = statement.name;
            // `Alter` changes a table's columns, and `Modify` changes or deletes its rows. Neither introduces a table,
            // so both are ignored for a table that the dump has not yet created or filled.
            let introduces_table = !matches!(statement.action, Action::Alter(_) | Action::Modify);
            if introduces_table && !self.tables.contains_key(&name) {
                self.tables.insert(name.clone(), Table { name: name.clone(), ..Table::default() });
            }
            let Some(table) = self.tables.get_mut(&name) else { continue };
            let problem = |text| Some(format!("line {}: the table {} {text}; {DUMP_AGAIN}", parser.line(), name.table));
            let is_defined = !table.definition.columns.is_empty();
            match statement.action {
                Action::Create(_) if is_defined && table.row_count() > 0 => {
                    table.problem = problem("is dumped a second time")
                }
                Action::Create(definition) => table.definition = definition,
                Action::Alter(clauses) if is_defined => table.definition.alter(&clauses),
                Action::Modify if table.has_rows_in_file(input) => {
                    table.problem = problem("is changed after it was filled, and the import runs no SQL");
                }
                // There are no known columns to alter, or no rows from this file to modify.
                Action::Alter(_) | Action::Modify => {}
                Action::Unsupported => table.problem = problem("is filled by neither INSERT … VALUES nor a plain COPY"),
                Action::Insert(list) => {
                    let is_adjacent = previous == name;
                    table.open_range(input, statement.start, parser.session(), is_adjacent);
                    table.add_rows(parser, list, &mut record)?;
                    previous = name;
                }
            }
        }
        Ok(())
    }
}
