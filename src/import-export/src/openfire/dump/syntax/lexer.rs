//! Splits SQL into tokens. It never reads ahead of the token that was asked for, because a statement can change how the
//! next is read.

use std::io::{self, BufRead};

use super::dialect::Dialect;
use super::escapes::{self, Unescape};
use super::lines::{Lines, Position, check_size, damaged, truncated};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword, name or number, in lower case.
    Word,
    QuotedName,
    String,
    Symbol(u8),
    /// A string that is still open at the end of its line. HSQLDB's strings never span lines.
    Unterminated,
    End,
}

/// The words that begin a statement, for the tools that write no semicolons.
const STATEMENT_WORDS: [&str; 12] =
    ["insert", "create", "alter", "copy", "go", "use", "set", "update", "delete", "rem", "prompt", "replace"];

pub(super) struct Lexer<R> {
    pub lines: Lines<R>,
    peeked: Option<Token>,
    /// The content of the last token that was peeked at.
    pub text: Vec<u8>,
    /// Where that token begins.
    pub start: Position,
    /// Whether that token is the first of its line.
    pub starts_line: bool,
    /// The number of open parentheses.
    pub depth: usize,
}

fn word_length(text: &[u8]) -> usize {
    let is_number = text[0].is_ascii_digit();
    for (index, byte) in text.iter().enumerate() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'$' | 0x80.. => {}
            b'.' if is_number => {}
            _ => return index,
        }
    }
    text.len()
}

/// Refuses the spaces that web pages and word processors put into SQL. They hide keywords, and may be in the values
/// too.
fn check_word(word: &[u8]) -> io::Result<()> {
    if word.is_ascii() {
        return Ok(());
    }
    let is_space = |it: &char| it.is_whitespace() || matches!(it, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    match String::from_utf8_lossy(word).chars().find(is_space) {
        Some(space) => Err(damaged(&format!("the SQL has the invisible character U+{:04X}", u32::from(space)))),
        None => Ok(()),
    }
}

/// The `$tag$` that opens one of PostgreSQL's dollar-quoted strings.
fn dollar_tag(text: &[u8]) -> Option<Vec<u8>> {
    let end = 1 + text[1..].iter().position(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_')?;
    (text[end] == b'$').then(|| text[..=end].to_vec())
}

impl<R: BufRead> Lexer<R> {
    pub fn new(lines: Lines<R>) -> Self {
        Self { start: lines.position, lines, peeked: None, text: Vec::new(), starts_line: true, depth: 0 }
    }

    pub fn dialect(&self) -> Dialect {
        self.lines.session.dialect
    }

    /// The next token, without consuming it. Its content is in `text`.
    pub fn peek(&mut self) -> io::Result<Token> {
        if let Some(token) = self.peeked {
            return Ok(token);
        }
        let previous_line = self.lines.position.offset;
        self.skip_space_and_comments()?;
        self.start = self.lines.position;
        // A position's `offset` is that of its line in the file, so it changes only with the line.
        self.starts_line = self.start.offset != previous_line;
        self.text.clear();
        let token = self.read_token()?;
        self.peeked = Some(token);
        Ok(token)
    }

    /// Consumes a token, which has to exist.
    pub fn advance(&mut self) -> io::Result<Token> {
        let token = self.peek()?;
        match token {
            Token::Symbol(b'(') => self.depth += 1,
            Token::Symbol(b')') => self.depth = self.depth.saturating_sub(1),
            Token::End => return Err(truncated()),
            _ => {}
        }
        self.peeked = None;
        Ok(token)
    }

    /// Consumes the next token if it is this symbol.
    pub fn accept(&mut self, symbol: u8) -> io::Result<bool> {
        let is_next = matches!(self.peek()?, Token::Symbol(next) if next == symbol);
        if is_next {
            self.advance()?;
        }
        Ok(is_next)
    }

    /// Whether the next token is one of these words.
    pub fn is_at(&mut self, words: &[&str]) -> io::Result<bool> {
        Ok(self.peek()? == Token::Word && words.iter().any(|word| word.as_bytes() == self.text))
    }

    /// Consumes any number of these words. Returns whether there was one.
    pub fn accept_words(&mut self, words: &[&str]) -> io::Result<bool> {
        let mut found = false;
        while self.is_at(words)? {
            self.advance()?;
            found = true;
        }
        Ok(found)
    }

    /// Consumes a token, and returns its content in lower case.
    pub fn name(&mut self) -> io::Result<String> {
        self.advance()?;
        Ok(String::from_utf8_lossy(&self.text).to_lowercase())
    }

    /// Whether the next token ends the statement. Some tools write no semicolons, so a line that begins with the first
    /// word of a statement counts too.
    pub fn is_at_statement_end(&mut self) -> io::Result<bool> {
        if matches!(self.peek()?, Token::End | Token::Symbol(b';')) {
            return Ok(true);
        }
        if !self.starts_line {
            return Ok(false);
        }
        if self.dialect() == Dialect::Postgres {
            // pg_dump indents the statements in a rule or function.
            let is_indented = self.start.column > 0;
            return Ok(!is_indented && self.is_at(&["insert", "copy", "create"])?);
        }
        self.is_at(&STATEMENT_WORDS)
    }

    /// Skips tokens until only `depth` parentheses are open, or the statement ends.
    pub fn close_to(&mut self, depth: usize) -> io::Result<()> {
        // At the end of the file, `advance` reports the truncation.
        while self.depth > depth && (self.peek()? == Token::End || !self.is_at_statement_end()?) {
            self.advance()?;
        }
        Ok(())
    }

    /// Skips whole lines, up to one that equals `last` or the end of the file.
    pub fn skip_lines_through(&mut self, last: &[u8]) -> io::Result<()> {
        while self.lines.next_line()? {
            let line = self.lines.take_rest();
            if line.trim_ascii().eq_ignore_ascii_case(last) {
                break;
            }
        }
        self.peeked = None;
        Ok(())
    }

    /// Moves to the next token. Each comment is passed to the session, which holds the dump's current settings, because
    /// some set the character set or mark the end of the dump.
    fn skip_space_and_comments(&mut self) -> io::Result<()> {
        loop {
            match self.lines.rest() {
                [] => {
                    if !self.lines.next_line()? {
                        return Ok(());
                    }
                }
                [b' ' | b'\t' | b'\r' | b'\n', ..] => self.lines.position.column += 1,
                // A byte order mark, which concatenated files also have in the middle.
                [0xef, 0xbb, 0xbf, ..] => self.lines.position.column += 3,
                [b'-', b'-', ..] => {
                    let comment = self.lines.take_rest()[2..].to_vec();
                    self.lines.session.read_comment(&comment)?;
                }
                [b'/', b'*', ..] => {
                    let mut comment = Vec::new();
                    self.lines.take(2);
                    self.lines.read_until(b"*/", &mut comment)?;
                    self.lines.session.read_comment(&comment)?;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Reads a token's content into `text`. The first argument of `read_quoted` and `read_verbatim` is the length of
    /// the opening quote with its prefix.
    fn read_token(&mut self) -> io::Result<Token> {
        let dialect = self.dialect();
        match *self.lines.rest() {
            [] => Ok(Token::End),
            [b'\'', ..] => self.read_quoted(1, b'\'', self.string_escapes()),
            [b'N' | b'n', b'\'', ..] => self.read_quoted(2, b'\'', self.string_escapes()),
            [b'E' | b'e', b'\'', ..] => self.read_quoted(2, b'\'', Some(escapes::postgres)),
            // Oracle's `q'[text]'`. A bracket is closed by its counterpart, and any other character by itself.
            [b'Q' | b'q', b'\'', open, ..] => {
                let close = match open {
                    b'[' => b']',
                    b'(' => b')',
                    b'{' => b'}',
                    b'<' => b'>',
                    other => other,
                };
                self.read_verbatim(3, &[close, b'\''])
            }
            [b'"', ..] if dialect == Dialect::MySql => self.read_quoted(1, b'"', self.string_escapes()),
            [quote @ (b'"' | b'`'), ..] => self.read_quoted(1, quote, None),
            [b'[', ..] if dialect == Dialect::SqlServer => self.read_quoted(1, b']', None),
            [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | 0x80.., ..] => {
                let length = word_length(self.lines.rest());
                self.text.extend_from_slice(self.lines.take(length));
                self.text.make_ascii_lowercase();
                check_word(&self.text)?;
                Ok(Token::Word)
            }
            [symbol, ..] => {
                if symbol == b'$'
                    && dialect != Dialect::MySql
                    && let Some(tag) = dollar_tag(self.lines.rest())
                {
                    return self.read_verbatim(tag.len(), &tag);
                }
                self.lines.position.column += 1;
                Ok(Token::Symbol(symbol))
            }
        }
    }

    /// How backslashes in strings are decoded. `None` if they are ordinary characters.
    fn string_escapes(&self) -> Option<Unescape> {
        match (self.dialect(), self.lines.session.has_backslash_escapes) {
            (Dialect::Hsqldb, _) => Some(escapes::hsqldb),
            (_, false) => None,
            (Dialect::Postgres, true) => Some(escapes::postgres),
            (_, true) => Some(escapes::mysql),
        }
    }

    /// Reads a string without escapes, up to `end`.
    fn read_verbatim(&mut self, opening_bytes: usize, end: &[u8]) -> io::Result<Token> {
        self.lines.take(opening_bytes);
        self.lines.read_until(end, &mut self.text)?;
        Ok(Token::String)
    }

    /// Reads up to a `quote` that is not doubled.
    fn read_quoted(&mut self, opening_bytes: usize, quote: u8, unescape: Option<Unescape>) -> io::Result<Token> {
        self.lines.take(opening_bytes);
        loop {
            let rest = self.lines.rest();
            let Some(index) = memchr::memchr2(quote, b'\\', rest) else {
                self.text.extend_from_slice(self.lines.take_rest());
                if self.dialect() == Dialect::Hsqldb {
                    return Ok(Token::Unterminated);
                }
                check_size(self.text.len())?;
                self.lines.require_line()?;
                continue;
            };
            let found = rest[index];
            self.text.extend_from_slice(&rest[..index]);
            self.lines.position.column += index + 1;
            if found == b'\\' {
                match unescape {
                    Some(unescape) => self.lines.position.column += unescape(self.lines.rest(), &mut self.text),
                    None => self.text.push(found),
                }
                continue;
            }
            let is_doubled = self.lines.rest().first() == Some(&quote);
            if !is_doubled {
                return Ok(if quote == b'\'' { Token::String } else { Token::QuotedName });
            }
            // A doubled quote stands for one quote.
            self.text.extend_from_slice(self.lines.take(1));
        }
    }
}
