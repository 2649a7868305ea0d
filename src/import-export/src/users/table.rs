//! Reads the rows of a user list, and checks that they fit its header.

use std::collections::{BTreeMap, BTreeSet};

use super::header::{Column, Header, Heading};
use crate::ItemKind;
use crate::delimited::{self, Cell, Record, Records, line_label};
use crate::{Notice, Outcome, Report};

pub(super) struct Row<'a> {
    pub(super) line: usize,
    pub(super) header: &'a Header,
    cells: &'a [Cell<'a>],
}

impl Row<'_> {
    pub(super) fn cell(&self, column: Column) -> Option<&Cell<'_>> {
        self.cells.get(self.header.position(column)?).filter(|cell| !cell.is_blank())
    }

    /// The trimmed value in `column`, unless it is empty.
    pub(super) fn get(&self, column: Column) -> Option<&str> {
        self.cell(column).map(|cell| cell.text.trim())
    }

    /// Each heading with its trimmed value.
    pub(super) fn values(&self) -> impl Iterator<Item = (&Heading, &str)> {
        self.header.headings.iter().zip(self.cells.iter().map(|cell| cell.text.trim()))
    }

    /// The heading of the first field that has a line break by mistake. A person's name may have a line break, unless
    /// the name also has as many separators as a whole row.
    fn misplaced_line_break(&self) -> Option<&str> {
        let Header { headings, separator, .. } = self.header;
        let is_padded = self.header.is_padded();
        let spans_row = |text: &str| {
            // In prose, a space follows a comma. Such a comma starts no cell, unless the whole file is padded.
            let cells = text.split(*separator).filter(|it| is_padded || !it.starts_with(' '));
            cells.count() >= headings.len()
        };
        let is_misplaced = |heading: &Heading, text: &str| match heading.column {
            None => false,
            Some(Column::Password) => text.contains('\n'),
            Some(Column::Name | Column::GivenName | Column::FamilyName) => {
                spans_row(text) && text.trim().contains('\n')
            }
            Some(_) => text.trim().contains('\n'),
        };
        headings
            .iter()
            .zip(self.cells)
            .find(|(heading, cell)| is_misplaced(heading, &cell.text))
            .map(|(heading, _)| heading.text.trim())
    }

    fn repeats_header(&self) -> bool {
        let is_heading = |column| self.get(column).is_some_and(|text| Heading::new(text).column == Some(column));
        self.values().all(|(heading, value)| heading.text.trim() == value)
            || (is_heading(Column::Account) && is_heading(Column::Password))
    }
}

/// The numbers of cells that a row may have. In any other row, a value may have moved to another column.
struct Width {
    min: usize,
    max: usize,
}

impl Width {
    /// Allows for ignored last columns that no row has, and for trailing separators that most rows have.
    fn measure(header: &Header, records: Records<'_>) -> Result<Self, Notice> {
        let mut rows_by_width = BTreeMap::<usize, usize>::new();
        for record in records {
            *rows_by_width.entry(record?.cells.len()).or_default() += 1;
        }
        let widest = rows_by_width.keys().max().copied().unwrap_or_default();
        let most_frequent = rows_by_width.iter().rev().max_by_key(|(_, rows)| **rows).map_or(0, |(width, _)| *width);
        let width_up_to_last =
            |test: fn(&Heading) -> bool| header.headings.iter().rposition(test).map_or(0, |index| index + 1);
        let named_width = width_up_to_last(|it| !it.text.trim().is_empty());
        let used_width = width_up_to_last(|it| it.column.is_some());
        Ok(Self { min: named_width.min(widest).max(used_width), max: header.headings.len().max(most_frequent) })
    }

    fn check(&self, row: &Row<'_>) -> Result<(), Notice> {
        let separator = format!("{:?}", row.header.separator);
        let has_extra_values = !row.cells.iter().skip(row.header.headings.len()).all(Cell::is_blank);
        match row.cells.len() {
            count if count > self.max || has_extra_values => Err(notice!(
                "csv-row-too-long",
                "more fields than the header; put a field with {separator} in quotation marks",
                separator
            )),
            count if count >= self.min => Ok(()),
            1 => Err(notice!("csv-row-one-field", "only one field; the header's separator is {separator}", separator)),
            _ => Err(notice!(
                "csv-row-too-short",
                "fewer fields than the header; write {separator} also for an empty field",
                separator
            )),
        }
    }
}

/// Reports the lines above the header that are no title. Sorting a whole sheet moves users there.
fn report_rows_above(header: &Header, text: &str, report: &mut Report) {
    for (line, content) in (1..header.line).zip(text.lines()) {
        let Some(Ok(record)) = Records::new(content, header.separator, line).next() else { continue };
        if record.cells.iter().filter(|cell| !cell.is_blank()).count() > 1 {
            let reason = notice!("csv-row-above-header", "above the header; if it is a user, move it below");
            report.record(Outcome::Skipped, "rows", line_label(line), reason);
        }
    }
}

/// Reports each column that has a value in this row but no heading. `reported` holds the numbers of the columns that
/// are in the report already.
fn report_unnamed_columns(row: &Row<'_>, reported: &mut BTreeSet<usize>, report: &mut Report) {
    for (number, (heading, cell)) in (1..).zip(row.header.headings.iter().zip(row.cells)) {
        let is_unnamed_value = heading.text.trim().is_empty() && !cell.is_blank();
        if is_unnamed_value && !reported.contains(&number) {
            reported.insert(number);
            report.record_skipped(
                ItemKind::Columns,
                number,
                notice!("csv-column-unnamed", "the column has no heading"),
            );
        }
    }
}

/// Returns the reason to skip a row whose cells do not line up with the header, or that repeats the header.
fn check_fits_header(row: &Row<'_>, width: &Width) -> Result<(), Notice> {
    if let Some(column) = row.misplaced_line_break() {
        Err(notice!("csv-line-break", "the field {column:?} has several lines; check the quotation marks", column))
    } else if row.repeats_header() {
        Err(notice!("csv-header-repeated", "repeats the header"))
    } else {
        width.check(row)
    }
}

/// Receives a row, and may return the reason to skip it.
type RowCallback<'a> = dyn FnMut(&Row<'_>) -> Result<(), Notice> + 'a;

/// Calls `each` with every row that fits the header, and reports the others.
pub(super) fn read(bytes: &[u8], report: &mut Report, each: &mut RowCallback<'_>) -> Result<(), Notice> {
    let text = delimited::decode(bytes, report)?;
    let header = Header::find(&text, report)?;
    report_rows_above(&header, &text, report);
    // A quoted heading may have line breaks, so the header can span several lines.
    let last_line = header.line + header.headings.iter().map(|it| it.text.matches('\n').count()).sum::<usize>();
    let body = text.splitn(last_line + 1, '\n').nth(last_line).unwrap_or_default();
    let records = Records::new(body, header.separator, last_line + 1);
    let width = Width::measure(&header, records.clone())?;
    if records.clone().next().is_none() {
        let reason = notice!("csv-rows-missing", "no rows follow the header");
        report.record(Outcome::Skipped, "files", line_label(header.line), reason);
    }
    let mut unnamed_columns = BTreeSet::new();
    for record in records {
        let Record { line, cells, has_stray_quote } = record?;
        let row = Row { line, header: &header, cells: &cells };
        report_unnamed_columns(&row, &mut unnamed_columns, report);
        let outcome = if has_stray_quote {
            Err(notice!(
                "csv-quote-stray",
                "text follows a closing quotation mark; write a quotation mark inside a field twice"
            ))
        } else {
            check_fits_header(&row, &width).and_then(|()| each(&row))
        };
        if let Err(reason) = outcome {
            report.record(Outcome::Skipped, "rows", line_label(line), reason);
        }
    }
    Ok(())
}
