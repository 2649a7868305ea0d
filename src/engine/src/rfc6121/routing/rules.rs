//! The delivery rules of RFC 6121 §8.5 for a stanza addressed to an account, as one table.
//!
//! The table has no column for whether the account exists. A missing account is treated as one that currently has no
//! resources (§8.5.1 allows this in every case; T14, T31).

use vesta_xmpp::IqType::{Get, Result, Set};
use vesta_xmpp::MessageType::{Chat, Groupchat, Headline, Normal};
use vesta_xmpp::PresenceType::{Available, Probe, Subscribe, Subscribed, Unavailable, Unsubscribe, Unsubscribed};
use vesta_xmpp::StanzaType::{self, Iq, Message, Presence};
use vesta_xmpp::{IqType, MessageType, PresenceType};

/// How the stanza's address relates to the account's current resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressMatch {
    /// A full JID, and that resource is connected.
    ResourceMatches,
    /// A full JID, and no such resource is connected.
    NoResourceMatches,
    /// The bare JID, and some resources accept the stanza: available ones for presence, and available ones with
    /// non-negative priority for messages.
    BareWithRecipients,
    /// The bare JID, and no resource accepts the stanza.
    BareWithoutRecipients,
}
use AddressMatch::{BareWithRecipients, BareWithoutRecipients, NoResourceMatches, ResourceMatches};

/// How the stanza is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryAction {
    /// Delivered to the addressed resource.
    ToResource,
    /// Delivered to every resource that accepts it.
    ToAllEligibleResources,
    /// Handled as if it were addressed to the bare JID.
    TreatAsBareJid,
    /// Stored offline by the hook `undeliverable_message`, or else answered with `service-unavailable`.
    StoreOffline,
    /// Answered with `service-unavailable`.
    Bounce,
    /// Dropped silently.
    Ignore,
    /// The server answers on the account's behalf.
    AnswerForAccount,
    /// Handled by the subscription rules of RFC 6121 §3.
    Subscription,
    /// Handled by the presence probe rules of RFC 6121 §4.3.
    Probe,
}
use DeliveryAction::{
    AnswerForAccount, Bounce, Ignore, StoreOffline, Subscription, ToAllEligibleResources, ToResource, TreatAsBareJid,
};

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
const AVAILABILITY_PRESENCE: &[StanzaType] = &[Presence(Available), Presence(Unavailable)];
const SUBSCRIPTION_PRESENCE: &[StanzaType] =
    &[Presence(Subscribe), Presence(Subscribed), Presence(Unsubscribe), Presence(Unsubscribed)];
const ANY_BARE_ADDRESS: &[AddressMatch] = &[BareWithRecipients, BareWithoutRecipients];
const ANY_ADDRESS: &[AddressMatch] = &[ResourceMatches, NoResourceMatches, BareWithRecipients, BareWithoutRecipients];

#[rustfmt::skip]
pub(crate) const RULES: &[Rule] = &[
    // stanza types                      address       action        section of RFC 6121
    (ANY_MESSAGE,                        &[ResourceMatches],     ToResource,   "8.5.3.1"),
    (&[Message(Chat)],                   &[NoResourceMatches],   TreatAsBareJid,       "8.5.3.2.1"),
    (&[Message(Normal)],                 &[NoResourceMatches],   Bounce,       "8.5.3.2.1"),
    (&[Message(Groupchat)],              &[NoResourceMatches],   Bounce,       "8.5.3.2.1"),
    (&[Message(Headline)],               &[NoResourceMatches],   Ignore,       "8.5.3.2.1"),
    (&[MESSAGE_ERROR],                   &[NoResourceMatches],   Ignore,       "8.5.3.2.1"),
    (&[Message(Normal), Message(Chat)],  &[BareWithRecipients],    ToAllEligibleResources,     "8.5.2.1.1"),
    (&[Message(Headline)],               &[BareWithRecipients],    ToAllEligibleResources,     "8.5.2.1.1"),
    (&[Message(Normal), Message(Chat)],  &[BareWithoutRecipients],  StoreOffline,         "8.5.2.2.1"),
    (&[Message(Headline)],               &[BareWithoutRecipients],  Ignore,       "8.5.2.2.1"),
    (&[Message(Groupchat)],              ANY_BARE_ADDRESS,         Bounce,       "8.5.2.1.1, 8.5.2.2.1"),
    (&[MESSAGE_ERROR],                   ANY_BARE_ADDRESS,         Ignore,       "8.5.2.1.1, 8.5.2.2.1"),

    (SUBSCRIPTION_PRESENCE,                       ANY_ADDRESS,          Subscription, "3, 8.5.2.1.2, 8.5.2.2.2"),
    (&[Presence(Probe)],                 ANY_ADDRESS,          DeliveryAction::Probe, "4.3, 8.5.2.1.2, 8.5.2.2.2"),
    (AVAILABILITY_PRESENCE,                       &[ResourceMatches],     ToResource,   "8.5.3.1"),
    (AVAILABILITY_PRESENCE,                       &[NoResourceMatches],   Ignore,       "8.5.3.2.2"),
    (AVAILABILITY_PRESENCE,                       &[BareWithRecipients],    ToAllEligibleResources,     "8.5.2.1.2"),
    (AVAILABILITY_PRESENCE,                       &[BareWithoutRecipients],  Ignore,       "8.5.2.2.2"),
    (&[PRESENCE_ERROR],                  &[ResourceMatches],     ToResource,   "8.5.3.1"),
    (&[PRESENCE_ERROR],                  &[BareWithRecipients],    ToAllEligibleResources,     "RFC 6120 8.3.1"),
    (&[PRESENCE_ERROR],                  &[NoResourceMatches, BareWithoutRecipients], Ignore, "8.5.3.2.2, 8.5.2.2.2"),

    (ANY_IQ,                             &[ResourceMatches],     ToResource,   "8.5.3.1"),
    (IQ_REQUEST,                         &[NoResourceMatches],   Bounce,       "8.5.3.2.3"),
    (IQ_RESPONSE,                        &[NoResourceMatches],   Ignore,       "8.5.3.2.3"),
    (IQ_REQUEST,                         ANY_BARE_ADDRESS,         AnswerForAccount,       "8.5.2.1.3, 8.5.2.2.3"),
    (IQ_RESPONSE,                        ANY_BARE_ADDRESS,         Ignore,       "8.5.2.1.3, 8.5.2.2.3"),
];

/// Looks up the delivery action for a stanza type and an address match in `RULES`.
pub(crate) fn delivery_action(kind: StanzaType, address_match: AddressMatch) -> DeliveryAction {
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
            for address_match in ANY_ADDRESS {
                let rows = RULES.iter().filter(|(kinds, at, ..)| kinds.contains(&kind) && at.contains(address_match));
                assert_eq!(rows.count(), 1, "{kind:?} {address_match:?}");
            }
        }
    }

    #[test]
    fn no_rule_replies_to_a_stanza_type_that_forbids_replies() {
        for (kinds, _, action, section) in RULES {
            if matches!(action, Bounce | AnswerForAccount | StoreOffline) {
                assert!(kinds.iter().all(|kind| kind.may_be_answered()), "§{section}");
            }
        }
    }
}
