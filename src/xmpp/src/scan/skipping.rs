//! Skips a stanza that exceeds a limit, so that a stream that many senders share can continue.
//!
//! The rest of such a stanza is neither buffered nor validated. Only its tags are counted, to find its end.

use super::characters::is_space;
use super::{Item, Limits, ScanError, Scanner};
use crate::Envelope;

/// A longer start tag is not kept, so its stanza cannot be answered.
const START_TAG_BYTES_MAX: usize = 8 * 1024;
const STANZA_NAMES: [&str; 3] = ["iq", "message", "presence"];

/// The result of [`SkippingScanner::next`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scanned {
    /// An item within the limits.
    Item(Item),
    /// A stanza that exceeded a limit.
    Skipped {
        /// The stanza's type, id and addresses, without content. `None` if they are invalid.
        stanza: Option<Envelope>,
        /// The limit that it exceeded.
        error: ScanError,
    },
}

/// A [`Scanner`] for which a stanza beyond the [`Limits`] is not fatal. Other elements beyond the limits still are.
#[derive(Debug)]
pub struct SkippingScanner {
    scanner: Scanner,
    skipped: Option<Box<SkippedStanza>>,
}

/// The progress through a stanza that is being skipped.
#[derive(Debug)]
struct SkippedStanza {
    name: &'static str,
    error: ScanError,
    /// The start tag, as far as it is read and fits, without its `>`.
    start_tag: Vec<u8>,
    open_elements: u64,
    position: Position,
}

/// The kind of markup that the last skipped byte belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    Text,
    /// After `<`.
    TagOpen,
    StartTag,
    /// After a `/` in a start tag.
    SelfClosing,
    /// In an attribute value with this quote character.
    Value(u8),
    EndTag,
    /// After `<!`.
    CdataOpen,
    /// In a CDATA section, after this many `]`, up to two.
    Cdata(u8),
}

impl SkippingScanner {
    /// A scanner at the start of a stream, before its header.
    pub fn new(limits: Limits) -> Self {
        Self { scanner: Scanner::new(limits), skipped: None }
    }

    /// As [`Scanner::set_limits`].
    pub fn set_limits(&mut self, limits: Limits) {
        self.scanner.set_limits(limits);
    }

    /// Whether the input so far ends within a stanza that is being skipped.
    pub fn is_skipping(&self) -> bool {
        self.skipped.is_some()
    }

    /// As [`Scanner::next`]. A skipped stanza is reported at its end.
    ///
    /// # Errors
    /// The stream's bytes are invalid. The scanner must not be used afterwards.
    pub fn next(&mut self, input: &mut &[u8]) -> Result<Option<Scanned>, ScanError> {
        let mut skipped = match self.skipped.take() {
            Some(skipped) => skipped,
            None => match self.scanner.next(input) {
                Err(error @ ScanError::Limit(_)) => self.begin_skipping(error, input)?,
                outcome => return Ok(outcome?.map(Scanned::Item)),
            },
        };
        let has_ended = skipped.advance(input)?;
        if !has_ended {
            self.skipped = Some(skipped);
            return Ok(None);
        }
        Ok(Some(Scanned::Skipped { stanza: self.read_start_tag(&skipped), error: skipped.error }))
    }

    /// Skips the part of the failed item that earlier calls have consumed. `input` holds its next bytes.
    fn begin_skipping(&mut self, error: ScanError, input: &[u8]) -> Result<Box<SkippedStanza>, ScanError> {
        let consumed = self.scanner.abandon_item().ok_or(error)?;
        // The longest stanza name and the byte after it are enough to recognize a stanza.
        let head: Vec<u8> = consumed.iter().chain(input).take("<presence ".len()).copied().collect();
        let name = leading_stanza_name(&head).ok_or(error)?;
        let mut skipped =
            Box::new(SkippedStanza { name, error, start_tag: Vec::new(), open_elements: 0, position: Position::Text });
        // The consumed bytes are an incomplete element. If the count of tags says otherwise, skipping is not safe.
        let has_ended = skipped.advance(&mut &consumed[..])?;
        if has_ended {
            return Err(error);
        }
        Ok(skipped)
    }

    /// Scans the start tag again, with a child that makes every type of stanza valid.
    fn read_start_tag(&mut self, skipped: &SkippedStanza) -> Option<Envelope> {
        let bytes = [&skipped.start_tag[..], b"><skipped/></", skipped.name.as_bytes(), b">"].concat();
        let item = self.scanner.next(&mut &bytes[..]);
        self.scanner.abandon_item();
        let Ok(Some(Item::Stanza(stanza))) = item else { return None };
        Some(Envelope { from: stanza.from, to: stanza.to, id: stanza.id, ..Envelope::new(stanza.kind) })
    }
}

/// The name of the stanza whose start tag begins `head`. `None` for any other element.
fn leading_stanza_name(head: &[u8]) -> Option<&'static str> {
    let after_bracket = head.get(1..)?;
    STANZA_NAMES.into_iter().find(|name| match after_bracket.strip_prefix(name.as_bytes()) {
        Some(&[next_byte, ..]) => is_space(next_byte) || next_byte == b'>',
        _ => false,
    })
}

impl SkippedStanza {
    /// Consumes `input` up to the stanza's end, and returns whether it has reached that.
    fn advance(&mut self, input: &mut &[u8]) -> Result<bool, ScanError> {
        while let Some((&byte, rest)) = input.split_first() {
            *input = rest;
            let is_root_tag = self.open_elements == 0;
            self.position = self.step(byte)?;
            if self.position == Position::Text && self.open_elements == 0 {
                return Ok(true);
            }
            let is_kept = !matches!(self.position, Position::Text | Position::SelfClosing);
            if is_root_tag && is_kept && self.start_tag.len() < START_TAG_BYTES_MAX {
                self.start_tag.push(byte);
            }
        }
        Ok(false)
    }

    /// Returns the position after `byte`, and counts the elements that it opens or closes.
    fn step(&mut self, byte: u8) -> Result<Position, ScanError> {
        Ok(match (self.position, byte) {
            (Position::Text, b'<') => Position::TagOpen,
            (Position::Text, _) => Position::Text,
            (Position::TagOpen, b'/') => Position::EndTag,
            (Position::TagOpen, b'!') => Position::CdataOpen,
            (Position::TagOpen, b'?') => return Err(ScanError::Restricted("a processing instruction")),
            (Position::TagOpen, _) => Position::StartTag,
            (Position::StartTag, b'"' | b'\'') => Position::Value(byte),
            (Position::StartTag, b'/') => Position::SelfClosing,
            (Position::StartTag, b'>') => {
                self.open_elements += 1;
                Position::Text
            }
            (Position::StartTag, _) => Position::StartTag,
            (Position::SelfClosing, b'>') => Position::Text,
            (Position::SelfClosing, _) => return Err(ScanError::NotWellFormed("a slash inside a start tag")),
            (Position::Value(quote), _) if byte == quote => Position::StartTag,
            (Position::Value(_), _) => self.position,
            (Position::EndTag, b'>') => {
                self.open_elements = self.open_elements.saturating_sub(1);
                Position::Text
            }
            (Position::EndTag, _) => Position::EndTag,
            (Position::CdataOpen, b'[') => Position::Cdata(0),
            (Position::CdataOpen, _) => return Err(ScanError::Restricted("a comment or a declaration")),
            (Position::Cdata(brackets), b']') => Position::Cdata((brackets + 1).min(2)),
            (Position::Cdata(2), b'>') => Position::Text,
            (Position::Cdata(_), _) => Position::Cdata(0),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:stream='http://etherx.jabber.org/streams'>";
    const LIMITS: Limits = Limits { stanza_bytes: 1_000, ..Limits::AUTHENTICATED };

    /// The ids of the stanzas after the header. Those of skipped stanzas begin with `!`.
    fn scan(xml: &str, chunk_bytes: usize) -> Result<Vec<String>, ScanError> {
        let mut scanner = SkippingScanner::new(LIMITS);
        let mut ids = Vec::new();
        for mut chunk in [HEADER, xml].concat().as_bytes().chunks(chunk_bytes) {
            while let Some(scanned) = scanner.next(&mut chunk)? {
                match scanned {
                    Scanned::Item(Item::Stanza(stanza)) => ids.push(stanza.id.unwrap_or_default().into()),
                    Scanned::Item(_) => {}
                    Scanned::Skipped { stanza, .. } => {
                        ids.push(format!("!{}", stanza.and_then(|it| it.id).unwrap_or_default()));
                    }
                }
            }
        }
        Ok(ids)
    }

    #[test]
    fn stream_continues_after_a_stanza_beyond_any_limit() {
        let text = "x".repeat(2_000);
        let attributes: String = (0..70).map(|number| format!(" a{number}=''")).collect();
        let cases = [
            (format!("<message id='a/>'><body>{text}</body></message>"), "!a/>"),
            (format!("<iq type='get' id='a'><q xmlns='urn:x' v=\"'/>\">{text}<e/></q></iq>"), "!a"),
            (format!("<message id='a'><body><![CDATA[{text}</message>]]]></body></message>"), "!a"),
            (format!("<presence id='a'>{}{}</presence>", "<n>".repeat(70), "</n>".repeat(70)), "!a"),
            (format!("<message id='a'><n{attributes}/></message>"), "!a"),
            (format!("<message id='a'><{}/></message>", "n".repeat(300)), "!a"),
            (format!("<message id='a'{attributes}/>"), "!"),
            (format!("<message id='{}'></message>", "x".repeat(10_000)), "!"),
            (format!("<message to='@' id='a'>{text}</message>"), "!"),
        ];
        for (stanza, expected) in cases {
            for chunk_bytes in [1, 7, 999, usize::MAX] {
                let ids = scan(&format!("<message id='before'/> {stanza}\n<message id='after'/>"), chunk_bytes);
                assert_eq!(ids, Ok(vec!["before".into(), expected.into(), "after".into()]), "{stanza}");
            }
        }
    }

    #[test]
    fn other_elements_and_restricted_xml_stay_fatal() {
        let text = "x".repeat(2_000);
        for chunk_bytes in [1, usize::MAX] {
            assert!(matches!(scan(&format!("<iqs xmlns='urn:x'>{text}"), chunk_bytes), Err(ScanError::Limit(_))));
            assert!(matches!(scan(&format!("<message>{text}<!-- -->"), chunk_bytes), Err(ScanError::Restricted(_))));
        }
    }
}
