//! Which messages have come for a session. A new leader does not know, and sends again what an earlier one may not have (P2).

use vesta_wire::heard::{BroadcastEntry, Entries, Heard};
use vesta_xmpp::Envelope;

/// Those to its account, and those of its rooms. Until the first one comes it takes the space of a pointer.
#[derive(Debug, Default)]
pub(super) struct Got(Option<Box<(Entries, Heard)>>);

impl Got {
    /// Of a session that is resumed.
    pub(super) fn new(entries: Entries, heard: Heard) -> Self {
        Self(Some(Box::new((entries, heard))))
    }

    /// A stanza has come; `entry`: what it is in the log of its room.
    pub(super) fn hear(&mut self, stanza: &Envelope, entry: Option<BroadcastEntry>) {
        if stanza.is_recognisable() {
            let (entries, heard) = &mut **self.0.get_or_insert_default();
            match entry {
                Some(entry) => heard.hear(stanza, entry),
                None => entries.hear(stanza),
            }
        }
    }

    /// As a leader is told.
    pub(super) fn told(&self) -> (Entries, Heard) {
        self.0.as_deref().cloned().unwrap_or_default()
    }
}
