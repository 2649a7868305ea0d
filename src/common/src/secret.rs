//! Reads secrets from the configuration, or from the files that it names. Error messages never contain a secret.

use std::io::Read;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The largest file that is accepted as a secret.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Text that `Debug` hides.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub struct Hidden(pub String);

impl std::fmt::Debug for Hidden {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("(hidden)")
    }
}

/// Reads a secret from a file, and strips a byte order mark and trailing line breaks.
///
/// # Errors
/// The file is unreadable, empty, larger than 64 KiB or not UTF-8.
pub fn read(path: &Path) -> Result<String, String> {
    let invalid = |reason: &dyn std::fmt::Display| format!("{}: {reason}", path.display());
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(|error| invalid(&error))?;
    // Reading one byte more than the limit reveals a file that is too large.
    file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| invalid(&error))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(&"the file is larger than 64 KiB"));
    }
    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| invalid(&"the file is not UTF-8 text"))?;
    match text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']) {
        "" => Err(invalid(&"the file is empty")),
        secret => Ok(secret.to_owned()),
    }
}

/// Reads the secret from `file` if one is given, and otherwise returns `value`. An empty value yields `None`.
///
/// # Errors
/// See [`read`].
pub fn resolve(value: Option<&Hidden>, file: Option<&Path>) -> Result<Option<String>, String> {
    let secret = match file {
        Some(file) => Some(read(file)?),
        None => value.map(|Hidden(text)| text.clone()),
    };
    Ok(secret.filter(|secret| !secret.is_empty()))
}
