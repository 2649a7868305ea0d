//! The list of a backup's files with their checksums.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Component, Path};

use aws_lc_rs::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use super::disk::{if_exists, write_private_file};
use super::layout::{DATABASE, MANIFEST};
use super::{Result, read_error, write_error};

/// Rises when an older release could not restore a backup correctly.
pub(super) const FORMAT: u32 = 1;
const READ_BUFFER_BYTES: usize = 256 * 1024;
const BYTE_ORDER_MARK: char = '\u{feff}';

#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) format: u32,
    /// An RFC 3339 time.
    pub(super) created_at: String,
    /// Whether the operator has chosen to leave out the uploads.
    pub(super) without_uploads: bool,
    /// Why files of the data directory are not in the backup.
    pub(super) read_errors: Vec<String>,
    pub(super) files: BTreeMap<String, Checksum>,
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum {
    pub(super) bytes: u64,
    sha256: String,
}

impl Checksum {
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        Self::of_content(File::open(path)?)
    }

    pub(super) fn of_content(content: impl io::Read) -> io::Result<Self> {
        let mut file = BufReader::with_capacity(READ_BUFFER_BYTES, content);
        let mut digest = Context::new(&SHA256);
        let mut bytes = 0;
        loop {
            let chunk = file.fill_buf()?;
            if chunk.is_empty() {
                break;
            }
            digest.update(chunk);
            let length = chunk.len();
            file.consume(length);
            bytes += length as u64;
        }
        Ok(Self { bytes, sha256: data_encoding::HEXLOWER.encode(digest.finish().as_ref()) })
    }
}

impl Manifest {
    /// `None` if the backup has no manifest.
    pub(super) fn read(backup: &Path) -> Result<Option<Self>> {
        let path = backup.join(MANIFEST);
        let text = if_exists(std::fs::read_to_string(&path)).map_err(read_error(&path))?;
        text.as_deref().map(Self::parse).transpose().map_err(read_error(&path))
    }

    fn parse(text: &str) -> std::result::Result<Self, String> {
        let manifest: Self = serde_json::from_str(text.trim_start_matches(BYTE_ORDER_MARK))
            .map_err(|error| format!("it is damaged ({error}); use another copy of the backup"))?;
        if manifest.format > FORMAT {
            return Err("a newer release has made this backup; use that release".into());
        }
        let is_inside = |name: &str| Path::new(name).components().all(|it| matches!(it, Component::Normal(_)));
        if let Some(name) = manifest.files.keys().find(|name| !is_inside(name)) {
            return Err(format!("it lists {name}, which is outside the backup"));
        }
        if !manifest.files.contains_key(DATABASE) {
            return Err(format!("it does not list {DATABASE}"));
        }
        Ok(manifest)
    }

    pub(super) fn write(&self, backup: &Path) -> Result<()> {
        let path = backup.join(MANIFEST);
        let text = serde_json::to_vec_pretty(self).map_err(write_error(&path))?;
        write_private_file(&path, &text).map_err(write_error(&path))
    }
}
