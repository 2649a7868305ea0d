//! Everything about one account, as a ZIP archive.
//!
//! | file | content |
//! |---|---|
//! | `account.xml` | the account as XEP-0227, without credentials |
//! | `elsewhere.xml` | its groups, its affiliations with rooms and pubsub nodes, and its messages in rooms' archives |
//! | `files/` | its uploaded files |
//! | `missing-files.txt` | the files that could not be read, if there are any |

use std::io::Write;

use futures_util::StreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use vesta_engine::StoreError;
use vesta_engine::log::{LogId, LoggedMessage};
use vesta_modules::erasure::is_from_occupant;
use vesta_modules::stored::{self, Upload};
use vesta_modules::xep0045_muc::occupant_id_in;
use vesta_storage::SqlStore;
use vesta_xmpp::{BareJid, Element};
use zip::write::{SimpleFileOptions, StreamWriter, ZipWriter};

use crate::Result;
use crate::xep0227::{Exporter, OWN};

/// The file storage, or why it cannot be used.
pub type Files = std::result::Result<std::sync::Arc<dyn ObjectStore>, String>;

/// A file's name in the file storage.
pub fn object(upload: &Upload) -> Path {
    Path::from_iter(upload.object.iter().map(String::as_str))
}

/// Reads an account's messages in the archives of all rooms, a part at a time.
pub struct RoomMessages<'a> {
    store: &'a SqlStore,
    account: &'a BareJid,
    /// The last room, with the account's occupant id in it.
    room: Option<(BareJid, String)>,
    /// Where that room's next part begins.
    after: Option<LogId>,
}

impl<'a> RoomMessages<'a> {
    /// Before the first room.
    pub fn new(store: &'a SqlStore, account: &'a BareJid) -> Self {
        Self { store, account, room: None, after: None }
    }

    /// The next part, which may be empty. Every room has at least one.
    pub async fn next(&mut self) -> std::result::Result<Option<(BareJid, Vec<LoggedMessage>)>, StoreError> {
        if self.after.is_none() {
            let last = self.room.as_ref().map_or("", |(room, _)| room.as_str());
            let Some((name, value)) = self.store.next_value("room", last).await? else { return Ok(None) };
            let room = BareJid::from_prepared(&name).ok().zip(occupant_id_in(&value, self.account));
            self.room = Some(room.ok_or_else(|| StoreError::Broken(format!("the room {name} is corrupt")))?);
        }
        let Some((room, id)) = &self.room else { return Ok(None) };
        let (mut messages, after) = self.store.messages_containing(room, id, self.after.unwrap_or_default()).await?;
        // Somebody else may have quoted the id.
        messages.retain(|message| Element::parse(&message.stanza).is_ok_and(|it| is_from_occupant(&it, id)));
        self.after = after;
        Ok(Some((room.clone(), messages)))
    }
}

/// Writes the archive, and returns how many files are missing from it.
pub fn export(exporter: &Exporter<'_>, files: &Files, account: &BareJid, out: impl Write) -> Result<usize> {
    let (mut zip, options) = (ZipWriter::new_stream(out), SimpleFileOptions::default().large_file(true));
    zip.start_file("account.xml", options).map_err(std::io::Error::other)?;
    exporter.account(&mut zip, account)?;
    zip.start_file("elsewhere.xml", options).map_err(std::io::Error::other)?;
    elsewhere(exporter, account, &mut zip)?;
    let mut missing = Vec::new();
    for upload in exporter.runtime.block_on(stored::uploads(exporter.store, account))? {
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

/// Returns why the file cannot be read.
fn add_file(
    exporter: &Exporter<'_>,
    files: &Files,
    upload: &Upload,
    zip: &mut ZipWriter<StreamWriter<impl Write>>,
    options: SimpleFileOptions,
) -> Result<Option<String>> {
    let get = |store: std::sync::Arc<dyn ObjectStore>| {
        exporter.runtime.block_on(store.get(&object(upload))).map_err(|error| error.to_string())
    };
    let mut parts = match files.clone().and_then(get) {
        Ok(object) => object.into_stream(),
        Err(reason) => return Ok(Some(reason)),
    };
    // The upload service has refused names with path separators.
    zip.start_file(format!("files/{}/{}", upload.object[2], upload.name), options).map_err(std::io::Error::other)?;
    while let Some(part) = exporter.runtime.block_on(parts.next()) {
        zip.write_all(&part.map_err(std::io::Error::other)?)?;
    }
    Ok(None)
}

fn elsewhere(exporter: &Exporter<'_>, account: &BareJid, out: &mut dyn Write) -> Result<()> {
    let Exporter { runtime, store, .. } = exporter;
    writeln!(out, "<elsewhere xmlns='{OWN}'>")?;
    let mut line = |element: Element| out.write_all(&[&element.to_bytes(OWN)[..], b"\n"].concat());
    let mut memberships = Vec::new();
    for (kind, prefix) in [("group", "group:member:"), ("room", "person:"), ("pubsub", "pubsub:member:")] {
        for (holder, head) in runtime.block_on(store.holders_of(&format!("{prefix}{account}"), "group"))? {
            memberships.push(
                Element::new(OWN, "membership")
                    .with("kind", kind)
                    .with("in", holder)
                    .with_children(Element::parse(&head).ok()),
            );
        }
    }
    memberships.into_iter().try_for_each(&mut line)?;
    let mut messages = RoomMessages::new(store, account);
    while let Some((room, part)) = runtime.block_on(messages.next())? {
        for message in &part {
            line(Exporter::archived(&room, message)?)?;
        }
    }
    Ok(out.write_all(b"</elsewhere>\n")?)
}
