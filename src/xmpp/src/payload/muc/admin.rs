//! `<query xmlns='http://jabber.org/protocol/muc#admin'/>`: lists and changes roles and affiliations (§8, §9).

use super::super::{PayloadError, expect_element};
use super::Item;
use crate::{Element, ns};

/// An admin query. A list request has one item, which selects the list. A change has one item per affected user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The list selector, the list's entries, or the changes.
    pub items: Vec<Item>,
}

impl Query {
    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// The element is not an admin query, or an item is malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::MUC_ADMIN, "query")?;
        let items = element.children().filter(|child| child.is(ns::MUC_ADMIN, "item"));
        Ok(Self { items: items.map(Item::parse).collect::<Result<_, _>>()? })
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        let items = self.items.iter().map(|item| item.to_element(ns::MUC_ADMIN));
        Element::new(ns::MUC_ADMIN, "query").with_children(items)
    }
}
