//! The error conditions of XEP-0060.

use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Element, StanzaError, ns};

use crate::refusal::Refusal;

/// A general condition with one of pubsub's own.
pub(super) fn error(condition: Condition, name: &str) -> Refusal {
    Refusal::new(condition, Element::new(ns::PUBSUB_ERRORS, name))
}

/// The same with the type `cancel`, where that is not the condition's usual type.
pub(super) fn cancel(condition: Condition, name: &str) -> Refusal {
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

pub(super) fn quota(text: String) -> Refusal {
    Refusal::from(Condition::PolicyViolation).with_text(text)
}

/// What someone without a presence subscription is told, whether or not the account or the node exists (T14).
pub(crate) fn stranger() -> Refusal {
    error(Condition::NotAuthorized, "presence-subscription-required")
}
