//! XEP-0280: Message Carbons (version 1.0.1).
//!
//! A client must accept a carbon copy only from its own account's bare JID (§11). This module does not check that.

use super::forwarded::Forwarded;
use super::{PayloadError, expect_element};
use crate::{Element, ns};

/// The payload of an IQ of type `set` that enables or disables carbon copies for a client (§4, §5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToggleRequest {
    /// `<enable/>`
    Enable,
    /// `<disable/>`
    Disable,
}

impl ToggleRequest {
    /// Writes the element.
    pub fn to_element(self) -> Element {
        Element::new(ns::CARBONS, self.name())
    }

    /// The element's name.
    pub fn name(self) -> &'static str {
        match self {
            ToggleRequest::Enable => "enable",
            ToggleRequest::Disable => "disable",
        }
    }
}

/// Whether the account received or sent the copied message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Another resource of the account received the message (§7).
    Received,
    /// Another resource of the account sent the message (§8).
    Sent,
}

impl Direction {
    /// The element's name.
    pub fn name(self) -> &'static str {
        match self {
            Direction::Received => "received",
            Direction::Sent => "sent",
        }
    }
}

/// `<received/>` or `<sent/>`: a copy of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Carbon {
    /// Whether the account received or sent the message.
    pub direction: Direction,
    /// The copied message.
    pub forwarded: Forwarded,
}

impl Carbon {
    /// Reads a carbon copy.
    ///
    /// # Errors
    /// The element is neither `<received/>` nor `<sent/>`, or its `<forwarded/>` is missing or malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        let direction = if element.is(ns::CARBONS, "sent") { Direction::Sent } else { Direction::Received };
        expect_element(element, ns::CARBONS, direction.name())?;
        let forwarded = element.child(ns::FORWARD, "forwarded").ok_or(PayloadError::Missing("forwarded"))?;
        Ok(Self { direction, forwarded: Forwarded::parse(forwarded)? })
    }

    /// Writes the copy.
    pub fn write(&self, out: &mut Vec<u8>) {
        let name = self.direction.name().as_bytes();
        for part in [b"<", name, b" xmlns='", ns::CARBONS.as_bytes(), b"'>"] {
            out.extend_from_slice(part);
        }
        self.forwarded.write(out);
        for part in [b"</", name, b">"] {
            out.extend_from_slice(part);
        }
    }
}

/// The former name of [`ToggleRequest`].
#[deprecated(note = "renamed to `ToggleRequest`")]
pub use ToggleRequest as Switch;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Envelope, MessageType, StanzaType};

    #[test]
    fn carbon_round_trips_through_xml() {
        for direction in [Direction::Received, Direction::Sent] {
            let stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
            let carbon = Carbon { direction, forwarded: Forwarded { delay: None, stanza } };
            let mut out = Vec::new();
            carbon.write(&mut out);
            let read = Carbon::parse(&Element::parse(&out).expect("well-formed"));
            assert_eq!(read, Ok(carbon));
        }
        assert_eq!(Carbon::parse(&ToggleRequest::Enable.to_element()), Err(PayloadError::Unexpected("received")));
        let empty = Element::new(ns::CARBONS, "sent");
        assert_eq!(Carbon::parse(&empty), Err(PayloadError::Missing("forwarded")));
    }
}
