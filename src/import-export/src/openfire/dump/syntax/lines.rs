//! Reads a dump line by line, and converts each line to UTF-8.

use std::borrow::Cow;
use std::io::{self, BufRead, Read};

use super::session::Session;

/// The maximum size of a line, a value and a row.
const BYTES_MAX: usize = 64 << 20;

/// A place at which reading can resume.
#[derive(Clone, Copy, Default)]
pub struct Position {
    /// The offset of the line in the file.
    pub offset: u64,
    pub(super) lines_before: u64,
    /// The offset in the decoded line.
    pub(super) column: usize,
}

pub(super) fn truncated() -> io::Error {
    io::Error::other("the file ends before the dump does, so it is truncated or incomplete; dump or copy it again")
}

pub(super) fn damaged(sign: &str) -> io::Error {
    io::Error::other(format!("{sign}, so the file is damaged; dump or copy it again"))
}

pub(super) fn check_size(bytes: usize) -> io::Result<()> {
    if bytes < BYTES_MAX { Ok(()) } else { Err(io::Error::other("a line or a row is longer than 64 MiB")) }
}

/// A cursor in the current line of a file.
pub(super) struct Lines<R> {
    input: R,
    pub session: Session,
    pub position: Position,
    /// The current line with its line ending. Empty at the end of the file.
    pub line: Vec<u8>,
    /// Whether the file's last line has been passed, and had no line ending.
    pub ends_inside_line: bool,
    /// The current line's size in the file.
    encoded_bytes: u64,
}

impl<R: BufRead> Lines<R> {
    /// `input` begins at the line of `position`.
    pub fn new(input: R, session: Session, position: Position) -> io::Result<Self> {
        let mut lines = Self { input, session, position, line: Vec::new(), ends_inside_line: false, encoded_bytes: 0 };
        lines.next_line()?;
        lines.position.column = position.column.min(lines.line.len());
        Ok(lines)
    }

    /// Moves to the start of the next line, and decodes it. Returns false at the end of the file.
    pub fn next_line(&mut self) -> io::Result<bool> {
        self.position.offset += self.encoded_bytes;
        self.position.lines_before += u64::from(self.line.ends_with(b"\n"));
        self.position.column = 0;
        self.ends_inside_line |= self.line.last().is_some_and(|byte| *byte != b'\n');
        self.line.clear();
        let mut limited_input = (&mut self.input).take(BYTES_MAX as u64);
        self.encoded_bytes = limited_input.read_until(b'\n', &mut self.line)? as u64;
        check_size(self.line.len())?;
        if self.session.has_added_returns && self.line.ends_with(b"\r\n") {
            let carriage_return = self.line.len() - 2;
            self.line.remove(carriage_return);
        }
        // A line that cannot be decoded stays as it is, and its row is reported as not UTF-8.
        if let Some(encoding) = self.session.encoding
            && let Some(Cow::Owned(text)) = encoding.decode_without_bom_handling_and_without_replacement(&self.line)
        {
            self.line = text.into_bytes();
        }
        Ok(self.encoded_bytes > 0)
    }

    /// Moves to the next line, which has to exist.
    pub fn require_line(&mut self) -> io::Result<()> {
        if self.next_line()? { Ok(()) } else { Err(truncated()) }
    }

    pub fn number(&self) -> u64 {
        self.position.lines_before + 1
    }

    /// The unread part of the current line.
    pub fn rest(&self) -> &[u8] {
        &self.line[self.position.column..]
    }

    /// Consumes `count` bytes of [`Lines::rest`].
    pub fn take(&mut self, count: usize) -> &[u8] {
        self.position.column += count;
        &self.line[self.position.column - count..self.position.column]
    }

    pub fn take_rest(&mut self) -> &[u8] {
        self.take(self.rest().len())
    }

    /// Appends the text before `end` to `text`, across lines, and consumes `end`.
    pub fn read_until(&mut self, end: &[u8], text: &mut Vec<u8>) -> io::Result<()> {
        loop {
            if let Some(length) = memchr::memmem::find(self.rest(), end) {
                text.extend_from_slice(&self.take(length + end.len())[..length]);
                return Ok(());
            }
            text.extend_from_slice(self.rest());
            check_size(text.len())?;
            self.require_line()?;
        }
    }
}
