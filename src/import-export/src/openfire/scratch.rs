//! Unnamed temporary files, which vanish with the process.

use std::fs::File;
use std::io;

/// Falls back to the working directory, because Vesta's image has no `/tmp`, and its working directory is the data
/// volume.
pub(super) fn file() -> io::Result<File> {
    tempfile::tempfile().or_else(|error| tempfile::tempfile_in(".").map_err(|_| error))
}
