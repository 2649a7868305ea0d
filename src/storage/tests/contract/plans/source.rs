//! Finds SQL in the string literals of all crates.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

/// A comment, a quotation mark as a character, a raw string or a string.
static TOKEN: LazyLock<Regex> =
    LazyLock::new(|| pattern(r###"(?s)//[^\n]*|'\\?"'|r##".*?"##|r#".*?"#|"(?:[^"\\]|\\.)*""###));
static LINE_CONTINUATION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\\\n\s*"));
static PARAMETER: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$[a-z0-9_]*"));
static NAMED_PARAMETER: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$[a-z][a-z0-9_]*"));

pub fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a regular expression")
}

/// Matches SQL that names one of these tables, or leaves the name to `format!` or `concat!`.
pub fn table_pattern(tables: &[String]) -> Regex {
    pattern(&format!(r"(FROM|JOIN|INTO|UPDATE) (({})(?-u:\b)|\{{|$)", tables.join("|")))
}

pub struct Literal {
    pub file: String,
    pub text: String,
}

impl Literal {
    /// Whether `sql` contains all the text around this literal's placeholders.
    pub fn is_part_of(&self, sql: &str) -> bool {
        let sql = PARAMETER.replace_all(sql, "?");
        let text = PARAMETER.replace_all(&self.text, "?");
        text.split(['{', '}']).step_by(2).all(|part| sql.contains(part.trim()))
    }

    /// The text, with its named parameters numbered in the order of their first use.
    pub fn with_numbered_parameters(&self) -> String {
        let mut names = Vec::new();
        let number = |found: &regex::Captures| {
            let name = found[0].to_owned();
            if !names.contains(&name) {
                names.push(name.clone());
            }
            format!("${}", names.iter().take_while(|known| **known != name).count() + 1)
        };
        NAMED_PARAMETER.replace_all(&self.text, number).into_owned()
    }
}

pub fn literals(names_table: &Regex) -> Vec<Literal> {
    let mut literals = Vec::new();
    for path in rust_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")) {
        let source = std::fs::read_to_string(&path).expect("a source file");
        if !["FROM ", "JOIN ", "INTO ", "UPDATE "].iter().any(|keyword| source.contains(keyword)) {
            continue;
        }
        let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for string in TOKEN.find_iter(code).filter_map(|token| string_content(token.as_str())) {
            let text = LINE_CONTINUATION.replace_all(string, "").replace("\\\"", "\"");
            if names_table.is_match(&text) {
                literals.push(Literal { file: path.display().to_string(), text });
            }
        }
    }
    assert!(literals.len() > 100, "the source is missing");
    literals
}

fn string_content(token: &str) -> Option<&str> {
    token.trim_matches(['r', '#']).strip_prefix('"')?.strip_suffix('"')
}

fn rust_files(path: &Path) -> Vec<PathBuf> {
    if ["tests", "tests.rs", "benches", "target"].iter().any(|name| path.ends_with(name)) {
        return Vec::new();
    }
    if !path.is_dir() {
        return Vec::from_iter(path.extension().filter(|it| *it == "rs").map(|_| path.to_owned()));
    }
    path.read_dir().expect("a directory").flat_map(|entry| rust_files(&entry.expect("an entry").path())).collect()
}
