//! The subscription states of RFC 6121 appendix A, and their transitions for each subscription stanza, as tables.
//!
//! The tables follow the appendix row by row. The side effects (pre-approval, sending or withdrawing presence, roster
//! pushes) are in `rfc6121::roster::subscribing`.

use super::roster::{RosterItem, Subscription};

/// The nine states (§A.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// No subscription in either direction.
    None,
    /// The user's request is pending.
    NonePendingOut,
    /// The contact's request is pending.
    NonePendingIn,
    /// Both requests are pending.
    NonePendingOutIn,
    /// The user is subscribed to the contact.
    To,
    /// The user is subscribed to the contact, whose request is pending.
    ToPendingIn,
    /// The contact is subscribed to the user.
    From,
    /// The contact is subscribed to the user, whose request is pending.
    FromPendingOut,
    /// Each is subscribed to the other.
    Both,
}
use State::{Both, From, FromPendingOut, None, NonePendingIn, NonePendingOut, NonePendingOutIn, To, ToPendingIn};

/// The four stanzas that change a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// Requests a subscription to the recipient's presence.
    Subscribe,
    /// Ends the sender's subscription to the recipient's presence.
    Unsubscribe,
    /// Approves the recipient's subscription.
    Subscribed,
    /// Denies or cancels the recipient's subscription.
    Unsubscribed,
}
use Request::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};

/// Whether the stanza is forwarded: to the contact if outbound, to the user's resources if inbound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShouldForward {
    /// The stanza is forwarded: "MUST" in RFC 6121 appendix A.
    Yes,
    /// The stanza is not forwarded: "MUST NOT" in RFC 6121 appendix A.
    No,
}
use ShouldForward::{No, Yes};

/// One row for each state, in the order of the `State` variants: the current state, whether the stanza is forwarded,
/// and the next state.
type TransitionTable = [(State, ShouldForward, State); 9];

/// The transitions for an outbound `subscribe` (RFC 6121 §A.2.1).
const OUTBOUND_SUBSCRIBE_TRANSITIONS: TransitionTable = [
    (None, Yes, NonePendingOut),
    (NonePendingOut, Yes, NonePendingOut),
    (NonePendingIn, Yes, NonePendingOutIn),
    (NonePendingOutIn, Yes, NonePendingOutIn),
    (To, Yes, To),
    (ToPendingIn, Yes, ToPendingIn),
    (From, Yes, FromPendingOut),
    (FromPendingOut, Yes, FromPendingOut),
    (Both, Yes, Both),
];

/// The transitions for an outbound `unsubscribe` (RFC 6121 §A.2.2).
const OUTBOUND_UNSUBSCRIBE_TRANSITIONS: TransitionTable = [
    (None, Yes, None),
    (NonePendingOut, Yes, None),
    (NonePendingIn, Yes, NonePendingIn),
    (NonePendingOutIn, Yes, NonePendingIn),
    (To, Yes, None),
    (ToPendingIn, Yes, NonePendingIn),
    (From, Yes, From),
    (FromPendingOut, Yes, From),
    (Both, Yes, From),
];

/// The transitions for an outbound `subscribed` (RFC 6121 §A.2.3). In the states without `From`, a stanza that is not
/// forwarded is a pre-approval (§3.4).
const OUTBOUND_SUBSCRIBED_TRANSITIONS: TransitionTable = [
    (None, No, None),
    (NonePendingOut, No, NonePendingOut),
    (NonePendingIn, Yes, From),
    (NonePendingOutIn, Yes, FromPendingOut),
    (To, No, To),
    (ToPendingIn, Yes, Both),
    (From, No, From),
    (FromPendingOut, No, FromPendingOut),
    (Both, No, Both),
];

/// The transitions for an outbound `unsubscribed` (RFC 6121 §A.2.4). A stanza that is not forwarded cancels a
/// pre-approval (§3.4).
const OUTBOUND_UNSUBSCRIBED_TRANSITIONS: TransitionTable = [
    (None, No, None),
    (NonePendingOut, No, NonePendingOut),
    (NonePendingIn, Yes, None),
    (NonePendingOutIn, Yes, NonePendingOut),
    (To, No, To),
    (ToPendingIn, Yes, To),
    (From, Yes, None),
    (FromPendingOut, Yes, NonePendingOut),
    (Both, Yes, To),
];

/// The transitions for an inbound `subscribe` (RFC 6121 §A.3.1). If the contact is already subscribed (`From`), the
/// server answers `subscribed` itself.
const INBOUND_SUBSCRIBE_TRANSITIONS: TransitionTable = [
    (None, Yes, NonePendingIn),
    (NonePendingOut, Yes, NonePendingOutIn),
    (NonePendingIn, No, NonePendingIn),
    (NonePendingOutIn, No, NonePendingOutIn),
    (To, Yes, ToPendingIn),
    (ToPendingIn, No, ToPendingIn),
    (From, No, From),
    (FromPendingOut, No, FromPendingOut),
    (Both, No, Both),
];

/// The transitions for an inbound `unsubscribe` (RFC 6121 §A.3.2).
const INBOUND_UNSUBSCRIBE_TRANSITIONS: TransitionTable = [
    (None, No, None),
    (NonePendingOut, No, NonePendingOut),
    (NonePendingIn, Yes, None),
    (NonePendingOutIn, Yes, NonePendingOut),
    (To, No, To),
    (ToPendingIn, Yes, To),
    (From, Yes, None),
    (FromPendingOut, Yes, NonePendingOut),
    (Both, Yes, To),
];

/// The transitions for an inbound `subscribed` (RFC 6121 §A.3.3).
const INBOUND_SUBSCRIBED_TRANSITIONS: TransitionTable = [
    (None, No, None),
    (NonePendingOut, Yes, To),
    (NonePendingIn, No, NonePendingIn),
    (NonePendingOutIn, Yes, ToPendingIn),
    (To, No, To),
    (ToPendingIn, No, ToPendingIn),
    (From, No, From),
    (FromPendingOut, Yes, Both),
    (Both, No, Both),
];

/// The transitions for an inbound `unsubscribed` (RFC 6121 §A.3.4).
const INBOUND_UNSUBSCRIBED_TRANSITIONS: TransitionTable = [
    (None, No, None),
    (NonePendingOut, Yes, None),
    (NonePendingIn, No, NonePendingIn),
    (NonePendingOutIn, Yes, NonePendingIn),
    (To, Yes, None),
    (ToPendingIn, Yes, NonePendingIn),
    (From, No, From),
    (FromPendingOut, Yes, From),
    (Both, Yes, From),
];

impl State {
    /// The subscription state of a roster item.
    pub(crate) fn from_item(item: &RosterItem) -> Self {
        match (item.subscription, item.pending_out, item.pending_in.is_some()) {
            (Subscription::None, false, false) => None,
            (Subscription::None, true, false) => NonePendingOut,
            (Subscription::None, false, true) => NonePendingIn,
            (Subscription::None, true, true) => NonePendingOutIn,
            (Subscription::To, _, false) => To,
            (Subscription::To, _, true) => ToPendingIn,
            (Subscription::From, false, _) => From,
            (Subscription::From, true, _) => FromPendingOut,
            (Subscription::Both, ..) => Both,
        }
    }

    /// The item's `subscription` in this state.
    pub(crate) fn subscription(self) -> Subscription {
        match self {
            None | NonePendingOut | NonePendingIn | NonePendingOutIn => Subscription::None,
            To | ToPendingIn => Subscription::To,
            From | FromPendingOut => Subscription::From,
            Both => Subscription::Both,
        }
    }

    /// Whether the user's request waits for an answer.
    pub(crate) fn pending_out(self) -> bool {
        matches!(self, NonePendingOut | NonePendingOutIn | FromPendingOut)
    }

    /// Whether the contact's request waits for an answer.
    pub(crate) fn pending_in(self) -> bool {
        matches!(self, NonePendingIn | NonePendingOutIn | ToPendingIn)
    }

    /// Whether the contact is subscribed to the user's presence.
    pub(crate) fn is_contact_subscribed(self) -> bool {
        matches!(self, From | FromPendingOut | Both)
    }

    /// The transition for a stanza from the user (§A.2).
    pub(crate) fn outbound_transition(self, request: Request) -> (ShouldForward, State) {
        let table = match request {
            Subscribe => &OUTBOUND_SUBSCRIBE_TRANSITIONS,
            Unsubscribe => &OUTBOUND_UNSUBSCRIBE_TRANSITIONS,
            Subscribed => &OUTBOUND_SUBSCRIBED_TRANSITIONS,
            Unsubscribed => &OUTBOUND_UNSUBSCRIBED_TRANSITIONS,
        };
        find_transition(self, table)
    }

    /// The transition for a stanza from the contact (§A.3).
    pub(crate) fn inbound_transition(self, request: Request) -> (ShouldForward, State) {
        let table = match request {
            Subscribe => &INBOUND_SUBSCRIBE_TRANSITIONS,
            Unsubscribe => &INBOUND_UNSUBSCRIBE_TRANSITIONS,
            Subscribed => &INBOUND_SUBSCRIBED_TRANSITIONS,
            Unsubscribed => &INBOUND_UNSUBSCRIBED_TRANSITIONS,
        };
        find_transition(self, table)
    }
}

/// Looks up a transition. Relies on each table's rows being in the order of the `State` variants.
fn find_transition(state: State, table: &TransitionTable) -> (ShouldForward, State) {
    let (_, forward, next) = table[state as usize];
    (forward, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATES: [State; 9] =
        [None, NonePendingOut, NonePendingIn, NonePendingOutIn, To, ToPendingIn, From, FromPendingOut, Both];

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    struct StateFlags {
        subscribed_to: bool,
        subscribed_from: bool,
        pending_out: bool,
        pending_in: bool,
    }

    fn flags_of(state: State) -> StateFlags {
        StateFlags {
            subscribed_to: matches!(state, To | ToPendingIn | Both),
            subscribed_from: state.is_contact_subscribed(),
            pending_out: state.pending_out(),
            pending_in: state.pending_in(),
        }
    }

    /// RFC 6121 appendix A restated as rules: each stanza concerns one direction, and changes only that direction's
    /// subscription and pending flags.
    fn expected_outbound(before: StateFlags, request: Request) -> (ShouldForward, StateFlags) {
        match request {
            Subscribe => (Yes, StateFlags { pending_out: !before.subscribed_to, ..before }),
            Unsubscribe => (Yes, StateFlags { subscribed_to: false, pending_out: false, ..before }),
            Subscribed if before.pending_in => (Yes, StateFlags { subscribed_from: true, pending_in: false, ..before }),
            Unsubscribed if before.pending_in || before.subscribed_from => {
                (Yes, StateFlags { subscribed_from: false, pending_in: false, ..before })
            }
            Subscribed | Unsubscribed => (No, before),
        }
    }

    fn expected_inbound(before: StateFlags, request: Request) -> (ShouldForward, StateFlags) {
        match request {
            Subscribe if before.subscribed_from || before.pending_in => (No, before),
            Subscribe => (Yes, StateFlags { pending_in: true, ..before }),
            Unsubscribe if before.subscribed_from || before.pending_in => {
                (Yes, StateFlags { subscribed_from: false, pending_in: false, ..before })
            }
            Subscribed if before.pending_out => (Yes, StateFlags { subscribed_to: true, pending_out: false, ..before }),
            Unsubscribed if before.pending_out || before.subscribed_to => {
                (Yes, StateFlags { subscribed_to: false, pending_out: false, ..before })
            }
            Unsubscribe | Subscribed | Unsubscribed => (No, before),
        }
    }

    #[test]
    fn all_72_state_table_rows_match_the_rfc_prose() {
        for state in STATES {
            for request in [Subscribe, Unsubscribe, Subscribed, Unsubscribed] {
                let (forward, next) = state.outbound_transition(request);
                assert_eq!(
                    (forward, flags_of(next)),
                    expected_outbound(flags_of(state), request),
                    "§A.2 {state:?} {request:?}"
                );
                let (forward, next) = state.inbound_transition(request);
                assert_eq!(
                    (forward, flags_of(next)),
                    expected_inbound(flags_of(state), request),
                    "§A.3 {state:?} {request:?}"
                );
            }
        }
    }

    #[test]
    fn table_rows_are_in_subscription_state_order() {
        let tables = [
            OUTBOUND_SUBSCRIBE_TRANSITIONS,
            OUTBOUND_UNSUBSCRIBE_TRANSITIONS,
            OUTBOUND_SUBSCRIBED_TRANSITIONS,
            OUTBOUND_UNSUBSCRIBED_TRANSITIONS,
            INBOUND_SUBSCRIBE_TRANSITIONS,
            INBOUND_UNSUBSCRIBE_TRANSITIONS,
            INBOUND_SUBSCRIBED_TRANSITIONS,
            INBOUND_UNSUBSCRIBED_TRANSITIONS,
        ];
        for table in tables {
            assert_eq!(table.map(|(state, ..)| state), STATES);
        }
    }
}
