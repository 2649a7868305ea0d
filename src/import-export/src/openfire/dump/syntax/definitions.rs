//! Reads a table's columns from `CREATE TABLE` and `ALTER TABLE`.

use std::io::{self, BufRead};

use super::lexer::{Lexer, Token};
use super::lines::{check_size, truncated};

/// The words that begin a part of a table that is not a column.
const NOT_COLUMNS: [&str; 14] = [
    "constraint",
    "primary",
    "unique",
    "foreign",
    "check",
    "key",
    "index",
    "fulltext",
    "spatial",
    "exclude",
    "default",
    "supplemental",
    "partition",
    "like",
];

/// The `depth` for clauses that are outside all parentheses.
pub(super) const TOP_LEVEL: usize = 0;
/// The `depth` for the clauses of a list whose opening parenthesis has been consumed.
pub(super) const IN_PARENTHESES: usize = 1;

/// The names and keywords between two commas.
pub type Clause = Vec<String>;

/// What a dump's `CREATE TABLE` and `ALTER TABLE` statements say about a table.
#[derive(Clone, Default)]
pub struct Definition {
    pub columns: Vec<String>,
    /// The columns of type `CLOB`.
    pub clobs: Vec<String>,
    /// Whether MySQL stores the table as `utf8mb4`.
    pub is_utf8mb4: bool,
    /// Whether HSQLDB keeps the rows outside its script.
    pub is_cached: bool,
}

/// Reads the rest of a statement, split at the commas that are inside `depth` parentheses. Omits symbols and deeper
/// tokens.
pub(super) fn read_clauses(lexer: &mut Lexer<impl BufRead>, depth: usize) -> io::Result<Vec<Clause>> {
    let mut clauses = Vec::new();
    let mut clause = Clause::new();
    let mut bytes = 0;
    while lexer.depth >= depth && !lexer.is_at_statement_end()? {
        bytes += lexer.text.len() + size_of::<String>();
        check_size(bytes)?;
        if lexer.depth == depth && lexer.accept(b',')? {
            clauses.push(std::mem::take(&mut clause));
        } else if clause == ["add"] && lexer.depth == TOP_LEVEL && lexer.accept(b'(')? {
            // Oracle's `ADD (a, b)` becomes the clauses `ADD a` and `ADD b`.
            for column in read_clauses(lexer, IN_PARENTHESES)? {
                clauses.push([clause.clone(), column].concat());
            }
        } else if lexer.depth > depth || matches!(lexer.peek()?, Token::Symbol(_)) {
            lexer.advance()?;
        } else {
            clause.push(lexer.name()?);
        }
    }
    if lexer.depth > 0 && lexer.peek()? == Token::End {
        return Err(truncated());
    }
    clauses.push(clause);
    Ok(clauses)
}

impl Definition {
    /// Reads what follows the name in `CREATE TABLE`.
    pub(super) fn read(lexer: &mut Lexer<impl BufRead>) -> io::Result<Self> {
        let mut definition = Self::default();
        if lexer.accept(b'(')? {
            for clause in read_clauses(lexer, IN_PARENTHESES)? {
                definition.add(&Vec::from_iter(clause.iter().map(String::as_str)), None);
            }
        }
        let table_options = read_clauses(lexer, TOP_LEVEL)?;
        definition.is_utf8mb4 |= table_options.iter().flatten().any(|word| word == "utf8mb4");
        Ok(definition)
    }

    /// Applies the clauses of an `ALTER TABLE`.
    pub fn alter(&mut self, clauses: &[Clause]) {
        let mut is_adding = false;
        for clause in clauses {
            let words = clause.iter().map(String::as_str);
            let words = Vec::from_iter(words.filter(|word| !["column", "if", "not", "exists"].contains(word)));
            match &words[..] {
                ["add", column @ ..] => self.add(column, None),
                ["drop", name, ..] => self.columns.retain(|column| column != name),
                ["modify", name, ..] => self.replace(name, &words[1..]),
                ["change", old, new @ ..]
                | ["rename", old, "to", new @ ..]
                | ["alter", old, "rename", "to", new @ ..] => self.replace(old, new),
                ["alter" | "auto_increment" | "algorithm" | "lock" | "engine", ..] => {}
                // SQL Server's `ADD a, b`.
                column if is_adding => self.add(column, None),
                _ => {}
            }
            is_adding |= words.first() == Some(&"add");
        }
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column == name)
    }

    fn replace(&mut self, old: &str, new: &[&str]) {
        if let Some(index) = self.position(old) {
            self.columns.remove(index);
            self.add(new, Some(index));
        }
    }

    /// Adds the column that `words` define. It goes to the place that they name, else to `index`, else to the end.
    /// Ignores constraints, indexes and columns that exist already.
    fn add(&mut self, words: &[&str], index: Option<usize>) {
        let [name, details @ ..] = words else { return };
        if NOT_COLUMNS.contains(name) || self.position(name).is_some() {
            return;
        }
        let index = match details {
            [.., "first"] => Some(0),
            [.., "after", other] => self.position(other).map(|index| index + 1),
            [.., "before", other] => self.position(other),
            _ => index,
        };
        self.columns.insert(index.unwrap_or(self.columns.len()), (*name).into());
        self.is_utf8mb4 |= details.contains(&"utf8mb4");
        if details.first() == Some(&"clob") {
            self.clobs.push((*name).into());
        }
    }
}
