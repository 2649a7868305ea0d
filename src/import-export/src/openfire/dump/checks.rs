//! Checks an indexed dump before anything is imported. Refuses it if it would be misread, and reports what it may lack.

use std::path::Path;

use super::formats::{DUMP_AGAIN, shell_word};
use super::index::Table;
use super::syntax::Dialect;
use super::{Dump, KIND, layouts};
use crate::{Error, Report, Result, input_error};

/// Columns whose absence would give someone more access.
const RESTRICTING_COLUMNS: [&str; 4] = ["membersonly", "roompassword", "accessmodel", "propvalue"];
const UNDECLARED_CHARSET: &str = "MySQL writes ? for characters that a dump's character set lacks; \
    dump with `mysqldump --default-character-set=utf8mb4` and without --compatible or --compact";
const OMITTED_COLUMN: &str = "the export has no values for this column; if the database has some, export the table \
    again as CSV, with its CLOB and LONG columns";

/// The columns of a table's definition. Without a definition, those that all of its known layouts have.
fn expected_columns(table: &Table) -> Vec<String> {
    let layouts = layouts::of(&table.name.table);
    let mut expected = table.definition.columns.clone();
    if let Some(first) = layouts.first()
        && expected.is_empty()
    {
        expected.clone_from(&first.columns);
        expected.retain(|column| layouts.iter().all(|layout| layout.columns.contains(column)));
    }
    expected
}

/// The error for a file that is not UTF-8, with the remedy for its dialect.
fn encoding_error(path: &Path, line: u64, dialect: Dialect) -> Error {
    if dialect == Dialect::MySql {
        return input_error(path, format!("line {line} is not UTF-8, and {UNDECLARED_CHARSET}"));
    }
    let file = shell_word(path);
    let copy = shell_word(&path.with_added_extension("utf8"));
    let command = format!("iconv -f WINDOWS-1252 -t UTF-8 {file} > {copy}");
    let remedy = format!("convert the file from its encoding, as with `{command}`, and put the result in its place");
    input_error(path, format!("line {line} is not UTF-8; {remedy}"))
}

impl Dump {
    /// Runs all checks, and fills in the columns of tables whose rows do not name them. `lacks_end_marker` says that
    /// the format does not show whether the file is complete.
    pub(super) fn check(&mut self, lacks_end_marker: bool, report: &mut Report) -> Result<()> {
        self.check_hsqldb()?;
        self.check_sources()?;
        self.check_encoding(report)?;
        self.report_changed_values(report);
        self.check_completeness(lacks_end_marker, report)?;
        self.infer_columns(report)?;
        self.check_omitted_columns(report)
    }

    fn refuse(&self, reason: impl std::fmt::Display) -> Result<()> {
        Err(input_error(&self.path, reason))
    }

    fn known_tables(&self) -> impl Iterator<Item = &Table> {
        self.tables.values().filter(|table| layouts::is_known(&table.name.table))
    }

    /// Refuses the script of an HSQLDB database whose cached tables are all empty. HSQLDB's command `SCRIPT` includes
    /// the rows of cached tables, but the database's own script does not.
    fn check_hsqldb(&self) -> Result<()> {
        let cached = Vec::from_iter(self.tables.values().filter(|table| table.definition.is_cached));
        let Some(first) = cached.first() else { return Ok(()) };
        if cached.iter().any(|table| table.row_count() > 0) {
            return Ok(());
        }
        let name = first.name.table.escape_debug();
        self.refuse(format!(
            "the table {name} is CACHED, so its rows are not in this file; use HSQLDB's SET \
            TABLE {name} TYPE MEMORY"
        ))
    }

    /// Refuses a table that is in several files, or for which the first pass has found a problem.
    fn check_sources(&self) -> Result<()> {
        for table in self.known_tables() {
            if let [first, .., last] = &table.ranges[..]
                && first.input != last.input
            {
                let first = self.inputs[first.input].path.display();
                let last = self.inputs[last.input].path.display();
                return self.refuse(format!(
                    "both {first} and {last} hold the table {}; remove one, or join them if they are parts of one dump",
                    table.name.table
                ));
            }
            if let Some(problem) = table.problem.as_ref()
                && table.name.table != "ofversion"
            {
                return self.refuse(problem);
            }
        }
        Ok(())
    }

    /// Refuses a dump that seems to be in another encoding than UTF-8. If other text shows that it is UTF-8, an invalid
    /// line is only a damaged row, which is reported later.
    fn check_encoding(&self, report: &mut Report) -> Result<()> {
        let is_utf8 = self.is_hsqldb() || self.known_tables().any(|table| table.has_non_ascii_utf8);
        for table in self.known_tables() {
            let Some(range) = table.ranges.first() else { continue };
            if let Some(line) = table.line_with_invalid_utf8
                && !is_utf8
                && !range.session.is_unicode
            {
                let path = &self.inputs[range.input].path;
                return Err(encoding_error(path, line, range.session.dialect));
            }
        }
        let mut sessions = self.known_tables().flat_map(|table| &table.ranges).map(|range| &range.session);
        if !is_utf8 && sessions.any(|session| session.dialect == Dialect::MySql && session.charset.is_none()) {
            let reason = format!("the dump names no character set, and {UNDECLARED_CHARSET}");
            report.record_changed(KIND, self.path.display(), reason);
        }
        Ok(())
    }

    /// Reports the values that the dump's character set, or its way of writing NULL, may have changed.
    fn report_changed_values(&self, report: &mut Report) {
        let ranges = self.known_tables().filter(|table| table.definition.is_utf8mb4).flat_map(|table| &table.ranges);
        if let Some(charset) = ranges.filter_map(|range| range.session.charset.as_deref()).find(|it| *it != "utf8mb4") {
            let reason = format!(
                "the tables are utf8mb4 but the dump is {charset}, so MySQL wrote ? for characters such as emoji; \
                    dump with --default-character-set=utf8mb4"
            );
            report.record_changed(KIND, self.path.display(), reason);
        }
        if self.known_tables().any(|table| table.has_null_word) {
            let reason = "NULL without quotes is read as no value; quote it where it is text";
            report.record_changed(KIND, self.path.display(), reason);
        }
    }

    /// Refuses a dump that is certainly incomplete, and reports one that may be.
    fn check_completeness(&self, lacks_end_marker: bool, report: &mut Report) -> Result<()> {
        let is_empty = |name: &str| self.tables.get(name).is_some_and(|table| table.row_count() == 0);
        if self.known_tables().all(|table| table.row_count() == 0) {
            return self.refuse(format!("the dump has Openfire's tables but no rows; {DUMP_AGAIN}"));
        }
        if lacks_end_marker && is_empty("ofversion") {
            return self.refuse(
                "the table ofVersion has no rows, so the dump is truncated or incomplete; dump or copy it again",
            );
        }
        // HSQLDB writes the tables in the order of their creation, and Openfire fills its last one at the first start.
        if self.is_hsqldb() && is_empty("ofpubsubdefaultconf") {
            let reason = "Openfire's last table is empty, so the file is probably truncated; copy it again";
            report.record_changed(KIND, self.path.display(), reason);
        } else if lacks_end_marker && !self.is_hsqldb() {
            let reason = "the format has no end marker, so a copy that was truncated between two rows looks \
                complete; compare the counts with Openfire's";
            report.record_changed(KIND, self.path.display(), reason);
        }
        Ok(())
    }

    /// Names the columns of the rows that have no column list: from the table's definition, or else from the one known
    /// layout that the values fit.
    fn infer_columns(&mut self, report: &mut Report) -> Result<()> {
        let mut has_inferred = false;
        for (name, table) in &mut self.tables {
            let Some(evidence) = &table.evidence else { continue };
            // A directory can have the definitions in a later file.
            let mut columns = &table.definition.columns;
            if columns.is_empty() && layouts::is_known(name) {
                let doubt = format!(
                    "the dump does not name the columns of {name}, and the values do not show their order; \
                        {DUMP_AGAIN}. A CSV file needs a header in its first line"
                );
                columns = &evidence.layout(name).ok_or_else(|| input_error(&self.path, doubt))?.columns;
                // HSQLDB never defines its own tables.
                has_inferred |= name.starts_with("of");
            }
            table.filled_columns.extend(columns.iter().cloned());
            for range in table.ranges.iter_mut().filter(|range| range.columns.is_empty()) {
                range.columns.clone_from(columns);
            }
        }
        if has_inferred {
            let reason = "the dump names no columns, so each table is assumed to have the one order in Openfire's \
                history that its values fit; a dump with CREATE TABLE needs no assumption";
            report.record_changed(KIND, self.path.display(), reason);
        }
        Ok(())
    }

    /// Reports the columns that no row has a value for. Refuses the dump if such a column restricts access, and the
    /// dump does not define its table.
    fn check_omitted_columns(&self, report: &mut Report) -> Result<()> {
        for table in self.known_tables().filter(|table| table.row_count() > 0) {
            let expected = expected_columns(table);
            for column in expected.iter().filter(|column| !table.filled_columns.contains(*column)) {
                if table.definition.columns.is_empty() && RESTRICTING_COLUMNS.contains(&column.as_str()) {
                    let name = &table.name.table;
                    return self.refuse(format!(
                        "{name} lacks the column {column}, which restricts access; export all columns"
                    ));
                }
                report.record_skipped(KIND, format!("{}.{column}", table.name.table), OMITTED_COLUMN);
            }
        }
        if self.has_emptied_payloads()? {
            report.record_skipped(KIND, "ofpubsubitem.payload", OMITTED_COLUMN);
        }
        Ok(())
    }

    /// Whether all pubsub items lack their payload. Some of Oracle's tools name a CLOB column, but write no value for
    /// it.
    fn has_emptied_payloads(&self) -> Result<bool> {
        let Some(table) = self.tables.get("ofpubsubitem") else { return Ok(false) };
        let may_be_oracle = table
            .ranges
            .iter()
            .any(|range| matches!(range.session.dialect, Dialect::Oracle | Dialect::Csv | Dialect::Standard));
        let may_be_emptied = may_be_oracle && table.row_count() > 0 && table.filled_columns.contains("payload");
        if !may_be_emptied {
            return Ok(false);
        }
        let mut has_payload = false;
        self.read("ofpubsubitem", &mut |row| {
            has_payload |= row.is_ok_and(|row| row.get("payload").is_some());
            Ok(())
        })?;
        Ok(!has_payload)
    }
}
