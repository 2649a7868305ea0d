//! An external merge sort. Sorted runs go to unnamed temporary files, which vanish with the process.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::openfire::scratch;
use crate::{Error, Result};

const BUFFER_BYTES_MAX: usize = 8 << 20;
/// This many runs are merged into a long one, which keeps the open files few.
const RUNS_MAX: usize = 200;

pub(super) struct Sorter<T> {
    buffer: Vec<T>,
    buffer_bytes: usize,
    runs: Vec<File>,
    /// Only the final merge reads these, so no item is written more than twice.
    long_runs: Vec<File>,
}

impl<T> Default for Sorter<T> {
    fn default() -> Self {
        Self { buffer: Vec::new(), buffer_bytes: 0, runs: Vec::new(), long_runs: Vec::new() }
    }
}

fn file_error(error: impl std::fmt::Display) -> Error {
    Error::Output(io::Error::other(format!(
        "sorting the messages in a temporary file: {error}; set TMPDIR to a writable directory with room for three times their size"
    )))
}

impl<T: Ord + Serialize + DeserializeOwned> Sorter<T> {
    /// `heap_bytes` is the size of the item's allocations.
    pub(super) fn push(&mut self, item: T, heap_bytes: usize) -> Result<()> {
        self.buffer.push(item);
        self.buffer_bytes += size_of::<T>() + heap_bytes;
        if self.buffer_bytes >= BUFFER_BYTES_MAX { self.spill() } else { Ok(()) }
    }

    /// Writes the buffer to a new run. At `RUNS_MAX` runs, it merges the buffer and those runs into one long run
    /// instead.
    fn spill(&mut self) -> Result<()> {
        let buffer = std::mem::take(&mut self.buffer);
        self.buffer_bytes = 0;
        if self.runs.len() < RUNS_MAX {
            let part = Self { buffer, ..Self::default() };
            self.runs.push(part.into_run()?);
        } else {
            let part = Self { buffer, runs: std::mem::take(&mut self.runs), ..Self::default() };
            self.long_runs.push(part.into_run()?);
        }
        Ok(())
    }

    /// Writes all items in ascending order to a temporary file, one line of JSON each.
    fn into_run(self) -> Result<File> {
        let mut run = BufWriter::new(scratch::file().map_err(file_error)?);
        self.for_each(&mut |item| {
            serde_json::to_writer(&mut run, &item).map_err(file_error)?;
            run.write_all(b"\n").map_err(file_error)
        })?;
        run.rewind().map_err(file_error)?;
        run.into_inner().map_err(file_error)
    }

    /// Visits the items in ascending order.
    pub(super) fn for_each(mut self, visit: &mut dyn FnMut(T) -> Result<()>) -> Result<()> {
        self.buffer.sort_unstable();
        let mut buffer = self.buffer.into_iter();
        let mut runs =
            Vec::from_iter(self.runs.into_iter().chain(self.long_runs).map(|file| BufReader::new(file).lines()));
        // The sources are numbered: first the runs, and then the buffer.
        let sources = 0..=runs.len();
        let mut next_of = |source: usize| -> Result<_> {
            let item = match runs.get_mut(source) {
                Some(run) => run.next().map(parse_line).transpose()?,
                None => buffer.next(),
            };
            Ok(item.map(|item| Reverse((item, source))))
        };
        // The heap has the next item of each source, and yields the smallest first.
        let mut heads = BinaryHeap::new();
        for source in sources {
            if let Some(head) = next_of(source)? {
                heads.push(head);
            }
        }
        while let Some(Reverse((item, source))) = heads.pop() {
            visit(item)?;
            if let Some(head) = next_of(source)? {
                heads.push(head);
            }
        }
        Ok(())
    }
}

fn parse_line<T: DeserializeOwned>(line: io::Result<String>) -> Result<T> {
    serde_json::from_str(&line.map_err(file_error)?).map_err(file_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_more_runs_than_may_be_open() -> Result<()> {
        let mut items = Vec::from_iter((0..RUNS_MAX * 5 + 1).map(|number| format!("{}\n", number * 37 % 101)));
        let mut sorter = Sorter::default();
        items.iter().try_for_each(|item| sorter.push(item.clone(), BUFFER_BYTES_MAX / 2))?;
        assert!(sorter.runs.len() <= RUNS_MAX);
        let mut sorted = Vec::new();
        sorter.for_each(&mut |item| {
            sorted.push(item);
            Ok(())
        })?;
        items.sort();
        assert_eq!(sorted, items);
        Ok(())
    }
}
