//! Generates the default configuration file: every key with its documentation and its default, as TOML.

use std::fmt::Write;

use serde_json::{Map, Value};

use super::Settings;

/// The whole file, as `vesta config print-default` prints it.
pub fn default_file() -> String {
    let mut out = String::from(
        "# Vesta's configuration: every key, with its default.\n\
         #\n\
         # All keys are optional. An environment variable overrides a key: VESTA_ and the key's path in upper case, with\n\
         # underscores for dots (VESTA_STORAGE_URL for storage.url). Durations need a unit: \"30s\", \"5 min\", \"1h30m\".\n\
         # Sizes are bytes, or have a unit: \"512 MiB\", \"512Mi\", \"1 MB\". `vesta config check FILE` reports errors in a file.\n",
    );
    let schema = schema();
    let defaults = defaults();
    write_table(&mut out, &SchemaNode { root: &schema, schema: &schema }, &defaults, "");
    out
}

/// The schema of [`Settings`].
pub fn schema() -> Value {
    schemars::schema_for!(Settings).to_value()
}

fn defaults() -> Value {
    serde_json::to_value(Settings::default()).expect("the defaults are plain data")
}

/// A node of the JSON schema, with the root for resolving references.
#[derive(Clone, Copy)]
pub struct SchemaNode<'a> {
    /// The root schema, which holds the definitions.
    pub root: &'a Value,
    /// This node's schema.
    pub schema: &'a Value,
}

impl<'a> SchemaNode<'a> {
    /// Follows a `$ref`, and unwraps an optional value to its inner schema.
    pub fn resolve(self) -> SchemaNode<'a> {
        if let Some(path) = self.schema.get("$ref").and_then(Value::as_str) {
            let target = self.root.pointer(path.trim_start_matches('#')).unwrap_or(&Value::Null);
            return SchemaNode { root: self.root, schema: target }.resolve();
        }
        for key in ["anyOf", "allOf", "oneOf"] {
            let Some(options) = self.schema[key].as_array() else { continue };
            let non_null = options.iter().find(|option| option["type"] != "null" && option.get("$ref").is_some());
            if let Some(schema) = non_null {
                return SchemaNode { root: self.root, schema }.resolve();
            }
        }
        self
    }

    /// A table's fields, in declaration order.
    pub fn properties(self) -> Option<&'a Map<String, Value>> {
        self.resolve().schema.get("properties").and_then(Value::as_object)
    }

    /// The schema of the field `name`, if this node is a table that has it.
    pub fn field(self, name: &str) -> Option<SchemaNode<'a>> {
        Some(SchemaNode { root: self.root, schema: self.properties()?.get(name)? })
    }

    /// The schema of an array's elements.
    pub fn items(self) -> Option<SchemaNode<'a>> {
        Some(SchemaNode { root: self.root, schema: self.resolve().schema.get("items")? })
    }

    /// Whether values of this JSON type are allowed.
    pub(super) fn has_type(self, name: &str) -> bool {
        match &self.resolve().schema["type"] {
            Value::Array(types) => types.iter().any(|it| it == name),
            single => single == name,
        }
    }

    /// The values of an enum; none for other types.
    pub(super) fn variants(self) -> Vec<&'a str> {
        let schema = self.resolve().schema;
        let mut values = Vec::new();
        // The schema lists variants with a doc comment in `oneOf`, and the others in `enum`.
        if let Some(documented) = schema["oneOf"].as_array() {
            values.extend(documented.iter().filter_map(|variant| variant["const"].as_str()));
        }
        if let Some(undocumented) = schema["enum"].as_array() {
            values.extend(undocumented.iter().filter_map(Value::as_str));
        }
        values
    }

    pub(super) fn description(self) -> Option<&'a str> {
        self.schema.get("description").and_then(Value::as_str)
    }
}

/// Writes a table's plain keys, and then its nested tables, as TOML requires.
fn write_table(out: &mut String, table: &SchemaNode, defaults: &Value, path: &str) {
    let Some(properties) = table.properties() else { return };
    let nested = |name: &str| {
        let field = table.field(name);
        field.is_some_and(|field| field.properties().is_some() || is_table_array(&field))
    };
    for name in properties.keys().filter(|name| !nested(name)) {
        if let Some(field) = table.field(name) {
            out.push('\n');
            write_comment(out, field.description());
            write_value(out, name, &defaults[name]);
        }
    }
    for name in properties.keys().filter(|name| nested(name)) {
        let Some(field) = table.field(name) else { continue };
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        out.push('\n');
        write_comment(out, field.description());
        match field.items() {
            Some(item) if is_table_array(&field) => write_table_array(out, &item, &defaults[name], &path),
            _ => {
                let _ = writeln!(out, "[{path}]");
                write_table(out, &field, &defaults[name], &path);
            }
        }
    }
}

fn is_table_array(field: &SchemaNode) -> bool {
    field.items().is_some_and(|item| item.properties().is_some())
}

/// Writes the first default entry of an array of tables, or a commented-out template if there is none.
fn write_table_array(out: &mut String, item: &SchemaNode, defaults: &Value, path: &str) {
    match defaults.as_array().and_then(|values| values.first()) {
        Some(first) => {
            let _ = writeln!(out, "[[{path}]]");
            write_table(out, item, first, path);
        }
        None => {
            let _ = writeln!(out, "# [[{path}]]");
            for (name, field) in item.properties().into_iter().flatten() {
                write_comment(out, field.get("description").and_then(Value::as_str));
                let _ = writeln!(out, "# {name} = …");
            }
        }
    }
}

fn write_comment(out: &mut String, text: Option<&str>) {
    /// The column at which comments wrap.
    const LINE_WIDTH: usize = 100;
    let mut line = String::new();
    for word in text.unwrap_or_default().split_whitespace() {
        if line.len() + word.len() > LINE_WIDTH {
            let _ = writeln!(out, "#{line}");
            line.clear();
        }
        line.push(' ');
        line.push_str(word);
    }
    if !line.is_empty() {
        let _ = writeln!(out, "#{line}");
    }
}

/// Writes `key = value`, commented out if the key has no default.
fn write_value(out: &mut String, name: &str, value: &Value) {
    let written = to_toml(value);
    let _ = match written {
        Some(value) => writeln!(out, "{name} = {value}"),
        None => writeln!(out, "# {name} ="),
    };
}

/// Converts JSON to TOML. Returns `None` for null, which TOML lacks.
fn to_toml(value: &Value) -> Option<toml::Value> {
    Some(match value {
        Value::Null => return None,
        Value::Bool(flag) => toml::Value::Boolean(*flag),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => toml::Value::Integer(integer),
            None => toml::Value::Float(number.as_f64()?),
        },
        Value::String(text) => toml::Value::String(text.clone()),
        Value::Array(values) => toml::Value::Array(values.iter().filter_map(to_toml).collect()),
        Value::Object(fields) => toml::Value::Table(
            fields.iter().filter_map(|(name, value)| Some((name.clone(), to_toml(value)?))).collect(),
        ),
    })
}

/// The former name of [`SchemaNode`].
#[deprecated(note = "renamed to `SchemaNode`")]
pub use SchemaNode as Node;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_file_parses_to_the_default_settings() {
        let file = default_file();
        let read: Settings = toml::from_str(&file).unwrap_or_else(|error| panic!("{error}\n{file}"));
        assert_eq!(read, Settings::default());
    }

    #[test]
    fn every_key_is_documented() {
        fn assert_documented(node: SchemaNode, path: &str) {
            for name in node.properties().into_iter().flat_map(Map::keys) {
                let field = node.field(name).expect("it is listed");
                assert!(field.description().is_some(), "{path}.{name} has no documentation");
                assert_documented(field, &format!("{path}.{name}"));
            }
        }
        let schema = schema();
        assert_documented(SchemaNode { root: &schema, schema: &schema }, "");
    }
}
