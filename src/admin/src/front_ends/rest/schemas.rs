//! Gives the OpenAPI document's objects names, and writes its schemas in the forms that client generators understand.
//!
//! A name comes from the command and the field, as in `UserListItem`, so it stays the same when other commands change.

use serde_json::{Map, Value, json};

/// The document's `components.schemas`.
#[derive(Default)]
pub(super) struct Schemas(pub(super) Map<String, Value>);

fn pascal_case(name: &str) -> String {
    let words = name.split(|it: char| !it.is_ascii_alphanumeric()).filter_map(|word| word.split_at_checked(1));
    words.map(|(first, rest)| first.to_uppercase() + rest).collect()
}

impl Schemas {
    /// Replaces the objects in a command's operation with references.
    pub(super) fn extract(&mut self, command: &str, operation: &mut Value) {
        let name = pascal_case(command);
        for (place, suffix) in [("/requestBody", "Input"), ("/responses/200", "Result")] {
            // In a JSON pointer, `~1` stands for a slash.
            if let Some(schema) = operation.pointer_mut(&format!("{place}/content/application~1json/schema")) {
                let is_message = schema["title"] == "Done";
                // All commands that return only a message share one schema.
                let schema_name = if is_message { "Done".to_owned() } else { name.clone() + suffix };
                self.add(&schema_name, schema);
            }
        }
        for parameter in operation["parameters"].as_array_mut().into_iter().flatten() {
            self.add(&format!("{name}Parameter"), &mut parameter["schema"]);
        }
    }

    /// Simplifies a schema and its nested schemas. If it describes an object, moves it into the components under
    /// `name`, and leaves a reference in its place.
    pub(super) fn add(&mut self, name: &str, schema: &mut Value) {
        let Value::Object(keywords) = schema else { return };
        simplify(keywords);
        for keyword in ["items", "additionalProperties"] {
            if let Some(inner) = keywords.get_mut(keyword) {
                self.add(&format!("{}Item", name.trim_end_matches("Items")), inner);
            }
        }
        let Some(Value::Object(fields)) = keywords.get_mut("properties") else { return };
        for (field, inner) in fields {
            self.add(&(name.trim_end_matches("Result").to_owned() + &pascal_case(field)), inner);
        }
        let mut name = name.to_owned();
        // Equal schemas share a name. A different schema needs a name of its own.
        while self.0.get(&name).is_some_and(|other| other != schema) {
            name += "Other";
        }
        let reference = json!({ "$ref": format!("#/components/schemas/{name}") });
        self.0.insert(name, std::mem::replace(schema, reference));
    }
}

/// Rewrites the keywords that client generators handle badly.
fn simplify(schema: &mut Map<String, Value>) {
    schema.retain(|keyword, value| keyword != "title" && !value.is_null());
    // Generators read an unknown format as 32 bits with a sign.
    if let Some(format) = schema.get_mut("format").filter(|it| it.as_str().is_some_and(|it| it.starts_with("uint"))) {
        *format = "int64".into();
    }
    // Generators would make a wrapper type for each use of an enum with documented variants, so make it a plain enum.
    let mut description = schema.get("description").and_then(Value::as_str).unwrap_or_default().to_owned();
    if let Some(values) = alternatives(schema, &mut description) {
        let kind = if values.contains(&Value::Null) { json!(["string", "null"]) } else { json!("string") };
        schema.retain(|keyword, _| !keyword.ends_with("Of"));
        schema.extend([
            ("type".into(), kind),
            ("enum".into(), values.into()),
            ("description".into(), description.trim().into()),
        ]);
    }
}

/// The values of a choice between fixed texts, or `None` for any other schema. Appends their meanings to `description`.
fn alternatives(schema: &Map<String, Value>, description: &mut String) -> Option<Vec<Value>> {
    let mut values = Vec::new();
    for choice in schema.get("oneOf").or(schema.get("anyOf"))?.as_array()? {
        match (&choice["const"], &choice["enum"]) {
            (Value::String(text), _) => {
                if let Some(meaning) = choice["description"].as_str() {
                    *description += &format!(" `{text}`: {meaning}");
                }
                values.push(text.as_str().into());
            }
            (_, Value::Array(texts)) if choice["type"] == "string" => values.extend_from_slice(texts),
            _ if choice["type"] == "null" => values.push(Value::Null),
            _ => values.extend(alternatives(choice.as_object()?, description)?),
        }
    }
    Some(values)
}
