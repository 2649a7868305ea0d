//! Decides where an accepted message goes: to its sessions, into the message store, or back to its sender.

use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

use super::decide::{OfflineDecision, RecipientState};

/// The facts that decide a message's placement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub(super) is_archived: bool,
    pub(super) recipient: RecipientState,
    /// Whether the sessions read too slowly, or have yet to get the sender's offline messages.
    pub(super) must_wait_in_store: bool,
    pub(super) earlier: EarlierMessages,
}

/// The state of the sender's earlier messages to the account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlierMessages {
    Complete,
    BeingStored,
    /// Some are being stored, and a later one waits for them without an id. It gets its id if it becomes an offline
    /// message.
    QueuedWithoutId,
}

/// Where an accepted message goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// The sessions get the message now, and it is not stored.
    Deliver,
    /// The message is placed again when the sender's earlier ones are stored.
    QueueBehindWrites,
    /// The message is archived, and then delivered to the sessions that accept it.
    Archive,
    /// The message waits in the store until a session can take it.
    StoreOffline,
    Drop,
    Refuse(StanzaError),
}

impl Situation {
    /// The placement, unless no session can take the message now. [`Situation::place_undeliverable`] then decides.
    pub(super) fn place(self) -> Option<Placement> {
        let is_deliverable = self.recipient != RecipientState::NoSession && !self.must_wait_in_store;
        // An earlier message that waits without an id would be overtaken, even if this one were only stored offline.
        if !self.is_archived && self.earlier == EarlierMessages::QueuedWithoutId {
            return Some(Placement::QueueBehindWrites);
        }
        if !is_deliverable {
            None
        } else if self.is_archived {
            Some(Placement::Archive)
        } else if self.earlier == EarlierMessages::BeingStored {
            Some(Placement::QueueBehindWrites)
        } else {
            Some(Placement::Deliver)
        }
    }

    /// The placement of a message that no session can take now, given the modules' decision about it.
    pub(super) fn place_undeliverable(self, decision: OfflineDecision) -> Placement {
        let is_online = self.recipient == RecipientState::AcceptsMessages;
        match decision {
            OfflineDecision::StoreOffline => Placement::StoreOffline,
            OfflineDecision::BacklogFull(error) => Placement::Refuse(error),
            // In the remaining cases the message cannot wait in the store. An online recipient gets it out of order,
            // so that it is not lost.
            _ if is_online && self.is_archived => Placement::Archive,
            _ if is_online => Placement::Deliver,
            OfflineDecision::Dropped | OfflineDecision::Unhandled if self.is_archived => Placement::Archive,
            OfflineDecision::Dropped => Placement::Drop,
            OfflineDecision::Unhandled => Placement::Refuse(Condition::ServiceUnavailable.into()),
            OfflineDecision::Refused(error) => Placement::Refuse(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONLINE: Situation = Situation {
        is_archived: false,
        recipient: RecipientState::AcceptsMessages,
        must_wait_in_store: false,
        earlier: EarlierMessages::Complete,
    };
    const OFFLINE: Situation = Situation { recipient: RecipientState::NoSession, ..ONLINE };

    #[test]
    fn unstored_message_never_overtakes_its_senders_earlier_ones() {
        assert_eq!(ONLINE.place(), Some(Placement::Deliver));
        let storing = Situation { earlier: EarlierMessages::BeingStored, ..ONLINE };
        assert_eq!(storing.place(), Some(Placement::QueueBehindWrites));
        assert_eq!(Situation { is_archived: true, ..storing }.place(), Some(Placement::Archive));
        assert_eq!(Situation { earlier: EarlierMessages::BeingStored, ..OFFLINE }.place(), None);
        let queued = Situation { earlier: EarlierMessages::QueuedWithoutId, ..OFFLINE };
        assert_eq!(queued.place(), Some(Placement::QueueBehindWrites));
    }

    #[test]
    fn message_that_cannot_wait_is_delivered_or_refused() {
        let behind = Situation { must_wait_in_store: true, ..ONLINE };
        let error = StanzaError::new(Condition::ResourceConstraint);
        assert_eq!(behind.place(), None);
        assert_eq!(behind.place_undeliverable(OfflineDecision::StoreOffline), Placement::StoreOffline);
        assert_eq!(behind.place_undeliverable(OfflineDecision::Unhandled), Placement::Deliver);
        let refused = Placement::Refuse(error.clone());
        assert_eq!(behind.place_undeliverable(OfflineDecision::BacklogFull(error.clone())), refused);
        assert_eq!(OFFLINE.place_undeliverable(OfflineDecision::Refused(error)), refused);
        assert_eq!(OFFLINE.place_undeliverable(OfflineDecision::Dropped), Placement::Drop);
        let archived = Situation { is_archived: true, ..OFFLINE };
        assert_eq!(archived.place_undeliverable(OfflineDecision::Unhandled), Placement::Archive);
    }
}
