//! The types that commands' inputs and outputs are made of. A schema's `format` tells the front ends how to show a
//! value.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Jid, Secret};

use crate::coded::{Notice, Result};
#[allow(deprecated)]
pub use crate::compat::{done_response, parse_document, saved_response};

/// Milliseconds per day.
pub const DAY_MS: u64 = 24 * 3600 * 1000;

/// The length of a date such as 2030-01-31.
const DATE_CHARS: usize = 10;

/// Ten years, with their leap days.
const PERIOD_SECONDS_MAX: u64 = 3653 * DAY_MS / 1000;

/// Defines a newtype that is a string in JSON.
///
/// After the type come the schema's `format`, the description of a valid value for error messages, the function that
/// parses the string, and the function that writes it.
macro_rules! text_type {
    ($(#[$doc:meta])* $name:ident($inner:ty), $format:literal, $expected:literal, $parse:expr, $write:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug)]
        pub struct $name(pub $inner);

        impl Deref for $name {
            type Target = $inner;

            fn deref(&self) -> &$inner {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                let write: fn(&$inner) -> String = $write;
                formatter.write_str(&write(&self.0))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                let parse: fn(&str) -> Option<$inner> = $parse;
                parse(&text).map(Self).ok_or_else(|| D::Error::custom(format!("{text:?} is not {}", $expected)))
            }
        }

        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": "string", "format": $format })
            }
        }
    };
}

fn parse_jid_with_localpart(text: &str) -> Option<BareJid> {
    BareJid::parse(text.trim()).ok().filter(|jid| jid.local().is_some())
}

/// Parses a time into milliseconds since 1970. `None` if it is invalid or earlier than 1970.
fn parse_unix_ms(text: &str) -> Option<u64> {
    let time = DateTime::parse(text)?;
    u64::try_from(time.0).ok()
}

text_type!(
    /// A user's address.
    Account(BareJid),
    "account",
    "an account such as user@example.com",
    parse_jid_with_localpart,
    BareJid::to_string
);
text_type!(
    /// A room's address.
    Room(BareJid),
    "room",
    "a room such as garden@rooms.example.com",
    parse_jid_with_localpart,
    BareJid::to_string
);
text_type!(
    /// Any address.
    Address(Jid),
    "address",
    "an XMPP address",
    |text| Jid::parse(text.trim()).ok(),
    Jid::to_string
);
text_type!(
    /// A domain.
    Domain(BareJid),
    "domain",
    "a domain",
    |text| BareJid::parse(text.trim()).ok().filter(|jid| jid.local().is_none()),
    BareJid::to_string
);
text_type!(
    /// A password. It is never shown or logged.
    Password(Secret),
    "password",
    "a password",
    |text| (!text.is_empty()).then(|| text.into()),
    |_| "(hidden)".into()
);
text_type!(
    /// A file's content, in base64. It is never shown or logged.
    File(Vec<u8>), "byte", "base64", |text| vesta_xmpp::sasl::decode_base64(text).ok(), |_| "(hidden)".into()
);
text_type!(
    /// Text that may have several lines.
    Prose(String),
    "multiline",
    "text",
    |text| Some(text.replace("\r\n", "\n")),
    String::clone
);
text_type!(
    /// An instant, in milliseconds since 1970.
    Time(u64),
    "date-time",
    "a time such as 2030-01-31T12:00:00Z",
    parse_unix_ms,
    |time| DateTime::from_unix_ms(*time).to_string()
);
text_type!(
    /// A day in UTC, counted from 1970.
    Day(u64),
    "date",
    "a date such as 2030-01-31",
    |text| parse_unix_ms(&format!("{text}T00:00:00Z")).map(|time| time / DAY_MS),
    |day| Time(day * DAY_MS).to_string().chars().take(DATE_CHARS).collect()
);
text_type!(
    /// A duration of at most ten years.
    Period(Duration),
    "period",
    "a duration of at most 10 years, such as 30min, 12h or 90d",
    |text| humantime::parse_duration(text).ok().filter(|period| period.as_secs() <= PERIOD_SECONDS_MAX),
    |period| humantime::format_duration(*period).to_string()
);

/// The input of a command that needs none.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct Nothing {}

/// The input of a command about an account.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub struct OneAccount {
    /// The account, as user@domain.
    pub account: Account,
}

/// The input of a command about a virtual host.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub struct OneDomain {
    /// The domain.
    pub domain: Domain,
}

/// Notes on an account or a group.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Properties {
    /// Each as KEY=VALUE.
    #[serde(default)]
    pub properties: Vec<String>,
}

/// The result of a change.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Done {
    /// What has happened.
    message: Notice,
}

impl From<Notice> for Done {
    fn from(message: Notice) -> Self {
        Self { message }
    }
}

/// The result of creating or updating an object.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(transform = print_only_first_field)]
pub struct Saved<T> {
    /// What has happened.
    message: Notice,
    #[serde(flatten)]
    object: T,
}

impl<T> Saved<T> {
    /// A message, and the created or updated object.
    pub fn new(message: Notice, object: T) -> Self {
        Self { message, object }
    }
}

/// A schema transform. `vesta ctl` prints an output's other fields only with `--json`.
pub fn print_only_first_field(schema: &mut Schema) {
    let Some(fields) = schema.get_mut("properties").and_then(serde_json::Value::as_object_mut) else { return };
    for field in fields.values_mut().skip(1).filter(|field| field.is_object()) {
        field["x-column"] = false.into();
    }
}

/// A schema transform that marks an input's fields as unchanged if omitted. Omitting one then differs from `""`, `[]`
/// and `false`.
pub fn mark_fields_unchanged_if_omitted(schema: &mut Schema) {
    let Some(fields) = schema.get_mut("properties").and_then(serde_json::Value::as_object_mut) else { return };
    for field in fields.values_mut().filter(|field| field.is_object()) {
        field["x-kept-if-missing"] = true.into();
    }
}

/// Parses XML that may begin with a byte order mark and a declaration.
pub fn parse_xml(text: &str) -> Result<vesta_xmpp::Element> {
    let text = text.trim_start_matches('\u{feff}').trim();
    let text = match text.strip_prefix("<?xml").and_then(|rest| rest.split_once("?>")) {
        Some((_declaration, document)) => document.trim(),
        None => text,
    };
    vesta_xmpp::Element::parse(text.as_bytes()).map_err(|cause| invalid!("xml-invalid", "invalid XML: {cause}", cause))
}
