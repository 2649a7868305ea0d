//! Recognises the files that the import cannot read, and says how to convert them.

use std::path::Path;

pub(in crate::openfire) const SQL_SERVER_ROUTE: &str = "script the database with `mssql-scripter -S SERVER -d openfire -U USER \
    --schema-and-data -f openfire.sql`, or with Generate Scripts in Management Studio (schema and data), and import that file";
pub(in crate::openfire) const ORACLE_ROUTE: &str = "export the tables with Tools > Database Export in SQL Developer \
    (with DDL, format insert, UTF-8), and import that file";
pub(in crate::openfire) const CSV_ROUTE: &str =
    "export each table to a CSV file with a header, such as ofUser.csv, and import their directory";
pub(super) const DUMP_AGAIN: &str = "dump the whole database with `pg_dump --file=openfire.sql openfire` or `mysqldump \
    --single-transaction --default-character-set=utf8mb4 --result-file=openfire.sql openfire`, or export it with schema and data";

/// Quotes a path as one argument for a POSIX shell.
pub(super) fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let prefix = if text.starts_with('-') { "./" } else { "" };
    if text.chars().all(|it| it.is_ascii_alphanumeric() || "/._-".contains(it)) {
        format!("{prefix}{text}")
    } else {
        format!("'{prefix}{}'", text.replace('\'', r"'\''"))
    }
}

/// A name for a converted copy that differs from the original's.
fn output_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    match name.split_once(".csv") {
        Some((table, _)) => shell_word(&path.with_file_name(format!("{table}.converted.csv"))),
        None if name == "openfire.sql" => "converted.sql".into(),
        None => "openfire.sql".into(),
    }
}

fn convert(format: &str, command: &str) -> String {
    format!("this is {format}; run `{command}`, and import the result")
}

/// Advice for a file that begins with `head`, after any gzip compression is removed. `None` if it may be SQL or CSV.
pub(super) fn advice_for_file(path: &Path, head: &[u8], is_gzip: bool) -> Option<String> {
    advice_for_pg_archive(path, head, is_gzip)
        .or_else(|| advice_for_container(path, head))
        .or_else(|| advice_for_binary(path, head))
        .or_else(|| advice_for_text(path, head))
}

fn restore(format: &str, command: &str, route: &str) -> String {
    format!("this is {format}; restore it with `{command}`, then {route}")
}

fn advice_for_pg_archive(path: &Path, head: &[u8], is_gzip: bool) -> Option<String> {
    let is_archive = head.starts_with(b"PGDMP") || head.starts_with(b"toc.dat\0");
    if !is_archive {
        return None;
    }
    let file = shell_word(path);
    let output = output_name(path);
    let command = if is_gzip {
        format!("gzip -dc {file} | pg_restore -f {output}")
    } else {
        format!("pg_restore -f {output} {file}")
    };
    Some(convert("an archive in pg_dump's custom or tar format", &command))
}

/// Advice for the archives, compressed files and encodings that their first bytes identify.
fn advice_for_container(path: &Path, head: &[u8]) -> Option<String> {
    let file = shell_word(path);
    let output = output_name(path);
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    let unpack = |tool| convert(&format!("compressed with {tool}"), &format!("{tool} -dc {file} > {output}"));
    Some(match head {
        [b'P', b'K', ..] if extension == "bacpac" || extension == "dacpac" => restore(
            "a package of SQL Server",
            &format!(
                "sqlpackage /Action:Import /SourceFile:{file} /TargetServerName:SERVER /TargetDatabaseName:openfire"
            ),
            SQL_SERVER_ROUTE,
        ),
        [b'P', b'K', ..] if extension == "xlsx" || extension == "ods" => format!("this is a spreadsheet; {CSV_ROUTE}"),
        [b'P', b'K', 3, 4, ..] => convert("a ZIP archive", &format!("unzip {file} -d openfire-dump")),
        [b'7', b'z', 0xbc, 0xaf, ..] | [b'R', b'a', b'r', b'!', ..] => {
            convert("a 7z or RAR archive", &format!("7z x -oopenfire-dump {file}"))
        }
        [0xfd, b'7', b'z', b'X', b'Z', ..] => unpack("xz"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => unpack("zstd"),
        [b'B', b'Z', b'h', ..] => unpack("bzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => unpack("lz4"),
        [0x1f, 0x8b, ..] => unpack("gzip"),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            convert("UTF-32", &format!("iconv -f UTF-32 -t UTF-8 {file} > {output}"))
        }
        _ => return None,
    })
}

/// Advice for tar archives, the databases' own backup formats, and any other binary file.
fn advice_for_binary(path: &Path, head: &[u8]) -> Option<String> {
    let file = shell_word(path);
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    let is_binary = head.iter().take(512).any(|byte| *byte == 0);
    let is_tar = is_binary && head.get(257..262) == Some(b"ustar");
    let is_sql_server_backup =
        head.starts_with(b"TAPE") || head.starts_with(b"MSSQLBAK") || (is_binary && extension == "bak");
    let is_oracle_export = head.get(3..11) == Some(b"EXPORT:V");
    if is_tar {
        Some(convert("a tar archive", &format!("tar -xf {file} --one-top-level=openfire-dump")))
    } else if is_sql_server_backup {
        Some(restore("a backup of SQL Server", "RESTORE DATABASE openfire FROM DISK = 'FILE'", SQL_SERVER_ROUTE))
    } else if is_oracle_export {
        Some(restore("a file of Oracle's exp", &format!("imp USER file={file} full=y"), ORACLE_ROUTE))
    } else if is_binary && extension == "dmp" {
        let name = shell_word(path.file_name().unwrap_or_default().as_ref());
        let command = format!("impdp USER directory=DATA_PUMP_DIR dumpfile={name}");
        Some(restore("a file of Oracle Data Pump", &command, ORACLE_ROUTE))
    } else if head.starts_with(b"SQLite format 3") {
        Some(
            "this is an SQLite database, which Openfire does not use; for Vesta's own, see `vesta import sqlite`"
                .into(),
        )
    } else if is_binary {
        Some(format!("this is a binary file of an unknown format; {DUMP_AGAIN}"))
    } else {
        None
    }
}

fn advice_for_text(path: &Path, head: &[u8]) -> Option<String> {
    let file = shell_word(path);
    if !has_only_returns(head) {
        return advice_for_xml(&file, head);
    }
    let output = output_name(path);
    Some(convert("text with CR as the line ending", &format!(r"gzip -dcf {file} | tr '\r' '\n' > {output}")))
}

/// Whether lines end with a carriage return alone. A line feed may still occur inside a value, so only the first line
/// ending counts.
fn has_only_returns(head: &[u8]) -> bool {
    let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let outside_values = first_line.split(|byte| *byte == b'\'').next().unwrap_or_default();
    outside_values.trim_ascii_end().contains(&b'\r')
}

fn advice_for_xml(file: &str, head: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(head);
    let text = text.trim_start_matches('\u{feff}').trim_start();
    if !text.starts_with('<') {
        return None;
    }
    let advice = if text.contains("urn:xmpp:pie:") {
        format!("this is XEP-0227; run `vesta import xep0227 {file}`")
    } else if text.contains("<Openfire") {
        "this is the export plug-in's own format; import Openfire's database, or export as XEP-0227 for `vesta import xep0227`".into()
    } else {
        format!("this is XML, not SQL; {DUMP_AGAIN}")
    };
    Some(advice)
}

/// Advice for a directory without `openfire.script`. `None` if it may hold a file for each table.
pub(super) fn advice_for_directory(path: &Path) -> Option<String> {
    let has = |names: &[&str]| names.iter().any(|name| path.join(name).exists());
    if has(&["toc.dat"]) {
        Some(convert("pg_dump's directory format", &format!("pg_restore -f openfire.sql {}", shell_word(path))))
    } else if has(&["PG_VERSION", "backup_manifest", "ibdata1", "db.opt", "ofUser.ibd"]) {
        Some(format!("these are a database server's own files; start the server on them, and {DUMP_AGAIN}"))
    } else if has(&["@.json", "ofUser.txt", "ofuser.txt"]) {
        Some(format!("the rows are in text files, as from MySQL Shell or `mysqldump --tab`; {DUMP_AGAIN}"))
    } else {
        None
    }
}
