//! RFC 6120 §8.3: stanza errors. Each answers one stanza, and the stream stays open.

use crate::names::named_enum;
use crate::{Element, ns};

named_enum! {
    /// The error type, which tells the sender of the failed stanza how to recover (RFC 6120 §8.3.2).
    ErrorType {
        /// Try again after authenticating or with other rights.
        Auth = "auth",
        /// Do not try again.
        Cancel = "cancel",
        /// Proceed: the condition was only a warning.
        Continue = "continue",
        /// Try again with other data.
        Modify = "modify",
        /// Try again later.
        Wait = "wait",
    }
}

named_enum! {
    /// The defined conditions of RFC 6120 §8.3.3.
    Condition {
        /// §8.3.3.1: the stanza does not conform to its payload's schema.
        BadRequest = "bad-request",
        /// §8.3.3.2: a resource with that name or address already exists.
        Conflict = "conflict",
        /// §8.3.3.3: the feature is recognized but not implemented.
        FeatureNotImplemented = "feature-not-implemented",
        /// §8.3.3.4: the sender lacks the permission.
        Forbidden = "forbidden",
        /// §8.3.3.5: the recipient has moved permanently.
        Gone = "gone",
        /// §8.3.3.6: a bug or misconfiguration in the server.
        InternalServerError = "internal-server-error",
        /// §8.3.3.7: the addressed JID or item does not exist.
        ItemNotFound = "item-not-found",
        /// §8.3.3.8: an address is not a valid JID.
        JidMalformed = "jid-malformed",
        /// §8.3.3.9: the request does not meet the recipient's criteria.
        NotAcceptable = "not-acceptable",
        /// §8.3.3.10: no entity may perform the action.
        NotAllowed = "not-allowed",
        /// §8.3.3.11: the sender must provide credentials first.
        NotAuthorized = "not-authorized",
        /// §8.3.3.12: the stanza violates a local policy.
        PolicyViolation = "policy-violation",
        /// §8.3.3.13: the recipient is temporarily unavailable.
        RecipientUnavailable = "recipient-unavailable",
        /// §8.3.3.14: the recipient has moved temporarily.
        Redirect = "redirect",
        /// §8.3.3.15: the sender must register first.
        RegistrationRequired = "registration-required",
        /// §8.3.3.16: the remote domain does not exist or is not served.
        RemoteServerNotFound = "remote-server-not-found",
        /// §8.3.3.17: the remote domain did not answer in time.
        RemoteServerTimeout = "remote-server-timeout",
        /// §8.3.3.18: the server or recipient is busy. A later retry may succeed.
        ResourceConstraint = "resource-constraint",
        /// §8.3.3.19: the service is not provided, or is hidden from the sender.
        ServiceUnavailable = "service-unavailable",
        /// §8.3.3.20: the sender must subscribe first.
        SubscriptionRequired = "subscription-required",
        /// §8.3.3.21: no other condition applies.
        UndefinedCondition = "undefined-condition",
        /// §8.3.3.22: the request is understood but out of order.
        UnexpectedRequest = "unexpected-request",
    }
}

impl Condition {
    /// The type that RFC 6120 §8.3.3 recommends for the condition.
    pub fn recommended_type(self) -> ErrorType {
        use Condition::*;
        match self {
            BadRequest | JidMalformed | NotAcceptable | PolicyViolation | Redirect | UndefinedCondition => {
                ErrorType::Modify
            }
            Forbidden | NotAuthorized | RegistrationRequired | SubscriptionRequired => ErrorType::Auth,
            RecipientUnavailable | RemoteServerTimeout | ResourceConstraint | UnexpectedRequest => ErrorType::Wait,
            Conflict
            | FeatureNotImplemented
            | Gone
            | InternalServerError
            | ItemNotFound
            | NotAllowed
            | RemoteServerNotFound
            | ServiceUnavailable => ErrorType::Cancel,
        }
    }
}

/// An error that answers a stanza.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stanza error {}: {}", .condition.name(), .text.as_deref().unwrap_or("no text"))]
pub struct StanzaError {
    /// The error type, which tells the sender how to recover.
    pub kind: ErrorType,
    /// The defined condition.
    pub condition: Condition,
    /// A short English text, without internal detail.
    pub text: Option<String>,
}

impl StanzaError {
    /// An error with the condition's recommended type, without text.
    pub fn new(condition: Condition) -> Self {
        Self { kind: condition.recommended_type(), condition, text: None }
    }

    /// Adds a text.
    #[must_use]
    pub fn with_text(mut self, text: impl Into<String>) -> Self {
        self.text = Some(text.into());
        self
    }

    /// Replaces the type.
    #[must_use]
    pub fn with_type(mut self, kind: ErrorType) -> Self {
        self.kind = kind;
        self
    }

    /// Reads `<error/>`. An unknown condition becomes `undefined-condition`, and a missing type becomes `cancel`. RFC
    /// 6120 §8.3.2 requires both, but an error is never answered, so lenient parsing is harmless.
    pub fn from_element(error: &Element) -> Self {
        let mut condition = Condition::UndefinedCondition;
        let mut text = None;
        for child in error.children().filter(|child| child.namespace() == ns::STANZA_ERRORS) {
            match Condition::from_name(child.name()) {
                Some(defined) => condition = defined,
                None if child.name() == "text" => text = Some(child.text()),
                None => {}
            }
        }
        let kind = error.attribute("type").and_then(ErrorType::from_name).unwrap_or(ErrorType::Cancel);
        Self { kind, condition, text }
    }

    /// Appends the `<error/>` element; the default namespace is the stanza's.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"<error type='");
        out.extend_from_slice(self.kind.name().as_bytes());
        out.extend_from_slice(b"'><");
        out.extend_from_slice(self.condition.name().as_bytes());
        out.extend_from_slice(b" xmlns='");
        out.extend_from_slice(ns::STANZA_ERRORS.as_bytes());
        out.extend_from_slice(b"'/>");
        if let Some(text) = &self.text {
            out.extend_from_slice(b"<text xmlns='");
            out.extend_from_slice(ns::STANZA_ERRORS.as_bytes());
            out.extend_from_slice(b"' xml:lang='en'>");
            crate::escape_into(out, text);
            out.extend_from_slice(b"</text>");
        }
        out.extend_from_slice(b"</error>");
    }
}

impl From<Condition> for StanzaError {
    fn from(condition: Condition) -> Self {
        Self::new(condition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_is_found_by_its_name() {
        for &condition in Condition::ALL {
            assert_eq!(Condition::from_name(condition.name()), Some(condition));
        }
        assert_eq!(Condition::ALL.len(), 22);
    }

    #[test]
    fn an_error_is_read_with_type_condition_and_text() {
        let child = |name| Element::new(ns::STANZA_ERRORS, name);
        let error = Element::new(ns::CLIENT, "error").with("type", "wait");
        assert_eq!(
            StanzaError::from_element(&error),
            StanzaError::new(Condition::UndefinedCondition).with_type(ErrorType::Wait)
        );
        let error = error.with_child(child("resource-constraint")).with_child(child("text").with_text("busy"));
        assert_eq!(
            StanzaError::from_element(&error),
            StanzaError::new(Condition::ResourceConstraint).with_text("busy")
        );
    }

    #[test]
    fn an_error_is_written_with_type_condition_and_text() {
        let mut out = Vec::new();
        StanzaError::new(Condition::ItemNotFound).with_text("no such room").write(&mut out);
        assert_eq!(
            String::from_utf8(out).expect("UTF-8"),
            "<error type='cancel'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>\
             <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas' xml:lang='en'>no such room</text></error>"
        );
    }
}
