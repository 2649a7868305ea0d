//! Compares the notices in the source with the Fluent messages of their codes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The texts of all files with this extension below a directory, without tests.
fn read_files(directory: &Path, extension: &str) -> String {
    let mut all = String::new();
    for path in std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        if path.is_dir() && !path.ends_with("tests") {
            all += &read_files(&path, extension);
        } else if path.extension().is_some_and(|it| it == extension) && !path.ends_with("tests.rs") {
            all.extend(std::fs::read_to_string(&path).expect("a file").split("#[cfg(test)]\nmod tests {").next());
        }
    }
    all
}

/// The first word of each argument of the macro call that `text` continues, with its opening quote if it has one.
fn macro_arguments(text: &str) -> Vec<&str> {
    let mut starts = vec![0];
    let mut depth = 0;
    let mut is_quoted = false;
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            ')' if depth == 0 => break,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => starts.push(at + 1),
            _ => {}
        }
    }
    starts.into_iter().filter_map(|at| text[at..].trim_start().split([',', ' ', '\n', ')']).next()).collect()
}

fn mismatches(source: &str, fluent: &str) -> BTreeSet<String> {
    let mut variables = BTreeMap::<_, Vec<_>>::new();
    let mut id = "";
    let mut problems = BTreeSet::new();
    for line in fluent.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        id = line.split(' ').next().filter(|word| !word.is_empty()).unwrap_or(id);
        variables.entry(id).or_default().extend(line.split("{ $").skip(1).filter_map(|it| it.split(' ').next()));
    }
    let mut unused = variables.clone();
    for name in ["notice!(", "invalid!(", "not_found!(", "done!(", "failure!("] {
        for arguments in source.match_indices(name).map(|(at, _)| macro_arguments(&source[at + name.len()..])) {
            let Some(code) = arguments.iter().find_map(|it| it.strip_prefix('"')?.strip_suffix('"')) else { continue };
            unused.remove(code);
            let missing = variables.get(code).into_iter().flatten().filter(|it| !arguments.contains(it));
            problems.extend(missing.map(|name| format!("{code} lacks the argument {name}")));
            problems.extend((!variables.contains_key(code)).then(|| format!("{code} has no message")));
        }
    }
    problems.into_iter().chain(unused.keys().map(|id| format!("{id} is unused"))).collect()
}

/// The notices of one language. A module has them in the last section of its file.
fn read_notices(root: &Path, language: &str) -> String {
    let mut notices = read_files(&root.join("admin/web/locales").join(language).join("notices"), "ftl");
    for path in crate::tidy::tracked_files(root).iter().filter(|it| it.ends_with(&format!("/web/{language}.ftl"))) {
        let text = std::fs::read_to_string(root.join(path)).expect("a file");
        notices.extend(text.split_once("## Notices\n").map(|(_, section)| section));
    }
    notices
}

#[test]
fn every_notice_has_an_english_message_and_each_translation_fits_its_arguments() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let source = read_files(&root, "rs");
    for entry in std::fs::read_dir(root.join("admin/web/locales")).unwrap() {
        let language = entry.unwrap().file_name().into_string().unwrap();
        let mut problems = mismatches(&source, &read_notices(&root, &language));
        if language != "en" {
            problems.retain(|problem| !problem.ends_with("has no message"));
        }
        assert!(problems.is_empty(), "{language}: {problems:#?}");
    }
}

#[test]
fn missing_messages_and_arguments_are_found() {
    let source = r#"done!("a", "{x}), \" y", x = f(1, y)); failure!(Conflict, "b", "text")"#;
    let problems = mismatches(source, "a = { $x }\n    { $y }\nc = Text\n");
    assert_eq!(Vec::from_iter(problems), ["a lacks the argument y", "b has no message", "c is unused"]);
}
