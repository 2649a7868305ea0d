//! Lists the console's texts and templates that the modules keep in folders named `web`, so that the crate embeds them.

use std::fmt::Write;
use std::path::{Path, PathBuf};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=src");
    let source = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("src");
    let mut list = String::from("&[\n");
    for file in files_below(&source)? {
        let components: Vec<_> = file.strip_prefix(&source)?.iter().map(|it| it.to_string_lossy()).collect();
        let path = components.join("/");
        if path.contains("/web/") {
            writeln!(list, "({path:?}, include_str!({file:?})),")?;
        }
    }
    list.push(']');
    std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("web_files.rs"), list)?;
    Ok(())
}

fn files_below(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in directory.read_dir()? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(files_below(&path)?);
        } else if path.extension().is_some_and(|it| it == "ftl" || it == "html") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
