//! Exports all data of one account as a ZIP archive.
//!
//! - `account.xml`: the account as XEP-0227, without credentials
//! - `elsewhere.xml`: its login history and recovery email, and the modules' data: its groups, its affiliations with
//!   nodes and rooms, and its messages in rooms
//! - `files/`: its uploaded files
//! - `missing-files.txt`: the files that could not be read, if there are any

use std::io::Write;

use futures_util::StreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use vesta_management::Declarations;
use vesta_management::personal_data::ExportPart;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Element};
use zip::write::{SimpleFileOptions, StreamWriter, ZipWriter};

use crate::Result;
use crate::xep0227::{Exporter, NS_VESTA, write_line};

/// The file storage, or why it cannot be used.
pub type FileStoreResult = Result<std::sync::Arc<dyn ObjectStore>, String>;

/// A file that the account has uploaded.
struct Upload {
    /// The segments of its path in the file storage. The last one is the file's id.
    object_path: Vec<String>,
    name: String,
}

/// Writes the archive, and returns how many files are missing from it.
pub fn export(
    exporter: &Exporter<'_>,
    modules: &Declarations,
    files: &FileStoreResult,
    account: &BareJid,
    out: impl Write,
) -> Result<usize> {
    let mut zip = ZipWriter::new_stream(out);
    let options = SimpleFileOptions::default().large_file(true);
    zip.start_file("account.xml", options).map_err(std::io::Error::other)?;
    exporter.write_account(&mut zip, account)?;
    zip.start_file("elsewhere.xml", options).map_err(std::io::Error::other)?;
    let mut missing = Vec::new();
    for upload in write_elsewhere(exporter, modules, account, &mut zip)? {
        if let Some(reason) = add_file(exporter, files, &upload, &mut zip, options)? {
            missing.push(format!("{}: {reason}\n", upload.name));
        }
    }
    if !missing.is_empty() {
        zip.start_file("missing-files.txt", options).map_err(std::io::Error::other)?;
        zip.write_all(missing.concat().as_bytes())?;
    }
    zip.finish().map_err(std::io::Error::other)?.flush()?;
    Ok(missing.len())
}

/// Copies an uploaded file into the ZIP archive. Returns the reason if the file cannot be read.
fn add_file(
    exporter: &Exporter<'_>,
    files: &FileStoreResult,
    upload: &Upload,
    zip: &mut ZipWriter<StreamWriter<impl Write>>,
    options: SimpleFileOptions,
) -> Result<Option<String>> {
    let path = Path::from_iter(upload.object_path.iter().map(String::as_str));
    let store = match files {
        Ok(store) => store,
        Err(reason) => return Ok(Some(reason.clone())),
    };
    let mut parts = match exporter.runtime.block_on(store.as_ref().get(&path)) {
        Ok(object) => object.into_stream(),
        Err(error) => return Ok(Some(error.to_string())),
    };
    let id = upload.object_path.last().map_or("", String::as_str);
    let file_name = upload.name.replace(['/', '\\'], "_");
    zip.start_file(format!("files/{id}/{file_name}"), options).map_err(std::io::Error::other)?;
    while let Some(part) = exporter.runtime.block_on(parts.next()) {
        zip.write_all(&part.map_err(std::io::Error::other)?)?;
    }
    Ok(None)
}

fn write_logins(exporter: &Exporter<'_>, account: &BareJid, out: &mut dyn Write) -> Result<()> {
    for login in exporter.runtime.block_on(exporter.store.logins(account))? {
        let element = Element::new(NS_VESTA, "login")
            .with("time", DateTime::from_unix_ms(login.last_at).to_string())
            .with("address", login.address)
            .with("method", login.method)
            .with("result", login.outcome)
            .with("attempts", login.attempts.to_string());
        write_line(out, &element, NS_VESTA)?;
    }
    Ok(())
}

/// Writes `elsewhere.xml`, and returns the uploaded files that it lists.
fn write_elsewhere(
    exporter: &Exporter<'_>,
    modules: &Declarations,
    account: &BareJid,
    out: &mut dyn Write,
) -> Result<Vec<Upload>> {
    let mut parts = std::pin::pin!(modules.export(exporter.store, account));
    let mut uploads = Vec::new();
    writeln!(out, "<elsewhere xmlns='{NS_VESTA}'>")?;
    while let Some(part) = exporter.runtime.block_on(parts.next()) {
        let element = match part.map_err(std::io::Error::other)? {
            ExportPart::Membership { kind, entity, details } => {
                Element::new(NS_VESTA, "membership").with("kind", kind).with("in", entity).with_children(details)
            }
            ExportPart::Message { archive_owner, message } => {
                let with_audit_data = false;
                Exporter::archive_result(&archive_owner, &message, with_audit_data)?
            }
            ExportPart::Element(element) => element,
            ExportPart::File { object_path, name } => {
                uploads.push(Upload { object_path, name });
                continue;
            }
        };
        write_line(out, &element, NS_VESTA)?;
    }
    write_logins(exporter, account, out)?;
    if let Some(recovery) = exporter.runtime.block_on(exporter.store.recovery_email(account))? {
        let element = Element::new(NS_VESTA, "recovery-email").with_text(recovery.email);
        write_line(out, &element, NS_VESTA)?;
    }
    out.write_all(b"</elsewhere>\n")?;
    Ok(uploads)
}
