//! Keeps one bad item from failing more than itself. Strangers choose what a server forwards, and other servers accept
//! more than this library does.

use vesta_xmpp::negotiation::initiating::Failure;
use vesta_xmpp::scan::{Item, ScanError, Scanned};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, StanzaError, StanzaType, StreamError, ns};

use crate::Error;

/// What the server has sent next.
pub(crate) enum Incoming {
    Item(Item),
    Skipped(SkippedStanza),
}

/// A stanza beyond the client's limits, such as its size or its depth.
pub(crate) struct SkippedStanza {
    /// Its type, id and addresses, if they are valid.
    stanza: Option<Envelope>,
    pub(crate) error: ScanError,
}

/// What a skipped stanza requires of its recipient.
pub(crate) enum Consequence {
    /// The sender gets this error.
    Refuse(Envelope),
    /// The stanza was a response, so its request fails with this error.
    FailRequest(Envelope),
    None,
}

impl From<Scanned> for Incoming {
    fn from(scanned: Scanned) -> Self {
        match scanned {
            Scanned::Item(item) => Self::Item(item),
            Scanned::Skipped { stanza, error } => Self::Skipped(SkippedStanza { stanza, error }),
            _ => Self::Skipped(SkippedStanza { stanza: None, error: ScanError::BadFormat("an unknown item") }),
        }
    }
}

impl SkippedStanza {
    /// Logs the stanza, and says what else to do. A message gets no error, which would tell a stranger that the client
    /// is online, and make a room remove it.
    pub(crate) fn into_consequence(self) -> Consequence {
        let from = self.stanza.as_ref().and_then(|stanza| stanza.from.as_ref()).map(Jid::as_str);
        tracing::warn!(from, reason = %self.error, "skipping a stanza");
        let Some(stanza) = self.stanza else { return Consequence::None };
        let error = StanzaError::new(Condition::PolicyViolation).with_text(self.error.to_string());
        match stanza.kind {
            StanzaType::Iq(IqType::Get | IqType::Set) => {
                stanza.error(&error).map_or(Consequence::None, Consequence::Refuse)
            }
            StanzaType::Iq(IqType::Result | IqType::Error) => {
                let request = Envelope {
                    kind: StanzaType::Iq(IqType::Get),
                    from: stanza.to.clone(),
                    to: stanza.from.clone(),
                    ..stanza
                };
                request.error(&error).map_or(Consequence::None, Consequence::FailRequest)
            }
            _ => Consequence::None,
        }
    }
}

/// Removes the children of a list whose `jid` is invalid by RFC 7622, such as `i♥u@example.com`.
pub(crate) fn without_invalid_addresses(mut list: Element) -> Element {
    list.retain_children(|item| {
        let invalid = item.attribute("jid").filter(|address| Jid::parse(address).is_err());
        if let Some(address) = invalid {
            tracing::warn!(address, "skipping an item with an invalid address");
        }
        invalid.is_none()
    });
    list
}

/// Reads a `<stream:error/>`. The text of `see-other-host` is the host, for which [`StreamError`] has no field.
pub(crate) fn read_stream_error(element: &Element) -> StreamError {
    let error = StreamError::from_element(element);
    match element.child(ns::STREAM_ERRORS, "see-other-host") {
        Some(host) => error.with_text(host.text().trim()),
        None => error,
    }
}

/// The host to which an error of [`read_stream_error`] sends the client (RFC 6120 §4.9.3.19).
pub(crate) fn redirection(error: &Error) -> Option<&str> {
    match error {
        Error::Stream(error) | Error::Negotiation(Failure::Stream(error))
            if error.condition == StreamCondition::SeeOtherHost =>
        {
            error.text.as_deref()
        }
        _ => None,
    }
}
