//! Parses IRC lines (RFC 2812, IRCv3 tags), and splits text into lines.

use vesta_common::text::truncated;

/// The maximum number of IRC lines that one XMPP message is split into.
pub(super) const LINES_PER_MESSAGE_MAX: usize = 16;
const MIDDLE_PARAMETER_BYTES_MAX: usize = 200;
/// The lowest limit for a piece of a split text. Any character fits, so splitting always makes progress.
const PIECE_BYTES_MIN: usize = 8;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Line {
    /// The sender's nickname, or empty for the server.
    pub(super) nick: String,
    /// The sender's `user@host`, or empty if the line has none.
    pub(super) mask: String,
    /// The sender's services account, from IRCv3's `account` tag.
    pub(super) account: Option<String>,
    pub(super) command: String,
    pub(super) parameters: Vec<String>,
}

impl Line {
    /// Parses one line. `decode` reads each of its words, because a text need not have the encoding of its channel's
    /// name.
    pub(super) fn parse(bytes: &[u8], decode: fn(&[u8]) -> String) -> Self {
        // Latin-1 keeps each byte as one character.
        let text = String::from_iter(bytes.iter().copied().map(char::from));
        let decode_word = |word: &str| decode(&Vec::from_iter(word.chars().map(|it| it as u8)));
        // A line is `[@tags] [:source] COMMAND [middle parameters] [:trailing parameter]`.
        let mut rest = text.trim_end_matches(['\r', '\n']);
        let mut take_prefixed_word = |sigil| {
            let (word, after) = rest.strip_prefix(sigil)?.split_once(' ')?;
            rest = after.trim_start_matches(' ');
            Some(word)
        };
        let tags = take_prefixed_word('@').unwrap_or_default();
        let source = take_prefixed_word(':').unwrap_or_default();
        let (middle, trailing) = match rest.split_once(" :") {
            Some((middle, trailing)) => (middle, Some(trailing)),
            None => (rest, None),
        };
        let mut words = middle.split(' ').filter(|it| !it.is_empty()).chain(trailing).map(decode_word);
        // The source is `nick!user@host`, or the name of a server, which has a dot.
        let nick = source.split(['!', '@']).next().filter(|it| !it.contains('.')).unwrap_or_default();
        Self {
            nick: decode_word(nick),
            mask: source.split_once('!').map(|(_, mask)| decode_word(mask)).unwrap_or_default(),
            account: tags.split(';').find_map(|tag| tag.strip_prefix("account=")).map(decode_word),
            command: words.next().unwrap_or_default().to_ascii_uppercase(),
            parameters: words.collect(),
        }
    }

    pub(super) fn parameter(&self, at: usize) -> &str {
        self.parameters.get(at).map_or("", String::as_str)
    }

    /// Whether the server refuses a command. The numerics above 599 are Solanum's and InspIRCd's.
    pub(super) fn is_error(&self) -> bool {
        self.command == "FAIL" || matches!(self.command.parse::<u16>(), Ok(400..=599 | 707 | 713 | 716 | 926 | 936))
    }

    pub(super) fn last_parameter(&self) -> &str {
        self.parameters.last().map_or("", String::as_str)
    }
}

/// Whether `text` is valid as an IRC command parameter other than the last.
pub(super) fn is_middle_parameter(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= MIDDLE_PARAMETER_BYTES_MAX
        && !text.starts_with(':')
        && !text.contains(|it: char| it.is_control() || it == ' ' || it == ',')
}

/// Removes line breaks, CTCP delimiters and other control characters, so that the text cannot inject an IRC command.
pub(super) fn strip_control_characters(text: &str) -> String {
    let mut stripped = String::new();
    for character in text.chars() {
        if !character.is_control() {
            stripped.push(character);
        } else if character.is_whitespace() {
            stripped.push(' ');
        }
    }
    stripped
}

/// Splits text at line breaks, and at spaces or characters so that no piece exceeds `bytes_max`.
pub(super) fn split_into_lines(text: &str, bytes_max: usize) -> Vec<String> {
    let mut pieces = Vec::new();
    for line in text.split(['\r', '\n']).map(strip_control_characters) {
        let mut rest = line.trim_end();
        while !rest.is_empty() {
            if pieces.len() == LINES_PER_MESSAGE_MAX {
                pieces.push("[…]".into());
                return pieces;
            }
            let fitting = truncated(rest, bytes_max.max(PIECE_BYTES_MIN));
            // Break at the last space, unless that would leave the piece less than half full.
            let needs_break = fitting.len() < rest.len();
            let space = fitting.rfind(' ').filter(|at| needs_break && *at > fitting.len() / 2);
            let end = space.unwrap_or(fitting.len());
            pieces.push(rest[..end].to_owned());
            rest = rest[end..].trim_start();
        }
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_with_tags_and_each_word_in_its_own_encoding() {
        let parse = |bytes| Line::parse(bytes, crate::irc::text::decode);
        let line = parse(b"@time=1;+account=x;account=annie :Ann!a@h.example privmsg  #\xc3\xa0 :caf\xe9 :) \r\n");
        assert_eq!(
            (&*line.nick, &*line.command, line.parameter(0), line.parameter(1)),
            ("Ann", "PRIVMSG", "#à", "café :) ")
        );
        assert_eq!(line.account.as_deref(), Some("annie"));
        assert_eq!(parse(b":irc.example 001 x").nick, "");
        assert_eq!(parse(b""), Line::default());
    }

    #[test]
    fn split_respects_the_byte_limit_and_strips_control_characters() {
        let pieces = split_into_lines(&format!("a\rQUIT\n\n\u{1}b\0 {}", "é".repeat(9_000)), 101);
        assert_eq!((&*pieces[0], &*pieces[1], pieces.len()), ("a", "QUIT", LINES_PER_MESSAGE_MAX + 1));
        assert!(pieces.iter().all(|it| it.len() <= 101 && !it.contains(char::is_control)));
    }
}
