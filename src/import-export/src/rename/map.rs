//! Reads a rename map: a file with the old name and the new name on each line.

use std::collections::BTreeMap;

use vesta_xmpp::jid::{prepare_domain, prepare_local};

use super::describe_refusal;
use crate::ItemKind;
use crate::delimited::{self, Cell, Records, SEPARATORS, line_error};
use crate::{Error, Report, Result};

/// The words with which the two headings of an optional header begin.
const OLD_HEADINGS: [&str; 6] = ["old", "from", "source", "current", "before", "original"];
const NEW_HEADINGS: [&str; 5] = ["new", "to", "target", "after", "renamed"];
/// The words that may follow, as in `old name` or `new_jid`.
const HEADING_NOUNS: [&str; 5] = ["", "name", "username", "jid", "address"];

/// A new name, and the line of the map that gives it.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) line: usize,
    /// The prepared localpart.
    pub(super) new_name: String,
}

/// The new names of accounts and rooms.
#[derive(Debug, Default)]
pub struct RenameMap {
    /// The entries by old name or address, in the form of [`fold`].
    pub(super) entries: BTreeMap<String, Entry>,
}

impl RenameMap {
    /// Parses a map. A guessed encoding and a title go to the report.
    ///
    /// # Errors
    /// Names the first line that is unusable.
    pub fn parse(bytes: &[u8], report: &mut Report) -> Result<Self> {
        let text = delimited::decode(bytes, report)?;
        let mut header = None;
        // Lines count from 1, so 0 means that the map has no header.
        let header_line = text.lines().position(|line| Header::parse(line).is_some()).map_or(0, |index| index + 1);
        let mut map = Self::default();
        for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !is_filler(text)) {
            if line < header_line {
                report.record_skipped(ItemKind::Renames, format_args!("line {line}"), "above the rename map's header");
            } else if line == header_line {
                header = Header::parse(text);
            } else {
                map.add_line(line, text, header.as_ref())?;
            }
        }
        if map.entries.is_empty() {
            return Err(Error::Input("the rename map has no entries".into()));
        }
        Ok(map)
    }

    /// Adds the entry in a line below the header. A line without two names is an error, unless it starts with `#`.
    fn add_line(&mut self, line: usize, text: &str, header: Option<&Header>) -> Result<()> {
        let names = match header {
            Some(header) => header.select(text),
            None => split_pair(text),
        };
        if let Some([old, new]) = names {
            self.insert(line, &old, &new).map_err(|reason| line_error(line, reason))?;
        } else if !text.starts_with('#') {
            let reason = "expected an old and a new name, such as `ann lee,ann.lee`; further columns need a header with `old` and `new`";
            return Err(line_error(line, reason).into());
        }
        Ok(())
    }

    /// Checks the new name and adds the entry. An old name may be repeated only with the same new name.
    fn insert(&mut self, line: usize, old: &str, new: &str) -> Result<(), String> {
        // If only the new name has a domain, the entry applies to the old name at that domain.
        let (name, old) = match (new.rsplit_once('@'), old.rsplit_once('@')) {
            (None, _) => (new, fold(old)),
            (Some((name, domain)), None) => (name, fold(&format!("{old}@{domain}"))),
            (Some((name, domain)), Some((_, old_domain))) if fold_domain(domain) == fold_domain(old_domain) => {
                (name, fold(old))
            }
            _ => return Err("a rename cannot change the domain; write the new name without one".into()),
        };
        if name.contains(SEPARATORS) {
            return Err(format!("the new name {name:?} contains a separator; use one kind of separator"));
        }
        let new_name = prepare_local(name)
            .map_err(|error| format!("the new name {name:?} is invalid: {}", describe_refusal(name, &error)))?;
        let entry = self.entries.entry(old.clone()).or_insert_with(|| Entry { line, new_name: new_name.to_string() });
        if entry.new_name != new_name {
            return Err(format!("{old:?} has another new name in line {}; keep one", entry.line));
        }
        Ok(())
    }
}

/// The form in which names and addresses are compared. It also exists for those that the address rules refuse.
pub(super) fn fold(text: &str) -> String {
    let fold_name = |name: &str| prepare_local(name).map_or_else(|_| name.to_lowercase(), Into::into);
    match text.rsplit_once('@') {
        Some((name, domain)) => format!("{}@{}", fold_name(name), fold_domain(domain)),
        None => fold_name(text),
    }
}

pub(super) fn fold_domain(domain: &str) -> String {
    prepare_domain(domain).map_or_else(|_| domain.to_lowercase(), Into::into)
}

/// Whether a line is blank, a comment, or a program's note about the format.
fn is_filler(line: &str) -> bool {
    let has_only_empty_cells = line.chars().all(|it| it.is_whitespace() || it == '"' || SEPARATORS.contains(&it));
    let is_comment = ["# ", "#TYPE ", "sep="].iter().any(|prefix| line.trim_start().starts_with(prefix));
    has_only_empty_cells || is_comment
}

/// The optional header, which allows any order of columns, and further ones.
struct Header {
    separator: char,
    width: usize,
    old_column: usize,
    new_column: usize,
}

impl Header {
    fn parse(line: &str) -> Option<Self> {
        SEPARATORS.into_iter().find_map(|separator| {
            let cells = split_cells(line, separator)?;
            let find = |words: &[&str]| cells.iter().position(|cell| is_heading(cell, words));
            let old_column = find(&OLD_HEADINGS)?;
            let new_column = find(&NEW_HEADINGS)?;
            Some(Self { separator, width: cells.len(), old_column, new_column })
        })
    }

    /// The old and the new name in a line.
    fn select(&self, line: &str) -> Option<[String; 2]> {
        let cells = split_cells(line, self.separator)?;
        let is_wider_than_header = cells.iter().skip(self.width).any(|cell| !cell.is_empty());
        if is_wider_than_header {
            return None;
        }
        let name = |column: usize| cells.get(column).filter(|it| !it.is_empty()).cloned();
        Some([name(self.old_column)?, name(self.new_column)?])
    }
}

/// Whether `text` is one of `words` followed by one of [`HEADING_NOUNS`], ignoring case and word separators.
fn is_heading(text: &str, words: &[&str]) -> bool {
    let text = text.to_lowercase().replace(|it: char| it.is_whitespace() || it == '_' || it == '-', "");
    words.iter().filter_map(|word| text.strip_prefix(word)).any(|noun| HEADING_NOUNS.contains(&noun))
}

/// Splits a line of a file without a header.
fn split_pair(line: &str) -> Option<[String; 2]> {
    let split = |line: &str, separator| {
        let mut cells = split_cells(line, separator)?;
        cells.retain(|cell| !cell.is_empty());
        cells.try_into().ok()
    };
    if line.contains(SEPARATORS) {
        // The comma comes last, because it is the most likely one to be part of a name.
        return SEPARATORS.into_iter().rev().find_map(|separator| split(line, separator));
    }
    match ["->", "=>", "→", "="].into_iter().find(|arrow| line.contains(arrow)) {
        Some(arrow) => split(&line.replace(arrow, "\t"), '\t'),
        None => split(line, ' '),
    }
}

/// The cells of a line, trimmed unless they are quoted. `None` if its quotes are malformed.
fn split_cells(line: &str, separator: char) -> Option<Vec<String>> {
    let record = Records::new(line, separator, 1).next()?.ok()?;
    if record.has_stray_quote {
        return None;
    }
    let text = |cell: &Cell<'_>| if cell.is_quoted { cell.text.to_string() } else { cell.text.trim().into() };
    Some(record.cells.iter().map(text).collect())
}
