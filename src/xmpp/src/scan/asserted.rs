//! Strips the children of a stanza that only a server may add, when another sender has added them (threat T25).
//!
//! Recipients would trust an archive id, occupant id or carbon copy that a client forged. The scan sets
//! [`Flags::SERVER_ASSERTED`] if a stanza may have such a child. Every occurrence is removed, whatever its namespace
//! prefix.

use super::ScanError;
use super::reference::unescape;
use super::tag::Tag;
use crate::envelope::Flags;
use crate::{Envelope, Jid, ns};

/// Whether the child with this namespace and start tag is one that only a server may add. If the child names its author
/// in `by` or `from`, the result is `is_ours` of that attribute's raw value.
pub(super) fn is_server_asserted(namespace: &str, tag: &Tag, bytes: &[u8], is_ours: impl Fn(&[u8]) -> bool) -> bool {
    let address = |name: &[u8]| {
        let attribute = tag.attributes.iter().find(|it| it.name.span.slice(bytes) == name);
        attribute.map(|attribute| attribute.value.slice(bytes))
    };
    match (namespace, tag.name.local(bytes)) {
        // XEP-0359 §3: an id without `by` is invalid, but a recipient might still trust it.
        (ns::STANZA_ID, b"stanza-id") => address(b"by").is_none_or(is_ours),
        // XEP-0203: without `from`, a delay is only the sender's own claim.
        (ns::DELAY, b"delay") => address(b"from").is_some_and(is_ours),
        (ns::OCCUPANT_ID, b"occupant-id") | (ns::ARCHIVE, b"result") | (ns::CARBONS, b"received" | b"sent") => true,
        _ => false,
    }
}

impl Envelope {
    /// Removes from a message or presence every child that only a server may assert: stanza ids (XEP-0359) and delays
    /// (XEP-0203) attributed to an entity that `is_ours`, occupant ids (XEP-0421), archive results (XEP-0313) and
    /// carbon copies (XEP-0280). Returns the number removed. An address that is not a valid JID counts as ours. Use it
    /// on stanzas from clients. Services may add these children.
    ///
    /// # Errors
    /// Fails only if the content is malformed, which cannot happen after a scan. The envelope is then unchanged and
    /// should not be routed.
    pub fn strip_server_asserted(&mut self, is_ours: impl Fn(&Jid) -> bool) -> Result<usize, ScanError> {
        self.strip_server_asserted_except(is_ours, &[])
    }

    /// As [`Envelope::strip_server_asserted`], for a stanza from another server or a component. Occupant ids and
    /// archive results stay, because the sender's own rooms and archives add them.
    ///
    /// # Errors
    /// As [`Envelope::strip_server_asserted`].
    pub fn strip_impersonations(&mut self, is_ours: impl Fn(&Jid) -> bool) -> Result<usize, ScanError> {
        self.strip_server_asserted_except(is_ours, &[ns::OCCUPANT_ID, ns::ARCHIVE])
    }

    /// Removes the children that only a server may assert, except those in `kept_namespaces`.
    fn strip_server_asserted_except(
        &mut self,
        is_ours: impl Fn(&Jid) -> bool,
        kept_namespaces: &[&str],
    ) -> Result<usize, ScanError> {
        if !self.flags.has(Flags::SERVER_ASSERTED) {
            return Ok(0);
        }
        let is_our_address = |raw_value: &[u8]| match parse_address(raw_value) {
            Some(address) => is_ours(&address),
            None => true,
        };
        self.remove_children_by_tag(|namespace, tag, bytes| {
            !kept_namespaces.contains(&namespace) && is_server_asserted(namespace, tag, bytes, is_our_address)
        })
    }
}

/// Parses the raw value of an attribute as a JID.
fn parse_address(raw_value: &[u8]) -> Option<Jid> {
    let text = unescape(raw_value).ok()?;
    Jid::parse(&text).ok()
}
