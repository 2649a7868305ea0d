//! The fields of an administration command's input or output, as read from its JSON schema.

use serde::Deserialize;
use serde_json::Value;

use super::Input;
use crate::error::Notice;

/// The largest file in an input.
pub const FILE_BYTES_MAX: usize = 512 * 1024;

/// The JSON type of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string.
    Text,
    /// A number.
    Number,
    /// A boolean.
    Flag,
    /// An array of strings.
    List,
}

/// One field of a command's input or output.
#[derive(Clone, Debug)]
pub struct Field {
    /// The field's name in JSON.
    pub name: String,
    /// The field's documentation.
    pub description: String,
    /// The field's JSON type.
    pub kind: Kind,
    /// The schema's `format`, or empty.
    pub format: String,
    /// The allowed values, if the field is an enumeration.
    pub choices: Vec<String>,
    /// Whether an input must include the field.
    pub is_required: bool,
    pub(crate) schema: Value,
}

/// Formats a JSON value as text. An array becomes one line per item, a notice becomes its English text, and null
/// becomes the empty string.
pub fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(text_of).collect::<Vec<_>>().join("\n"),
        Value::Object(_) => Notice::deserialize(value).map_or_else(|_| value.to_string(), String::from),
        other => other.to_string(),
    }
}

/// The strings that a schema allows through `enum` or `const`, including those of its alternatives.
fn choices(schema: &Value) -> Vec<String> {
    let array_at = |key: &str| schema[key].as_array().into_iter().flatten();
    let own_choices = array_at("enum").chain([&schema["const"]]).filter_map(Value::as_str).map(str::to_owned);
    let alternatives = array_at("oneOf").chain(array_at("anyOf"));
    own_choices.chain(alternatives.flat_map(choices)).collect()
}

/// The kind of the values that a schema allows. An optional field also has the type `null`, which does not count.
fn kind_of(schema: &Value) -> Kind {
    // `type` is a name or an array of names. Either way, its text has one name per line.
    let types = text_of(&schema["type"]);
    match types.lines().find(|name| *name != "null") {
        Some("integer" | "number") => Kind::Number,
        Some("boolean") => Kind::Flag,
        Some("array") => Kind::List,
        _ => Kind::Text,
    }
}

impl Field {
    /// Reads one field from each property of an object's schema.
    pub(super) fn from_schema(object: &Value) -> Vec<Field> {
        let Some(properties) = object["properties"].as_object() else { return Vec::new() };
        let to_field = |(name, schema): (&String, &Value)| Field {
            name: name.clone(),
            description: text_of(&schema["description"]).replace('\n', " "),
            kind: kind_of(schema),
            format: text_of(&schema["format"]),
            choices: choices(schema),
            is_required: object["required"].as_array().is_some_and(|names| names.iter().any(|it| it == name)),
            schema: schema.clone(),
        };
        properties.iter().map(to_field).collect()
    }

    /// Whether the field holds a file's content, in base64.
    pub fn is_file(&self) -> bool {
        self.format == "byte"
    }

    /// Whether the field takes any JSON value. Forms and the command line pass that value as JSON text.
    pub(crate) fn is_json(&self) -> bool {
        self.schema["x-json"] == true
    }

    /// Whether `vesta ctl` prints the field without `--json`. Scripts count rows and columns, so a field that is added
    /// to a released output has `"x-column": false` in its schema.
    pub fn is_column(&self) -> bool {
        self.schema["x-column"] != false
    }

    /// The columns of a list that `vesta ctl` prints as a table of its own.
    pub fn table_columns(&self) -> Option<Vec<&str>> {
        Some(self.schema["x-table"].as_array()?.iter().filter_map(|name| name.as_str()).collect())
    }

    /// Whether the command itself adds the domain to a user's name in this address field.
    pub fn accepts_user_name(&self) -> bool {
        self.schema["x-user-name"] == true
    }

    /// Whether the audit log must not hold the field's value.
    pub(crate) fn is_private(&self) -> bool {
        self.format == "password" || self.is_file() || self.schema["x-private"] == true
    }

    /// The HTTP header that may carry the field's value.
    pub(crate) fn header(&self) -> Option<&str> {
        self.schema["x-header"].as_str()
    }

    /// Whether omitting the field keeps its current value, so that omission differs from an empty text, an empty list
    /// or `false`.
    pub fn is_kept_if_missing(&self) -> bool {
        self.schema["x-kept-if-missing"] == true && !self.is_required
    }

    /// The `format` of the items if the field is a list, and otherwise the field's own.
    pub fn item_format(&self) -> &str {
        self.schema["items"]["format"].as_str().unwrap_or(&self.format)
    }

    /// The allowed values of the items if the field is a list, and otherwise the field's own.
    pub(super) fn item_choices(&self) -> Vec<String> {
        choices(self.schema.get("items").unwrap_or(&self.schema))
    }

    /// The field's name as a label, such as `Base DN` for `base_dn`.
    pub fn label(&self) -> String {
        let spell = |word| match word {
            "dn" => "DN",
            "id" => "ID",
            "ip" => "IP",
            "jid" => "JID",
            "rss" => "RSS",
            "starttls" => "StartTLS",
            "tls" => "TLS",
            "url" => "URL",
            "urls" => "URLs",
            word => word,
        };
        let text = match &*self.name {
            "itemreply" => "Reply recipient".into(),
            "notify_sub" => "Notify of subscriptions".into(),
            "presence_of" => "Roles whose presence is broadcast".into(),
            "publish_node_full" => "When the node is full".into(),
            "real_addresses_for" => "Who can see real addresses".into(),
            // This label keeps its lower-case first letter.
            "vcard" => return "vCard".into(),
            name => name.split('_').map(spell).collect::<Vec<_>>().join(" "),
        };
        text[..1].to_uppercase() + &text[1..]
    }

    /// Parses `text` as this field's type and adds it to `input`. Text that does not parse stays a string, which
    /// `validate_input` refuses later.
    pub(super) fn parse_into(&self, text: &str, input: &mut Input) {
        if self.kind == Kind::List {
            // A list has one item per line. If the field occurs several times, its items accumulate.
            let items = text.lines().map(str::trim).filter(|line| !line.is_empty()).map(Value::from);
            let entry = input.entry(&self.name).or_insert(Value::Array(Vec::new()));
            if let Value::Array(list) = entry {
                list.extend(items);
            }
            return;
        }
        let is_blank = text.trim().is_empty();
        let clears_text = is_blank && self.kind == Kind::Text && self.is_kept_if_missing();
        if clears_text {
            input.insert(self.name.clone(), "".into());
            return;
        }
        let counts_as_omitted = is_blank && !self.is_required;
        if !counts_as_omitted {
            input.insert(self.name.clone(), self.parse_single_value(text));
        }
    }

    /// Parses the text of a field that is not a list. Text that does not parse stays a string.
    fn parse_single_value(&self, text: &str) -> Value {
        if self.is_json() {
            return serde_json::from_str(text).unwrap_or_else(|_| text.into());
        }
        match (self.kind, text.trim()) {
            (Kind::Flag, "true" | "on" | "1") => true.into(),
            (Kind::Flag, "false" | "off" | "0") => false.into(),
            (Kind::Number, number) => number.parse::<i64>().map_or_else(|_| text.into(), Value::from),
            _ => text.into(),
        }
    }
}
