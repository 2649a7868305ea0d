//! The state that a dump's comments and `SET` statements change.

use std::io;

use encoding_rs::Encoding;

use super::dialect::Dialect;

/// The start and end markers: the beginnings of the comments that a tool writes before and after its data.
const MARKERS: [(&str, &str); 7] = [
    ("PostgreSQL database cluster dump", "PostgreSQL database cluster dump complete"),
    ("PostgreSQL database dump", "PostgreSQL database dump complete"),
    ("MySQL dump ", "Dump completed"),
    ("MariaDB dump", "Dump completed"),
    ("!40101 SET @OLD_SQL_MODE=", "!40101 SET SQL_MODE="),
    ("!40101 SET @OLD_COLLATION_CONNECTION=", "!40101 SET COLLATION_CONNECTION="),
    // Adminer ends with the date.
    ("Adminer ", "20"),
];

/// A table's name in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableName {
    /// `database.schema`, without the parts that are unknown or the default.
    pub namespace: String,
    pub table: String,
}

#[derive(Clone, Default)]
pub struct Session {
    pub dialect: Dialect,
    pub has_backslash_escapes: bool,
    /// Whether every line feed has gained a carriage return, also inside strings.
    pub has_added_returns: bool,
    /// Whether the text is known to be UTF-8, whatever it declares.
    pub is_unicode: bool,
    /// The table that a CSV file holds.
    pub csv_table: String,
    /// The declared character set, in lower case.
    pub charset: Option<String>,
    /// The size of a block of HSQLDB's large objects.
    pub lob_block_kib: Option<u32>,
    /// `None` for UTF-8.
    pub(super) encoding: Option<&'static Encoding>,
    pub(super) database: String,
    pub(super) schema: String,
    /// Whether `LOCK TABLES` awaits its `UNLOCK TABLES`.
    pub(super) is_locked: bool,
    /// The state of each of [`MARKERS`].
    markers: [Marker; MARKERS.len()],
}

/// Which of a pair of start and end markers have been read.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Marker {
    #[default]
    Unseen,
    Open,
    Closed,
}

impl Session {
    pub fn new(dialect: Dialect) -> Self {
        Self { dialect, has_backslash_escapes: dialect == Dialect::MySql, ..Self::default() }
    }

    pub fn has_end_marker(&self) -> bool {
        self.markers.contains(&Marker::Closed)
    }

    /// Whether the dump would be truncated if it ended here.
    pub(super) fn awaits_end_marker(&self) -> bool {
        self.is_locked || self.markers.contains(&Marker::Open)
    }

    /// Applies a comment that is a marker, or in which MySQL names the character set or the database.
    pub(super) fn read_comment(&mut self, comment: &[u8]) -> io::Result<()> {
        let comment = String::from_utf8_lossy(comment.trim_ascii());
        for ((start, end), marker) in MARKERS.iter().zip(&mut self.markers) {
            if comment.starts_with(end) {
                // An end marker counts only after its start marker.
                if *marker == Marker::Open {
                    *marker = Marker::Closed;
                }
            } else if comment.starts_with(start) {
                *marker = Marker::Open;
            }
        }
        match Vec::from_iter(comment.split_whitespace().take(4))[..] {
            [version, "SET", "NAMES", charset] if version.starts_with('!') => {
                self.set_charset(charset.trim_matches('\''))?
            }
            ["Host:", _, "Database:", name] => self.database = name.to_lowercase(),
            _ => {}
        }
        Ok(())
    }

    /// Applies a `SET` statement, given as its words and strings in lower case.
    pub(super) fn set(&mut self, words: &[&str]) -> io::Result<()> {
        if let ["files", "lob", "scale", size, ..] = words {
            self.lob_block_kib = size.parse().ok();
        }
        let ([name, "to", value, ..] | [name, value, ..]) = words else { return Ok(()) };
        match *name {
            "names" | "client_encoding" => self.set_charset(value)?,
            "standard_conforming_strings" => self.has_backslash_escapes = *value == "off",
            "sql_mode" => self.has_backslash_escapes = !value.contains("no_backslash_escapes"),
            "search_path" => self.schema = (*value).into(),
            _ => {}
        }
        Ok(())
    }

    fn set_charset(&mut self, name: &str) -> io::Result<()> {
        let name = name.to_lowercase();
        let encoding =
            Encoding::for_label(Self::encoding_label(&name).as_bytes()).filter(|it| it.is_ascii_compatible());
        let encoding = encoding.ok_or_else(|| {
            io::Error::other(format!(
                "the character set {name:?} is not supported; dump again with `pg_dump --encoding=UTF8` or \
                    `mysqldump --default-character-set=utf8mb4`"
            ))
        })?;
        self.encoding = (encoding != encoding_rs::UTF_8 && !self.is_unicode).then_some(encoding);
        // These two names do not say how the text is encoded.
        self.charset = (name != "sql_ascii" && name != "binary").then_some(name);
        Ok(())
    }

    /// Translates PostgreSQL's and MySQL's names to those of the Encoding Standard.
    fn encoding_label(name: &str) -> String {
        let label = match name {
            "utf8mb3" | "utf8mb4" | "unicode" | "sql_ascii" | "binary" => "utf-8",
            "latin7" => "iso-8859-13",
            "latin8" => "iso-8859-14",
            "latin9" => "iso-8859-15",
            "latin10" => "iso-8859-16",
            "koi8r" => "koi8-r",
            "koi8u" => "koi8-u",
            "win866" => "ibm866",
            "cp932" => "sjis",
            "ujis" | "eucjpms" => "euc-jp",
            "euckr" | "uhc" => "euc-kr",
            "euc_cn" => "gbk",
            "tis620" => "tis-620",
            other => other,
        };
        label.replace("win", "windows-").replace('_', "-")
    }

    /// Resolves a name such as `table`, `schema.table` or `database.schema.table`.
    pub(super) fn resolve(&self, mut parts: Vec<String>) -> TableName {
        let table = parts.pop().unwrap_or_default();
        let (database, schema): (&str, &str) = match (self.dialect, &parts[..]) {
            (Dialect::Hsqldb, _) => ("", ""),
            (_, []) => (&self.database, &self.schema),
            (Dialect::MySql, [database]) => (database, ""),
            (_, [schema]) => (&self.database, schema),
            (_, [.., database, schema]) => (database, schema),
        };
        let namespace = match (database, schema) {
            (name, "" | "public" | "dbo") | ("", name) => name.into(),
            _ => format!("{database}.{schema}"),
        };
        TableName { namespace, table }
    }
}
