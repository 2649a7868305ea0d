//! Removes children from a stanza. The others stay as their sender wrote them, so the stanza cannot grow.

use super::characters::as_text;
use super::stream::Stream;
use super::tag::Tag;
use super::walk::{ElementWalker, Step};
use super::{Limits, ScanError};
use crate::Envelope;

/// Children whose namespace is longer than this are not inspected. Many children can share one namespace, so rereading
/// it for each would be quadratic.
const NAMESPACE_BYTES_MAX: usize = 256;

impl Envelope {
    /// Removes the children for whose namespace and name `is_removed` is true, and returns their number. If any were
    /// removed, the envelope's `flags` and `payload` fields are recomputed. Children whose namespace is longer than 256
    /// bytes always stay.
    ///
    /// # Errors
    /// Fails only if the content is malformed, which cannot happen after a scan. The envelope is then unchanged.
    pub fn remove_children(&mut self, mut is_removed: impl FnMut(&str, &str) -> bool) -> Result<usize, ScanError> {
        self.remove_children_by_tag(|namespace, tag, bytes| {
            as_text(tag.name.local(bytes)).is_ok_and(|name| is_removed(namespace, name))
        })
    }

    /// Removes the children that `is_removed` selects. That closure gets a child's namespace, its start tag, and the
    /// bytes that the tag refers to.
    pub(super) fn remove_children_by_tag(
        &mut self,
        is_removed: impl FnMut(&str, &Tag, &[u8]) -> bool,
    ) -> Result<usize, ScanError> {
        let mut standalone = Vec::with_capacity(self.estimated_size());
        self.write_standalone(&mut standalone);
        let (content, removed) = content_without_children(&standalone, is_removed)?;
        if removed > 0 {
            let mut stripped = Self { content: content.into(), ..self.clone() };
            standalone.clear();
            stripped.write_standalone(&mut standalone);
            let rescanned = Self::read_standalone(&standalone)?;
            stripped.flags = rescanned.flags;
            stripped.payload = rescanned.payload;
            *self = stripped;
        }
        Ok(removed)
    }
}

/// Returns the stanza's content without the children that `is_removed` selects, and the number of removed children.
fn content_without_children(
    standalone: &[u8],
    mut is_removed: impl FnMut(&str, &Tag, &[u8]) -> bool,
) -> Result<(Vec<u8>, usize), ScanError> {
    let stream = Stream::default();
    let mut walk = ElementWalker::default();
    let mut content = Vec::with_capacity(standalone.len());
    let mut removed = 0;
    // The offset of the first byte that stays in the stanza and has not been copied to `content` yet.
    let mut kept_from = 0;
    // Where the current child begins, if it is to be removed.
    let mut removed_at = None;
    loop {
        match walk.step(standalone, &stream, &Limits::REPARSE)? {
            Step::NeedMore => return Err(ScanError::NotWellFormed("the stanza is incomplete")),
            Step::RootStart => kept_from = walk.offset(),
            Step::ChildStart => {
                let namespace = walk.namespace(standalone, &stream);
                let should_remove =
                    namespace.len() <= NAMESPACE_BYTES_MAX && is_removed(as_text(namespace)?, walk.tag(), standalone);
                removed_at = if should_remove { Some(walk.token_start()) } else { None };
            }
            Step::ChildEnd => {
                if let Some(start) = removed_at.take() {
                    content.extend_from_slice(&standalone[kept_from..start]);
                    kept_from = walk.offset();
                    removed += 1;
                }
            }
            Step::End => {
                content.extend_from_slice(&standalone[kept_from..walk.token_start()]);
                return Ok((content, removed));
            }
        }
    }
}
