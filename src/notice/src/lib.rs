//! Errors and confirmations as values: a stable code, arguments, and the input field that they are about.
//!
//! [`notice!`] writes the English rendering that logs, `vesta ctl` and REST show. Web pages render the Fluent message
//! whose id is the code, from `src/admin/web/locales/*/notices`. There, the argument `count` is a number, and `rest` is
//! a nested notice. Programs branch on the code, so a released code keeps its meaning.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// Builds a [`Notice`] from a code, an English format string and the arguments, each as `name` or `name = value`.
#[macro_export]
macro_rules! notice {
    (@value rest $value:expr) => { $value.to_owned() };
    (@value $name:ident $value:expr) => { $value.to_string() };
    ($code:literal, $english:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        $($(let $name = &$value;)?)*
        $crate::Notice::new($code, format!($english))$(.with(stringify!($name), $crate::notice!(@value $name $name)))*
    }};
}

/// A text for an administrator or a user. One that is converted from a string has no code: it comes from another
/// system, an extension or an earlier release, and is shown as it is.
///
/// In JSON, a notice with a code is an object until [`render_all`] replaces it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notice(Box<Parts>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Parts {
    #[serde(rename = "$notice")]
    code: Option<String>,
    english: String,
    arguments: BTreeMap<String, Notice>,
    field: Option<String>,
}

impl Notice {
    #[doc(hidden)]
    pub fn new(code: &str, english: String) -> Self {
        Self(Box::new(Parts { code: Some(code.into()), english, ..Parts::default() }))
    }

    /// Sets an argument.
    pub fn with(mut self, name: &str, value: impl Into<Self>) -> Self {
        self.0.arguments.insert(name.into(), value.into());
        self
    }

    /// Names the input field that the notice is about.
    pub fn at(mut self, field: &str) -> Self {
        self.0.field = Some(field.into());
        self
    }

    /// Replaces only the English rendering, for example to add context that a form does not need.
    pub fn reworded(mut self, reword: impl FnOnce(&str) -> String) -> Self {
        self.0.english = reword(&self.0.english);
        self
    }

    /// Appends a sentence, as the argument `next`. If the notice already has that argument, the sentence is appended to
    /// the argument in turn.
    pub fn followed_by(mut self, next: Self) -> Self {
        self.0.english += &format!(" {next}");
        match self.0.arguments.remove("next") {
            Some(earlier) => self.with("next", earlier.followed_by(next)),
            None => self.with("next", next),
        }
    }

    /// The stable code, such as `account-not-found`.
    pub fn code(&self) -> Option<&str> {
        self.0.code.as_deref()
    }

    /// The input field that this notice or the nested one is about.
    pub fn field(&self) -> Option<&str> {
        self.0.field.as_deref().or_else(|| self.0.arguments.get("rest")?.field())
    }

    /// The arguments, by name.
    pub fn arguments(&self) -> &BTreeMap<String, Self> {
        &self.0.arguments
    }

    /// One argument, in English.
    pub fn argument(&self, name: &str) -> Option<&str> {
        self.0.arguments.get(name).map(Self::english)
    }

    /// The English rendering.
    pub fn english(&self) -> &str {
        &self.0.english
    }

    /// Encodes the notice for another node or the database.
    pub fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Reads [`Notice::to_json`].
    pub fn from_json(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}

/// Replaces each coded notice in a command's output with a text.
pub fn render_all(output: &mut Value, render: &dyn Fn(&Notice) -> String) {
    if output.get("$notice").is_some()
        && let Ok(notice) = Notice::deserialize(&*output)
    {
        *output = render(&notice).into();
    }
    match output {
        Value::Array(items) => items.iter_mut().for_each(|item| render_all(item, render)),
        Value::Object(fields) => fields.values_mut().for_each(|field| render_all(field, render)),
        _ => {}
    }
}

/// A command's output with its notices in English.
pub fn in_english(mut output: Value) -> Value {
    render_all(&mut output, &Notice::to_string);
    output
}

impl From<String> for Notice {
    fn from(english: String) -> Self {
        Self(Box::new(Parts { english, ..Parts::default() }))
    }
}

impl From<&str> for Notice {
    fn from(english: &str) -> Self {
        english.to_owned().into()
    }
}

impl From<Notice> for String {
    fn from(notice: Notice) -> Self {
        notice.0.english
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.english())
    }
}

impl std::error::Error for Notice {}

impl Serialize for Notice {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.code.is_some() { self.0.serialize(serializer) } else { self.0.english.serialize(serializer) }
    }
}

impl<'de> Deserialize<'de> for Notice {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(english) => Ok(english.into()),
            object => serde_json::from_value(object).map(Self).map_err(serde::de::Error::custom),
        }
    }
}

/// Callers get the rendered text.
impl schemars::JsonSchema for Notice {
    fn schema_name() -> Cow<'static, str> {
        String::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        String::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nested_notices_survive_json_and_user_data_is_not_rendered() {
        let rest = notice!("short", "it has {count} letters", count = 2).at("name");
        let notice = notice!("refused", "refused: {rest}.", rest).followed_by("Try again.".into());
        assert_eq!((notice.code(), notice.field()), (Some("refused"), Some("name")));
        assert_eq!(Notice::from_json(notice.to_json().as_bytes()).as_ref(), Some(&notice));
        let properties = json!({ "$notice": "a", "english": "b", "arguments": "c" });
        assert_eq!(
            in_english(json!([notice, properties])),
            json!(["refused: it has 2 letters. Try again.", properties])
        );
    }
}
