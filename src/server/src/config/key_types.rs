//! Lists every key that a configuration file may have. The Helm chart checks its values against this list.

use std::collections::BTreeMap;

use super::document::SchemaNode;
use super::renamed::RENAMED_KEYS;
use super::runtime::root_schema;

type KeyTypes = BTreeMap<String, &'static str>;

/// The type of each key by its dotted path, including former names. A list has the type of its items.
pub(crate) fn key_types() -> KeyTypes {
    let mut types = KeyTypes::new();
    collect(root_schema(), "", &mut types);
    for (table, old, new) in RENAMED_KEYS {
        if let Some(&name) = types.get(&format!("{table}.{new}")) {
            types.insert(format!("{table}.{old}"), name);
        }
    }
    types
}

/// Adds the keys of `table` and of its nested tables to `types`.
fn collect(table: SchemaNode, prefix: &str, types: &mut KeyTypes) {
    for (name, schema) in table.properties().into_iter().flatten() {
        let field = SchemaNode { root: table.root, schema };
        let item = field.items().unwrap_or(field);
        types.insert(format!("{prefix}{name}"), type_name(name, item));
        collect(item, &format!("{prefix}{name}."), types);
    }
}

/// The type that the chart accepts for a key. A `…bytes_max` key counts as text, because its value may have a unit.
fn type_name(key: &str, node: SchemaNode) -> &'static str {
    if node.properties().is_some() {
        "table"
    } else if node.has_type("string") || !node.variants().is_empty() || key.ends_with("bytes_max") {
        "text"
    } else if node.has_type("boolean") {
        "boolean"
    } else if node.has_type("integer") || node.has_type("number") {
        "number"
    } else {
        "any"
    }
}
