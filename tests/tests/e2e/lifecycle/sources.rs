//! Finds the table's rows in the source code.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::tidy::tracked_files;

/// The folders whose code stores values for accounts and service entities.
const FOLDERS_WITH_VALUES: [&str; 3] = ["src/engine/src/", "src/modules/src/", "src/router/src/federation/"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The path and the text of each Rust file in these folders, without tests.
fn read_sources(folders: &[&str]) -> Vec<(String, String)> {
    let mut sources = Vec::new();
    for file in tracked_files(&root()) {
        let is_wanted =
            file.ends_with(".rs") && folders.iter().any(|it| file.starts_with(it)) && !file.contains("test");
        if is_wanted && let Ok(text) = std::fs::read_to_string(root().join(&file)) {
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            sources.push((file, code.to_owned()));
        }
    }
    sources
}

/// The text after each occurrence of `start`.
fn texts_after<'a>(text: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1)
}

/// The string literals in the text before `end`.
fn literals_before(text: &str, end: char) -> impl Iterator<Item = &str> {
    text.split(end).next().unwrap_or_default().split('"').skip(1).step_by(2)
}

/// The tables that the migrations of either database create.
fn tables() -> BTreeSet<String> {
    let mut tables = BTreeSet::new();
    for dialect in ["postgres", "sqlite"] {
        for file in std::fs::read_dir(root().join("src/storage/migrations").join(dialect)).expect("a folder") {
            let sql = std::fs::read_to_string(file.expect("a file").path()).expect("text");
            let sql = sql.replace("IF NOT EXISTS ", "").replace("UNLOGGED ", "");
            for rest in texts_after(&sql, "\nCREATE TABLE ") {
                tables.extend(rest.split_whitespace().next().map(str::to_owned));
            }
        }
    }
    tables
}

/// The keys of values, and their prefixes: the constants that are named so, and the keys that functions format.
fn value_keys() -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for (_, code) in read_sources(&FOLDERS_WITH_VALUES) {
        for rest in texts_after(&code, "const ") {
            let name = rest.split(':').next().unwrap_or_default();
            if name.ends_with("KEY") || name.ends_with("KEY_PREFIX") {
                keys.extend(literals_before(rest, ';').map(str::to_owned));
            }
        }
        for function in texts_after(&code, "_key(") {
            let Some((_, body)) = function.split_once(") -> String {\n    format!(\"") else { continue };
            let is_signature = !function[..function.len() - body.len()].contains(';');
            if is_signature
                && let Some((prefix, _)) = body.split_once('{')
                && !prefix.is_empty()
            {
                keys.insert(prefix.to_owned());
            }
        }
    }
    keys
}

/// The settings that grant or send something to the accounts that they list, from the modules' manifests.
pub fn granting_keys() -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for (file, code) in read_sources(&["src/modules/src/"]) {
        let path = file.trim_end_matches(".rs").trim_end_matches("/mod");
        let name = path.rsplit('/').next().unwrap_or_default();
        let module = if name.starts_with("xep") { &name["xep0000_".len()..] } else { name };
        for rest in texts_after(&code, ".with_granting_keys(") {
            keys.extend(literals_before(rest, ')').map(|key| format!("modules.{module}.{key}")));
        }
    }
    keys
}

/// All places that the code names.
pub fn places() -> BTreeSet<String> {
    let mut places = BTreeSet::new();
    for (word, names) in [("table", tables()), ("value", value_keys()), ("setting", granting_keys())] {
        places.extend(names.iter().map(|name| format!("{word} {name}")));
    }
    places
}
