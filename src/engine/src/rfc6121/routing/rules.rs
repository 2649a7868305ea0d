//! The delivery rules of RFC 6121 §8.5 for a stanza addressed to an account, as one table.
//!
//! The table has no column for whether the account exists. A missing account is treated as one that currently has no resources (§8.5.1
//! allows this in every case; T14, T31).

use vesta_xmpp::IqType::{Get, Result, Set};
use vesta_xmpp::MessageType::{Chat, Groupchat, Headline, Normal};
use vesta_xmpp::PresenceType::{Available, Probe, Subscribe, Subscribed, Unavailable, Unsubscribe, Unsubscribed};
use vesta_xmpp::StanzaType::{self, Iq, Message, Presence};
use vesta_xmpp::{IqType, MessageType, PresenceType};

/// How the stanza's address relates to the account's current resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressMatch {
    /// A full JID, and that resource is connected.
    Match,
    /// A full JID, and no such resource is connected.
    NoMatch,
    /// The bare JID, and some resources accept the stanza: available ones for presence, and available ones with non-negative priority for
    /// messages.
    BareAccepted,
    /// The bare JID, and no resource accepts the stanza.
    BareNotAccepted,
}
use AddressMatch::{BareAccepted, BareNotAccepted, Match, NoMatch};

/// How the stanza is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryAction {
    /// Delivered to the addressed resource.
    ToResource,
    /// Delivered to every resource that accepts it.
    ToAllAccepting,
    /// Handled as if it were addressed to the bare JID.
    AsBare,
    /// Stored offline by the hook `undeliverable_message`, or else answered with `service-unavailable`.
    StoreOffline,
    /// Answered with `service-unavailable`.
    Bounce,
    /// Dropped silently.
    Ignore,
    /// The server answers on the account's behalf.
    Answer,
    /// Handled by the subscription rules of RFC 6121 §3.
    Subscription,
    /// Handled by the presence probe rules of RFC 6121 §4.3.
    Probe,
}
use DeliveryAction::{Answer, AsBare, Bounce, Ignore, StoreOffline, Subscription, ToAllAccepting, ToResource};

/// A table row: the stanza types, the address matches, the action, and the RFC section that requires it.
pub(crate) type Rule = (&'static [StanzaType], &'static [AddressMatch], DeliveryAction, &'static str);

const MESSAGE_ERROR: StanzaType = Message(MessageType::Error);
const PRESENCE_ERROR: StanzaType = Presence(PresenceType::Error);
const IQ_ERROR: StanzaType = Iq(IqType::Error);

const ANY_MESSAGE: &[StanzaType] =
    &[Message(Normal), Message(Chat), Message(Groupchat), Message(Headline), MESSAGE_ERROR];
const ANY_IQ: &[StanzaType] = &[Iq(Get), Iq(Set), Iq(Result), IQ_ERROR];
const IQ_REQUEST: &[StanzaType] = &[Iq(Get), Iq(Set)];
const IQ_RESPONSE: &[StanzaType] = &[Iq(Result), IQ_ERROR];
const NOTIFICATION: &[StanzaType] = &[Presence(Available), Presence(Unavailable)];
const SUBSCRIPTION: &[StanzaType] =
    &[Presence(Subscribe), Presence(Subscribed), Presence(Unsubscribe), Presence(Unsubscribed)];
const BARE: &[AddressMatch] = &[BareAccepted, BareNotAccepted];
const ANY: &[AddressMatch] = &[Match, NoMatch, BareAccepted, BareNotAccepted];

#[rustfmt::skip]
pub(crate) const RULES: &[Rule] = &[
    // stanza types                      address       action        section of RFC 6121
    (ANY_MESSAGE,                        &[Match],     ToResource,   "8.5.3.1"),
    (&[Message(Chat)],                   &[NoMatch],   AsBare,       "8.5.3.2.1"),
    (&[Message(Normal)],                 &[NoMatch],   Bounce,       "8.5.3.2.1"),
    (&[Message(Groupchat)],              &[NoMatch],   Bounce,       "8.5.3.2.1"),
    (&[Message(Headline)],               &[NoMatch],   Ignore,       "8.5.3.2.1"),
    (&[MESSAGE_ERROR],                   &[NoMatch],   Ignore,       "8.5.3.2.1"),
    (&[Message(Normal), Message(Chat)],  &[BareAccepted],    ToAllAccepting,     "8.5.2.1.1"),
    (&[Message(Headline)],               &[BareAccepted],    ToAllAccepting,     "8.5.2.1.1"),
    (&[Message(Normal), Message(Chat)],  &[BareNotAccepted],  StoreOffline,         "8.5.2.2.1"),
    (&[Message(Headline)],               &[BareNotAccepted],  Ignore,       "8.5.2.2.1"),
    (&[Message(Groupchat)],              BARE,         Bounce,       "8.5.2.1.1, 8.5.2.2.1"),
    (&[MESSAGE_ERROR],                   BARE,         Ignore,       "8.5.2.1.1, 8.5.2.2.1"),

    (SUBSCRIPTION,                       ANY,          Subscription, "3, 8.5.2.1.2, 8.5.2.2.2"),
    (&[Presence(Probe)],                 ANY,          DeliveryAction::Probe, "4.3, 8.5.2.1.2, 8.5.2.2.2"),
    (NOTIFICATION,                       &[Match],     ToResource,   "8.5.3.1"),
    (NOTIFICATION,                       &[NoMatch],   Ignore,       "8.5.3.2.2"),
    (NOTIFICATION,                       &[BareAccepted],    ToAllAccepting,     "8.5.2.1.2"),
    (NOTIFICATION,                       &[BareNotAccepted],  Ignore,       "8.5.2.2.2"),
    (&[PRESENCE_ERROR],                  &[Match],     ToResource,   "8.5.3.1"),
    (&[PRESENCE_ERROR],                  &[BareAccepted],    ToAllAccepting,     "RFC 6120 8.3.1"),
    (&[PRESENCE_ERROR],                  &[NoMatch, BareNotAccepted], Ignore, "8.5.3.2.2, 8.5.2.2.2"),

    (ANY_IQ,                             &[Match],     ToResource,   "8.5.3.1"),
    (IQ_REQUEST,                         &[NoMatch],   Bounce,       "8.5.3.2.3"),
    (IQ_RESPONSE,                        &[NoMatch],   Ignore,       "8.5.3.2.3"),
    (IQ_REQUEST,                         BARE,         Answer,       "8.5.2.1.3, 8.5.2.2.3"),
    (IQ_RESPONSE,                        BARE,         Ignore,       "8.5.2.1.3, 8.5.2.2.3"),
];

/// Looks up the delivery action for a stanza type and an address match in `RULES`.
pub(crate) fn action(kind: StanzaType, address_match: AddressMatch) -> DeliveryAction {
    RULES
        .iter()
        .find(|(kinds, address_matches, ..)| address_matches.contains(&address_match) && kinds.contains(&kind))
        .map_or(Ignore, |(.., action, _)| *action)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stanza_type_and_address_matches_exactly_one_rule() {
        let kinds = MessageType::ALL.iter().map(|&kind| Message(kind));
        let kinds = kinds.chain(PresenceType::ALL.iter().map(|&kind| Presence(kind)));
        for kind in kinds.chain(IqType::ALL.iter().map(|&kind| Iq(kind))) {
            for address_match in ANY {
                let rows = RULES.iter().filter(|(kinds, at, ..)| kinds.contains(&kind) && at.contains(address_match));
                assert_eq!(rows.count(), 1, "{kind:?} {address_match:?}");
            }
        }
    }

    #[test]
    fn no_rule_replies_to_a_stanza_type_that_forbids_replies() {
        for (kinds, _, action, section) in RULES {
            if matches!(action, Bounce | Answer | StoreOffline) {
                assert!(kinds.iter().all(|kind| kind.may_be_answered()), "§{section}");
            }
        }
    }
}
