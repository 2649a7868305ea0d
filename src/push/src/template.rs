//! Renders the JSON payloads of push notifications from an app's templates, whose strings have placeholders such as
//! `{body}`. A template is parsed as JSON before any value is inserted, so users' text cannot leave its string.
//!
//! If placeholders were replaced in the template's raw text, escaping would depend on the template's author, and a
//! payload could not be checked at start-up.

use std::borrow::Cow;

use serde_json::Value;
use vesta_common::text::truncated;
use vesta_engine::push::{Content, Kind};

use crate::config::TemplateConfig;

const VARIABLES: [(&str, Variable); 11] = [
    ("kind", Variable::Kind),
    ("account", Variable::Account),
    ("node", Variable::Node),
    ("title", Variable::Title),
    ("sender", Variable::Sender),
    ("sender_name", Variable::SenderName),
    ("conversation", Variable::Conversation),
    ("room_title", Variable::RoomTitle),
    ("body", Variable::Body),
    ("id", Variable::Id),
    ("badge", Variable::Badge),
];
/// Values are never shortened below this size.
const VALUE_BYTES_MIN: usize = 32;

#[derive(Clone, Copy)]
enum Variable {
    Kind,
    Account,
    Node,
    Title,
    Sender,
    SenderName,
    Conversation,
    RoomTitle,
    Body,
    Id,
    Badge,
}

/// The values of the placeholders.
#[derive(Clone, Copy)]
pub(crate) struct Values<'a> {
    account: Option<&'a str>,
    node: &'a str,
    room_title: &'a str,
    content: &'a Content,
    value_bytes_max: usize,
}

impl<'a> Values<'a> {
    pub fn new(account: Option<&'a str>, node: &'a str, content: &'a Content) -> Self {
        Self { account, node, room_title: "", content, value_bytes_max: usize::MAX }
    }

    pub fn in_room(self, room_title: &'a str) -> Self {
        Self { room_title, ..self }
    }

    fn get(self, variable: Variable) -> Option<Cow<'a, str>> {
        let content = self.content;
        let text = match variable {
            Variable::Kind => kind_name(content.kind),
            Variable::Account => self.account?,
            Variable::Node => self.node,
            // A call's sender has a resource, which means nothing to the user.
            Variable::Title => match content.sender_name.as_deref() {
                None | Some("") => content.sender.as_deref()?.split('/').next()?,
                Some(name) => name,
            },
            Variable::Sender => content.sender.as_deref()?,
            Variable::SenderName => content.sender_name.as_deref()?,
            Variable::Conversation => content.conversation.as_deref()?,
            // An app that hides the room's address also hides its title.
            Variable::RoomTitle if content.conversation.is_none() => return None,
            Variable::RoomTitle => self.room_title,
            Variable::Body => content.body.as_deref()?,
            Variable::Id => content.id.as_deref()?,
            Variable::Badge => return Some(content.badge?.to_string().into()),
        };
        if text.is_empty() {
            return None;
        }
        Some(shortened(text, self.value_bytes_max))
    }
}

pub(crate) fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Message => "message",
        Kind::Call => "call",
        Kind::Badge => "badge",
        _ => "background",
    }
}

/// Cuts a text that is too long, and ends it with an ellipsis.
pub(crate) fn shortened(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    format!("{}…", truncated(text, bytes_max.saturating_sub('…'.len_utf8()))).into()
}

enum Part {
    Literal(String),
    Placeholder { variable: Variable, fallback: Option<String> },
}

impl Part {
    /// Parses the text between a placeholder's braces.
    fn parse_placeholder(text: &str) -> Result<Self, String> {
        let (name, fallback) = match text.split_once('|') {
            Some((name, fallback)) => (name, Some(fallback.to_owned())),
            None => (text, None),
        };
        let Some(&(_, variable)) = VARIABLES.iter().find(|(known, _)| *known == name.trim()) else {
            let known = VARIABLES.map(|(name, _)| format!("{{{name}}}")).join(", ");
            return Err(format!("there is no placeholder {name:?}; use {known}"));
        };
        Ok(Self::Placeholder { variable, fallback })
    }
}

/// A string with placeholders: `{name}` or `{name|fallback}`.
pub(crate) struct Text(Vec<Part>);

impl Text {
    pub fn parse(mut text: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        while let Some((literal, rest)) = text.split_once('{') {
            let (placeholder, rest) = rest.split_once('}').ok_or("a placeholder lacks its closing brace")?;
            let placeholder = Part::parse_placeholder(placeholder)?;
            if !literal.is_empty() {
                parts.push(Part::Literal(literal.into()));
            }
            parts.push(placeholder);
            text = rest;
        }
        if !text.is_empty() {
            parts.push(Part::Literal(text.into()));
        }
        Ok(Self(parts))
    }

    pub fn render(&self, values: Values) -> String {
        let mut text = String::new();
        for part in &self.0 {
            match part {
                Part::Literal(literal) => text += literal,
                Part::Placeholder { variable, fallback } => {
                    text += values.get(*variable).as_deref().or(fallback.as_deref()).unwrap_or_default();
                }
            }
        }
        text
    }

    /// A string that is only a placeholder has the type of its value, and is left out if there is none.
    fn render_json(&self, values: Values) -> Option<Value> {
        match self.0.as_slice() {
            [Part::Placeholder { variable: Variable::Badge, fallback }] => {
                values.content.badge.or_else(|| fallback.as_ref()?.trim().parse().ok()).map(Value::from)
            }
            [Part::Placeholder { variable, fallback: None }] => values.get(*variable).map(Value::from),
            _ => Some(self.render(values).into()),
        }
    }
}

/// A JSON value whose strings may have placeholders.
enum Node {
    Constant(Value),
    Text(Text),
    Array(Vec<Node>),
    Object(Vec<(String, Node)>),
}

impl Node {
    fn parse(value: Value) -> Result<Self, String> {
        Ok(match value {
            Value::String(text) => Self::Text(Text::parse(&text)?),
            Value::Array(items) => Self::Array(items.into_iter().map(Self::parse).collect::<Result<_, _>>()?),
            Value::Object(fields) => {
                let fields = fields.into_iter().map(|(name, value)| Self::parse(value).map(|node| (name, node)));
                Self::Object(fields.collect::<Result<_, _>>()?)
            }
            constant => Self::Constant(constant),
        })
    }

    fn render(&self, values: Values) -> Option<Value> {
        match self {
            Self::Constant(value) => Some(value.clone()),
            Self::Text(text) => text.render_json(values),
            // An item without a value becomes an empty string, because APNs reads `loc-args` by position.
            Self::Array(items) => Some(items.iter().map(|it| it.render(values).unwrap_or_else(|| "".into())).collect()),
            Self::Object(fields) => {
                Some(fields.iter().filter_map(|(name, node)| Some((name.clone(), node.render(values)?))).collect())
            }
        }
    }
}

/// A provider's rules for payloads.
pub(crate) struct Format {
    pub bytes_max: usize,
    pub default: fn(Kind) -> Value,
    /// Refuses a template whose payloads the provider would refuse.
    pub check: fn(Kind, &Value) -> Result<(), String>,
    /// Converts a rendered payload before it is measured.
    pub convert: fn(&mut Value),
}

/// An app's templates for one provider.
pub(crate) struct Templates {
    format: &'static Format,
    by_kind: Vec<(Kind, Node)>,
}

impl Templates {
    pub fn new(config: &TemplateConfig, format: &'static Format) -> Result<Self, String> {
        let mut templates = Self { format, by_kind: Vec::new() };
        for (kind, source) in [
            (Kind::Message, &config.message),
            (Kind::Call, &config.call),
            (Kind::Badge, &config.badge),
            (Kind::Background, &config.background),
        ] {
            templates
                .add(kind, source.as_deref())
                .map_err(|reason| format!("templates.{}: {reason}", kind_name(kind)))?;
        }
        Ok(templates)
    }

    fn add(&mut self, kind: Kind, source: Option<&str>) -> Result<(), String> {
        let json = match source {
            Some(source) => serde_json::from_str(source).map(Value::Object).map_err(|error| {
                format!("write a JSON object, with each placeholder inside a string such as \"{{badge}}\": {error}")
            })?,
            None => (self.format.default)(kind),
        };
        (self.format.check)(kind, &json)?;
        self.by_kind.push((kind, Node::parse(json)?));
        self.check_worst_case_fits(kind)
    }

    /// Fails unless the template fits with the worst values that cannot be shortened further. These consist of quotes,
    /// which double in size when they are escaped.
    fn check_worst_case_fits(&self, kind: Kind) -> Result<(), String> {
        let quotes = "\"".repeat(VALUE_BYTES_MIN);
        let text = || Some(quotes.clone());
        let sample = Content {
            kind,
            sender: text(),
            sender_name: text(),
            conversation: text(),
            body: text(),
            id: text(),
            badge: Some(u64::MAX),
            ..Content::default()
        };
        self.render(Values::new(Some(&quotes), &quotes, &sample).in_room(&quotes)).map(drop)
    }

    /// Renders a JSON object. If it is too large for the provider, the longest values are shortened.
    pub fn render(&self, values: Values) -> Result<Value, String> {
        let template = self.by_kind.iter().find(|(kind, _)| *kind == values.content.kind);
        let (_, template) = template.ok_or("there is no template for this kind of notification")?;
        let bytes_max = self.format.bytes_max;
        let render_within = |value_bytes_max| {
            let mut payload = template.render(Values { value_bytes_max, ..values })?;
            (self.format.convert)(&mut payload);
            let fits = payload.to_string().len() <= bytes_max;
            if fits { Some(payload) } else { None }
        };
        if let Some(payload) = render_within(bytes_max) {
            return Ok(payload);
        }
        // Search by bisection for the longest values with which the payload fits.
        let mut fitting = VALUE_BYTES_MIN;
        let mut too_long = bytes_max;
        while too_long - fitting > VALUE_BYTES_MIN {
            let middle = fitting.midpoint(too_long);
            match render_within(middle) {
                Some(_) => fitting = middle,
                None => too_long = middle,
            }
        }
        render_within(fitting).ok_or_else(|| format!("the payload exceeds {bytes_max} bytes; shorten the template"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const FORMAT: Format = Format { bytes_max: 1000, default: |_| json!({}), check: |_, _| Ok(()), convert: |_| {} };

    fn render(template: &str, body: &str) -> Result<Value, String> {
        let config = TemplateConfig { message: Some(template.into()), ..Default::default() };
        let content = Content { body: Some(body.into()), badge: Some(3), ..Default::default() };
        Templates::new(&config, &FORMAT)?.render(Values::new(Some("ann@example.com"), "node", &content))
    }

    #[test]
    fn users_text_stays_one_string() {
        let body = "\",\"admin\":true,\"x\":\"\\ {account}\n";
        assert_eq!(render(r#"{"text":"> {body}"}"#, body), Ok(json!({ "text": format!("> {body}") })));
    }

    #[test]
    fn missing_value_is_left_out_or_replaced_by_its_fallback() {
        let template = r#"{"a":"{sender}","b":"{body|New}","c":["{id}","{badge}"],"d":"{badge} unread"}"#;
        assert_eq!(render(template, ""), Ok(json!({ "b": "New", "c": ["", 3], "d": "3 unread" })));
    }

    #[test]
    fn title_of_a_call_has_no_resource() {
        let content = Content { sender: Some("ben@example.com/phone".into()), ..Default::default() };
        assert_eq!(Values::new(None, "node", &content).get(Variable::Title).as_deref(), Some("ben@example.com"));
    }

    #[test]
    fn only_the_longest_value_is_shortened() {
        for letter in ["a", "\"", "\u{1}", "😀"] {
            let payload = render(r#"{"a":"{body}","to":"{account}"}"#, &letter.repeat(5000)).unwrap();
            assert!((800..=1000).contains(&payload.to_string().len()), "{payload}");
            assert!(payload["a"].as_str().unwrap().ends_with('…'));
            assert_eq!(payload["to"], "ann@example.com");
        }
    }

    #[test]
    fn unusable_template_is_refused_with_its_cause() {
        let large = json!({ "a": "x".repeat(1000) }).to_string();
        for (template, cause) in [
            (r#"{"a":{badge}}"#, "inside a string"),
            ("[]", "JSON object"),
            (r#"{"a":"{{body}}"}"#, "no placeholder"),
            (r#"{"a":"{body"}"#, "closing brace"),
            (&large, "exceeds 1000 bytes"),
        ] {
            let error = render(template, "").unwrap_err();
            assert!(error.starts_with("templates.message") && error.contains(cause), "{error}");
        }
    }
}
