//! Parses an SQL dump. Finds the statements that define and fill tables, and skips the others. Text that is skipped is
//! checked for signs of rows, so that a damaged dump fails instead of silently losing data.

use std::io::{self, BufRead};
use std::rc::Rc;

use super::definitions::{Clause, Definition, IN_PARENTHESES, TOP_LEVEL, read_clauses};
use super::dialect::Dialect;
use super::lexer::{Lexer, Token};
use super::lines::{Lines, Position, damaged, truncated};
use super::record::Record;
use super::session::{Session, TableName};
use super::{delimited, values};

const WORDS_BEFORE_TABLE_NAME: [&str; 10] =
    ["into", "ignore", "delayed", "low_priority", "from", "table", "only", "if", "not", "exists"];
/// The longest form of a name is SQL Server's `server.database.schema.table`.
const NAME_PARTS_MAX: usize = 4;

pub struct Statement {
    pub start: Position,
    pub name: TableName,
    pub action: Action,
}

/// What a statement does to its table.
pub enum Action {
    Create(Definition),
    Alter(Vec<Clause>),
    /// Adds the rows that [`Parser::next_row`] returns. Holds the statement's column list.
    Insert(Option<Rc<[String]>>),
    /// Changes or deletes rows.
    Modify,
    /// Adds rows that are not in the statement, as `INSERT … SELECT` does.
    Unsupported,
}

#[derive(Clone, Copy)]
enum Rows {
    Values,
    Copy,
    Csv { separator: u8 },
}

/// The part between `INSERT` and the rows. Most dumps repeat it for each row, and comparing it is faster than parsing
/// it.
struct InsertHeader {
    text: Vec<u8>,
    name: TableName,
    columns: Option<Rc<[String]>>,
}

pub struct Parser<R> {
    lexer: Lexer<R>,
    /// The form of the current statement's unread rows.
    rows: Option<Rows>,
    last_header: Option<InsertHeader>,
}

/// A statement's table and action. `None` for a statement that affects no table.
type Parsed = io::Result<Option<(TableName, Action)>>;

fn hidden_rows() -> io::Error {
    damaged("rows follow text that is neither INSERT nor COPY")
}

/// Fails if text that is about to be skipped contains the start of an `INSERT` or `COPY`. That happens after a stray
/// quote, or after a dump tool's warning that lacks a line ending.
fn check_skipped_text(text: &[u8]) -> io::Result<()> {
    let text = String::from_utf8_lossy(text).to_ascii_lowercase();
    let has_insert = (text.contains("insert ") || text.contains("replace into ")) && text.contains(" values");
    if has_insert || text.contains(" from stdin;") { Err(hidden_rows()) } else { Ok(()) }
}

impl<R: BufRead> Parser<R> {
    /// `input` begins at `start.offset`.
    pub fn new(input: R, session: Session, start: Position) -> io::Result<Self> {
        Ok(Self { lexer: Lexer::new(Lines::new(input, session, start)?), rows: None, last_header: None })
    }

    pub fn session(&self) -> &Session {
        &self.lexer.lines.session
    }

    pub fn line(&self) -> u64 {
        self.lexer.lines.number()
    }

    /// The next statement that affects a table. Skips the current statement's unread rows. Fails at the end of a file
    /// that is truncated.
    pub fn next_statement(&mut self) -> io::Result<Option<Statement>> {
        let mut unread = Record::default();
        while self.next_row(&mut unread)? {}
        if self.lexer.dialect() == Dialect::Csv {
            return self.begin_csv();
        }
        while self.lexer.peek()? != Token::End {
            let start = self.lexer.start;
            if let Some((name, action)) = self.read_statement()? {
                return Ok(Some(Statement { start, name, action }));
            }
        }
        if self.session().awaits_end_marker() { Err(truncated()) } else { Ok(None) }
    }

    /// Reads the current statement's next row. Returns false after the last one.
    pub fn next_row(&mut self, record: &mut Record) -> io::Result<bool> {
        let has_row = match self.rows {
            None => false,
            Some(Rows::Copy) => delimited::read_copy_row(&mut self.lexer.lines, record)?,
            Some(Rows::Csv { separator }) => delimited::read_csv_row(&mut self.lexer.lines, separator, record)?,
            Some(Rows::Values) => {
                values::read_row(&mut self.lexer, record)?;
                if !self.lexer.accept(b',')? {
                    self.end_insert()?;
                }
                true
            }
        };
        if !has_row {
            self.rows = None;
        }
        Ok(has_row)
    }

    /// Presents a CSV file as one `INSERT`. `None` once the file has been read.
    fn begin_csv(&mut self) -> io::Result<Option<Statement>> {
        let table = self.session().csv_table.clone();
        if self.lexer.lines.line.is_empty() {
            return Ok(None);
        }
        self.rows = Some(Rows::Csv { separator: delimited::find_separator(&mut self.lexer.lines)? });
        let name = TableName { namespace: String::new(), table };
        Ok(Some(Statement { start: Position::default(), name, action: Action::Insert(None) }))
    }

    fn read_statement(&mut self) -> Parsed {
        self.lexer.depth = 0;
        match self.lexer.advance()? {
            Token::Word if matches!(&self.lexer.text[..], b"insert" | b"replace") => return self.read_insert(),
            Token::Word => return self.read_other_statement(),
            Token::Symbol(b'\\') => self.read_psql_command(),
            // A comment of MySQL, or a command of SQL*Plus.
            Token::Symbol(b'#' | b'/' | b'@') => self.skip_line(),
            Token::Symbol(b'(') => return Err(damaged("a row stands outside any INSERT")),
            Token::String | Token::QuotedName | Token::Unterminated => check_skipped_text(&self.lexer.text)?,
            _ => {}
        }
        Ok(None)
    }

    /// Reads a statement other than `INSERT`, whose first word has been consumed.
    fn read_other_statement(&mut self) -> Parsed {
        // The statement may change the database or schema to which the remembered table name refers.
        self.last_header = None;
        match &self.lexer.text.clone()[..] {
            b"create" => return self.read_create(),
            b"copy" => return self.read_copy(),
            b"alter" if self.lexer.accept_words(&["table"])? => {
                let name = self.read_table_name()?;
                let clauses = read_clauses(&mut self.lexer, TOP_LEVEL)?;
                return Ok(Some((name, Action::Alter(clauses))));
            }
            b"update" | b"delete" | b"truncate" => return self.skip_with(Action::Modify),
            b"drop" if self.lexer.is_at(&["table"])? => return self.skip_with(Action::Modify),
            b"merge" => return self.skip_with(Action::Unsupported),
            b"use" => self.lexer.lines.session.database = self.lexer.name()?,
            b"set" => self.read_set()?,
            word @ (b"lock" | b"unlock") if self.lexer.is_at(&["tables"])? => {
                // A dump that ends while tables are locked is truncated.
                self.lexer.lines.session.is_locked = word == b"lock"
            }
            // MySQL's triggers and procedures.
            b"delimiter" if self.lexer.lines.rest().trim_ascii() != b";" => {
                self.lexer.skip_lines_through(b"delimiter ;")?
            }
            // Comments of SQL*Plus.
            b"rem" | b"prompt" => self.skip_line(),
            // Commands of client programs, and warnings that were redirected with the dump.
            b"go" | b"exit" | b"mysqldump" | b"mariadb" | b"pg_dump" | b"warning" => {
                check_skipped_text(self.lexer.lines.take_rest())?
            }
            // `docker exec -t` puts the prompt `Enter password:` before the first comment.
            b"enter" | b"password" => {}
            b"commit" => {}
            b"comment" if self.lexer.is_at(&["on"])? => self.skip_statement()?,
            _ => self.skip_unknown_statement()?,
        }
        Ok(None)
    }

    fn read_set(&mut self) -> io::Result<()> {
        let words = read_clauses(&mut self.lexer, TOP_LEVEL)?.concat();
        check_skipped_text(words.join(" ").as_bytes())?;
        self.lexer.lines.session.set(&Vec::from_iter(words.iter().map(String::as_str)))
    }

    fn skip_line(&mut self) {
        self.lexer.lines.take_rest();
    }

    /// Follows `\connect name` and `\connect -reuse-previous=on "dbname='name'"`.
    fn read_psql_command(&mut self) {
        let line = String::from_utf8_lossy(self.lexer.lines.take_rest()).to_lowercase();
        if let Some(("connect" | "c", target)) = line.trim().split_once(' ') {
            let name = target.rsplit("dbname=").next().unwrap_or(target);
            self.lexer.lines.session.database = name.trim_matches(['"', '\'', ';']).into();
            self.lexer.lines.session.schema.clear();
            self.last_header = None;
        }
    }

    fn read_table_name(&mut self) -> io::Result<TableName> {
        self.lexer.accept_words(&WORDS_BEFORE_TABLE_NAME)?;
        let mut parts = vec![self.lexer.name()?];
        while parts.len() < NAME_PARTS_MAX && self.lexer.accept(b'.')? {
            parts.push(self.lexer.name()?);
        }
        Ok(self.session().resolve(parts))
    }

    fn read_column_list(&mut self) -> io::Result<Option<Rc<[String]>>> {
        if !self.lexer.accept(b'(')? {
            return Ok(None);
        }
        let columns = read_clauses(&mut self.lexer, IN_PARENTHESES)?;
        Ok(Some(columns.into_iter().map(|words| words.concat()).collect()))
    }

    fn read_create(&mut self) -> Parsed {
        self.lexer.accept_words(&["or", "replace", "alter", "memory", "unlogged", "editionable", "noneditionable"])?;
        // HSQLDB keeps the rows of a `CACHED` or `TEXT` table outside its script.
        let is_cached = self.lexer.accept_words(&["cached", "text"])?;
        if self.lexer.accept_words(&["table"])? {
            let name = self.read_table_name()?;
            let definition = Definition { is_cached, ..Definition::read(&mut self.lexer)? };
            return Ok(Some((name, Action::Create(definition))));
        }
        // The statements in a routine's body are not data.
        let is_routine = self.lexer.is_at(&["proc", "procedure", "function", "trigger", "package"])?;
        match self.lexer.dialect() {
            Dialect::SqlServer if is_routine => self.lexer.skip_lines_through(b"go")?,
            Dialect::Oracle if is_routine => self.lexer.skip_lines_through(b"/")?,
            _ => self.skip_statement()?,
        }
        Ok(None)
    }

    /// Reads an `INSERT` up to its first row.
    fn read_insert(&mut self) -> Parsed {
        // Fast path: the statement begins with the same text as the previous `INSERT`.
        if let Some(header) = self.last_header.as_ref().filter(|it| self.lexer.lines.rest().starts_with(&it.text)) {
            self.lexer.lines.take(header.text.len());
            self.rows = Some(Rows::Values);
            return Ok(Some((header.name.clone(), Action::Insert(header.columns.clone()))));
        }
        let start = self.lexer.lines.position;
        let name = self.read_table_name()?;
        let columns = self.read_column_list()?;
        self.lexer.accept_words(&["overriding", "system", "value"])?;
        if self.lexer.name()? != "values" {
            self.skip_statement()?;
            return Ok(Some((name, Action::Unsupported)));
        }
        let end = self.lexer.lines.position;
        // The header is remembered only if it lies within one line.
        self.last_header = (start.offset == end.offset).then(|| InsertHeader {
            text: self.lexer.lines.line[start.column..end.column].to_vec(),
            name: name.clone(),
            columns: columns.clone(),
        });
        self.rows = Some(Rows::Values);
        Ok(Some((name, Action::Insert(columns))))
    }

    /// Checks what follows the last row of an `INSERT`. Fails if it shows that the file is truncated or damaged.
    fn end_insert(&mut self) -> io::Result<()> {
        self.rows = None;
        let needs_semicolon = matches!(self.lexer.dialect(), Dialect::Postgres | Dialect::MySql | Dialect::Oracle);
        match self.lexer.peek()? {
            Token::End if needs_semicolon => Err(truncated()),
            Token::End | Token::Symbol(b';') => Ok(()),
            Token::Word if self.lexer.starts_line && !needs_semicolon => Ok(()),
            // `ON CONFLICT` and `ON DUPLICATE KEY`.
            _ if self.lexer.is_at(&["on"])? || self.lexer.is_at_statement_end()? => self.skip_statement(),
            _ => Err(damaged("other text follows a row")),
        }
    }

    /// Reads a `COPY` up to its first row. Only `COPY … FROM stdin;` has its rows in the file.
    fn read_copy(&mut self) -> Parsed {
        let name = self.read_table_name()?;
        let columns = self.read_column_list()?;
        if self.lexer.accept_words(&["from"])? && self.lexer.accept_words(&["stdin"])? && self.lexer.accept(b';')? {
            self.rows = Some(Rows::Copy);
            return Ok(Some((name, Action::Insert(columns))));
        }
        self.skip_statement()?;
        Ok(Some((name, Action::Unsupported)))
    }

    /// Reads only the name of a statement's table.
    fn skip_with(&mut self, action: Action) -> Parsed {
        let name = self.read_table_name()?;
        self.skip_statement()?;
        Ok(Some((name, action)))
    }

    /// Skips a statement, but fails if it holds rows, as it does after stray text or a mistyped keyword.
    fn skip_unknown_statement(&mut self) -> io::Result<()> {
        // SQL Server's scripts can create routines from strings.
        while !self.lexer.is_at_statement_end()? && !self.lexer.is_at(&["sp_executesql"])? {
            let token = self.lexer.advance()?;
            let rest_of_line = self.lexer.lines.rest().trim_ascii();
            match (token, &self.lexer.text[..], rest_of_line) {
                // `VALUES (` and `stdin;` come before rows, and `\.` comes after the rows of a `COPY`.
                (Token::Word, b"values", [] | [b'(', ..])
                | (Token::Word, b"stdin", b";")
                | (Token::Symbol(b'\\'), _, b".") => return Err(hidden_rows()),
                (_, text, _) => check_skipped_text(text)?,
            }
        }
        self.skip_statement()
    }

    fn skip_statement(&mut self) -> io::Result<()> {
        while !self.lexer.is_at_statement_end()? {
            self.lexer.advance()?;
        }
        // A last statement with neither a semicolon nor a line ending has been cut.
        if self.lexer.peek()? == Token::End && self.lexer.lines.ends_inside_line { Err(truncated()) } else { Ok(()) }
    }
}
