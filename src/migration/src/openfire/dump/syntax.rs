//! Parses the SQL statements that contain a dump's data: `CREATE TABLE`, `INSERT` and `COPY`.

use std::borrow::Cow;

type Values<'a> = Vec<Option<Cow<'a, str>>>;

/// Parses a statement that starts with `prefix`. Returns the table name, the column list if there is one, and the remaining text.
pub(super) fn parse_table_and_columns<'a>(
    statement: &'a str,
    prefix: &str,
) -> Option<(String, Option<Vec<String>>, &'a str)> {
    let normalize_name = |name: &str| name.rsplit('.').next().unwrap_or(name).trim_matches('"').to_lowercase();
    let text = statement.strip_prefix(prefix)?;
    let (name, rest) = text.split_at(text.find([' ', '('])?);
    let Some(list) = rest.trim_start().strip_prefix('(') else { return Some((normalize_name(name), None, rest)) };
    let (mut columns, mut start, mut depth) = (Vec::new(), 0, 0);
    for (index, character) in list.char_indices() {
        if depth == 0 && matches!(character, ',' | ')') {
            let word = list[start..index].trim_start().split([' ', '(']).next()?;
            columns.extend(
                (!["CONSTRAINT", "PRIMARY", "UNIQUE", "FOREIGN", "CHECK"].contains(&word))
                    .then(|| normalize_name(word)),
            );
            start = index + 1;
        }
        match character {
            ')' if depth == 0 => return Some((normalize_name(name), Some(columns), &list[start..])),
            ')' => depth -= 1,
            '(' => depth += 1,
            _ => {}
        }
    }
    None
}

/// The values of an `INSERT`. `literal` converts a value that is neither a string nor NULL, given its column's index.
pub(super) fn parse_insert_values<'a>(
    statement: &'a str,
    is_hsqldb: bool,
    literal: &dyn Fn(usize, &'a str) -> Result<Cow<'a, str>, String>,
) -> Result<Values<'a>, String> {
    let start = parse_table_and_columns(statement, "INSERT INTO ")
        .and_then(|(.., rest)| rest.trim_start().strip_prefix("VALUES")?.trim_start().strip_prefix('('));
    let (mut rest, mut values) = (start.ok_or("it has no VALUES")?, Vec::new());
    loop {
        rest = rest.trim_start();
        if let Some(quoted) = rest.strip_prefix('\'') {
            let mut end = quoted.find('\'').ok_or("unterminated string")?;
            while quoted[end..].starts_with("''") {
                end += 2 + quoted[end + 2..].find('\'').ok_or("unterminated string")?;
            }
            let text = quoted[..end].replace("''", "'");
            values.push(Some(if is_hsqldb { unescape_utf16(text) } else { text }.into()));
            rest = quoted[end + 1..].trim_start();
        } else {
            let (word, after) = rest.split_at(rest.find([',', ')']).ok_or("unterminated VALUES list")?);
            values.push((word.trim() != "NULL").then(|| literal(values.len(), word.trim())).transpose()?);
            rest = after;
        }
        match rest.strip_prefix(',') {
            Some(more) => rest = more,
            None if rest.starts_with(')') => return Ok(values),
            None => return Err("a value is followed by other text".into()),
        }
    }
}

/// HSQLDB writes UTF-16 units as `\uXXXX`, and leaves other backslashes as they are.
fn unescape_utf16(text: String) -> String {
    if !text.contains("\\u") {
        return text;
    }
    let mut parts = text.split("\\u");
    let mut units = Vec::from_iter(parts.next().unwrap_or_default().encode_utf16());
    for part in parts {
        match part.split_at_checked(4).and_then(|(digits, rest)| Some((u16::from_str_radix(digits, 16).ok()?, rest))) {
            Some((unit, rest)) => units.extend([unit].into_iter().chain(rest.encode_utf16())),
            None => units.extend("\\u".encode_utf16().chain(part.encode_utf16())),
        }
    }
    String::from_utf16_lossy(&units)
}

/// The values in a line of `COPY`.
pub(super) fn parse_copy_values(line: &str) -> Values<'_> {
    let unescape = |field: &str| {
        let (mut text, mut characters) = (String::with_capacity(field.len()), field.chars());
        while let Some(character) = characters.next() {
            let escaped =
                |letter| "bfnrtv".find(letter).map_or(letter, |index| char::from(b"\x08\x0c\n\r\t\x0b"[index]));
            text.extend(if character == '\\' { characters.next().map(escaped) } else { Some(character) });
        }
        text
    };
    line.split('\t')
        .map(|field| (field != "\\N").then(|| if field.contains('\\') { unescape(field).into() } else { field.into() }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_definition_gives_its_columns_without_constraints() {
        let statement = "CREATE MEMORY TABLE PUBLIC.OFX(NAME VARCHAR(64) NOT NULL,\"RANK\" NUMERIC(5,2),CONSTRAINT X_PK PRIMARY KEY(NAME,\"RANK\"))";
        assert_eq!(
            parse_table_and_columns(statement, "CREATE MEMORY TABLE "),
            Some(("ofx".into(), Some(vec!["name".into(), "rank".into()]), ""))
        );
    }

    #[test]
    fn strings_keep_their_quotes_backslashes_and_characters() {
        let values = |text, is_hsqldb| parse_insert_values(text, is_hsqldb, &|_, word| Ok(word.into()));
        let expected = [Some("it's, (\\ \\u0041 🎉\n".into()), None, Some("-1".into()), Some("".into())];
        assert_eq!(
            values(r"INSERT INTO T VALUES('it''s, (\ \u005cu0041 \ud83c\udf89\u000a',NULL,-1,'')", true).unwrap(),
            expected
        );
        assert_eq!(
            values("INSERT INTO public.t (a, b, c, d) VALUES ('it''s, (\\ \\u0041 🎉\n', NULL, -1, '');", false)
                .unwrap(),
            expected
        );
        assert_eq!(parse_copy_values("it's, (\\\\ \\\\u0041 🎉\\n\t\\N\t-1\t"), expected);
        assert_eq!(values("INSERT INTO T VALUES('a''", true).unwrap_err(), "unterminated string");
    }
}
