//! Openfire's tables as rows of text. Names are in lower case. Columns are found by name, because their order depends
//! on the upgrades that a database has had.

use std::borrow::Cow;

use vesta_engine::Timestamp;

use crate::Result;
use crate::xml::{self, SkipReason};

/// A callback that receives each row, or the location of a row that cannot be read.
pub(super) type RowCallback<'a> = dyn FnMut(Result<&Row<'_>, String>) -> Result<()> + 'a;

pub(super) trait Tables {
    /// The names of all tables, including those of plug-ins, in alphabetical order.
    fn table_names(&self) -> Vec<String>;
    /// Counts a table's rows. Returns 0 if the table does not exist.
    fn count(&mut self, table: &str) -> Result<u64>;
    /// Calls `each` for every row, grouped by the `order` columns. Does nothing if the table does not exist.
    fn scan(&mut self, table: &str, order: &[&str], each: &mut RowCallback<'_>) -> Result<()>;
}

impl dyn Tables + '_ {
    pub(super) fn has_table(&self, table: &str) -> bool {
        self.table_names().iter().any(|name| name == table)
    }

    /// Visits the readable rows. The others are reported when their table is imported.
    pub(super) fn preview(&mut self, table: &str, mut each: impl FnMut(&Row<'_>)) -> Result<()> {
        self.scan(table, &[], &mut |row| {
            if let Ok(row) = row {
                each(row);
            }
            Ok(())
        })
    }
}

pub(super) struct Row<'a> {
    pub(super) columns: &'a [String],
    pub(super) values: &'a [Option<Cow<'a, str>>],
}

impl Row<'_> {
    /// A column's text. `None` for NULL, for empty text, and for a column that this version of Openfire lacks.
    pub(super) fn get(&self, column: &str) -> Option<&str> {
        let index = self.columns.iter().position(|name| name == column)?;
        self.values.get(index)?.as_deref().filter(|text| !text.is_empty())
    }

    pub(super) fn text(&self, column: &str) -> &str {
        self.get(column).unwrap_or_default()
    }

    /// A column's text with invalid XML characters replaced, for values that are sent to clients.
    pub(super) fn clean_text(&self, column: &str) -> Option<String> {
        self.get(column).map(xml::sanitize)
    }

    pub(super) fn number(&self, column: &str) -> Option<i64> {
        self.get(column)?.trim().parse().ok()
    }

    pub(super) fn flag(&self, column: &str) -> bool {
        matches!(self.text(column).trim(), "1" | "t" | "true" | "TRUE")
    }

    pub(super) fn time(&self, column: &str) -> Result<Timestamp, SkipReason> {
        let time = self.number(column).and_then(|time| time.try_into().ok());
        time.map(Timestamp).ok_or_else(|| format!("{column} is not a time"))
    }
}
