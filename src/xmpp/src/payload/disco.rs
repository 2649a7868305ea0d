//! XEP-0030: Service Discovery (version 2.5.0), with the extended information of XEP-0128.

use super::data_form::Form;
use super::{PayloadError, expect_element, required_attribute, required_jid};
use crate::{Element, Jid, ns};

/// `<query xmlns='http://jabber.org/protocol/disco#info'/>` (§3): an entity's identities and features. A request has at
/// most the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Info {
    /// The queried node of the entity.
    pub node: Option<String>,
    /// The entity's identities. A response has at least one.
    pub identities: Vec<Identity>,
    /// The supported features, mostly namespaces.
    pub features: Vec<String>,
    /// Extended information (XEP-0128).
    pub forms: Vec<Form>,
}

/// An entity's category and type, from the registry of service discovery identities.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The identity's category, such as `server`, `account` or `conference`.
    pub category: String,
    /// The type within the category: `im`, `registered`, `text`…
    pub kind: String,
    /// A human-readable name.
    pub name: Option<String>,
    /// The language of the name.
    pub lang: Option<String>,
}

/// `<query xmlns='http://jabber.org/protocol/disco#items'/>` (§4): the items associated with an entity. A request has
/// at most the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Items {
    /// The queried node of the entity.
    pub node: Option<String>,
    /// The items associated with the entity or node.
    pub items: Vec<Item>,
}

/// An item associated with an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The item's JID.
    pub jid: Jid,
    /// The item's node at that JID.
    pub node: Option<String>,
    /// A human-readable name.
    pub name: Option<String>,
}

impl Info {
    /// Reads the `<query/>` of a request or a response.
    ///
    /// # Errors
    /// The element is not a disco#info query, an identity lacks its category or type, a feature lacks `var`, or a data
    /// form is malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::DISCO_INFO, "query")?;
        let children_named = |name| element.children().filter(move |child| child.is(ns::DISCO_INFO, name));
        let forms = element.children().filter(|child| child.is(ns::DATA_FORMS, "x"));
        Ok(Self {
            node: node_attribute(element),
            identities: children_named("identity").map(Identity::parse).collect::<Result<_, _>>()?,
            features: children_named("feature").map(parse_feature).collect::<Result<_, _>>()?,
            forms: forms.map(Form::parse).collect::<Result<_, _>>()?,
        })
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        let features = self.features.iter().map(|it| Element::new(ns::DISCO_INFO, "feature").with("var", it));
        Element::new(ns::DISCO_INFO, "query")
            .with_optional("node", self.node.as_deref())
            .with_children(self.identities.iter().map(Identity::to_element))
            .with_children(features)
            .with_children(self.forms.iter().map(Form::to_element))
    }

    /// Whether the entity supports `feature`.
    pub fn has(&self, feature: &str) -> bool {
        self.features.iter().any(|it| it == feature)
    }
}

impl Identity {
    /// Creates an identity without a name.
    pub fn new(category: &str, kind: &str) -> Self {
        Self { category: category.into(), kind: kind.into(), name: None, lang: None }
    }

    /// Sets the human-readable name.
    #[must_use]
    pub fn with_name(mut self, name: &str) -> Self {
        self.name = Some(name.into());
        self
    }

    fn parse(element: &Element) -> Result<Self, PayloadError> {
        Ok(Self {
            category: required_attribute(element, "category")?.into(),
            kind: required_attribute(element, "type")?.into(),
            name: element.attribute("name").map(Into::into),
            lang: element.attribute_namespaced(ns::XML, "lang").map(Into::into),
        })
    }

    fn to_element(&self) -> Element {
        let mut element = Element::new(ns::DISCO_INFO, "identity")
            .with("category", &self.category)
            .with("type", &self.kind)
            .with_optional("name", self.name.as_deref());
        if let Some(lang) = &self.lang {
            element.set_namespaced(ns::XML, "lang", lang);
        }
        element
    }
}

impl Items {
    /// Reads the `<query/>` of a request or a response.
    ///
    /// # Errors
    /// The element is not a disco#items query, or an item's `jid` is missing or invalid.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::DISCO_ITEMS, "query")?;
        let items = element.children().filter(|child| child.is(ns::DISCO_ITEMS, "item"));
        Ok(Self { node: node_attribute(element), items: items.map(Item::parse).collect::<Result<_, _>>()? })
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        Element::new(ns::DISCO_ITEMS, "query")
            .with_optional("node", self.node.as_deref())
            .with_children(self.items.iter().map(Item::to_element))
    }
}

impl Item {
    /// Creates an item with only a JID.
    pub fn new(jid: impl Into<Jid>) -> Self {
        Self { jid: jid.into(), node: None, name: None }
    }

    fn parse(element: &Element) -> Result<Self, PayloadError> {
        Ok(Self {
            jid: required_jid(element, "jid")?,
            node: node_attribute(element),
            name: element.attribute("name").map(Into::into),
        })
    }

    fn to_element(&self) -> Element {
        Element::new(ns::DISCO_ITEMS, "item")
            .with("jid", self.jid.as_str())
            .with_optional("node", self.node.as_deref())
            .with_optional("name", self.name.as_deref())
    }
}

/// The name of a `<feature/>`.
fn parse_feature(feature: &Element) -> Result<String, PayloadError> {
    required_attribute(feature, "var").map(Into::into)
}

fn node_attribute(element: &Element) -> Option<String> {
    element.attribute("node").map(Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::data_form::{Field, FormKind};

    #[test]
    fn disco_info_round_trips_through_xml() {
        let contact = Field::new("abuse-addresses", ["mailto:abuse@shakespeare.lit"]);
        let info = Info {
            node: Some("rooms".into()),
            identities: vec![
                Identity::new("server", "im").with_name("Vesta"),
                Identity { lang: Some("it".into()), ..Identity::new("conference", "text") },
            ],
            features: vec![ns::DISCO_INFO.into(), ns::PING.into()],
            forms: vec![Form::of_type(FormKind::Result, ns::SERVER_INFO_FORM).with(contact)],
        };
        assert!(info.has(ns::PING) && !info.has(ns::TIME));
        assert_eq!(Info::parse(&info.to_element()), Ok(info));
    }

    #[test]
    fn disco_items_round_trip_through_xml() {
        let rooms = Jid::parse("rooms.shakespeare.lit").expect("a JID");
        let named = Item { node: Some("n".into()), name: Some("Rooms".into()), ..Item::new(rooms.clone()) };
        let items = Items { node: None, items: vec![Item::new(rooms), named] };
        assert_eq!(Items::parse(&items.to_element()), Ok(items));
    }

    #[test]
    fn missing_required_attributes_are_rejected() {
        let query = |child| Element::new(ns::DISCO_INFO, "query").with_child(Element::new(ns::DISCO_INFO, child));
        assert_eq!(Info::parse(&query("identity")), Err(PayloadError::Missing("category")));
        assert_eq!(Info::parse(&query("feature")), Err(PayloadError::Missing("var")));
        let item = Element::new(ns::DISCO_ITEMS, "query").with_child(Element::new(ns::DISCO_ITEMS, "item"));
        assert_eq!(Items::parse(&item), Err(PayloadError::Missing("jid")));
    }
}
