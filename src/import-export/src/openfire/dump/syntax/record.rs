//! One row's values in a reusable buffer. NULL is stored as empty text, as Oracle and CSV do.

use std::io;

use super::lines::check_size;

#[derive(Default)]
pub struct Record {
    /// All values, one after the other.
    pub bytes: Vec<u8>,
    ends: Vec<usize>,
    /// The line on which the row begins.
    pub line: u64,
    /// Why the row cannot be read.
    pub fault: Option<&'static str>,
    /// Whether a CSV field with the word `NULL` was read as no value.
    pub has_null_word: bool,
}

impl Record {
    pub(super) fn begin(&mut self, line: u64) {
        self.bytes.clear();
        self.ends.clear();
        self.line = line;
        self.fault = None;
        self.has_null_word = false;
    }

    pub(super) fn end_value(&mut self) -> io::Result<()> {
        self.ends.push(self.bytes.len());
        check_size(self.bytes.len() + self.ends.len() * size_of::<usize>())
    }

    /// The values, or why they cannot be read.
    pub fn values(&self) -> Result<Vec<&str>, &'static str> {
        const NOT_UTF8: &str = "it is not UTF-8";
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        let text = str::from_utf8(&self.bytes).map_err(|_| NOT_UTF8)?;
        let mut values = Vec::with_capacity(self.ends.len());
        let mut start = 0;
        for &end in &self.ends {
            values.push(text.get(start..end).ok_or(NOT_UTF8)?);
            start = end;
        }
        Ok(values)
    }
}
