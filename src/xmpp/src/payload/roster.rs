//! RFC 6121 §2: rosters, `<query xmlns='jabber:iq:roster'/>` and its items.
//!
//! This module covers only the syntax. The server's engine decides which attributes of a roster set apply, and which
//! resources get a push.

use std::collections::HashSet;

use super::{PayloadError, boolean_attribute, expect_element, required_jid};
use crate::names::named_enum;
use crate::{Element, Jid, ns};

/// The payload of a roster get, its result, a roster set and a roster push (RFC 6121 §2.1.1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// The attribute `ver`: opaque, `Some("")` from a client that supports versions and has none yet (RFC 6121 §2.6.2).
    pub version: Option<String>,
    /// The items, in document order.
    pub items: Vec<Item>,
}

/// One contact (RFC 6121 §2.1.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The contact; nearly always a bare JID.
    pub jid: Jid,
    /// The name that the user assigned to the contact. An empty name is read as `None`.
    pub name: Option<String>,
    /// The groups that the user assigned, without duplicates. An empty group name is kept, so that the server can
    /// answer it with `not-acceptable` (RFC 6121 §2.3.3).
    pub groups: Vec<String>,
    /// The subscription state, or the removal of the item.
    pub subscription: Subscription,
    /// `ask='subscribe'`: the user's subscription request is pending (RFC 6121 §3.1.2).
    pub ask: bool,
    /// The user has pre-approved the contact's subscription (RFC 6121 §3.4).
    pub approved: bool,
}

named_enum! {
    /// The attribute `subscription` (RFC 6121 §2.1.2.5).
    #[derive(Default)]
    Subscription {
        /// There is no subscription in either direction. Also used if the attribute is absent or unknown.
        #[default]
        None = "none",
        /// The user is subscribed to the contact's presence.
        To = "to",
        /// The contact is subscribed to the user's presence.
        From = "from",
        /// The subscription is mutual.
        Both = "both",
        /// The item is to be removed, or was.
        Remove = "remove",
    }
}

impl Roster {
    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// The element is not a roster query, or an item has a missing or invalid `jid`, a duplicate group, or an
    /// `approved` that is not a boolean.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ROSTER, "query")?;
        let items = element.children().filter(|child| child.is(ns::ROSTER, "item"));
        Ok(Self {
            version: element.attribute("ver").map(Into::into),
            items: items.map(Item::parse).collect::<Result<_, _>>()?,
        })
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        Element::new(ns::ROSTER, "query")
            .with_optional("ver", self.version.as_deref())
            .with_children(self.items.iter().map(Item::to_element))
    }
}

impl Item {
    /// Creates an item with only a JID.
    pub fn new(jid: impl Into<Jid>) -> Self {
        Self {
            jid: jid.into(),
            name: None,
            groups: Vec::new(),
            subscription: Subscription::None,
            ask: false,
            approved: false,
        }
    }

    /// Reads an `<item/>`.
    ///
    /// # Errors
    /// As [`Roster::parse`].
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ROSTER, "item")?;
        Ok(Self {
            jid: required_jid(element, "jid")?,
            name: element.attribute("name").filter(|name| !name.is_empty()).map(Into::into),
            groups: parse_groups(element)?,
            subscription: element.attribute("subscription").and_then(Subscription::from_name).unwrap_or_default(),
            ask: element.attribute("ask") == Some("subscribe"),
            approved: boolean_attribute(element, "approved")?,
        })
    }

    /// Writes the `<item/>`.
    pub fn to_element(&self) -> Element {
        let groups = self.groups.iter().map(|group| Element::new(ns::ROSTER, "group").with_text(group));
        Element::new(ns::ROSTER, "item")
            .with("jid", self.jid.as_str())
            .with_optional("name", self.name.as_deref())
            .with("subscription", self.subscription.name())
            .with_optional("ask", self.ask.then_some("subscribe"))
            .with_optional("approved", self.approved.then_some("true"))
            .with_children(groups)
    }
}

fn parse_groups(item: &Element) -> Result<Vec<String>, PayloadError> {
    let groups: Vec<String> =
        item.children().filter(|child| child.is(ns::ROSTER, "group")).map(|child| child.text()).collect();
    // A hash set keeps the check linear, because an item may have thousands of groups.
    let are_distinct = groups.iter().collect::<HashSet<_>>().len() == groups.len();
    if are_distinct { Ok(groups) } else { Err(PayloadError::Repeated("group")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn juliet_item() -> Item {
        Item {
            name: Some("Juliet".into()),
            groups: vec!["Friends".into(), "Verona".into()],
            subscription: Subscription::To,
            ask: true,
            approved: true,
            ..Item::new(Jid::parse("juliet@example.com").expect("a JID"))
        }
    }

    #[test]
    fn roster_round_trips_through_xml() {
        let roster = Roster { version: Some("ver7".into()), items: vec![juliet_item()] };
        assert_eq!(Roster::parse(&roster.to_element()), Ok(roster));
    }

    #[test]
    fn item_serializes_with_the_attributes_of_rfc_6121_section_2_1_2() {
        assert_eq!(
            juliet_item().to_element().to_bytes(ns::ROSTER),
            "<item jid='juliet@example.com' name='Juliet' subscription='to' ask='subscribe' approved='true'>\
             <group>Friends</group><group>Verona</group></item>"
        );
    }

    #[test]
    fn an_unknown_subscription_counts_as_none_and_an_empty_name_as_no_name() {
        let item = Element::new(ns::ROSTER, "item").with("jid", "a@b").with("subscription", "maybe").with("name", "");
        assert_eq!(Item::parse(&item), Ok(Item::new(Jid::parse("a@b").expect("a JID"))));
    }

    #[test]
    fn an_item_without_address_and_a_group_given_twice_are_refused() {
        assert_eq!(Item::parse(&Element::new(ns::ROSTER, "item")), Err(PayloadError::Missing("jid")));
        let group = || Element::new(ns::ROSTER, "group").with_text("Friends");
        let twice = Element::new(ns::ROSTER, "item").with("jid", "a@b").with_child(group()).with_child(group());
        assert_eq!(Item::parse(&twice), Err(PayloadError::Repeated("group")));
    }

    #[test]
    fn query_in_another_namespace_is_rejected() {
        assert_eq!(Roster::parse(&Element::new(ns::VERSION, "query")), Err(PayloadError::Unexpected("query")));
    }
}
