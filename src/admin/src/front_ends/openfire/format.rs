//! Reads and writes entities as XML and JSON. Handlers see only JSON values of the declared types, with dates as in
//! commands.

use serde_json::{Map, Value, json};
use vesta_xmpp::Element;

use super::call::items;
use super::entities::{Entity, Type};
use crate::command_registry::validation::{unstorable_text, wrong_type};
use crate::command_registry::{Kind, is_storable_text, text_of};
use crate::error::Result;
use crate::types::{self, Time};

/// Converts a command's time value to milliseconds since 1970.
pub(super) fn to_unix_millis(time: &Value) -> Option<u64> {
    serde_json::from_value(time.clone()).ok().map(|time: Time| time.0)
}

pub(super) fn to_json(kind: &Type, value: &Value) -> Value {
    match kind {
        Type::Date => to_unix_millis(value).into(),
        Type::Object(Entity(_, fields)) => {
            let present = fields.iter().filter(|(name, _)| !value[name].is_null());
            present.map(|(name, kind)| (*name, to_json(kind, &value[name]))).collect()
        }
        Type::List(_, item) | Type::Repeated(_, item) => items(value).iter().map(|it| to_json(item, it)).collect(),
        _ => value.clone(),
    }
}

pub(super) fn to_xml(name: &str, kind: &Type, value: &Value) -> Element {
    add_content(Element::new("", name), kind, value)
}

/// Adds a value to an element: an object's fields, a list's items, or else its text.
fn add_content(mut element: Element, kind: &Type, value: &Value) -> Element {
    match kind {
        Type::Object(Entity(_, fields)) => {
            for (name, field_kind) in *fields {
                element = add_field(element, name, field_kind, &value[name]);
            }
            element
        }
        Type::List(name, item) | Type::Repeated(name, item) => {
            element.with_children(items(value).iter().map(|it| to_xml(name, item, it)))
        }
        _ => element.with_text(text_of(value)),
    }
}

/// Adds one of an object's fields to the object's element. A null field is left out.
fn add_field(element: Element, name: &str, kind: &Type, value: &Value) -> Element {
    if value.is_null() {
        return element;
    }
    match kind {
        Type::Attribute => element.with(name, text_of(value)),
        Type::Repeated(..) => add_content(element, kind, value),
        _ => element.with_child(to_xml(name, kind, value)),
    }
}

pub(super) fn xml_text(element: &Element) -> String {
    String::from_utf8_lossy(&element.to_bytes("")).into_owned()
}

/// Parses an XML or JSON body. The first character decides the format, because scripts often send the wrong
/// `Content-Type`.
pub(super) fn parse_body(entity: &'static Entity, text: &str) -> Result<Value> {
    let value = match text.trim_start_matches('\u{feff}').trim() {
        "" => Value::Null,
        xml if xml.starts_with('<') => from_xml(&parse_xml(xml)?),
        json => serde_json::from_str(json).map_err(|cause| invalid!("json-invalid", "invalid JSON: {cause}", cause))?,
    };
    let Entity(name, _) = entity;
    decode(name, &Type::Object(entity), &value)
}

/// Parses an XML document. Unlike a stanza, it may have comments.
pub(super) fn parse_xml(mut text: &str) -> Result<Element> {
    let mut kept = String::new();
    // Remove the comments. A CDATA section is copied as a whole, because it may contain `<!--`.
    while let Some(start) = text.find("<!") {
        let is_comment = text[start..].starts_with("<!--");
        let terminator = if is_comment { "-->" } else { "]]>" };
        let Some(length) = text[start..].find(terminator) else { break };
        let end = start + length + terminator.len();
        let kept_end = if is_comment { start } else { end };
        kept.push_str(&text[..kept_end]);
        text = &text[end..];
    }
    types::parse_xml(&(kept + text))
}

/// Converts an element to untyped JSON. Attributes and children become fields, and children with the same name become a
/// list. An element with neither becomes its text.
fn from_xml(element: &Element) -> Value {
    let mut fields: Map<_, _> = element.attributes().map(|(_, name, value)| (name.to_owned(), value.into())).collect();
    // `xsi:nil="true"` marks an element as null.
    if fields.get("nil").is_some_and(|nil: &Value| *nil == "true") {
        return Value::Null;
    }
    for child in element.children() {
        match fields.entry(child.name()).or_insert(Value::Null) {
            slot @ Value::Null => *slot = from_xml(child),
            Value::Array(items) => items.push(from_xml(child)),
            // The second child with this name turns the field into a list.
            slot => *slot = json!([slot.take(), from_xml(child)]),
        }
    }
    if fields.is_empty() { element.text().into() } else { fields.into() }
}

/// Converts a value to its declared type. It may come from XML, or from either of the plug-in's two generations of
/// JSON.
fn decode(name: &str, kind: &Type, value: &Value) -> Result<Value> {
    match (kind, value) {
        // Dates are read-only.
        (_, Value::Null) | (Type::Date, _) => Ok(Value::Null),
        (Type::Object(_), _) if is_blank(value) => Ok(json!({})),
        (Type::Object(entity), Value::Object(given)) => decode_object(entity, given),
        (Type::Object(_), _) => Err(invalid!("field-not-object", "{name} must be an object", name)),
        (Type::List(item_name, item) | Type::Repeated(item_name, item), _) => decode_list(item_name, item, value),
        (_, Value::Array(_) | Value::Object(_)) => {
            Err(invalid!("field-not-scalar", "{name} must be a single value", name))
        }
        (Type::Flag | Type::Number, _) if is_blank(value) => Ok(Value::Null),
        (Type::Flag, _) => match text_of(value).trim().to_lowercase().as_str() {
            "true" | "1" => Ok(true.into()),
            "false" | "0" => Ok(false.into()),
            _ => Err(wrong_type(name, Kind::Flag)),
        },
        (Type::Number, _) => {
            text_of(value).trim().parse::<i32>().map(Value::from).map_err(|_| wrong_type(name, Kind::Number))
        }
        (Type::Text | Type::Attribute, _) => {
            let text = text_of(value);
            if is_storable_text(&text) { Ok(text.into()) } else { Err(unstorable_text(name)) }
        }
    }
}

/// Whether a value is an empty object, or text that has only white space.
fn is_blank(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.trim().is_empty()) || *value == json!({})
}

/// Decodes a list. It may be an array, a single item, or either of them wrapped in an object under the items' name.
fn decode_list(item_name: &str, item: &Type, value: &Value) -> Result<Value> {
    if value.is_null() || is_blank(value) {
        return Ok(json!([]));
    }
    if let Some(wrapped) = value.get(item_name) {
        return decode_list(item_name, item, wrapped);
    }
    match value {
        Value::Array(items) => items.iter().map(|it| decode(item_name, item, it)).collect(),
        single => Ok(json!([decode(item_name, item, single)?])),
    }
}

/// Decodes the entity's fields that are given, and ignores unknown ones. An attribute may also be given as `@NAME`, and
/// a repeated field under the name of its items.
fn decode_object(Entity(entity, fields): &Entity, given: &Map<String, Value>) -> Result<Value> {
    let mut decoded = Map::new();
    for (name, kind) in *fields {
        let value = given.get(*name).or_else(|| match kind {
            Type::Attribute => given.get(&format!("@{name}")),
            Type::Repeated(item_name, _) => given.get(*item_name),
            _ => None,
        });
        if let Some(value) = value {
            decoded.insert((*name).to_owned(), decode(name, kind, value)?);
        }
    }
    // Another route's entity must not read as an empty one, which could clear a list.
    if decoded.is_empty() {
        return Err(invalid!("body-empty", "the body has none of the fields of {entity}", entity));
    }
    Ok(decoded.into())
}

#[cfg(test)]
mod tests {
    use super::super::entities::ROSTER_ITEM;
    use super::*;

    #[test]
    fn lists_are_read_in_every_shape() {
        for (body, expected) in [
            (r#"{"groups":["a","b"]}"#, json!(["a", "b"])),
            (r#"{"groups":{"group":["a","b"]}}"#, json!(["a", "b"])),
            ("<?xml version='1.0'?>\n<x><groups>\n<group>a</group></groups></x>", json!(["a"])),
            ("<x><groups>\n</groups></x>", json!([])),
            (r#"{"groups":null}"#, Value::Null),
        ] {
            assert_eq!(parse_body(&ROSTER_ITEM, body).unwrap()["groups"], expected, "{body}");
        }
    }
}
