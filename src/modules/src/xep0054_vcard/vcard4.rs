//! Converts the text properties of a vCard4 (XEP-0292) to vcard-temp, and back. Both directions omit all other
//! properties.

use vesta_xmpp::{Element, ns};

/// The PEP node of a vCard4. The triggers of the table `user_index` also name it.
pub const NODE: &str = "urn:xmpp:vcard4";
pub(crate) const NAMESPACE: &str = "urn:ietf:params:xml:ns:vcard-4.0";

/// A property that both formats have.
pub(crate) struct Property {
    /// The element of vCard4.
    pub(crate) name: &'static str,
    /// The element of vcard-temp.
    pub(crate) legacy_name: &'static str,
    value: Value,
}

/// Where each format keeps a property's value.
enum Value {
    /// In a child of this name in vCard4, and as the element's own text in vcard-temp.
    Text(&'static str),
    /// In `<text/>` in vCard4, and in a child of this name in vcard-temp.
    Nested(&'static str),
    /// In several children, each with its name in vCard4 and in vcard-temp.
    Parts(&'static [(&'static str, &'static str)]),
}

pub(crate) const PROPERTIES: [Property; 13] = [
    Property { name: "fn", legacy_name: "FN", value: Value::Text("text") },
    Property { name: "n", legacy_name: "N", value: Value::Parts(&NAME_PARTS) },
    Property { name: "nickname", legacy_name: "NICKNAME", value: Value::Text("text") },
    Property { name: "bday", legacy_name: "BDAY", value: Value::Text("date") },
    Property { name: "url", legacy_name: "URL", value: Value::Text("uri") },
    Property { name: "title", legacy_name: "TITLE", value: Value::Text("text") },
    Property { name: "role", legacy_name: "ROLE", value: Value::Text("text") },
    Property { name: "note", legacy_name: "DESC", value: Value::Text("text") },
    Property { name: "tz", legacy_name: "TZ", value: Value::Text("text") },
    Property { name: "email", legacy_name: "EMAIL", value: Value::Nested("USERID") },
    Property { name: "tel", legacy_name: "TEL", value: Value::Nested("NUMBER") },
    Property { name: "org", legacy_name: "ORG", value: Value::Nested("ORGNAME") },
    Property { name: "adr", legacy_name: "ADR", value: Value::Parts(&ADDRESS_PARTS) },
];
const NAME_PARTS: [(&str, &str); 5] =
    [("surname", "FAMILY"), ("given", "GIVEN"), ("additional", "MIDDLE"), ("prefix", "PREFIX"), ("suffix", "SUFFIX")];
const ADDRESS_PARTS: [(&str, &str); 7] = [
    ("pobox", "POBOX"),
    ("ext", "EXTADD"),
    ("street", "STREET"),
    ("locality", "LOCALITY"),
    ("region", "REGION"),
    ("code", "PCODE"),
    ("country", "CTRY"),
];
/// The flags of vcard-temp that are values of the parameter `type` in vCard4.
const TYPE_FLAGS: [&str; 5] = ["HOME", "WORK", "VOICE", "CELL", "FAX"];

/// Converts a vCard4 to vcard-temp.
pub fn to_vcard_temp(card: &Element) -> Element {
    let convert = |element: &Element| PROPERTIES.iter().find(|it| it.name == element.name())?.to_legacy(element);
    Element::new(ns::VCARD, "vCard").with_children(card.children().filter_map(convert))
}

/// Converts a vcard-temp to vCard4. Fields without text are omitted: many clients save every field of their form.
pub(crate) fn from_vcard_temp(card: &Element) -> Element {
    let convert = |element: &Element| PROPERTIES.iter().find(|it| it.legacy_name == element.name())?.to_vcard4(element);
    Element::new(NAMESPACE, "vcard").with_children(card.children().filter_map(convert))
}

impl Property {
    /// Converts this property of a vCard4 to a field of vcard-temp. `None` if it lacks its single value.
    fn to_legacy(&self, element: &Element) -> Option<Element> {
        let mut field = Element::new(ns::VCARD, self.legacy_name);
        // Type flags are child elements, so a field that holds its text directly cannot have any.
        if !matches!(self.value, Value::Text(_)) {
            field = field.with_children(type_flags(element));
        }
        Some(match self.value {
            Value::Text(_) => field.with_text(self.single_value(element)?),
            Value::Nested(name) => {
                field.with_child(Element::new(ns::VCARD, name).with_text(self.single_value(element)?))
            }
            Value::Parts(parts) => field.with_children(element.children().filter_map(|part| {
                let (_, legacy_name) = parts.iter().find(|(name, _)| *name == part.name())?;
                Some(Element::new(ns::VCARD, legacy_name).with_text(part.text()))
            })),
        })
    }

    /// The text of a vCard4 property that has one value. A telephone number loses its URI scheme.
    fn single_value(&self, element: &Element) -> Option<String> {
        let text = element.children().find(|child| child.name() != "parameters")?.text();
        match text.strip_prefix("tel:") {
            Some(number) if self.name == "tel" => Some(number.to_owned()),
            _ => Some(text),
        }
    }

    /// Converts a field of vcard-temp to this property of a vCard4. `None` if the field has no text.
    fn to_vcard4(&self, field: &Element) -> Option<Element> {
        let value = |name: &str, source: Option<&Element>| {
            let text = source?.text();
            let text = text.trim();
            (!text.is_empty()).then(|| Element::new(NAMESPACE, name).with_text(text))
        };
        let values = match self.value {
            Value::Text(name) => Vec::from_iter(value(name, Some(field))),
            Value::Nested(legacy_name) => Vec::from_iter(value("text", field.child(ns::VCARD, legacy_name))),
            Value::Parts(parts) => parts
                .iter()
                .filter_map(|(name, legacy_name)| value(name, field.child(ns::VCARD, legacy_name)))
                .collect(),
        };
        if values.is_empty() {
            return None;
        }
        Some(Element::new(NAMESPACE, self.name).with_children(type_parameter(field)).with_children(values))
    }
}

/// Converts the type flags of a vcard-temp field to the `<parameters/>` of vCard4. `None` if the field has no flags.
fn type_parameter(field: &Element) -> Option<Element> {
    let flags = TYPE_FLAGS.iter().filter(|flag| field.child(ns::VCARD, flag).is_some());
    let types = flags.map(|flag| Element::new(NAMESPACE, "text").with_text(flag.to_lowercase()));
    let parameter = Element::new(NAMESPACE, "type").with_children(types);
    (!parameter.nodes().is_empty()).then(|| Element::new(NAMESPACE, "parameters").with_child(parameter))
}

/// Converts the parameter `type` of a vCard4 property to the type flags of vcard-temp.
fn type_flags(property: &Element) -> Vec<Element> {
    let parameter = property.child(NAMESPACE, "parameters").and_then(|it| it.child(NAMESPACE, "type"));
    let has_type = |flag: &&str| {
        parameter.is_some_and(|types| types.children().any(|value| value.text().eq_ignore_ascii_case(flag)))
    };
    TYPE_FLAGS.into_iter().filter(has_type).map(|flag| Element::new(ns::VCARD, flag)).collect()
}
