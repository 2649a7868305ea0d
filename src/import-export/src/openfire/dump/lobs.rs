//! Reads HSQLDB's large objects (LOBs), which are UTF-16 text stored in blocks of the `.lobs` file.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::Dump;
use crate::{Result, input_error};

const LOB_BYTES_MAX: u64 = 32 << 20;

#[derive(Default)]
struct Lob {
    size_bytes: u64,
    /// The offset in the object, the offset in the file, and the length of each part.
    parts: Vec<[u64; 3]>,
}

pub(super) struct Lobs {
    file: File,
    lobs: HashMap<String, Lob>,
}

/// Another file of the database whose script is at `path`.
pub(super) fn sibling(path: &Path, extension: &str) -> PathBuf {
    let is_gzip = path.extension().is_some_and(|it| it == "gz");
    if is_gzip { path.with_extension("").with_extension(extension) } else { path.with_extension(extension) }
}

impl Lobs {
    /// Returns `None` if the dump has no large objects.
    pub(super) fn open(dump: &Dump) -> Result<Option<Self>> {
        let Some(range) = dump.tables.get("lob_ids").and_then(|table| table.ranges.first()) else { return Ok(None) };
        let block_bytes = u64::from(range.session.lob_block_kib.unwrap_or(32)) << 10;
        let path = sibling(&dump.path, "lobs");
        let mut lobs = HashMap::<_, Lob>::new();
        let file = File::open(&path)
            .map_err(|error| input_error(&path, format_args!("{error}; it holds the bookmarks and PEP items")))?;
        for table in ["lob_ids", "lobs"] {
            dump.read(table, &mut |row| {
                let row = row.map_err(|place| input_error(&dump.path, place))?;
                let lob = lobs.entry(row.text("lob_id").to_owned()).or_default();
                let number = |column| row.number(column).unwrap_or(0).unsigned_abs();
                match table {
                    // The length counts UTF-16 units of two bytes.
                    "lob_ids" => lob.size_bytes = number("lob_length").saturating_mul(2),
                    _ => lob.parts.push(
                        ["block_offset", "block_addr", "block_count"].map(|it| number(it).saturating_mul(block_bytes)),
                    ),
                }
                Ok(())
            })?;
        }
        Ok(Some(Self { file, lobs }))
    }

    pub(super) fn text(&self, id: &str) -> Result<String, String> {
        let lob = self
            .lobs
            .get(id)
            .filter(|lob| lob.size_bytes <= LOB_BYTES_MAX)
            .ok_or_else(|| format!("large object {id} is missing or larger than 32 MiB"))?;
        let mut bytes = vec![0; lob.size_bytes as usize];
        for &[offset, address, length] in lob.parts.iter().filter(|[offset, ..]| *offset < lob.size_bytes) {
            let part = &mut bytes[offset as usize..offset.saturating_add(length).min(lob.size_bytes) as usize];
            self.file.read_exact_at(part, address).map_err(|error| format!("large object {id}: {error}"))?;
        }
        Ok(encoding_rs::UTF_16BE.decode_without_bom_handling(&bytes).0.into())
    }
}
