//! XEP-0059: Result Set Management (version 1.0.1): the `<set/>` element of requests and responses, for paging through
//! a long list.

use super::{PayloadError, child_text, expect_element};
use crate::{Element, ns};

/// A request for one page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The maximum number of items. 0 requests only the count (§2.6). `None` lets the responding entity decide.
    pub max: Option<u32>,
    /// The position of the requested page.
    pub position: Position,
}

/// The position of a page in the result set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Position {
    /// At the beginning (§2.1).
    #[default]
    First,
    /// Immediately after the item with this identifier (§2.2).
    After(String),
    /// Immediately before the item with this identifier (§2.3).
    Before(String),
    /// At the end (§2.5): an empty `<before/>`.
    Last,
    /// Starting at the item with this zero-based index (§2.4).
    Index(u32),
}

/// Describes the page that a response contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The identifier of the page's first item; `None` for an empty page.
    pub first: Option<String>,
    /// The zero-based index of the page's first item in the whole list.
    pub first_index: Option<u32>,
    /// The identifier of the page's last item; `None` for an empty page.
    pub last: Option<String>,
    /// How many items the whole list has.
    pub count: Option<u32>,
}

impl Request {
    /// Reads the `<set/>` of a request.
    ///
    /// # Errors
    /// The element is not an RSM `<set/>`, `max` or `index` is not a number, or it has more than one of `after`,
    /// `before` and `index`.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::RSM, "set")?;
        let after = child_text(element, "after").map(Position::After);
        let before =
            child_text(element, "before").map(|id| if id.is_empty() { Position::Last } else { Position::Before(id) });
        let index = child_number(element, "index")?.map(Position::Index);
        let position = match (after, before, index) {
            (None, None, None) => Position::First,
            (Some(position), None, None) | (None, Some(position), None) | (None, None, Some(position)) => position,
            _ => return Err(PayloadError::Repeated("after, before or index")),
        };
        Ok(Self { max: child_number(element, "max")?, position })
    }

    /// Writes the `<set/>`.
    pub fn to_element(&self) -> Element {
        let mut set = Element::new(ns::RSM, "set");
        push_text(&mut set, "max", self.max.map(|max| max.to_string()));
        match &self.position {
            Position::First => {}
            Position::After(id) => push_text(&mut set, "after", Some(id.clone())),
            Position::Before(id) => push_text(&mut set, "before", Some(id.clone())),
            Position::Last => set.push(Element::new(ns::RSM, "before")),
            Position::Index(index) => push_text(&mut set, "index", Some(index.to_string())),
        }
        set
    }
}

impl Page {
    /// Reads the `<set/>` of a response.
    ///
    /// # Errors
    /// The element is not an RSM `<set/>`, or `index` or `count` is not a number.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::RSM, "set")?;
        let index = element.child(ns::RSM, "first").and_then(|first| first.attribute("index"));
        Ok(Self {
            first: child_text(element, "first"),
            first_index: index.map(|text| parse_number(text, "index")).transpose()?,
            last: child_text(element, "last"),
            count: child_number(element, "count")?,
        })
    }

    /// Writes the `<set/>`.
    pub fn to_element(&self) -> Element {
        let mut set = Element::new(ns::RSM, "set");
        if let Some(first) = &self.first {
            let index = self.first_index.map(|index| index.to_string());
            set.push(Element::new(ns::RSM, "first").with_optional("index", index).with_text(first));
        }
        push_text(&mut set, "last", self.last.clone());
        push_text(&mut set, "count", self.count.map(|count| count.to_string()));
        set
    }
}

fn push_text(set: &mut Element, name: &str, text: Option<String>) {
    if let Some(text) = text {
        set.push(Element::new(ns::RSM, name).with_text(text));
    }
}

fn child_number(element: &Element, name: &'static str) -> Result<Option<u32>, PayloadError> {
    child_text(element, name).map(|text| parse_number(&text, name)).transpose()
}

fn parse_number(text: &str, name: &'static str) -> Result<u32, PayloadError> {
    text.parse().map_err(|_| PayloadError::Invalid(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_paging_position_round_trips() {
        for position in [
            Position::First,
            Position::After("peterpan".into()),
            Position::Before("peter@pixyland.org".into()),
            Position::Last,
            Position::Index(371),
        ] {
            let request = Request { max: Some(10), position };
            assert_eq!(Request::parse(&request.to_element()), Ok(request));
        }
    }

    #[test]
    fn page_round_trips_through_xml() {
        let page = Page { first: Some("a".into()), first_index: Some(0), last: Some("z".into()), count: Some(800) };
        assert_eq!(
            page.to_element().to_bytes(ns::RSM),
            "<set><first index='0'>a</first><last>z</last><count>800</count></set>"
        );
        for page in [page, Page { count: Some(0), ..Page::default() }] {
            assert_eq!(Page::parse(&page.to_element()), Ok(page));
        }
    }

    #[test]
    fn conflicting_positions_and_invalid_numbers_are_rejected() {
        let child = |name, text: &str| Element::new(ns::RSM, name).with_text(text);
        let set = || Element::new(ns::RSM, "set");
        let both = set().with_child(child("after", "a")).with_child(child("before", "b"));
        assert_eq!(Request::parse(&both), Err(PayloadError::Repeated("after, before or index")));
        assert_eq!(Request::parse(&set().with_child(child("max", "ten"))), Err(PayloadError::Invalid("max")));
    }
}
