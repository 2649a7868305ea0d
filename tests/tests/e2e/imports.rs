//! Checks that a crate's folders form layers: files of one folder may import each other, but no import cycle crosses a
//! folder's boundary.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The components of a file's path, without `.rs`. For `mod.rs` and `lib.rs`, the last component is `mod`.
type ModulePath = Vec<String>;

/// Reads every source file below `directory` into `sources`, without comments and tests.
fn read_sources(directory: &Path, prefix: &[String], sources: &mut BTreeMap<ModulePath, String>) {
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        let name = path.file_stem().and_then(|it| it.to_str()).expect("a name");
        let file = [prefix, &[if name == "lib" { "mod" } else { name }.to_owned()]].concat();
        if name.ends_with("tests") || name == "testing" {
            continue;
        } else if path.is_dir() {
            read_sources(&path, &file, sources);
        } else if path.extension().is_some_and(|it| it == "rs") {
            let text = std::fs::read_to_string(&path).expect("a source file");
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().lines();
            sources.insert(file, code.filter(|line| !line.trim().starts_with("//")).collect());
        }
    }
}

/// Parses one path or `use` tree from the start of `text` into `paths`. Returns the remaining text.
fn parse_use_tree<'a>(mut text: &'a str, mut path: Vec<&'a str>, paths: &mut Vec<Vec<&'a str>>) -> &'a str {
    loop {
        text = text.trim_start();
        if let Some(mut rest) = text.strip_prefix('{') {
            while !rest.starts_with('}') {
                rest = parse_use_tree(rest, path.clone(), paths);
                rest = rest[rest.find([',', '}']).expect("a closed tree")..].trim_start_matches([',', ' ']);
            }
            return &rest[1..];
        }
        let (name, rest) =
            text.split_at(text.find(|it: char| !it.is_alphanumeric() && it != '_').unwrap_or(text.len()));
        path.push(name);
        match rest.strip_prefix("::") {
            Some(rest) => text = rest,
            None => {
                paths.push(path);
                return rest;
            }
        }
    }
}

/// The files that a file imports from.
fn imported_modules(file: &ModulePath, sources: &BTreeMap<ModulePath, String>) -> BTreeSet<ModulePath> {
    let code = &sources[file];
    let mut paths = Vec::new();
    let own: Vec<&str> = file.iter().map(String::as_str).filter(|name| *name != "mod").collect();
    for start in ["crate::", "super::", "use "] {
        for (at, _) in
            code.match_indices(start).filter(|(at, _)| !code[..*at].ends_with("::") && !code[..*at].ends_with('$'))
        {
            parse_use_tree(code[at..].trim_start_matches("use "), own.clone(), &mut paths);
        }
    }
    // Paths into a child module have no `crate::` or `super::` prefix.
    let children =
        sources.keys().filter(|it| it.len() > own.len() && it.iter().zip(&own).all(|(one, other)| one == other));
    for child in BTreeSet::from_iter(children.map(|it| it[own.len()].as_str())) {
        let is_start = |at: usize| !code[..at].ends_with(|it: char| it.is_alphanumeric() || ":_".contains(it));
        for (at, _) in code.match_indices(&format!("{child}::")).filter(|(at, _)| is_start(*at)) {
            parse_use_tree(&code[at..], own.clone(), &mut paths);
        }
    }
    let resolve = |path: Vec<&str>| {
        let mut module = ModulePath::new();
        for name in path {
            match name {
                "crate" => module.clear(),
                "super" => drop(module.pop()),
                "self" => {}
                name => module.push(name.to_owned()),
            }
        }
        let parents = (0..=module.len()).rev().map(|length| module[..length].to_vec());
        parents.flat_map(|it| [it.clone(), [it, vec!["mod".into()]].concat()]).find(|it| sources.contains_key(it))
    };
    paths.into_iter().filter_map(resolve).filter(|target| target != file).collect()
}

/// The folders that are part of an import cycle with sibling files or folders.
fn cyclic_folders(sources: &BTreeMap<ModulePath, String>) -> BTreeSet<String> {
    let mut edges: BTreeMap<ModulePath, BTreeSet<ModulePath>> = BTreeMap::new();
    for (from, to) in
        sources.keys().flat_map(|from| imported_modules(from, sources).into_iter().map(move |to| (from, to)))
    {
        let shared = from.iter().zip(&to).take_while(|(one, other)| one == other).count();
        if let (Some(from), Some(to)) = (from.get(..=shared), to.get(..=shared)) {
            edges.entry(from.to_vec()).or_default().insert(to.to_vec());
        }
    }
    let is_on_cycle = |start: &&ModulePath| {
        let mut seen = BTreeSet::new();
        let mut open = vec![*start];
        while let Some(node) = open.pop() {
            open.extend(edges.get(node).into_iter().flatten().filter(|next| seen.insert(*next)));
        }
        seen.contains(start)
    };
    let is_folder = |node: &&ModulePath| sources.keys().any(|file| file.len() > node.len() && file.starts_with(node));
    edges.keys().filter(is_folder).filter(is_on_cycle).map(|folder| folder.join("/")).collect()
}

fn cyclic_folders_in_crate(name: &str) -> BTreeSet<String> {
    let mut sources = BTreeMap::new();
    read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../src").join(name).join("src"), &[], &mut sources);
    cyclic_folders(&sources)
}

#[test]
fn no_import_cycle_crosses_a_folder() {
    let crates = ["admin", "connection-manager", "engine", "modules", "router", "server", "storage"];
    assert_eq!(crates.map(|name| (name, cyclic_folders_in_crate(name))), crates.map(|name| (name, BTreeSet::new())));
}

#[test]
fn a_cycle_between_folders_is_found() {
    let source = |path: &str, code: &str| (path.split('/').map(str::to_owned).collect(), code.to_owned());
    let sources = BTreeMap::from([
        source("a/one", "use crate::{b::two::{X, Y}, c::three::Z};"),
        source("b/two", "fn f() { super::super::a::one::g() }"),
        source("c/three", "use super::four::A;"),
        source("c/four", "use super::three::Z;"),
        source("d/mod", "struct Whole(e::Part);"),
        source("d/e/mod", "use super::Whole;"),
    ]);
    assert_eq!(cyclic_folders(&sources), BTreeSet::from(["a".into(), "b".into(), "d/e".into()]));
}
