//! The scanner's state machine, which turns chunks of bytes into [`Item`]s.
//!
//! An item that is complete in the input is read in place, and only the result is copied. An incomplete item is
//! buffered with the position of its [`ElementWalker`], so that no byte is scanned twice.

use super::characters::leading_whitespace_len;
use super::stanza::{Kind, StanzaSummary, declare_used_prefixes};
use super::stream::{ContentNamespace, Stream, read_declaration};
use super::tag::{Span, Tag};
use super::token::TokenEndSearch;
use super::walk::{ElementWalker, Step};
use super::{Item, Limits, ScanError};
use crate::Element;
use crate::envelope::Envelope;

/// An incremental scanner for one XML stream (see [`crate::scan`]). Between items it owns no buffer, and it keeps at
/// most a few bytes of the stream header.
#[derive(Debug)]
pub struct Scanner {
    limits: Limits,
    stage: Stage,
    stream: Stream,
    buffered_item: Option<Box<BufferedItem>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Before the first byte, the only position where an XML declaration is allowed.
    Start,
    /// Before the stream's start tag.
    Prolog,
    /// Between the stream's start tag and its end tag.
    Open,
    /// After the stream's end tag.
    Closed,
}

/// The scan state of an incomplete item.
#[derive(Debug)]
struct ItemState {
    /// The limits in force when the item began.
    limits: Limits,
    walker: ElementWalker,
    /// `None` until the element's start tag is complete.
    element: Option<FirstLevelElement>,
    /// Used only if the item is the stream's end tag.
    end_tag_search: TokenEndSearch,
}

/// A first-level element whose start tag has been read.
#[derive(Debug)]
struct FirstLevelElement {
    tag: Tag,
    content_start: usize,
    /// `None` if the element is not a stanza.
    summary: Option<StanzaSummary>,
}

/// The buffered bytes of an incomplete item.
#[derive(Debug)]
struct BufferedItem {
    state: ItemState,
    bytes: Vec<u8>,
}

/// The result of a read, with the number of bytes consumed.
#[allow(clippy::large_enum_variant, reason = "most are items; a box would be an allocation for each stanza")]
enum ReadOutcome {
    /// More input is needed.
    NeedMore,
    /// Bytes that are consumed without yielding an item, such as the XML declaration.
    Skip(usize),
    Item(Item, usize),
}

impl Scanner {
    /// A scanner at the start of a stream, before its header.
    pub fn new(limits: Limits) -> Self {
        Self { limits, stage: Stage::Start, stream: Stream::default(), buffered_item: None }
    }

    /// Sets new limits, which apply from the next first-level element on.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Whether the scanner is buffering an incomplete item.
    pub fn is_buffering(&self) -> bool {
        self.buffered_item.is_some()
    }

    /// Reads the next item and advances `input` past the consumed bytes. Call it repeatedly with the same slice until
    /// it returns `Ok(None)`, which means that all input is consumed and the next item is incomplete.
    ///
    /// # Errors
    /// The stream's bytes are invalid. The scanner must not be used afterwards.
    pub fn next(&mut self, input: &mut &[u8]) -> Result<Option<Item>, ScanError> {
        loop {
            let read = match self.buffered_item.take() {
                Some(buffered_item) => self.resume_item(buffered_item, input)?,
                None => self.begin_item(input)?,
            };
            match read {
                ReadOutcome::NeedMore => return Ok(None),
                ReadOutcome::Skip(length) => *input = &input[length..],
                ReadOutcome::Item(item, length) => {
                    *input = &input[length..];
                    return Ok(Some(item));
                }
            }
        }
    }

    /// Begins the item at the front of `input`, or skips white space between items (RFC 6120 §4.6.1).
    fn begin_item(&mut self, input: &mut &[u8]) -> Result<ReadOutcome, ScanError> {
        let space = leading_whitespace_len(input);
        if space > 0 {
            *input = &input[space..];
            // An XML declaration may not follow white space.
            if self.stage == Stage::Start {
                self.stage = Stage::Prolog;
            }
        }
        match (input.first(), self.stage) {
            (None, _) => return Ok(ReadOutcome::NeedMore),
            (Some(_), Stage::Closed) => return Err(ScanError::NotWellFormed("data after the closing stream tag")),
            (Some(b'<'), _) => {}
            (Some(b'&'), Stage::Open) => return Err(ScanError::Restricted("a reference outside of any stanza")),
            (Some(_), Stage::Open) => return Err(ScanError::BadFormat("character data outside of any stanza")),
            (Some(_), _) => return Err(ScanError::NotWellFormed("character data before the stream's header")),
        }
        let mut state = ItemState::new(self.limits);
        let limit = state.item_bytes_max();
        let view = &input[..input.len().min(limit)];
        let read = self.read(&mut state, view);
        if matches!(read, Ok(ReadOutcome::NeedMore)) {
            check_size(view, limit)?;
            self.buffered_item = Some(Box::new(BufferedItem { state, bytes: view.to_vec() }));
            *input = &[];
        }
        read
    }

    /// Continues a buffered item with more input.
    fn resume_item(
        &mut self,
        mut buffered_item: Box<BufferedItem>,
        input: &mut &[u8],
    ) -> Result<ReadOutcome, ScanError> {
        let BufferedItem { state, bytes } = &mut *buffered_item;
        let buffered_len = bytes.len();
        let limit = state.item_bytes_max();
        bytes.extend_from_slice(&input[..input.len().min(limit - buffered_len)]);
        // The lengths that `read` returns include the buffered bytes, but the caller advances only the new input.
        let result = match self.read(state, bytes) {
            Ok(ReadOutcome::Skip(length)) => return Ok(ReadOutcome::Skip(length - buffered_len)),
            Ok(ReadOutcome::Item(item, length)) => return Ok(ReadOutcome::Item(item, length - buffered_len)),
            Ok(ReadOutcome::NeedMore) => check_size(bytes, limit),
            Err(error) => Err(error),
        };
        if result.is_ok() {
            *input = &[];
        } else {
            // The item has failed, and `input` is not advanced. Keep only the bytes of earlier calls, so that a caller
            // that skips the item gets each byte once: from `abandon_item` or from `input`.
            bytes.truncate(buffered_len);
            *state = ItemState::new(state.limits);
        }
        self.buffered_item = Some(buffered_item);
        result?;
        Ok(ReadOutcome::NeedMore)
    }

    /// Forgets the first-level element that is incomplete or has failed, and returns its bytes from earlier calls. A
    /// call that fails leaves the element's other bytes in its input. `None` outside an open stream.
    pub(super) fn abandon_item(&mut self) -> Option<Vec<u8>> {
        let bytes = self.buffered_item.take().map(|item| item.bytes).unwrap_or_default();
        if self.stage == Stage::Open { Some(bytes) } else { None }
    }

    /// Reads the item whose first byte is the first of `bytes`, a `<`.
    fn read(&mut self, state: &mut ItemState, bytes: &[u8]) -> Result<ReadOutcome, ScanError> {
        match (self.stage, bytes) {
            (Stage::Start, [b'<']) => Ok(ReadOutcome::NeedMore),
            (Stage::Start, [b'<', b'?', ..]) => self.skip_declaration(bytes),
            (Stage::Open, [b'<', b'/', ..]) => self.read_stream_close(state, bytes),
            (Stage::Open, _) => self.read_element(state, bytes),
            _ => self.read_header(state, bytes),
        }
    }

    /// Checks the XML declaration, which yields no item.
    fn skip_declaration(&mut self, bytes: &[u8]) -> Result<ReadOutcome, ScanError> {
        let Some(length) = read_declaration(bytes)? else { return Ok(ReadOutcome::NeedMore) };
        self.stage = Stage::Prolog;
        Ok(ReadOutcome::Skip(length))
    }

    /// Reads a stanza or another first-level element.
    fn read_element(&self, state: &mut ItemState, bytes: &[u8]) -> Result<ReadOutcome, ScanError> {
        let Some(length) = state.advance_walker(bytes, &self.stream)? else { return Ok(ReadOutcome::NeedMore) };
        let item = state.finish(bytes, length, &self.stream)?;
        Ok(ReadOutcome::Item(item, length))
    }

    /// Reads the stream's start tag.
    fn read_header(&mut self, state: &mut ItemState, bytes: &[u8]) -> Result<ReadOutcome, ScanError> {
        let ItemState { walker, limits, .. } = state;
        if walker.step(bytes, &self.stream, limits)? == Step::NeedMore {
            return Ok(ReadOutcome::NeedMore);
        }
        let namespace = walker.namespace(bytes, &self.stream);
        let (stream, header) = Stream::open(walker.tag(), namespace, walker.scope(), bytes)?;
        self.stream = stream;
        self.stage = Stage::Open;
        Ok(ReadOutcome::Item(Item::Open(header), walker.offset()))
    }

    fn read_stream_close(&mut self, state: &mut ItemState, bytes: &[u8]) -> Result<ReadOutcome, ScanError> {
        let Some(length) = state.end_tag_search.find_end_tag_end(bytes)? else { return Ok(ReadOutcome::NeedMore) };
        if !self.stream.is_closing_tag(&bytes[..length]) {
            return Err(ScanError::NotWellFormed("an end tag that is not the stream's"));
        }
        self.stage = Stage::Closed;
        Ok(ReadOutcome::Item(Item::Close, length))
    }
}

impl ItemState {
    fn new(limits: Limits) -> Self {
        Self { limits, walker: ElementWalker::default(), element: None, end_tag_search: TokenEndSearch::default() }
    }

    /// [`Limits::stanza_bytes`], capped at the largest offset that a [`Span`] can hold.
    fn item_bytes_max(&self) -> usize {
        self.limits.stanza_bytes.min(u32::MAX as usize)
    }

    /// Continues the walk through a first-level element. Returns the element's length once it is complete.
    fn advance_walker(&mut self, bytes: &[u8], stream: &Stream) -> Result<Option<usize>, ScanError> {
        loop {
            match self.walker.step(bytes, stream, &self.limits)? {
                Step::NeedMore => return Ok(None),
                Step::RootStart => self.classify_element(bytes, stream)?,
                Step::ChildStart => {
                    if let Some(FirstLevelElement { summary: Some(summary), .. }) = &mut self.element {
                        summary.record_child(self.walker.namespace(bytes, stream), self.walker.tag(), bytes)?;
                    }
                }
                Step::ChildEnd => {}
                Step::End => return Ok(Some(self.walker.offset())),
            }
        }
    }

    /// Keeps the element's start tag, and records whether the element is a stanza.
    fn classify_element(&mut self, bytes: &[u8], stream: &Stream) -> Result<(), ScanError> {
        let summary = self.begin_stanza_summary(bytes, stream)?;
        self.element =
            Some(FirstLevelElement { tag: self.walker.take_tag(), content_start: self.walker.offset(), summary });
        Ok(())
    }

    /// Creates an empty summary if the start tag just read begins a stanza. `None` for any other element.
    fn begin_stanza_summary(&self, bytes: &[u8], stream: &Stream) -> Result<Option<StanzaSummary>, ScanError> {
        let namespace = self.walker.namespace(bytes, stream);
        let Some(content_namespace) = ContentNamespace::from_namespace(namespace) else { return Ok(None) };
        // Only an element in the stream's content namespace can be a stanza. A standalone one may be in any of them.
        let is_standalone = stream.content_namespace == ContentNamespace::None;
        if !is_standalone && content_namespace != stream.content_namespace {
            return Ok(None);
        }
        let name = self.walker.tag().name.local(bytes);
        // `<handshake/>` (XEP-0114) is the only first-level element in the content namespace that is not a stanza.
        if content_namespace == ContentNamespace::Component && name == b"handshake" {
            return Ok(None);
        }
        let kind = Kind::from_name(name).ok_or(ScanError::UnsupportedStanzaType)?;
        // An envelope's content has the stanza's namespace as its default. A prefixed stanza with a different default
        // namespace cannot be represented that way.
        if self.walker.scope().default_namespace(bytes, stream) != namespace {
            return Err(ScanError::BadNamespacePrefix);
        }
        Ok(Some(StanzaSummary::new(kind, content_namespace)))
    }

    /// Builds the item from the complete element of `length` bytes.
    fn finish(&mut self, bytes: &[u8], length: usize, stream: &Stream) -> Result<Item, ScanError> {
        let Some(FirstLevelElement { tag, content_start, summary }) = self.element.take() else {
            return Err(ScanError::NotWellFormed("an end tag without a start tag"));
        };
        match summary {
            Some(summary) => {
                let content = Span::new(content_start, self.walker.token_start());
                summary.finish(&tag, content, bytes, self.walker.scope(), stream)
            }
            None => self.finish_element(&tag, &bytes[..length], stream).map(Item::Element),
        }
    }

    /// Parses a non-stanza element into a tree, after adding the namespace declarations that it inherits from the
    /// stream header.
    fn finish_element(&self, tag: &Tag, bytes: &[u8], stream: &Stream) -> Result<Element, ScanError> {
        let name_end = tag.name.span.end as usize;
        let mut standalone = Vec::with_capacity(bytes.len() + 128);
        standalone.extend_from_slice(&bytes[..name_end]);
        let has_default = tag.attributes.iter().any(|it| it.name.span.slice(bytes) == b"xmlns");
        if !has_default && !stream.default_namespace().is_empty() {
            standalone.extend_from_slice(b" xmlns='");
            standalone.extend_from_slice(stream.default_namespace().as_bytes());
            standalone.push(b'\'');
        }
        declare_used_prefixes(&mut standalone, self.walker.scope(), stream);
        standalone.extend_from_slice(&bytes[name_end..]);
        Element::parse(&standalone).map_err(|_| ScanError::NotWellFormed("an element that cannot be read"))
    }
}

impl Envelope {
    /// Reads a standalone stanza, as [`Envelope::write_standalone`] writes it, as strictly as the scanner does. The
    /// stanza may be in either content namespace. Surrounding white space is skipped.
    ///
    /// # Errors
    /// The scanner's errors, and [`ScanError::BadFormat`] if the input is not a stanza, would be [`Item::Rejected`], or
    /// has trailing data.
    pub fn read_standalone(bytes: &[u8]) -> Result<Self, ScanError> {
        const NOT_ONE_STANZA: ScanError = ScanError::BadFormat("expected exactly one stanza");
        const LIMITS: Limits = Limits::REPARSE;
        let bytes = &bytes[leading_whitespace_len(bytes)..];
        if bytes.first() != Some(&b'<') || bytes.len() > LIMITS.stanza_bytes {
            return Err(NOT_ONE_STANZA);
        }
        let stream = Stream::default();
        let mut state = ItemState::new(LIMITS);
        let length =
            state.advance_walker(bytes, &stream)?.ok_or(ScanError::NotWellFormed("the stanza is incomplete"))?;
        let trailing = &bytes[length..];
        if leading_whitespace_len(trailing) < trailing.len() {
            return Err(NOT_ONE_STANZA);
        }
        match state.finish(bytes, length, &stream)? {
            Item::Stanza(envelope) => Ok(envelope),
            _ => Err(NOT_ONE_STANZA),
        }
    }
}

/// Fails once an incomplete item has reached the size limit, because it can no longer complete within it.
fn check_size(bytes: &[u8], limit: usize) -> Result<(), ScanError> {
    if bytes.len() >= limit { Err(ScanError::TOO_LARGE) } else { Ok(()) }
}
