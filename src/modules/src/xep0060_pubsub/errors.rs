//! The error conditions of XEP-0060.

use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Element, StanzaError, ns};

use crate::refusal::Refusal;

/// Builds an error from a general stanza condition and the pubsub-specific condition `name`.
pub(super) fn pubsub_error(condition: Condition, name: &str) -> Refusal {
    Refusal::new(condition, Element::new(ns::PUBSUB_ERRORS, name))
}

/// Like [`pubsub_error`], but with the type `cancel` instead of the condition's default type.
pub(super) fn cancel_error(condition: Condition, name: &str) -> Refusal {
    Refusal::new(StanzaError::new(condition).with_type(ErrorType::Cancel), Element::new(ns::PUBSUB_ERRORS, name))
}

pub(super) fn unsupported(feature: &str) -> Refusal {
    Refusal::new(
        Condition::FeatureNotImplemented,
        Element::new(ns::PUBSUB_ERRORS, "unsupported").with("feature", feature),
    )
}

pub(super) fn bad_request(text: &str) -> Refusal {
    Refusal::from(Condition::BadRequest).with_text(text)
}

pub(super) fn quota_exceeded(text: String) -> Refusal {
    Refusal::from(Condition::PolicyViolation).with_text(text)
}

/// The error for a requester without a presence subscription. It is the same whether or not the account or the node
/// exists (T14).
pub(crate) fn presence_subscription_required() -> Refusal {
    pubsub_error(Condition::NotAuthorized, "presence-subscription-required")
}
