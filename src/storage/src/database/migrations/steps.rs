//! Splits a migration file at its `-- step` lines.

/// Blocking statements of released migrations, whose files cannot change. They are skipped, and a later migration builds the index.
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
        let index = Self { name: name.into(), table: table.into(), definition: definition.into() };
        (!definition.contains(';')).then_some(index)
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

fn step(marker: &str, sql: String) -> Result<Option<Step>, String> {
    Ok(Some(match marker {
        _ if sql.trim().is_empty() => return Ok(None),
        "-- step" => Step::Transaction(sql),
        "-- step: batches" => Step::Batches(sql),
        "-- step: concurrently" => Step::Index(
            Index::parse(&sql).ok_or("`-- step: concurrently` takes one CREATE INDEX IF NOT EXISTS statement")?,
        ),
        _ => return Err(format!("`{marker}` is not a kind of step")),
    }))
}
