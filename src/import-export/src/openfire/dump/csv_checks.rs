//! Finds the header of a table in CSV, and the formatting that would make the import misread it.

use super::layouts;

/// Returns the column names if `fields` is a header.
pub(super) fn read_header(table: &str, fields: &[&str]) -> Option<Vec<String>> {
    let names = Vec::from_iter(fields.iter().map(|name| name.trim().to_lowercase()));
    let known = names.iter().filter(|name| layouts::of(table).iter().any(|layout| layout.columns.contains(name)));
    // More than half of the fields must be known column names. For an unknown table, any line counts as a header.
    let is_header = !layouts::is_known(table) || known.count() * 2 > names.len();
    is_header.then_some(names)
}

/// Checks one row, and returns what is wrong with the file. `columns` is empty until a header or a definition has named
/// them.
pub(super) fn find_problem(table: &str, columns: &[String], fields: &[&str], is_first: bool) -> Option<&'static str> {
    let may_be_header = is_first || columns.is_empty();
    if may_be_header && read_header(table, fields).is_some() {
        if !is_first {
            return Some("has other lines above its header; remove them");
        }
        let is_padded = fields.iter().any(|name| name.trim() != *name);
        return is_padded.then_some("has fields that are padded with spaces; export it without padding");
    }
    // A spreadsheet writes a decimal point, or a separator between groups of digits.
    let is_formatted = |field: &str| field.trim().contains(['.', ',', ' ', '\u{a0}', '\u{202f}']);
    let has_formatted_number = columns.len() == fields.len()
        && columns.iter().zip(fields).any(|(column, field)| layouts::is_numeric(table, column) && is_formatted(field));
    has_formatted_number
        .then_some("has a formatted number; export plain digits, and do not save the file from a spreadsheet")
}
