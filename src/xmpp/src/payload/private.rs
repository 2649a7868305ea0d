//! XEP-0049: Private XML Storage (version 1.2).

use super::{PayloadError, expect_element};
use crate::{Element, ns};

/// `<query xmlns='jabber:iq:private'/>`. In a get, its children are empty and name the requested data. In a set or a
/// result, they are the data, which only the client interprets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrivateXmlQuery {
    /// The elements, each in a namespace of its own.
    pub elements: Vec<Element>,
}

impl PrivateXmlQuery {
    /// Creates a query with one element.
    pub fn new(element: Element) -> Self {
        Self { elements: vec![element] }
    }

    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// The element is not a private storage query, or it has no child (§2.3 requires at least one).
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::PRIVATE, "query")?;
        let elements: Vec<Element> = element.children().cloned().collect();
        if elements.is_empty() {
            return Err(PayloadError::Missing("namespaced child element"));
        }
        Ok(Self { elements })
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        Element::new(ns::PRIVATE, "query").with_children(self.elements.iter().cloned())
    }
}

/// The former name of [`PrivateXmlQuery`].
#[deprecated(note = "renamed to `PrivateXmlQuery`")]
pub type Private = PrivateXmlQuery;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_data_round_trips_through_xml() {
        let prefs = Element::new("exodus:prefs", "exodus").with_child(Element::new("exodus:prefs", "defaultnick"));
        let private = PrivateXmlQuery::new(prefs);
        assert_eq!(PrivateXmlQuery::parse(&private.to_element()), Ok(private));
    }

    #[test]
    fn a_query_without_an_element_is_refused() {
        assert!(PrivateXmlQuery::parse(&Element::new(ns::PRIVATE, "query")).is_err());
    }
}
