//! Converts between the Openfire API's XML and JSON formats. Handlers see only JSON values.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value, json};
use vesta_xmpp::Element;

use crate::error::{Result, invalid_input};
use crate::registry::text_of;
use crate::types::parse_document;

pub(super) enum Reply {
    Done,
    Created,
    /// The name of the root element in XML, and the content.
    Document(&'static str, Value),
    Xml(String),
}

impl Reply {
    /// A list, whose root element and JSON key have the same name.
    pub(super) fn list(name: &'static str, items: impl IntoIterator<Item = Value>) -> Self {
        Reply::Document(name, json!({ name: Value::from_iter(items) }))
    }

    pub(super) fn into_http_response(self, status: StatusCode, wants_json: bool) -> Response {
        let (kind, text) = match self {
            Reply::Done | Reply::Created => return status.into_response(),
            Reply::Document(_, value) if wants_json => ("application/json", without_nulls(value).to_string()),
            Reply::Document(root, value) => {
                ("application/xml", String::from_utf8_lossy(&to_xml_document(root, &value).to_bytes("")).into_owned())
            }
            Reply::Xml(text) => ("application/xml", text),
        };
        (status, [(header::CONTENT_TYPE, kind)], text).into_response()
    }
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.into_iter().filter(|(_, it)| !it.is_null()).map(|(name, it)| (name, without_nulls(it))).collect()
        }
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        other => other,
    }
}

fn singular(name: &str) -> &str {
    if name == "properties" { "property" } else { name.strip_suffix('s').unwrap_or(name) }
}

/// Converts a value to an XML document. The items of a top-level list become direct children of the root element.
fn to_xml_document(root: &str, value: &Value) -> Element {
    match value.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next()) {
        Some((name, Value::Array(items))) => {
            Element::new("", root).with_children(items.iter().map(|it| to_xml_element(singular(name), it)))
        }
        _ => to_xml_element(root, value),
    }
}

fn to_xml_element(name: &str, value: &Value) -> Element {
    let empty = Element::new("", name);
    match value {
        Value::Object(_) if name == "property" => {
            empty.with("key", text_of(&value["key"])).with("value", text_of(&value["value"]))
        }
        Value::Object(fields) => empty
            .with_children(fields.iter().filter(|(_, it)| !it.is_null()).map(|(name, it)| to_xml_element(name, it))),
        Value::Array(items) => empty.with_children(items.iter().map(|item| to_xml_element(singular(name), item))),
        other => empty.with_text(text_of(other)),
    }
}

/// Parses an XML or JSON body. The first character decides the format, because scripts often send the wrong `Content-Type`.
pub(super) fn parse_body(text: &str) -> Result<Value> {
    match text.trim_start_matches('\u{feff}').trim() {
        "" => Ok(Value::Null),
        xml if xml.starts_with('<') => Ok(from_xml_element(&parse_document(xml)?)),
        json => serde_json::from_str(json).map_err(|error| invalid_input(format!("invalid JSON: {error}"))),
    }
}

fn from_xml_element(element: &Element) -> Value {
    let mut fields: Map<_, _> = element.attributes().map(|(_, name, value)| (name.to_owned(), value.into())).collect();
    for child in element.children() {
        match fields.entry(child.name()).or_insert(Value::Null) {
            slot @ Value::Null => *slot = from_xml_element(child),
            Value::Array(items) => items.push(from_xml_element(child)),
            slot => *slot = json!([slot.take(), from_xml_element(child)]),
        }
    }
    if fields.is_empty() { element.text().into() } else { fields.into() }
}

/// Returns the items of the list `name`, whether it came as XML or in either of Openfire's two JSON layouts.
pub(super) fn list_items<'a>(parent: &'a Value, name: &str) -> Vec<&'a Value> {
    let outer = parent.get(name).unwrap_or(parent);
    match outer.get(singular(name)).or(parent.get(name)) {
        Some(Value::Array(items)) => items.iter().collect(),
        Some(Value::String(text)) if text.trim().is_empty() => Vec::new(),
        Some(Value::Null) | None => Vec::new(),
        Some(single) => vec![single],
    }
}

pub(super) fn string_items(parent: &Value, name: &str) -> Vec<String> {
    list_items(parent, name).into_iter().map(text_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_in_every_shape() {
        for body in [
            r#"{"groups":["a","b"]}"#,
            r#"{"groups":{"group":["a","b"]}}"#,
            "<?xml version='1.0'?>\n<x><groups>\n<group>a</group><group>b</group></groups></x>",
            "<groups><group>a</group><group>b</group></groups>",
        ] {
            assert_eq!(string_items(&parse_body(body).unwrap(), "groups"), ["a", "b"], "{body}");
        }
        for body in ["", r#"{"groups":null}"#, "<x><groups>\n</groups></x>"] {
            assert!(string_items(&parse_body(body).unwrap(), "groups").is_empty(), "{body}");
        }
    }
}
