//! XEP-0359: Unique and Stable Stanza IDs (version 0.7.0).

use super::{PayloadError, expect_element, required_attribute, required_jid};
use crate::{Element, Envelope, Flags, Jid, ns};

/// `<stanza-id/>`: the id that `by` assigned to the stanza. Trust it only if that entity strips forged ids (§5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StanzaId {
    /// The assigned id.
    pub id: String,
    /// The entity that assigned the id, such as an account's bare JID or a room.
    pub by: Jid,
}

/// `<origin-id/>`: the id that the sending client assigned to the stanza.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginId {
    /// The assigned id.
    pub id: String,
}

impl StanzaId {
    /// Reads a `<stanza-id/>`.
    ///
    /// # Errors
    /// The element is not a `<stanza-id/>`, `id` is missing, or `by` is missing or not a valid JID.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::STANZA_ID, "stanza-id")?;
        Ok(Self { id: required_attribute(element, "id")?.to_owned(), by: required_jid(element, "by")? })
    }

    /// Writes the `<stanza-id/>`.
    pub fn to_element(&self) -> Element {
        Element::new(ns::STANZA_ID, "stanza-id").with("by", self.by.as_str()).with("id", &self.id)
    }

    /// Returns the id that `by` assigned to a stanza, if any.
    pub fn from_stanza(stanza: &Element, by: &str) -> Option<Self> {
        stanza.children().filter_map(|child| Self::parse(child).ok()).find(|id| id.by.as_str() == by)
    }
}

impl OriginId {
    /// Reads an `<origin-id/>`.
    ///
    /// # Errors
    /// The element is not an `<origin-id/>`, or `id` is missing.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::STANZA_ID, "origin-id")?;
        Ok(Self { id: required_attribute(element, "id")?.to_owned() })
    }

    /// Writes the `<origin-id/>`.
    pub fn to_element(&self) -> Element {
        Element::new(ns::STANZA_ID, "origin-id").with("id", &self.id)
    }

    /// Returns the origin id of a scanned stanza. Parses the content only if the scanner flagged an origin id.
    pub fn from_stanza(stanza: &Envelope) -> Option<Self> {
        if !stanza.flags.has(Flags::ORIGIN_ID) {
            return None;
        }
        let element = stanza.to_element().ok()?;
        Self::parse(element.child(ns::STANZA_ID, "origin-id")?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stanza_ids_round_trip_through_xml() {
        let juliet = Jid::parse("juliet@capulet.lit").expect("a JID");
        let id = StanzaId { id: "28482-98726-73623".into(), by: juliet };
        assert_eq!(StanzaId::parse(&id.to_element()), Ok(id.clone()));
        let message = Element::new(ns::CLIENT, "message").with_child(id.to_element());
        assert_eq!(StanzaId::from_stanza(&message, "juliet@capulet.lit"), Some(id));
        assert_eq!(StanzaId::from_stanza(&message, "room@muc.capulet.lit"), None);
        let id = OriginId { id: "de305d54-75b4".into() };
        assert_eq!(OriginId::parse(&id.to_element()), Ok(id));
    }

    #[test]
    fn id_missing_a_required_attribute_is_rejected() {
        let element = Element::new(ns::STANZA_ID, "stanza-id").with("id", "x");
        assert_eq!(StanzaId::parse(&element), Err(PayloadError::Missing("by")));
        assert_eq!(OriginId::parse(&Element::new(ns::STANZA_ID, "origin-id")), Err(PayloadError::Missing("id")));
    }

    #[test]
    fn an_origin_id_is_found_in_a_scanned_stanza() {
        let with = |content: &str| {
            Envelope::read_standalone(format!("<message xmlns='jabber:client'>{content}</message>").as_bytes())
                .expect("XML")
        };
        let found = OriginId::from_stanza(&with("<body>Hi</body><origin-id xmlns='urn:xmpp:sid:0' id='a'/>"));
        assert_eq!(found, Some(OriginId { id: "a".into() }));
        assert_eq!(OriginId::from_stanza(&with("<body>Hi</body>")), None);
        assert_eq!(OriginId::from_stanza(&with("<origin-id xmlns='urn:xmpp:sid:0'/>")), None);
    }
}
