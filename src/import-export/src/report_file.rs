//! Writes the complete report as CSV, one row for each item, while the import runs.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Excel needs the byte order mark to read UTF-8.
const HEADER: &[u8] = "\u{feff}outcome,kind,count,subject,reason\n".as_bytes();

#[derive(Debug)]
pub(crate) struct ReportFile {
    writer: csv::Writer<File>,
    /// The first failure. It does not interrupt the import, and is returned at its end.
    error: Option<csv::Error>,
}

impl ReportFile {
    /// Replaces an earlier report, but no other file, which could be the import's input.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let mut start = Vec::new();
        if path.is_file() {
            File::open(path)?.take(HEADER.len() as u64).read_to_end(&mut start)?;
        }
        if !start.is_empty() && start != HEADER {
            return Err(io::Error::other("the file exists and is not a report; give --report another name"));
        }
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        file.write_all(HEADER)?;
        Ok(Self {
            writer: csv::WriterBuilder::new().quote_style(csv::QuoteStyle::Always).from_writer(file),
            error: None,
        })
    }

    pub(crate) fn write(&mut self, cells: [&str; 5]) {
        if self.error.is_none() {
            self.error = self.writer.write_record(cells.map(to_inert)).err();
        }
    }

    pub(crate) fn finish(&mut self) -> io::Result<()> {
        match self.error.take() {
            Some(error) => Err(error.into()),
            None => self.writer.flush(),
        }
    }
}

/// Keeps a spreadsheet from running imported text as a formula, even one that splits rows at semicolons.
fn to_inert(text: &str) -> String {
    let is_formula = |part: &str| part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']);
    let parts = text.split(';').map(|part| if is_formula(part) { format!("'{part}") } else { part.into() });
    Vec::from_iter(parts).join(";")
}
