//! Finds the end of a token without reading any byte twice, however the input is split.
//!
//! A tag that is complete in the input is parsed directly ([`super::tag`]). Only an incomplete tag is first searched
//! for its end, so that a peer that sends one byte at a time cannot cause quadratic rescanning.

use memchr::{memchr, memchr2};

use super::ScanError;

/// The progress of the search for the current token's end.
#[derive(Debug, Default)]
pub(super) struct TokenEndSearch {
    /// The number of bytes from the token's start that are already searched.
    searched_bytes: usize,
    /// Within a start tag: the quote that is open.
    quote: Option<u8>,
}

impl TokenEndSearch {
    /// Whether the current token has not been searched yet.
    pub(super) fn is_at_token_start(&self) -> bool {
        self.searched_bytes == 0
    }

    /// The end of the character data at the front of `bytes`: the next `<`.
    pub(super) fn find_text_end(&mut self, bytes: &[u8]) -> Option<usize> {
        let found = memchr(b'<', &bytes[self.searched_bytes..]).map(|at| self.searched_bytes + at);
        self.record_progress(found, bytes.len())
    }

    /// The end of the CDATA section at the front of `bytes`, after its `]]>`.
    pub(super) fn find_cdata_end(&mut self, bytes: &[u8]) -> Option<usize> {
        let from = self.searched_bytes.max(CDATA_START.len());
        let unsearched = bytes.get(from..).unwrap_or_default();
        let found = memchr::memmem::find(unsearched, CDATA_END).map(|at| from + at + CDATA_END.len());
        // The last two bytes may be the start of `]]>`.
        self.record_progress(found, bytes.len().saturating_sub(2))
    }

    /// Returns the offset after the `>` of the end tag at the front of `bytes`.
    pub(super) fn find_end_tag_end(&mut self, bytes: &[u8]) -> Result<Option<usize>, ScanError> {
        // Skip the leading `</`.
        let from = self.searched_bytes.max(2);
        let Some(distance) = memchr2(b'<', b'>', &bytes[from..]) else {
            return Ok(self.record_progress(None, bytes.len()));
        };
        let at = from + distance;
        if bytes[at] == b'<' {
            return Err(MARKUP_IN_TAG);
        }
        Ok(self.record_progress(Some(at + 1), bytes.len()))
    }

    /// Returns the offset after the `>` of the start tag at the front of `bytes`.
    pub(super) fn find_start_tag_end(&mut self, bytes: &[u8]) -> Result<Option<usize>, ScanError> {
        // Skip the leading `<`.
        let mut at = self.searched_bytes.max(1);
        loop {
            let found = match self.quote {
                Some(quote) => memchr2(quote, b'<', &bytes[at..]),
                None => bytes[at..].iter().position(|byte| matches!(byte, b'<' | b'>' | b'\'' | b'"')),
            };
            let Some(found) = found else { return Ok(self.record_progress(None, bytes.len())) };
            let delimiter = bytes[at + found];
            at += found + 1;
            match (delimiter, self.quote) {
                (b'<', _) => return Err(MARKUP_IN_TAG),
                (_closing_quote, Some(_)) => self.quote = None,
                (b'>', None) => return Ok(self.record_progress(Some(at), at)),
                (opening_quote, None) => self.quote = Some(opening_quote),
            }
        }
    }

    /// Passes `found` through. If the end was found, resets the search for the next token. Otherwise remembers
    /// `searched_bytes`, so that the next call continues there.
    fn record_progress(&mut self, found: Option<usize>, searched_bytes: usize) -> Option<usize> {
        match found {
            Some(_) => *self = Self::default(),
            None => self.searched_bytes = searched_bytes,
        }
        found
    }
}

/// Checks that the `<!` at the front of `bytes` starts a CDATA section. Returns `Ok(false)` if more bytes are needed to
/// decide.
pub(super) fn begins_cdata(bytes: &[u8]) -> Result<bool, ScanError> {
    let length = bytes.len().min(CDATA_START.len());
    if bytes[..length] == CDATA_START[..length] {
        return Ok(length == CDATA_START.len());
    }
    if bytes.get(2) == Some(&b'[') {
        return Err(ScanError::NotWellFormed("an invalid start of a CDATA section"));
    }
    Err(ScanError::Restricted("a declaration or comment"))
}

pub(super) const CDATA_START: &[u8] = b"<![CDATA[";
const CDATA_END: &[u8] = b"]]>";
const MARKUP_IN_TAG: ScanError = ScanError::NotWellFormed("< within a tag");
