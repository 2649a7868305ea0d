//! Parses the configuration file as TOML. An error names any character from a web page or a word processor that has
//! caused it.

use std::path::Path;

use super::ConfigError;

/// The keys that locate a store or a file. Other texts, such as passwords, may have any character.
const LOCATION_KEY_SUFFIXES: [&str; 5] = ["storage.url", "replica_url", "redis.url", "s3_endpoint", "_file"];

/// A character that looks like TOML's syntax, or like nothing.
struct Lookalike {
    name: &'static str,
    remedy: &'static str,
    replacement: &'static str,
}

fn lookalike(character: char) -> Option<Lookalike> {
    let (name, remedy, replacement) = match character {
        '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}' | '\u{ad}' => {
            ("an invisible character", "delete it", "")
        }
        '‘' | '’' => ("a typographic quote", "use a straight one", "'"),
        '“' | '”' | '„' => ("a typographic quote", "use a straight one", "\""),
        '‐'..='—' | '−' => ("a typographic dash", "use a hyphen", "-"),
        _ if character.is_whitespace() && !character.is_ascii() => {
            ("a no-break or other special space", "use a plain space", " ")
        }
        _ => return None,
    };
    Some(Lookalike { name, remedy, replacement })
}

/// Names the first lookalike in `text`, with its remedy.
pub(super) fn describe_lookalike(text: &str) -> Option<String> {
    text.chars().find_map(|character| {
        let Lookalike { name, remedy, .. } = lookalike(character)?;
        Some(format!("{name} (U+{:04X}), so {remedy}", u32::from(character)))
    })
}

fn replace_lookalikes(text: &str) -> String {
    let mut replaced = String::new();
    for character in text.chars() {
        match lookalike(character) {
            Some(lookalike) => replaced.push_str(lookalike.replacement),
            None => replaced.push(character),
        }
    }
    replaced
}

/// The number of the line in which `start` ends.
fn last_line_number(start: &[u8]) -> usize {
    1 + start.iter().filter(|byte| **byte == b'\n').count()
}

/// Parses `text`. The error is a line number and the parser's message.
fn parse_text(text: &str) -> Result<toml::Table, (usize, String)> {
    text.parse().map_err(|error: toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        (last_line_number(before.as_bytes()), error.message().to_owned())
    })
}

/// Describes the lookalike in a line, if the line is valid without its lookalikes.
fn blame_lookalike(text: &str, line_number: usize) -> Option<String> {
    let mut lines = Vec::from_iter(text.split('\n'));
    let line = lines.get_mut(line_number - 1)?;
    let description = describe_lookalike(line)?;
    let repaired = replace_lookalikes(line);
    *line = &repaired;
    let still_fails = parse_text(&lines.join("\n")).is_err_and(|(number, _)| number == line_number);
    if still_fails { None } else { Some(format!("the line has {description}")) }
}

/// Parses the content of the file at `path`.
pub(super) fn parse(path: &Path, content: &[u8]) -> Result<toml::Table, ConfigError> {
    let syntax_error = |line, reason| ConfigError::Syntax { path: path.into(), line, reason };
    let text = str::from_utf8(content).map_err(|error| {
        let line = last_line_number(&content[..error.valid_up_to()]);
        syntax_error(line, "the text has another encoding than UTF-8, so save the file as UTF-8".into())
    })?;
    parse_text(text).map_err(|(line, message)| syntax_error(line, blame_lookalike(text, line).unwrap_or(message)))
}

/// Refuses a URL or path that begins or ends with a lookalike, which the later error about it would not show.
/// `key` is the dotted path of `value`.
pub(super) fn check_locations(key: &str, value: &toml::Value) -> Result<(), String> {
    match value {
        toml::Value::Table(table) => {
            for (name, value) in table {
                let key = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
                check_locations(&key, value)?;
            }
        }
        toml::Value::Array(values) => values.iter().try_for_each(|value| check_locations(key, value))?,
        toml::Value::String(text) if LOCATION_KEY_SUFFIXES.iter().any(|suffix| key.ends_with(suffix)) => {
            for character in [text.chars().next(), text.chars().last()].into_iter().flatten() {
                if let Some(Lookalike { name, .. }) = lookalike(character) {
                    return Err(format!(
                        "{key} begins or ends with {name} (U+{:04X}), so delete it",
                        u32::from(character)
                    ));
                }
            }
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(content: &[u8]) -> String {
        parse(Path::new("vesta.toml"), content).unwrap_err().to_string()
    }

    #[test]
    fn error_names_only_the_character_that_has_caused_it() {
        for (text, code) in [
            ("a =\u{a0}1", "U+00A0"),
            ("a = 1\r\n\u{202f}b = 1\r\nc = oops", "U+202F"),
            ("a = “b”", "U+201C"),
            ("a\u{200b} = 1", "U+200B"),
            ("a = –1", "U+2013"),
            ("a = \u{200e}'b'", "U+200E"),
        ] {
            let error = error_of(text.as_bytes());
            assert!(error.contains(code) && !error.contains("quoted"), "{error}");
        }
        let error = error_of("a = ten # a\u{a0}comment".as_bytes());
        assert!(!error.contains("U+00A0"), "{error}");
    }

    #[test]
    fn location_with_a_lookalike_at_either_end_is_refused() {
        let load = |text: &str| super::super::load::load_table(text.parse().unwrap(), "vesta.toml".into(), []);
        for (text, key) in [
            ("storage.url = 'postgres://db/vesta\u{a0}'", "storage.url"),
            ("storage.url_file = '\u{200b}/etc/url'", "storage.url_file"),
            ("files.s3_endpoint = '“https://s3.example”'", "files.s3_endpoint"),
            ("redis.url = 'redis://cache\u{202f}'", "redis.url"),
        ] {
            let error = load(text).unwrap_err().to_string();
            assert!(error.contains(&format!("{key} begins or ends with")), "{error}");
        }
        load("name = '“Verona”'\nstorage.url = 'postgres://vesta:a–b@db/vesta'").unwrap();
    }

    #[test]
    fn other_encodings_get_a_line_and_a_remedy() {
        for (content, line) in [(&b"a = 1\nb =\xa02"[..], "line 2"), (b"\xff\xfea\0", "line 1")] {
            let error = error_of(content);
            assert!(error.contains(line) && error.contains("save the file as UTF-8"), "{error}");
        }
    }
}
