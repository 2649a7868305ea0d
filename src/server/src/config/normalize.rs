//! Rewrites values that are unambiguous but not of the type that their key expects, before they are deserialized. The
//! schema drives it, so new keys need no code here. A value that can't be rewritten stays as it is, and deserialization
//! reports it.

use toml::Value;

use super::document::SchemaNode;
use super::quantity::Size;

/// Normalizes every value of a table.
pub(super) fn normalize(table: &mut toml::Table, node: SchemaNode) {
    let root = SchemaNode { root: node.root, schema: node.root };
    for (key, value) in table.iter_mut() {
        // A host's `modules` and `authentication` tables use the schema of the top-level ones.
        let parent = if key == "modules" || key == "authentication" { root } else { node };
        // A table with free keys has one schema for all its values.
        let entry = SchemaNode { root: node.root, schema: &node.resolve().schema["additionalProperties"] };
        match parent.field(key) {
            Some(field) => normalize_value(key, value, field),
            None if entry.has_type("string") => normalize_value(key, value, entry),
            None => restore_integers(value),
        }
    }
}

/// Turns Helm's whole floats into integers where there is no schema, as in an extension's table. A float field accepts
/// both.
fn restore_integers(value: &mut Value) {
    match value {
        Value::Table(table) => table.iter_mut().for_each(|(_, value)| restore_integers(value)),
        Value::Array(items) => items.iter_mut().for_each(restore_integers),
        Value::Float(number) if is_whole(*number) => *value = Value::Integer(*number as i64),
        _ => {}
    }
}

fn is_whole(number: f64) -> bool {
    (number as i64) as f64 == number
}

/// Converts a single value to a list. A text is split into its items.
fn to_list(value: &Value) -> Vec<Value> {
    let Value::String(text) = value else { return vec![value.clone()] };
    // Split at line breaks if there are any, so that items such as LDAP DNs can contain commas.
    let separator = if text.contains('\n') { '\n' } else { ',' };
    text.split(separator).map(str::trim).filter(|item| !item.is_empty()).map(Value::from).collect()
}

/// Rewrites the value of `key` to the type of its schema `field`.
fn normalize_value(key: &str, value: &mut Value, field: SchemaNode) {
    if field.has_type("array") && !value.is_array() {
        *value = Value::Array(to_list(value));
    }
    // Helm writes every number as a float.
    if let Value::Float(number) = *value
        && !field.has_type("number")
        && is_whole(number)
    {
        *value = Value::Integer(number as i64);
    }
    match value {
        Value::Table(table) => normalize(table, field),
        Value::Array(items) => {
            if let Some(item_field) = field.items() {
                items.iter_mut().for_each(|item| normalize_value(key, item, item_field));
            }
        }
        Value::Integer(number) if field.has_type("string") => *value = Value::String(number.to_string()),
        Value::Float(number) if !field.variants().is_empty() => *value = Value::String(number.to_string()),
        Value::String(text) => {
            if let Some(converted) = value_from_text(key, text.trim(), field) {
                *value = converted;
            }
        }
        _ => {}
    }
}

/// Parses `text` as the boolean, number or enum variant that `field` expects.
fn value_from_text(key: &str, text: &str, field: SchemaNode) -> Option<Value> {
    if field.has_type("boolean") {
        text.to_ascii_lowercase().parse().ok().map(Value::Boolean)
    } else if field.has_type("integer") && key.ends_with("bytes_max") {
        let Size(bytes) = Size::try_from(text.to_owned()).ok()?;
        i64::try_from(bytes).ok().map(Value::Integer)
    } else if field.has_type("integer") {
        text.parse().ok().map(Value::Integer)
    } else if field.has_type("number") {
        text.parse().ok().map(Value::Float)
    } else {
        field.variants().into_iter().find(|variant| variant.eq_ignore_ascii_case(text)).map(Value::from)
    }
}
