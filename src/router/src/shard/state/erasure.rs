//! Finds and erases the stanzas in a session's replicated messages and checkpoint.

use std::sync::Arc;

use vesta_wire::attach::ToRouter;
use vesta_wire::erasure::ErasedStanzas;
use vesta_wire::stanza_from_bytes;
use vesta_xmpp::Envelope;

use super::Resumption;

impl Resumption {
    /// The stanzas in the checkpoint's `Restore` frames, followed by the unacked messages.
    pub fn stanzas(&self) -> Vec<Arc<Envelope>> {
        let sent = self.checkpoint.iter().flat_map(|frame| match ToRouter::from_bytes(frame.clone()) {
            Some(ToRouter::Restore { stanzas, .. }) => stanzas,
            _ => Vec::new(),
        });
        sent.chain(self.unacked_messages.iter().cloned().filter_map(stanza_from_bytes)).collect()
    }

    /// Removes the erased stanzas from the unacked messages, and replaces them in the checkpoint's `Restore` frames.
    pub(super) fn erase(&mut self, erased: &ErasedStanzas) {
        self.unacked_messages.retain(|bytes| {
            let stanza = stanza_from_bytes(bytes.clone());
            let is_erased = stanza.is_some_and(|stanza| erased.replacement(&stanza).is_some());
            !is_erased
        });
        for bytes in &mut self.checkpoint {
            if let Some(mut frame) = ToRouter::from_bytes(bytes.clone())
                && let ToRouter::Restore { stanzas, .. } = &mut frame
            {
                erased.apply(stanzas);
                *bytes = frame.to_bytes();
            }
        }
    }
}
