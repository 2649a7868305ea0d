//! Reads HSQLDB's large objects (LOBs), which are UTF-16 text stored in blocks of the `.lobs` file.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::Dump;
use crate::{Result, input_error};

const LOB_BYTES_MAX: u64 = 32 << 20;
/// The size of a block if the script does not set one.
const DEFAULT_BLOCK_KIB: u32 = 32;

#[derive(Default)]
struct Lob {
    size_bytes: u64,
    parts: Vec<Part>,
}

/// Consecutive blocks of one object. All fields count bytes.
struct Part {
    offset_in_object: u64,
    offset_in_file: u64,
    length: u64,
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
        let block_bytes = u64::from(range.session.lob_block_kib.unwrap_or(DEFAULT_BLOCK_KIB)) * 1024;
        let path = sibling(&dump.path, "lobs");
        let mut lobs = HashMap::<_, Lob>::new();
        let file = File::open(&path)
            .map_err(|error| input_error(&path, format_args!("{error}; it holds the bookmarks and PEP items")))?;
        // The table `lob_ids` has the size of each object, and the table `lobs` has its parts.
        for table in ["lob_ids", "lobs"] {
            dump.read(table, &mut |row| {
                let row = row.map_err(|place| input_error(&dump.path, place))?;
                let lob = lobs.entry(row.text("lob_id").to_owned()).or_default();
                let number = |column| row.number(column).unwrap_or(0).unsigned_abs();
                match table {
                    // The length counts UTF-16 units of two bytes.
                    "lob_ids" => lob.size_bytes = number("lob_length").saturating_mul(2),
                    _ => lob.parts.push(Part {
                        offset_in_object: number("block_offset").saturating_mul(block_bytes),
                        offset_in_file: number("block_addr").saturating_mul(block_bytes),
                        length: number("block_count").saturating_mul(block_bytes),
                    }),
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
        for part in lob.parts.iter().filter(|part| part.offset_in_object < lob.size_bytes) {
            // The last block may reach beyond the object's end.
            let end = part.offset_in_object.saturating_add(part.length).min(lob.size_bytes);
            let target = &mut bytes[part.offset_in_object as usize..end as usize];
            self.file
                .read_exact_at(target, part.offset_in_file)
                .map_err(|error| format!("large object {id}: {error}"))?;
        }
        let (text, _) = encoding_rs::UTF_16BE.decode_without_bom_handling(&bytes);
        Ok(text.into())
    }
}
