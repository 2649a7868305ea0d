//! Splits a migration file at its `-- step` lines.

/// Blocking statements of released migrations, whose files cannot change. They are skipped, and a later migration
/// builds the index.
const DEFERRED_STATEMENTS: &[&str] = &["CREATE INDEX accounts_by_creation ON accounts (domain, created_at);"];

/// A part of a migration that commits on its own.
pub(super) enum Step {
    /// `-- step`, or the text before the first marker.
    Transaction(String),
    /// `-- step: concurrently`
    Index(Index),
    /// `-- step: batches`
    Batches(String),
}

/// The parts of `CREATE INDEX IF NOT EXISTS name ON table definition`.
pub(super) struct Index {
    pub(super) name: String,
    pub(super) table: String,
    pub(super) definition: String,
}

impl Index {
    fn parse(sql: &str) -> Option<Self> {
        let rest = sql.trim().trim_end_matches(';').strip_prefix("CREATE INDEX IF NOT EXISTS ")?;
        let (name, rest) = rest.split_once(char::is_whitespace)?;
        let (table, definition) = rest.trim_start().strip_prefix("ON ")?.split_once(char::is_whitespace)?;
        let has_second_statement = definition.contains(';');
        if has_second_statement {
            return None;
        }
        Some(Self { name: name.into(), table: table.into(), definition: definition.into() })
    }
}

/// The steps of a migration, without comment lines.
pub(super) fn parse(file: &str) -> Result<Vec<Step>, String> {
    let mut steps = Vec::new();
    let mut marker = "-- step";
    let mut sql = String::new();
    for line in file.lines() {
        if line == "-- step" || line.starts_with("-- step:") {
            steps.extend(step(marker, std::mem::take(&mut sql))?);
            marker = line;
        } else if !line.starts_with("--") && !DEFERRED_STATEMENTS.contains(&line) {
            sql.extend([line, "\n"]);
        }
    }
    steps.extend(step(marker, sql)?);
    Ok(steps)
}

/// The step that a marker line and its SQL describe. `None` if there is no SQL.
fn step(marker: &str, sql: String) -> Result<Option<Step>, String> {
    if sql.trim().is_empty() {
        return Ok(None);
    }
    let step = match marker {
        "-- step" => Step::Transaction(sql),
        "-- step: batches" => Step::Batches(sql),
        "-- step: concurrently" => {
            let index =
                Index::parse(&sql).ok_or("`-- step: concurrently` takes one CREATE INDEX IF NOT EXISTS statement")?;
            Step::Index(index)
        }
        _ => return Err(format!("`{marker}` is not a kind of step")),
    };
    Ok(Some(step))
}

/// The start and the end of text in which a semicolon ends no statement.
const QUOTES: [(&str, &str); 4] = [("'", "'"), ("\"", "\""), ("$$", "$$"), ("--", "\n")];

/// Wraps statements in a `DO` block that runs each with its own `EXECUTE`, and discards their rows. For some schema
/// changes, Citus sends its workers the whole query text, which must therefore contain no other statement.
pub(super) fn isolated(mut sql: &str) -> String {
    let mut block = String::new();
    while !sql.trim().is_empty() {
        let (statement, rest) = sql.split_at(first_statement_len(sql));
        block.extend(["EXECUTE $statement$ ", statement, " $statement$;\n"]);
        sql = rest;
    }
    format!("DO $step$ BEGIN {block} END $step$")
}

/// The length in bytes of the first statement, including its semicolon. Quoted text and comments are skipped whole.
fn first_statement_len(sql: &str) -> usize {
    let mut rest = sql;
    while let Some(character) = rest.chars().next() {
        rest = match QUOTES.iter().find(|(start, _)| rest.starts_with(start)) {
            Some((start, end)) => rest[start.len()..].split_once(end).map_or("", |(_, after)| after),
            None => &rest[character.len_utf8()..],
        };
        if character == ';' {
            break;
        }
    }
    sql.len() - rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_semicolons_end_no_statement() {
        for statement in ["SELECT 'ä;''';", "SELECT \";\";", "DO $$ '; $$;", "SELECT -- it's;\n1;"] {
            assert_eq!(first_statement_len(&format!("{statement} SELECT 2;")), statement.len(), "{statement}");
        }
    }
}
