//! XEP-0054: vcard-temp (version 1.2).

use super::{PayloadError, expect_element};
use crate::{Element, ns};

/// `<vCard xmlns='vcard-temp'/>`, kept opaque because only clients interpret its content. In a get it is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VCard(Element);

impl VCard {
    /// An empty vCard, which is also the request payload.
    pub fn empty() -> Self {
        Self(Element::new(ns::VCARD, "vCard"))
    }

    /// Wraps a `<vCard/>`.
    ///
    /// # Errors
    /// The element is not a vCard.
    pub fn parse(element: Element) -> Result<Self, PayloadError> {
        expect_element(&element, ns::VCARD, "vCard").map(|()| Self(element))
    }

    /// The underlying `<vCard/>` element.
    pub fn as_element(&self) -> &Element {
        &self.0
    }

    /// The text of a top-level field, such as `FN`.
    pub fn field(&self, name: &str) -> Option<String> {
        self.0.child(ns::VCARD, name).map(Element::text)
    }

    /// Adds a top-level text field.
    #[must_use]
    pub fn with_field(mut self, name: &str, text: &str) -> Self {
        self.0.push(Element::new(ns::VCARD, name).with_text(text));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_written_and_read() {
        let card = VCard::empty().with_field("FN", "Juliet Capulet");
        assert_eq!(card.as_element().to_bytes(ns::CLIENT), "<vCard xmlns='vcard-temp'><FN>Juliet Capulet</FN></vCard>");
        assert_eq!(VCard::parse(card.as_element().clone()).map(|it| it.field("FN")), Ok(Some("Juliet Capulet".into())));
    }

    #[test]
    fn element_not_named_vcard_is_rejected() {
        assert_eq!(VCard::parse(Element::new(ns::VCARD, "vcard")), Err(PayloadError::Unexpected("vCard")));
    }
}
