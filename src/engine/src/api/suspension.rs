//! Suspended virtual hosts. Such a host keeps its addresses and its data, and answers administrators' requests. Its
//! users cannot log in, and neither they nor its services take new stanzas.

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, MessageType, PresenceType, StanzaError, StanzaType};

use super::hooks::Context;
use crate::data::entity::RecordChange;
use crate::data::ports::OutcomeUnknown;
use crate::data::store::StoreError;

/// The text of the stanza errors and stream errors that a suspension causes.
pub(crate) const SUSPENDED_TEXT: &str = "The domain is suspended.";

/// What a suspended host does with a stanza for itself, an account or a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Treatment {
    Process,
    Drop,
    Bounce,
}

impl Treatment {
    pub(crate) fn of(stanza: &Envelope, is_for_service: bool) -> Self {
        match stanza.kind {
            kind if !kind.may_be_answered() => Self::Process,
            // This joins a room. For an account without sessions it has no effect.
            StanzaType::Presence(PresenceType::Available) if is_for_service => Self::Bounce,
            StanzaType::Presence(PresenceType::Subscribe) => Self::Bounce,
            // Occupants can leave, and contacts can end their subscriptions.
            StanzaType::Presence(_) => Self::Process,
            // An error could end the account's subscription to a node or a room.
            StanzaType::Message(MessageType::Headline) if !is_for_service => Self::Drop,
            StanzaType::Message(_) if stanza.flags.has(Flags::FEED) => Self::Drop,
            StanzaType::Message(_) | StanzaType::Iq(_) => Self::Bounce,
        }
    }
}

pub(crate) fn suspended_error() -> StanzaError {
    StanzaError::new(Condition::ServiceUnavailable).with_text(SUSPENDED_TEXT)
}

impl Context<'_> {
    /// Whether the operator has suspended the virtual host.
    pub fn is_suspended(&self) -> bool {
        self.deployment.suspended_hosts.contains(&self.host.domain)
    }

    /// Deletes all Raft-replicated records of this service entity, such as a room's occupants.
    ///
    /// # Errors
    /// The shard has a new leader.
    pub async fn clear_records(&self) -> Result<(), OutcomeUnknown> {
        let changes = Vec::from_iter(self.records().into_iter().map(|(name, _)| RecordChange { name, value: None }));
        if changes.is_empty() {
            return Ok(());
        }
        self.change_records(changes).await
    }

    /// Like [`Context::remove_entity`], for an entity that has no events of its own, because its service is disabled.
    ///
    /// # Errors
    /// The store failed.
    pub async fn remove_unserved_entity(&self, entity: &BareJid) -> Result<(), StoreError> {
        let removed = self.store().remove_account(self.fence(), entity).await;
        self.ports.yield_if_fenced(removed)?;
        Ok(())
    }
}
