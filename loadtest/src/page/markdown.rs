//! Renders the page's tables as Markdown, for reading in a repository.

use std::fmt::{self, Display, Write as _};

use super::html::{Cell, Table};
use super::tables;
use crate::runs::{Run, RunGroup, group_runs};

/// The result tables and commands of load test runs, displayed as Markdown.
pub struct Markdown<'a> {
    groups: Vec<RunGroup<'a>>,
}

impl<'a> Markdown<'a> {
    /// Creates the tables for `runs`.
    pub fn new(runs: &'a [Run]) -> Self {
        Self { groups: group_runs(runs) }
    }
}

impl Display for Markdown<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_table(out, &tables::environment_table(&self.groups))?;
        if let Some(overview) = tables::overview_table(&self.groups) {
            write_table(out, &overview)?;
        }
        for group in &self.groups {
            writeln!(out, "## {}\n", EscapedMarkdown(&group.title()))?;
            write_table(out, &tables::headline_figures_table(group))?;
            write_commands(out, group)?;
        }
        Ok(())
    }
}

fn write_table(out: &mut fmt::Formatter<'_>, table: &Table) -> fmt::Result {
    writeln!(out, "{}\n", EscapedMarkdown(&table.caption))?;
    write_row(out, table.columns.iter().map(String::as_str))?;
    // The delimiter row sets the alignment: row headers on the left, and numbers on the right.
    let cell_rule = if table.is_numeric { "---:" } else { "---" };
    let cell_rules = std::iter::repeat_n(cell_rule, table.columns.len().saturating_sub(1));
    write_row(out, std::iter::once("---").chain(cell_rules))?;
    for (header, cells) in &table.rows {
        let cells: Vec<String> = std::iter::once(header).chain(cells).map(text_with_note).collect();
        write_row(out, cells.iter().map(String::as_str))?;
    }
    out.write_char('\n')
}

fn write_row<'a>(out: &mut fmt::Formatter<'_>, cells: impl Iterator<Item = &'a str>) -> fmt::Result {
    out.write_char('|')?;
    for cell in cells {
        write!(out, " {} |", EscapedMarkdown(cell))?;
    }
    out.write_char('\n')
}

fn text_with_note(cell: &Cell) -> String {
    match &cell.note {
        Some(note) => format!("{} {note}", cell.text),
        None => cell.text.clone(),
    }
}

/// Writes the command line of the first run against each system under test. The other runs' command lines differ in
/// ports and process ids.
fn write_commands(out: &mut fmt::Formatter<'_>, group: &RunGroup) -> fmt::Result {
    let commands = group.series.iter().filter_map(|series| series.distinct_values("command").into_iter().next());
    let commands: Vec<String> = commands.map(|command| command.replace(['\n', '\r'], " ")).collect();
    for command in &commands {
        writeln!(out, "    {command}")?;
    }
    if commands.is_empty() { Ok(()) } else { out.write_char('\n') }
}

/// Text escaped for use within a Markdown line or table cell.
struct EscapedMarkdown<'a>(&'a str);

impl Display for EscapedMarkdown<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for character in self.0.chars() {
            match character {
                '<' => out.write_str("&lt;")?,
                '&' => out.write_str("&amp;")?,
                '\n' | '\r' => out.write_char(' ')?,
                '|' | '*' | '_' | '`' | '[' | ']' | '\\' => write!(out, "\\{character}")?,
                _ => out.write_char(character)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::tests::runs;

    #[test]
    fn markdown_has_commands_and_tables_with_escaped_cells() {
        let runs = runs(&[
            r#"{"scenario":"chat","label":"a|b","pairs":2,"p99_ms":1.5,"command":"loadtest chat\n--pid 1"}"#,
            r#"{"scenario":"chat","label":"a|b","pairs":2,"p99_ms":2.5}"#,
        ]);
        let text = Markdown::new(&runs).to_string();
        let expected = "## chat: pairs 2\n\nchat: median (least–greatest)\n\n| server | runs | p99 ms |\n\
                        | --- | ---: | ---: |\n| a\\|b | 2 | 2 (1.5–2.5) |\n\n    loadtest chat --pid 1\n\n";
        assert!(text.ends_with(expected), "{text}");
    }
}
