//! Creates and reads the key file.

use std::io::{self, Write};
use std::path::Path;

use super::cipher::{Cipher, random_key};

/// The key file's default name, and its name in a backup.
pub const KEY_FILE_NAME: &str = "secrets.key";
const KEY_BYTES_MIN: usize = 32;

/// Creates a key file that only its owner can read, unless the file exists.
pub fn create_key_file(path: &Path) -> io::Result<()> {
    if path.try_exists()? {
        return Ok(());
    }
    let path = std::path::absolute(path)?;
    let directory = path.parent().unwrap_or(&path);
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    writeln!(file, "{}", random_key().map_err(io::Error::other)?)?;
    file.as_file().sync_all()?;
    file.persist_noclobber(&path)?;
    // The key must be durable before the database depends on it.
    std::fs::File::open(directory)?.sync_all()
}

pub(super) fn read(path: &Path) -> Result<Cipher, String> {
    let content = std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let key = content.trim_ascii();
    if key.len() < KEY_BYTES_MIN {
        return Err(format!("{} has fewer than {KEY_BYTES_MIN} characters", path.display()));
    }
    Cipher::new(key).map_err(|error| error.to_string())
}
