//! The templates, translations and assets.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use include_dir::{Dir, include_dir};

static EMBEDDED: Dir = include_dir!("$CARGO_MANIFEST_DIR/web");

/// A debug build reads the files from the folder in this variable, so that a change needs only a restart.
const SOURCE_VARIABLE: &str = "WEB_SOURCE_DIRECTORY";

type Files = BTreeMap<String, &'static str>;

static FILES: LazyLock<Files> = LazyLock::new(|| {
    let mut files = Files::new();
    let source_directory = if cfg!(debug_assertions) { std::env::var_os(SOURCE_VARIABLE) } else { None };
    match source_directory {
        Some(directory) => add_from_disk(Path::new(&directory), "", &mut files)
            .unwrap_or_else(|error| tracing::error!(%error, "cannot read the folder in {SOURCE_VARIABLE}")),
        None => add_embedded(&EMBEDDED, &mut files),
    }
    files
});

fn add_embedded(directory: &'static Dir, files: &mut Files) {
    files.extend(directory.files().filter_map(|it| Some((it.path().to_str()?.to_owned(), it.contents_utf8()?))));
    directory.dirs().for_each(|child| add_embedded(child, files));
}

fn add_from_disk(directory: &Path, prefix: &str, files: &mut Files) -> std::io::Result<()> {
    for entry in directory.read_dir()? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            add_from_disk(&entry.path(), &format!("{name}/"), files)?;
        } else {
            files.insert(name, std::fs::read_to_string(entry.path())?.leak());
        }
    }
    Ok(())
}

pub(crate) fn read(path: &str) -> Option<&'static str> {
    FILES.get(path).copied()
}

/// The files whose path starts with `prefix`, in alphabetical order, each with the rest of its path.
pub(crate) fn below(prefix: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    FILES.iter().filter_map(move |(path, text)| Some((path.strip_prefix(prefix)?, *text)))
}
