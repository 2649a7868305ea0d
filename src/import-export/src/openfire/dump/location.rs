//! Finds the files of a dump, and Openfire's database among those that they hold.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use super::formats::{self, DUMP_AGAIN};
use super::index::Table;
use super::input::plain_name;
use super::syntax::TableName;
use super::{KIND, layouts};
use crate::Report;

/// `PATH`, or `PATH#NAME` for one of several databases or schemas.
pub(super) struct Location {
    pub path: PathBuf,
    namespace: Option<String>,
}

fn namespace_label(name: &TableName) -> &str {
    if name.namespace.is_empty() { "public" } else { &name.namespace }
}

impl Location {
    /// Splits off `#NAME`, unless the `#` is part of an existing file's name.
    pub fn parse(text: &str) -> Self {
        match text.rsplit_once('#') {
            Some((path, name)) if !Path::new(text).exists() && Path::new(path).exists() => {
                Self { path: path.into(), namespace: Some(name.to_lowercase()) }
            }
            _ => Self { path: text.into(), namespace: None },
        }
    }

    /// The files to read: the named file, the script of an embedded database, or a directory's SQL and CSV files.
    pub fn files(&self, report: &mut Report) -> io::Result<Vec<PathBuf>> {
        if !self.path.metadata()?.is_dir() {
            return Ok(vec![self.path.clone()]);
        }
        let scripts = ["embedded-db/openfire.script", "openfire.script"].map(|name| self.path.join(name));
        if let Some(script) = scripts.into_iter().find(|path| path.is_file()) {
            return Ok(vec![script]);
        }
        if let Some(advice) = formats::advice_for_directory(&self.path) {
            return Err(io::Error::other(advice));
        }
        self.sql_and_csv_files(report)
    }

    /// The directory's SQL and CSV files, sorted by name. Reports its other entries, and fails if it has no such file.
    fn sql_and_csv_files(&self, report: &mut Report) -> io::Result<Vec<PathBuf>> {
        let paths = self.path.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<_>>>()?;
        let mut files = Vec::new();
        for path in paths {
            let name = plain_name(&path);
            let is_configuration = ["conf", "security.xml", "openfire.xml"].contains(&name.as_str());
            if name.starts_with('.') || is_configuration {
                continue;
            }
            match name.rsplit('.').next() {
                Some("sql" | "csv") if path.is_file() => files.push(path),
                _ => report.record_skipped(KIND, path.display(), "only a directory's .sql and .csv files are read"),
            }
        }
        if files.is_empty() {
            return Err(io::Error::other(
                "the directory has no openfire.script, and no .sql or .csv files; if Openfire uses a database \
                    server, name its URL or a dump",
            ));
        }
        Ok(files)
    }

    /// Keeps the tables of Openfire's database.
    pub fn select(
        &self,
        tables: BTreeMap<TableName, Table>,
        report: &mut Report,
    ) -> Result<BTreeMap<String, Table>, String> {
        let chosen = self.choose(&tables)?;
        let mut selected = BTreeMap::new();
        for (name, table) in tables {
            if namespace_label(&name) == chosen {
                selected.insert(name.table, table);
            } else if self.namespace.is_none() && layouts::is_known(&name.table) && table.row_count() > 0 {
                let subject = format!("{}.{}", namespace_label(&name), name.table);
                report.record_skipped(KIND, subject, "the table is in another database or schema than ofUser");
            }
        }
        Ok(selected)
    }

    /// The database or schema to import: the only one with a table `ofUser`, or the one that the operator has named.
    /// Those without any rows count only if none has rows.
    fn choose(&self, tables: &BTreeMap<TableName, Table>) -> Result<String, String> {
        let mut candidates = Vec::from_iter(tables.keys().filter(|name| name.table == "ofuser").map(namespace_label));
        let has_rows =
            |label: &&str| tables.values().any(|it| namespace_label(&it.name) == *label && it.row_count() > 0);
        if candidates.iter().any(has_rows) {
            candidates.retain(has_rows);
        }
        match (&candidates[..], &self.namespace) {
            ([], _) if tables.keys().any(|name| name.table == "jiveuser") => {
                Err("this database is from before Openfire 3.6; let a newer Openfire upgrade it first".into())
            }
            ([], _) => Err(format!(
                "this is not Openfire's database: it has no table ofUser; if each table has its own file, name \
                    their directory, or else {DUMP_AGAIN}"
            )),
            ([only], None) => Ok((*only).into()),
            (_, Some(name)) if candidates.contains(&name.as_str()) => Ok(name.clone()),
            ([first, ..], _) => {
                let example = formats::shell_word(format!("{}#{}", self.path.display(), first.escape_debug()).as_ref());
                Err(format!(
                    "Openfire's tables are in the databases or schemas {candidates:?}; choose one, as in `vesta \
                        import openfire {example}`"
                ))
            }
        }
    }
}
