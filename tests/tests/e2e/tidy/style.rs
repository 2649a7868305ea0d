//! Keeps the idioms out that CONTRIBUTING.md rules out and clippy does not know.

use std::path::Path;

use super::tracked_files;

/// `max_width` in rustfmt.toml.
const LINE_WIDTH: usize = 120;

/// Fails with the places at which `find` reports something. It gets a file's text and returns byte offsets.
fn assert_none_found(extension: &str, remedy: &str, find: fn(&str) -> Vec<usize>) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut places = Vec::new();
    for file in tracked_files(&root) {
        // This file has an example of each idiom.
        if !file.ends_with(extension) || file.ends_with("tidy/style.rs") {
            continue;
        }
        // Git lists a deleted file until the deletion is staged.
        let Ok(text) = std::fs::read_to_string(root.join(&file)) else { continue };
        for offset in find(&text) {
            let line = text[..offset].matches('\n').count() + 1;
            places.push(format!("{file}:{line}"));
        }
    }
    assert!(places.is_empty(), "{remedy}:\n{}", places.join("\n"));
}

/// The text after a leading tuple, or `None` if the text does not begin with one.
fn after_tuple(text: &str) -> Option<&str> {
    let inner = text.trim_start().strip_prefix('(')?;
    let mut depth = 0;
    let mut has_comma = false;
    for (offset, character) in inner.char_indices() {
        match character {
            ')' if depth == 0 => return has_comma.then(|| &inner[offset + 1..]),
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => has_comma = true,
            _ => {}
        }
    }
    None
}

/// Whether a statement builds a tuple only to take it apart. With `else`, that is a way to match several values.
fn is_tuple_assignment(statement: &str) -> bool {
    let statement = statement.trim_start();
    let Some(rest) = after_tuple(statement.strip_prefix("let ").unwrap_or(statement)) else { return false };
    let rest = rest.strip_prefix(':').and_then(after_tuple).unwrap_or(rest);
    let Some(value) = rest.strip_prefix(" =") else { return false };
    value.starts_with(" Default::default();") || after_tuple(value).is_some_and(|end| end.starts_with(';'))
}

fn line_starts(text: &str) -> impl Iterator<Item = usize> {
    std::iter::once(0).chain(text.match_indices('\n').map(|(offset, _)| offset + 1))
}

fn find_tuple_assignments(text: &str) -> Vec<usize> {
    let is_blank = |start: usize| text[start..].starts_with('\n');
    line_starts(text).filter(|start| !is_blank(*start) && is_tuple_assignment(&text[*start..])).collect()
}

fn find_filters_that_ignore_their_value(text: &str) -> Vec<usize> {
    let found = text.match_indices(".filter(|_|").chain(text.match_indices(".filter(move |_|"));
    found.map(|(offset, _)| offset).collect()
}

fn find_wide_comments(text: &str) -> Vec<usize> {
    let is_wide_comment = |line: &str| line.trim_start().starts_with("//") && line.chars().count() > LINE_WIDTH;
    line_starts(text).filter(|start| text[*start..].lines().next().is_some_and(is_wide_comment)).collect()
}

/// PostgreSQL's `name => $5` has a name.
fn find_fifth_sql_parameters(text: &str) -> Vec<usize> {
    let offsets = text.match_indices("$5").map(|(offset, _)| offset);
    offsets.filter(|offset| !text[..*offset].ends_with("=> ")).collect()
}

#[test]
fn long_sql_statements_name_their_parameters() {
    assert_none_found(".rs", "use `bind_by_name` for more than four parameters", find_fifth_sql_parameters);
}

#[test]
fn each_statement_binds_one_value() {
    assert_none_found(".rs", "write one statement for each value", find_tuple_assignments);
}

#[test]
fn no_filter_stands_for_an_if() {
    assert_none_found(".rs", "write the condition as an `if`", find_filters_that_ignore_their_value);
}

#[test]
fn comments_are_no_wider_than_the_code() {
    for extension in [".rs", ".proto"] {
        assert_none_found(extension, "wrap these comments at 120 columns", find_wide_comments);
    }
}

#[test]
fn the_idioms_are_recognized() {
    for statement in ["let (a, mut b) = (f(1, 2), y);", "let (a, b): (A, B) =\n    (x, y);", "(a.b, c) = (1, 2);"] {
        assert_eq!(find_tuple_assignments(statement), [0], "{statement}");
    }
    for statement in ["let (a, b) = f(x, y);", "let (Some(a), Some(b)) = (x, y) else { return };", "(a, b) => (1, 2);"]
    {
        assert!(find_tuple_assignments(statement).is_empty(), "{statement}");
    }
    assert_eq!(find_filters_that_ignore_their_value("a.filter(|_| b).filter(|it| c)"), [1]);
    assert_eq!(find_fifth_sql_parameters("f(a => $5) + $5"), [13]);
    let widest = format!("    // {}", "§".repeat(LINE_WIDTH - 7));
    assert_eq!(find_wide_comments(&format!("{widest}\n{widest}x\n")), [widest.len() + 1]);
}
