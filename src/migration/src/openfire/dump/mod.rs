//! Reads the `.script` file of a stopped embedded database (HSQLDB), or a plain dump of `pg_dump`.
//!
//! A first pass indexes the position of each table's rows. Each table is then read from those positions.

mod lobs;
mod syntax;

use std::borrow::Cow;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use self::lobs::Lobs;
use super::tables::{Row, RowCallback, Tables};
use crate::{Result, input_error};

const STATEMENT_BYTES_MAX: u64 = 64 << 20;

/// The columns of schema 38, and of the Monitoring plug-in's schema 10, for a script without `CREATE` statements.
const DEFAULT_COLUMNS: &str = "\
ofuser username storedkey serverkey salt iterations plainpassword encryptedpassword name email creationdate modificationdate
ofuserflag username name starttime endtime
ofuserprop username name propvalue
ofproperty name propvalue encrypted iv
ofroster rosterid username jid sub ask recv nick stanza
ofrostergroups rosterid rank groupname
ofgroup groupname description
ofgroupprop groupname name propvalue
ofgroupuser groupname username administrator
ofvcard username vcard
ofoffline username messageid creationdate messagesize stanza
ofpresence username offlinepresence offlinedate
ofprivacylist username name isdefault list
ofmucservice serviceid subdomain description ishidden
ofmucaffiliation roomid jid affiliation
ofmucmember roomid jid nickname firstname lastname url email faqentry
ofmucconversationlog roomid messageid sender nickname logtime subject body stanza
ofmucroom serviceid roomid creationdate modificationdate name naturalname description lockeddate emptydate canchangesubject maxusers \
    publicroom moderated membersonly caninvite roompassword candiscoverjid logenabled retireondeletion preservehistondel subject \
    rolestobroadcast usereservednick canchangenick canregister allowpm fmucenabled fmucoutboundnode fmucoutboundmode fmucinboundnodes
ofpubsubaffiliation serviceid nodeid jid affiliation
ofpubsubitem serviceid nodeid id jid creationdate payload
ofpubsubnode serviceid nodeid leaf creationdate modificationdate parent deliverpayloads maxpayloadsize persistitems maxitems \
    notifyconfigchanges notifydelete notifyretract presencebased senditemsubscribe publishermodel subscriptionenabled configsubscription \
    accessmodel payloadtype bodyxslt dataformxslt creator description language name replypolicy associationpolicy maxleafnodes
ofpubsubsubscription serviceid nodeid id jid owner state deliver digest digest_frequency expire includebody showvalues subscriptiontype \
    subscriptiondepth keyword
ofmessagearchive messageid conversationid fromjid fromjidresource tojid tojidresource sentdate stanza body ispmforjid
lobs block_addr block_count block_offset lob_id
lob_ids lob_id lob_length lob_usage_count lob_type";

/// Consecutive rows of one table.
#[derive(Clone, Copy)]
struct RowRange {
    start_offset: u64,
    start_line: u64,
    row_count: u64,
    is_copy_block: bool,
}

#[derive(Default)]
struct Table {
    columns: Vec<String>,
    ranges: Vec<RowRange>,
}

pub(super) struct Dump {
    path: PathBuf,
    is_hsqldb: bool,
    tables: HashMap<String, Table>,
    /// The size of a block of large objects, in KiB.
    lob_block_kib: u64,
}

/// Reads SQL statements, or the lines of a `COPY`.
struct StatementReader<'a> {
    path: &'a Path,
    input: BufReader<File>,
    is_hsqldb: bool,
    position: u64,
    line: u64,
}

impl<'a> StatementReader<'a> {
    fn open(path: &'a Path, is_hsqldb: bool, position: u64, line: u64) -> Result<Self> {
        let file = File::open(path).and_then(|mut file| file.seek(SeekFrom::Start(position)).map(|_| file));
        Ok(Self {
            path,
            input: BufReader::with_capacity(1 << 16, file.map_err(|error| input_error(path, error))?),
            is_hsqldb,
            position,
            line,
        })
    }

    /// Reads the next statement or `COPY` line, without its line ending. PostgreSQL's strings can span lines.
    fn next(&mut self, is_copy: bool) -> Result<Option<Vec<u8>>> {
        let (mut text, mut quotes) = (Vec::new(), 0);
        loop {
            let (length, bytes_left) = (text.len(), STATEMENT_BYTES_MAX - text.len() as u64);
            let count = (&mut self.input)
                .take(bytes_left)
                .read_until(b'\n', &mut text)
                .map_err(|error| input_error(self.path, error))?;
            if count as u64 == bytes_left {
                return Err(input_error(
                    self.path,
                    format_args!("line {}: a statement is longer than 64 MiB", self.line),
                ));
            }
            (self.position, self.line) = (self.position + count as u64, self.line + 1);
            if !self.is_hsqldb && !is_copy && text.starts_with(b"INSERT ") {
                quotes += text[length..].iter().filter(|byte| **byte == b'\'').count();
            }
            if count == 0 || quotes % 2 == 0 {
                let is_end = text.is_empty();
                text.pop_if(|byte| *byte == b'\n');
                text.pop_if(|byte| *byte == b'\r');
                return Ok((!is_end).then_some(text));
            }
        }
    }
}

impl Dump {
    /// Opens and indexes a dump. Also returns the path of `security.xml` in the surrounding Openfire installation, if there is one.
    pub(super) fn open(location: &Path) -> Result<(Self, Option<PathBuf>)> {
        location.metadata().map_err(|error| input_error(location, error))?;
        let candidates =
            [location.into(), location.join("embedded-db/openfire.script"), location.join("openfire.script")];
        let path: PathBuf = candidates
            .into_iter()
            .find(|path: &PathBuf| path.is_file())
            .ok_or_else(|| input_error(location, "the directory has no openfire.script"))?;
        let is_hsqldb = path.extension().is_some_and(|extension| extension == "script");
        if is_hsqldb && path.with_extension("log").metadata().is_ok_and(|log| log.len() > 0) {
            return Err(input_error(
                &path,
                "Openfire is running or has crashed, so its latest data is not in this file; stop it cleanly first",
            ));
        }
        let security =
            path.parent().map(|directory| directory.join("../conf/security.xml")).filter(|path| path.is_file());
        let mut dump = Self { path, is_hsqldb, tables: HashMap::new(), lob_block_kib: 32 };
        dump.build_index()?;
        Ok((dump, security))
    }

    fn build_index(&mut self) -> Result<()> {
        let (mut statements, mut previous) = (StatementReader::open(&self.path, self.is_hsqldb, 0, 1)?, String::new());
        loop {
            let range = RowRange {
                start_offset: statements.position,
                start_line: statements.line,
                row_count: 0,
                is_copy_block: false,
            };
            let Some(bytes) = statements.next(false)? else { break };
            let (text, before) = (String::from_utf8_lossy(&bytes), std::mem::take(&mut previous));
            let text = text.trim_start_matches('\u{feff}');
            if let Some((name, columns, _)) = syntax::parse_table_and_columns(text, "INSERT INTO ") {
                let table = self.tables.entry(name.clone()).or_default();
                if before != name {
                    table.ranges.push(range);
                }
                table.ranges.last_mut().into_iter().for_each(|range| range.row_count += 1);
                table.columns = columns.unwrap_or(std::mem::take(&mut table.columns));
                previous = name;
            } else if let Some((name, Some(columns), _)) = syntax::parse_table_and_columns(text, "COPY ") {
                let mut range = RowRange {
                    start_offset: statements.position,
                    start_line: statements.line,
                    row_count: 0,
                    is_copy_block: true,
                };
                let truncated = || input_error(&self.path, format_args!("the file ends inside the table {name}"));
                while statements.next(true)?.ok_or_else(truncated)? != b"\\." {
                    range.row_count += 1;
                }
                self.tables.insert(name, Table { columns, ranges: vec![range] });
            } else if let Some((name, Some(columns), _)) = syntax::parse_table_and_columns(text, "CREATE MEMORY TABLE ")
            {
                self.tables.insert(name, Table { columns, ranges: Vec::new() });
            } else if let Some((name, ..)) = syntax::parse_table_and_columns(text, "CREATE CACHED TABLE ") {
                return Err(input_error(
                    &self.path,
                    format_args!(
                        "the table {name} is CACHED, so its rows are not in this file; use HSQLDB's SET TABLE {name} TYPE MEMORY"
                    ),
                ));
            } else if let Some(scale) = text.strip_prefix("SET FILES LOB SCALE ") {
                self.lob_block_kib = scale.trim().parse().unwrap_or(self.lob_block_kib);
            }
        }
        for mut names in DEFAULT_COLUMNS.lines().map(str::split_whitespace) {
            if let Some(table) =
                names.next().and_then(|name| self.tables.get_mut(name)).filter(|table| table.columns.is_empty())
            {
                table.columns = names.map(str::to_owned).collect();
            }
        }
        Ok(())
    }

    fn read(&self, name: &str, lobs: Option<&Lobs>, each: &mut RowCallback<'_>) -> Result<()> {
        let Some(Table { columns, ranges }) = self.tables.get(name) else { return Ok(()) };
        for range in ranges {
            let mut statements =
                StatementReader::open(&self.path, self.is_hsqldb, range.start_offset, range.start_line)?;
            for _ in 0..range.row_count {
                let (line, bytes) = (statements.line, statements.next(range.is_copy_block)?.unwrap_or_default());
                let values =
                    std::str::from_utf8(&bytes).map_err(|_| "it is not UTF-8".to_owned()).and_then(|text| match range
                        .is_copy_block
                    {
                        true => Ok(syntax::parse_copy_values(text)),
                        false => syntax::parse_insert_values(text, self.is_hsqldb, &|index, number| match lobs {
                            Some(lobs) if columns.get(index).is_some_and(|column| column == "payload") => {
                                lobs.text(number).map(Cow::from)
                            }
                            _ => Ok(number.into()),
                        }),
                    });
                match values {
                    Ok(values) if values.len() == columns.len() => each(Ok(&Row { columns, values: &values }))?,
                    Ok(values) => {
                        each(Err(format!("line {line}: {} values for {} columns", values.len(), columns.len())))?
                    }
                    Err(reason) => each(Err(format!("line {line}: {reason}")))?,
                }
            }
        }
        Ok(())
    }
}

impl Tables for Dump {
    fn has_table(&self, table: &str) -> bool {
        self.tables.contains_key(table)
    }

    fn table_names(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.tables.keys().cloned());
        names.sort();
        names
    }

    fn count(&mut self, table: &str) -> Result<u64> {
        Ok(self.tables.get(table).map_or(0, |table| table.ranges.iter().map(|range| range.row_count).sum()))
    }

    fn scan(&mut self, table: &str, order: &[&str], each: &mut RowCallback<'_>) -> Result<()> {
        let lobs = (table == "ofpubsubitem" && self.has_table("lob_ids")).then(|| Lobs::open(self)).transpose()?;
        // HSQLDB writes a table in the order of its key.
        if order.is_empty() || self.is_hsqldb {
            return self.read(table, lobs.as_ref(), each);
        }
        let mut rows = Vec::new();
        self.read(table, None, &mut |row| {
            let Ok(row) = row else { return each(row) };
            let owned =
                Vec::from_iter(row.values.iter().map(|value| value.as_deref().map(|text| Cow::from(text.to_owned()))));
            rows.push((Vec::from_iter(order.iter().map(|column| row.text(column).to_owned())), owned));
            Ok(())
        })?;
        rows.sort();
        rows.iter().try_for_each(|(_, values)| each(Ok(&Row { columns: &self.tables[table].columns, values })))
    }
}
