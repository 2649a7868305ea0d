//! Opens one file of a dump. Pipes, gzip and UTF-16 are converted into an unnamed temporary file, because the import
//! seeks.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use encoding_rs::{DecoderResult, Encoding, UTF_16BE, UTF_16LE};
use flate2::bufread::MultiGzDecoder;

use super::code_pages::CodePage;
use super::syntax::{Dialect, Parser, Position, Session};
use super::{KIND, formats, layouts};
use crate::Report;
use crate::openfire::scratch;

const BUFFER_BYTES: usize = 1 << 16;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

pub(super) type FileParser<'a> = Parser<BufReader<&'a File>>;

pub(super) struct Input {
    pub path: PathBuf,
    file: File,
    /// The state at the start of the file.
    pub session: Session,
}

/// A file's name in lower case, without `.gz`.
pub(super) fn plain_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().to_lowercase().trim_end_matches(".gz").into()
}

impl Input {
    /// Opens a file as text, and detects its dialect. Reports each repair and guess that this takes.
    pub fn open(path: &Path, report: &mut Report) -> io::Result<Self> {
        let mut file = open_as_text(path)?;
        let head = read_head(&file)?;
        let mut session = initial_session(&plain_name(path), &head);
        // PowerShell's `>` writes a byte order mark, and these databases' tools print their dumps.
        let may_be_garbled = session.is_unicode && matches!(session.dialect, Dialect::Postgres | Dialect::MySql);
        if may_be_garbled && let Some(page) = CodePage::detect(read_from_start(&file)?)? {
            file = temporary_copy(|output| page.repair(read_from_start(&file)?, output))?;
            let reason = format!(
                "the text was garbled with code page {}, as by PowerShell's `>`, and is repaired; check names with accents",
                page.name
            );
            report.record_changed(KIND, path.display(), reason);
        }
        if session.dialect == Dialect::Standard && has_only_mysql_escapes(read_from_start(&file)?)? {
            session.has_backslash_escapes = true;
            let reason = "the file does not name its database, and its backslashes are read as MySQL's escapes; \
                if it is from another database, add the first line `SET standard_conforming_strings = on;`";
            report.record_changed(KIND, path.display(), reason);
        }
        Ok(Self { path: path.into(), file, session })
    }

    pub fn parser(&self, session: &Session, start: Position) -> io::Result<FileParser<'_>> {
        Parser::new(read_from(&self.file, start.offset)?, session.clone(), start)
    }
}

/// Opens a file so that it is seekable, uncompressed and not UTF-16. Fails with advice if its format is unsupported.
fn open_as_text(path: &Path) -> io::Result<File> {
    let mut file = File::open(path)?;
    if !file.metadata()?.is_file() {
        file = temporary_copy(|output| io::copy(&mut &file, output))?;
    }
    let is_gzip = read_head(&file)?.starts_with(GZIP_MAGIC);
    if is_gzip {
        file = temporary_copy(|output| io::copy(&mut MultiGzDecoder::new(read_from_start(&file)?), output))?;
    }
    if let Some(encoding) = detect_utf16(&read_head(&file)?) {
        file = temporary_copy(|output| decode(read_from_start(&file)?, encoding, output))?;
    }
    match formats::advice_for_file(path, &read_head(&file)?, is_gzip) {
        Some(advice) => Err(io::Error::other(advice)),
        None => Ok(file),
    }
}

/// What a file's name and first bytes show about its syntax.
fn initial_session(name: &str, head: &[u8]) -> Session {
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
    let mut session = Session::new(match extension {
        "csv" => Dialect::Csv,
        "script" => Dialect::Hsqldb,
        _ => Dialect::detect(head),
    });
    // Tools add to the table's name, as in `dbo.ofUser.csv` and `OFUSER_DATA_TABLE.csv`.
    session.csv_table = stem.split(['.', '_', '-', ' ']).find(|part| layouts::is_known(part)).unwrap_or(stem).into();
    session.is_unicode = head.starts_with("\u{feff}".as_bytes());
    let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    session.has_added_returns = session.dialect == Dialect::Postgres && first_line.ends_with(b"\r");
    session
}

fn read_from(mut file: &File, offset: u64) -> io::Result<BufReader<&File>> {
    file.seek(SeekFrom::Start(offset))?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, file))
}

fn read_from_start(file: &File) -> io::Result<BufReader<&File>> {
    read_from(file, 0)
}

fn read_head(file: &File) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    read_from_start(file)?.take(BUFFER_BYTES as u64).read_to_end(&mut head)?;
    Ok(head)
}

pub(super) fn temporary_file_error(error: io::Error) -> String {
    format!("cannot write a temporary file: {error}; set TMPDIR to a directory with room for the dump")
}

/// Returns a temporary file that `write` has filled.
fn temporary_copy<T>(write: impl FnOnce(&mut dyn Write) -> io::Result<T>) -> io::Result<File> {
    let copy = scratch::file().and_then(|file| {
        let mut output = BufWriter::with_capacity(BUFFER_BYTES, file);
        write(&mut output)?;
        Ok(output.into_inner()?)
    });
    copy.map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => {
            io::Error::other(format!("the file is truncated or damaged ({error}); dump or copy it again"))
        }
        _ => io::Error::other(temporary_file_error(error)),
    })
}

/// Recognises UTF-16 by its byte order mark, or by three ASCII characters at the start.
fn detect_utf16(head: &[u8]) -> Option<&'static Encoding> {
    match head {
        // The byte order mark of UTF-32 begins like that of UTF-16.
        [0xff, 0xfe, 0, 0, ..] => None,
        [0xff, 0xfe, ..] | [9..=126, 0, 9..=126, 0, 9..=126, 0, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] | [0, 9..=126, 0, 9..=126, 0, 9..=126, ..] => Some(UTF_16BE),
        _ => None,
    }
}

/// Writes UTF-8 with a byte order mark. A lone surrogate becomes an invalid byte, so that its row is reported.
fn decode(mut input: impl BufRead, encoding: &'static Encoding, output: &mut dyn Write) -> io::Result<()> {
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let mut text = vec![0; BUFFER_BYTES];
    output.write_all("\u{feff}".as_bytes())?;
    loop {
        let bytes = input.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
        input.consume(read);
        output.write_all(&text[..written])?;
        match result {
            DecoderResult::Malformed(..) if is_last => return Err(io::ErrorKind::UnexpectedEof.into()),
            DecoderResult::Malformed(..) => output.write_all(&[0xff])?,
            _ if is_last => return Ok(()),
            _ => {}
        }
    }
}

/// Whether the file has backslashes, and each begins a sequence that MySQL's tools write.
fn has_only_mysql_escapes(mut input: impl BufRead) -> io::Result<bool> {
    let mut has_escapes = false;
    loop {
        input.skip_until(b'\\')?;
        match input.fill_buf()?.first() {
            None => return Ok(has_escapes),
            Some(byte) if b"\\'\"nrt0Z".contains(byte) => has_escapes = true,
            Some(_) => return Ok(false),
        }
        input.consume(1);
    }
}
