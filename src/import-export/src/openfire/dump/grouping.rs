//! Groups rows by a key. Memory holds the keys and a bounded number of rows; the others are in a temporary file.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;

use super::input::temporary_file_error;
use crate::openfire::scratch;
use crate::openfire::tables::{Row, RowCallback};
use crate::{Error, Result};

const BUFFERED_BYTES_MAX: usize = 16 << 20;

/// The index of a row's column list, and its values. It is stored as JSON.
type StoredRow = (usize, Vec<Option<Cow<'static, str>>>);

/// The rows with one key, as consecutive JSON values. The older ones are in the file, and the newer ones in memory.
#[derive(Default)]
struct Group {
    /// The offset and length of each part in the file.
    spilled: Vec<(u64, usize)>,
    buffered: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Groups {
    groups: BTreeMap<Vec<String>, Group>,
    /// The distinct column lists of the rows. A stored row refers to its list by index.
    column_lists: Vec<Vec<String>>,
    buffered_bytes: usize,
    file: Option<File>,
}

fn failure(error: impl Into<io::Error>) -> Error {
    Error::Input(temporary_file_error(error.into()))
}

impl Groups {
    pub fn add(&mut self, key_columns: &[&str], row: &Row<'_>) -> Result<()> {
        let list = match self.column_lists.iter().position(|list| list == row.columns) {
            Some(index) => index,
            None => {
                self.column_lists.push(row.columns.to_vec());
                self.column_lists.len() - 1
            }
        };
        let stored = serde_json::to_vec(&(list, row.values)).map_err(failure)?;
        let key = key_columns.iter().map(|column| row.text(column).to_owned()).collect();
        self.groups.entry(key).or_default().buffered.extend_from_slice(&stored);
        self.buffered_bytes += stored.len();
        if self.buffered_bytes > BUFFERED_BYTES_MAX {
            self.spill().map_err(failure)?;
        }
        Ok(())
    }

    /// Moves all buffered rows to the temporary file.
    fn spill(&mut self) -> io::Result<()> {
        let mut file = match self.file.take() {
            Some(file) => file,
            None => scratch::file()?,
        };
        for group in self.groups.values_mut().filter(|group| !group.buffered.is_empty()) {
            group.spilled.push((file.stream_position()?, group.buffered.len()));
            file.write_all(&std::mem::take(&mut group.buffered))?;
        }
        self.file = Some(file);
        self.buffered_bytes = 0;
        Ok(())
    }

    /// Visits the groups in the order of their keys, and the rows of a group in the order in which they were added.
    pub fn for_each(&self, each: &mut RowCallback<'_>) -> Result<()> {
        for group in self.groups.values() {
            if let Some(file) = &self.file {
                for &(offset, length) in &group.spilled {
                    let mut part = vec![0; length];
                    file.read_exact_at(&mut part, offset).map_err(failure)?;
                    self.replay(&part, each)?;
                }
            }
            self.replay(&group.buffered, each)?;
        }
        Ok(())
    }

    /// Decodes stored rows, and passes each to the callback.
    fn replay(&self, part: &[u8], each: &mut RowCallback<'_>) -> Result<()> {
        for row in serde_json::Deserializer::from_slice(part).into_iter::<StoredRow>() {
            let (list, values) = row.map_err(failure)?;
            each(Ok(&Row { columns: &self.column_lists[list], values: &values }))?;
        }
        Ok(())
    }
}
