//! Recognises the database that wrote a dump.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// SQL that shows no sign of its database.
    #[default]
    Standard,
    Postgres,
    MySql,
    SqlServer,
    Oracle,
    Hsqldb,
    Csv,
}

/// Text in lower case that only one database's tools write. The first match in a line wins.
const SIGNS: [(Dialect, &[&str]); 5] = [
    (
        Dialect::Hsqldb,
        &[
            "set database ",
            "set files ",
            "memory table ",
            "cached table ",
            "public authorization dba",
            "into blocks values(",
        ],
    ),
    (Dialect::MySql, &["mysql dump", "mariadb dump", "phpmyadmin", "/*!", "/*m!", "`", "engine="]),
    (
        Dialect::Postgres,
        &[
            "postgresql database",
            "client_encoding",
            "standard_conforming",
            "\\connect",
            " public.",
            "\"public\".",
            "from stdin",
        ],
    ),
    (Dialect::SqlServer, &["use [", "[dbo]", "dbo.", "table [", "insert [", "into [", "set ansi_nulls"]),
    (Dialect::Oracle, &["rem inserting", "set define off", "varchar2"]),
];

impl Dialect {
    /// Looks at the start of a file, up to its first row, so that users' text cannot decide.
    pub fn detect(head: &[u8]) -> Self {
        for line in String::from_utf8_lossy(head).to_ascii_lowercase().lines() {
            let code = line.split('\'').next().unwrap_or_default();
            if let Some((dialect, _)) = SIGNS.iter().find(|(_, signs)| signs.iter().any(|sign| code.contains(sign))) {
                return *dialect;
            }
            if code.trim_start().starts_with("insert ") {
                break;
            }
        }
        Self::Standard
    }
}
