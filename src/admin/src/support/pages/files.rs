//! The templates, translations and assets: those in this crate's folder `web`, and those of the modules.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use include_dir::{Dir, include_dir};

static EMBEDDED: Dir = include_dir!("$CARGO_MANIFEST_DIR/web");

/// A debug build reads the files from the folder in this variable and from the modules' source beside it, so that a
/// change needs only a restart.
const SOURCE_VARIABLE: &str = "WEB_SOURCE_DIRECTORY";

/// Each file's text, by its path within `web`.
type Files = BTreeMap<String, &'static str>;

static FILES: LazyLock<Files> = LazyLock::new(load_files);

fn load_files() -> Files {
    let mut files = Files::new();
    let mut module_files = Files::new();
    if cfg!(debug_assertions)
        && let Some(directory) = std::env::var_os(SOURCE_VARIABLE)
    {
        let directory = Path::new(&directory);
        let outcome = add_from_disk(directory, "", &mut files)
            .and_then(|()| add_from_disk(&directory.join("../../modules/src"), "", &mut module_files));
        if let Err(error) = outcome {
            tracing::error!(%error, "cannot read the folder in {SOURCE_VARIABLE}");
        }
    } else {
        add_embedded(&EMBEDDED, &mut files);
        module_files.extend(vesta_modules::WEB_FILES.iter().map(|(path, text)| ((*path).to_owned(), *text)));
    }
    for (path, text) in module_files {
        if let Some(path) = place_among_own_files(&path) {
            files.insert(path, text);
        }
    }
    files
}

/// The path that a module's file would have in this crate's `web`. `None` if it is not in the module's `web`.
fn place_among_own_files(path: &str) -> Option<String> {
    let (module, file) = path.split_once("/web/")?;
    match file.strip_suffix(".ftl") {
        Some(language) => Some(format!("locales/{language}/modules/{module}.ftl")),
        None => Some(file.to_owned()),
    }
}

fn add_embedded(directory: &'static Dir, files: &mut Files) {
    for file in directory.files() {
        if let (Some(path), Some(text)) = (file.path().to_str(), file.contents_utf8()) {
            files.insert(path.to_owned(), text);
        }
    }
    for child in directory.dirs() {
        add_embedded(child, files);
    }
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_module_replaces_another_file() {
        let mut seen = BTreeSet::new();
        for (path, _) in vesta_modules::WEB_FILES {
            let place = place_among_own_files(path).unwrap();
            assert!(!EMBEDDED.contains(&place) && seen.insert(place), "{path}");
        }
    }
}
