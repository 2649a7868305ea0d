//! Checks that what the source refers to exists: threats, faults, and the commands that run ignored tests.

use std::collections::BTreeSet;
use std::path::Path;

use super::tracked_files;

/// Whether a word is the id of a threat or a fault. Hexadecimal such as `F0` and `F900` is not.
fn is_threat_or_fault_id(word: &str) -> bool {
    word.strip_prefix(['T', 'F']).is_some_and(|number| !number.starts_with('0') && number.parse::<u8>().is_ok())
}

#[test]
fn every_cited_threat_and_fault_id_is_documented() {
    const THREATS_PAGE: &str = "docs/developers/threats.md";
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = std::fs::read_to_string(root.join(THREATS_PAGE)).expect("the page exists");
    let defined: BTreeSet<&str> = page.lines().filter_map(|line| line.split('|').nth(1)).map(str::trim).collect();
    let mut citations = 0;
    let mut undefined = Vec::new();
    for file in tracked_files(&root) {
        // Git lists a deleted file until the deletion is staged.
        let Ok(text) = std::fs::read_to_string(root.join(&file)) else { continue };
        for (index, line) in text.lines().enumerate() {
            let prose = if file.ends_with(".md") { line } else { line.split_once("//").map_or("", |(_, rest)| rest) };
            for id in
                prose.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|word| is_threat_or_fault_id(word))
            {
                citations += 1;
                if !defined.contains(id) {
                    undefined.push(format!("{file}:{}: {id}", index + 1));
                }
            }
        }
    }
    assert!(citations > 0, "no citation was found below {}", root.display());
    assert!(undefined.is_empty(), "give these ids a row in {THREATS_PAGE}:\n{}", undefined.join("\n"));
}

/// A test whose mark names no tier would never run.
#[test]
fn every_ignored_test_names_the_command_that_runs_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let script = include_str!("../../../support/full");
    let runs_marked_tests = |part: &str| {
        let body = script.split_once(&format!("part_{part}() {{")).and_then(|(_, rest)| rest.split_once("\n}"));
        body.is_some_and(|(body, _)| body.contains("marked_tests") || body.contains(&format!("--full {part}'")))
    };
    for file in tracked_files(&root).iter().filter(|file| file.ends_with(".rs")) {
        let Ok(text) = std::fs::read_to_string(root.join(file)) else { continue };
        for mark in text.lines().map(str::trim).filter(|line| line.starts_with("#[ignore")) {
            let command = mark.trim_end_matches("\"]").rsplit(": ").next().unwrap_or_default();
            let is_known = ["tests/run", "tests/run --ci", "by hand", "by other tests"].contains(&command)
                || command.strip_prefix("tests/run --full ").is_some_and(runs_marked_tests);
            assert!(is_known, "{file}: {mark} must end with a command; see tests/support/tiers.sh");
        }
    }
}
