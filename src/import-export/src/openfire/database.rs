//! Opens Openfire's database, given as a path, a URL, or the JDBC URL from `openfire.xml`.

use std::path::PathBuf;

use super::dump::Dump;
use super::dump::formats::{CSV_ROUTE, ORACLE_ROUTE, SQL_SERVER_ROUTE};
use super::live::LiveDatabase;
use super::tables::Tables;
use crate::ItemKind;
use crate::{Error, Importer, Result};

/// Tables that every Openfire has.
const CORE_TABLES: [&str; 13] = [
    "ofproperty",
    "ofuserflag",
    "ofroster",
    "ofgroup",
    "ofgroupuser",
    "ofvcard",
    "ofoffline",
    "ofprivacylist",
    "ofmucroom",
    "ofmucaffiliation",
    "ofmucmember",
    "ofmucconversationlog",
    "ofpubsubitem",
];

/// Opens the database, and reports the core tables that it lacks. Also returns the path of `security.xml` in the
/// surrounding Openfire installation, if there is one.
pub(super) fn open(importer: &mut Importer, location: &str) -> Result<(Box<dyn Tables>, Option<PathBuf>)> {
    let (tables, security_xml) = open_location(importer, location)?;
    if !tables.has_table("ofuser") {
        let advice =
            "if the tables are in another schema of PostgreSQL, add ?options=-csearch_path%3DSCHEMA to the URL";
        return Err(Error::Input(format!("this is not Openfire's database: it has no table ofUser; {advice}")));
    }
    for name in CORE_TABLES.iter().filter(|name| !tables.has_table(name)) {
        let reason = "not found, and taken to be empty; if one has rows, add it to the dump or grant SELECT on it";
        importer.report.record_changed(ItemKind::Tables, name, reason);
    }
    Ok((tables, security_xml))
}

fn open_location(importer: &mut Importer, location: &str) -> Result<(Box<dyn Tables>, Option<PathBuf>)> {
    let is_url = location.contains("://") || location.starts_with("jdbc:");
    if !is_url {
        let dump = Dump::open(location, &mut importer.report)?;
        let security_xml = dump.security_xml_path();
        return Ok((Box::new(dump), security_xml));
    }
    // The messages omit the URL, which may hold a password.
    let scheme = location.trim_start_matches("jdbc:").trim_start_matches("jtds:").split(':').next();
    let advice = match scheme {
        Some("postgres" | "postgresql" | "mysql" | "mariadb") => {
            // A JDBC URL that was copied from `openfire.xml` still has the escapes of XML.
            let url = if location.starts_with("jdbc:") { location.replace("&amp;", "&") } else { location.into() };
            return Ok((Box::new(LiveDatabase::connect(importer.runtime.clone(), &url)?), None));
        }
        Some("sqlserver" | "mssql" | "microsoft") => format!("Vesta cannot connect to SQL Server; {SQL_SERVER_ROUTE}"),
        Some("oracle") => format!("Vesta cannot connect to Oracle; {ORACLE_ROUTE}"),
        Some("hsqldb") => "for the embedded database, stop Openfire and name its directory".into(),
        _ => format!("the URL must begin with postgres:// or mysql://; for another database, {CSV_ROUTE}"),
    };
    Err(Error::Input(advice))
}
