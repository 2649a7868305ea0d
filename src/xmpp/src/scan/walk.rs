//! Walks one first-level element token by token, and checks that it is well-formed.
//!
//! An [`ElementWalker`] holds no bytes. Each call passes all of the element's available bytes, from its first `<` on,
//! and the walk resumes where it stopped.

use smallvec::SmallVec;

use super::characters::{check_characters, check_text, leading_whitespace_len};
use super::scope::{NamespaceRef, Scope};
use super::stream::Stream;
use super::tag::{Span, Tag};
use super::token::{CDATA_START, TokenEndSearch, begins_cdata};
use super::{Limits, ScanError};

/// The point at which [`ElementWalker::step`] has paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The input ended before the element did.
    NeedMore,
    /// After the element's start tag, which is now [`ElementWalker::tag`].
    RootStart,
    /// After the start tag of one of its children, which is now [`ElementWalker::tag`].
    ChildStart,
    /// After the end of a child.
    ChildEnd,
    /// After the end of the element.
    End,
}

/// The result of reading the next token.
enum TokenOutcome {
    /// The token is incomplete.
    Incomplete,
    /// The token was read, and the walk continues.
    Consumed,
    /// The token was read, and the walk reports this step.
    Reached(Step),
}

impl From<Option<Step>> for TokenOutcome {
    fn from(step: Option<Step>) -> Self {
        step.map_or(TokenOutcome::Consumed, TokenOutcome::Reached)
    }
}

/// An element whose end tag has not been read yet.
#[derive(Debug)]
struct OpenElement {
    name: Span,
    /// The number of namespace declarations in scope outside the element.
    outer_declaration_count: usize,
}

/// The position and the open elements of a walk through one first-level element.
#[derive(Debug, Default)]
pub(super) struct ElementWalker {
    /// Where the next token begins.
    offset: usize,
    /// Where the last token read begins.
    token_start: usize,
    token_end_search: TokenEndSearch,
    open_elements: SmallVec<[OpenElement; 8]>,
    scope: Scope,
    /// The last start tag read.
    tag: Tag,
    /// The namespace of `tag`.
    namespace_ref: NamespaceRef,
}

impl ElementWalker {
    /// Advances to the next step that the caller must see. `bytes` starts at the element's first byte and may extend
    /// past its end. It must include all bytes passed in earlier calls.
    pub(super) fn step(&mut self, bytes: &[u8], stream: &Stream, limits: &Limits) -> Result<Step, ScanError> {
        // The last call has paused after a self-closing tag, which also ends its element.
        if self.tag.is_self_closing {
            self.tag.is_self_closing = false;
            self.token_start = self.offset;
            if let Some(step) = self.close_element() {
                return Ok(step);
            }
        }
        loop {
            let rest = &bytes[self.offset..];
            let token = match rest {
                [b'<', b'/', ..] => self.read_end_tag(bytes)?,
                [b'<', b'!', ..] => self.read_cdata(rest)?,
                [b'<', b'?', ..] => return Err(ScanError::Restricted("a processing instruction")),
                [b'<', _, ..] => self.read_start_tag(bytes, stream, limits)?,
                [] | [b'<'] => TokenOutcome::Incomplete,
                _ => self.read_text(rest)?,
            };
            match token {
                TokenOutcome::Incomplete => return Ok(Step::NeedMore),
                TokenOutcome::Consumed => {}
                TokenOutcome::Reached(step) => return Ok(step),
            }
        }
    }

    /// The offset after the last token.
    pub(super) fn offset(&self) -> usize {
        self.offset
    }

    /// The offset at which the last token starts.
    pub(super) fn token_start(&self) -> usize {
        self.token_start
    }

    /// The last start tag.
    pub(super) fn tag(&self) -> &Tag {
        &self.tag
    }

    /// Takes ownership of the last start tag.
    pub(super) fn take_tag(&mut self) -> Tag {
        // The walker keeps this flag, because the next `step` needs it to end the element.
        let is_self_closing = self.tag.is_self_closing;
        std::mem::replace(&mut self.tag, Tag { is_self_closing, ..Tag::default() })
    }

    /// The namespace of the element that the last start tag began.
    pub(super) fn namespace<'a>(&'a self, bytes: &'a [u8], stream: &'a Stream) -> &'a [u8] {
        self.scope.namespace(self.namespace_ref, bytes, stream)
    }

    /// The namespaces in scope at the current position.
    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    fn read_text(&mut self, rest: &[u8]) -> Result<TokenOutcome, ScanError> {
        let Some(length) = self.token_end_search.find_text_end(rest) else { return Ok(TokenOutcome::Incomplete) };
        check_text(&rest[..length])?;
        self.consume(length);
        Ok(TokenOutcome::Consumed)
    }

    fn read_cdata(&mut self, rest: &[u8]) -> Result<TokenOutcome, ScanError> {
        if !begins_cdata(rest)? {
            return Ok(TokenOutcome::Incomplete);
        }
        if self.open_elements.is_empty() {
            return Err(ScanError::BadFormat("character data outside of any stanza"));
        }
        let Some(length) = self.token_end_search.find_cdata_end(rest) else { return Ok(TokenOutcome::Incomplete) };
        check_characters(&rest[CDATA_START.len()..length])?;
        self.consume(length);
        Ok(TokenOutcome::Consumed)
    }

    /// Parses the start tag at the current offset into `self.tag`. Returns its end offset, or `None` if it is
    /// incomplete.
    fn parse_start_tag(&mut self, bytes: &[u8], limits: &Limits) -> Result<Option<usize>, ScanError> {
        // Try to parse the tag directly, unless an earlier call has found it incomplete.
        if self.token_end_search.is_at_token_start()
            && let Ok(Some(end)) = self.tag.read(bytes, self.offset, limits)
        {
            return Ok(Some(end));
        }
        // The tag is incomplete or malformed. Find its end first, so that the error does not depend on how the input is
        // split.
        let Some(length) = self.token_end_search.find_start_tag_end(&bytes[self.offset..])? else { return Ok(None) };
        match self.tag.read(&bytes[..self.offset + length], self.offset, limits)? {
            Some(end) => Ok(Some(end)),
            None => Err(ScanError::NotWellFormed("a tag ends too early")),
        }
    }

    /// Reads a start tag and enters its element.
    fn read_start_tag(&mut self, bytes: &[u8], stream: &Stream, limits: &Limits) -> Result<TokenOutcome, ScanError> {
        let Some(end) = self.parse_start_tag(bytes, limits)? else { return Ok(TokenOutcome::Incomplete) };
        if self.open_elements.len() >= limits.depth {
            return Err(ScanError::Limit("depth"));
        }
        self.open_elements.push(OpenElement { name: self.tag.name.span, outer_declaration_count: self.scope.len() });
        self.namespace_ref = self.scope.enter_element(&self.tag, bytes, stream, limits)?;
        self.consume(end - self.offset);
        Ok(match self.open_elements.len() {
            1 => TokenOutcome::Reached(Step::RootStart),
            2 => TokenOutcome::Reached(Step::ChildStart),
            // Deeper elements are not reported, so a self-closing one ends at once.
            _ if self.tag.is_self_closing => {
                self.tag.is_self_closing = false;
                self.close_element().into()
            }
            _ => TokenOutcome::Consumed,
        })
    }

    fn read_end_tag(&mut self, bytes: &[u8]) -> Result<TokenOutcome, ScanError> {
        const UNMATCHED_END_TAG: ScanError = ScanError::NotWellFormed("an end tag that does not match its start tag");
        let Some(length) = self.token_end_search.find_end_tag_end(&bytes[self.offset..])? else {
            return Ok(TokenOutcome::Incomplete);
        };
        let name = self.open_elements.last().ok_or(UNMATCHED_END_TAG)?.name.slice(bytes);
        let end_tag = &bytes[self.offset..self.offset + length];
        let after_name = end_tag["</".len()..].strip_prefix(name).ok_or(UNMATCHED_END_TAG)?;
        if after_name[leading_whitespace_len(after_name)..] != *b">" {
            return Err(UNMATCHED_END_TAG);
        }
        self.consume(length);
        Ok(self.close_element().into())
    }

    /// Leaves the innermost element. Returns the step to report if it was the root or one of its children.
    fn close_element(&mut self) -> Option<Step> {
        if let Some(open) = self.open_elements.pop() {
            self.scope.leave_element(open.outer_declaration_count);
        }
        match self.open_elements.len() {
            0 => Some(Step::End),
            1 => Some(Step::ChildEnd),
            _ => None,
        }
    }

    fn consume(&mut self, length: usize) {
        self.token_start = self.offset;
        self.offset += length;
    }
}
