//! Children of a stanza that only a server may assert, taken out where somebody else did (threat T25).
//!
//! A client's own archive id, occupant id or copy of a message would be believed by those that receive it. The scan sets
//! [`Flags::ASSERTED`] where there is something to look at; all copies go, whatever prefix they are written with.

use super::ScanError;
use super::reference::unescape;
use super::tag::Tag;
use crate::envelope::Flags;
use crate::{Envelope, Jid, ns};

/// Whether the child with this namespace and start tag asserts something. `is_ours` is asked with the address, as written,
/// of the entity in whose name it does where the child names one.
pub(super) fn asserts(namespace: &str, tag: &Tag, bytes: &[u8], is_ours: impl Fn(&[u8]) -> bool) -> bool {
    let address = |name: &[u8]| {
        let attribute = tag.attributes.iter().find(|it| it.name.whole.of(bytes) == name);
        attribute.map(|attribute| attribute.value.of(bytes))
    };
    match (namespace, tag.name.local(bytes)) {
        // XEP-0359 §3: an id without `by` is none, but might be taken for one.
        (ns::STANZA_ID, b"stanza-id") => address(b"by").is_none_or(is_ours),
        // XEP-0203: anonymous, it is only a statement of its sender.
        (ns::DELAY, b"delay") => address(b"from").is_some_and(is_ours),
        (ns::OCCUPANT_ID, b"occupant-id") | (ns::ARCHIVE, b"result") | (ns::CARBONS, b"received" | b"sent") => true,
        _ => false,
    }
}

impl Envelope {
    /// Takes out of the content of a message or presence every child that only a server may assert: stanza ids (XEP-0359)
    /// and delays (XEP-0203) in the name of an entity that `is_ours`, occupant ids (XEP-0421), archive results (XEP-0313),
    /// carbon copies (XEP-0280). Returns how many were taken. An address that is no JID counts as ours. For what clients
    /// send in; services may assert.
    ///
    /// # Errors
    /// Only for content that no scan has accepted. The envelope is unchanged and should go no further.
    pub fn take_out_asserted(&mut self, is_ours: impl Fn(&Jid) -> bool) -> Result<usize, ScanError> {
        self.take_out(is_ours, &[])
    }

    /// As [`Envelope::take_out_asserted`], for a stanza from another server or a component. Occupant ids and archive results stay,
    /// because its own rooms and archives assert them.
    ///
    /// # Errors
    /// As [`Envelope::take_out_asserted`].
    pub fn take_out_impersonations(&mut self, is_ours: impl Fn(&Jid) -> bool) -> Result<usize, ScanError> {
        self.take_out(is_ours, &[ns::OCCUPANT_ID, ns::ARCHIVE])
    }

    fn take_out(&mut self, is_ours: impl Fn(&Jid) -> bool, kept: &[&str]) -> Result<usize, ScanError> {
        if !self.flags.has(Flags::ASSERTED) {
            return Ok(0);
        }
        let is_ours = |address: &[u8]| match unescape(address).map(|address| Jid::parse(&address)) {
            Ok(Ok(address)) => is_ours(&address),
            _ => true,
        };
        self.remove_tags(|namespace, tag, bytes| !kept.contains(&namespace) && asserts(namespace, tag, bytes, is_ours))
    }
}
