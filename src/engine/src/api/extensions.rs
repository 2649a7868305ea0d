//! A module's access to the operator's rules, plug-ins and webhooks.

use std::sync::Arc;

use vesta_xmpp::{Envelope, Jid};

use super::hooks::Context;
use crate::data::extension::{Decision, EventData, EventKind};

impl Context<'_> {
    /// Notifies webhooks and plug-ins of an event.
    pub fn emit(&self, kind: EventKind, data: impl Fn() -> EventData) {
        self.settings.emit(kind, data);
    }

    /// Applies the operator's rules to a stanza that a service entity, such as a room, would pass on to `recipient`.
    pub fn filter_relayed_stanza(&self, stanza: Arc<Envelope>, recipient: &Jid) -> Decision {
        match &self.settings.inspector {
            Some(inspector) => inspector.inspect_relayed(stanza, recipient),
            None => Decision::Pass(stanza),
        }
    }
}
