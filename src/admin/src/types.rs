//! The types that commands' inputs and outputs are made of. A schema's `format` tells the front ends how to show a value.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::{BareJid, Jid, Secret};

pub(crate) const DAY_MS: u64 = 24 * 3600 * 1000;

/// A type that is a string in JSON.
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
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let (text, parse): (_, fn(&str) -> Option<$inner>) = (String::deserialize(deserializer)?, $parse);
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

fn with_localpart(text: &str) -> Option<BareJid> {
    BareJid::parse(text.trim()).ok().filter(|jid| jid.local().is_some())
}

text_type!(
    /// A user's address.
    Account(BareJid), "account", "an account such as user@example.com", with_localpart, BareJid::to_string
);
text_type!(
    /// A room's address.
    Room(BareJid), "room", "a room such as garden@rooms.example.com", with_localpart, BareJid::to_string
);
text_type!(
    /// Any address.
    Address(Jid), "address", "an XMPP address", |text| Jid::parse(text.trim()).ok(), Jid::to_string
);
text_type!(
    /// A domain.
    Domain(BareJid), "domain", "a domain",
    |text| BareJid::parse(text.trim()).ok().filter(|jid| jid.local().is_none()), BareJid::to_string
);
text_type!(
    /// A password. It is never shown or logged.
    Password(Secret), "password", "a password", |text| (!text.is_empty()).then(|| text.into()), |_| "(hidden)".into()
);
text_type!(
    /// A file's content, in base64. It is never shown or logged.
    File(Vec<u8>), "byte", "base64", |text| vesta_xmpp::sasl::decode_base64(text).ok(), |_| "(hidden)".into()
);
text_type!(
    /// Text that may have several lines.
    Prose(String), "multiline", "text", |text| Some(text.replace("\r\n", "\n")), String::clone
);
text_type!(
    /// An instant, in milliseconds since 1970.
    Time(u64), "date-time", "a time such as 2030-01-31T12:00:00Z",
    |text| DateTime::parse(text)?.0.try_into().ok(), |time| DateTime::from_unix_ms(*time).to_string()
);
text_type!(
    /// A day in UTC, counted from 1970.
    Day(u64), "date", "a date such as 2030-01-31",
    |text| u64::try_from(DateTime::parse(&format!("{text}T00:00:00Z"))?.0).ok().map(|time| time / DAY_MS),
    |day| Time(day * DAY_MS).to_string().chars().take(10).collect()
);
text_type!(
    /// A duration of at most ten years.
    Period(Duration), "period", "a duration of at most 10 years, such as 30min, 12h or 90d",
    |text| humantime::parse_duration(text).ok().filter(|period| period.as_secs() <= 3653 * DAY_MS / 1000),
    |period| humantime::format_duration(*period).to_string()
);

/// The current time, in milliseconds since 1970.
#[allow(clippy::disallowed_methods, reason = "administration is outside the deterministic core")]
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// The result of a change.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Done {
    /// What has happened.
    message: String,
}

pub(crate) fn done(message: impl Into<String>) -> crate::error::Result<Done> {
    Ok(Done { message: message.into() })
}

/// Which part of a list is wanted.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub(crate) struct Paging {
    /// The `next` value of the previous page.
    pub(crate) cursor: Option<String>,
    /// Items per page: 50 by default, and at most 1000.
    limit: Option<u32>,
}

/// A part of a list.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Page<T> {
    pub(crate) items: Vec<T>,
    /// The cursor of the next page, if there is one.
    pub(crate) next: Option<String>,
}

impl<T> FromIterator<T> for Page<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self { items: items.into_iter().collect(), next: None }
    }
}

impl Paging {
    /// How many items to fetch: one more than a page, which is the first of the next page.
    pub(crate) fn fetch(&self) -> u64 {
        u64::from(self.limit.unwrap_or(50).clamp(1, 1000)) + 1
    }

    pub(crate) fn start(&self) -> &str {
        self.cursor.as_deref().unwrap_or_default()
    }

    /// The cursor of a list that is ordered by a descending number.
    pub(crate) fn start_number(&self) -> crate::error::Result<u64> {
        self.cursor.as_ref().map_or(Ok(u64::MAX), |it| it.parse()).map_err(|_| crate::error::invalid("invalid cursor"))
    }

    /// Makes a page of the items from the cursor on.
    pub(crate) fn page<T>(&self, mut items: Vec<T>, cursor_of: impl Fn(&T) -> String) -> Page<T> {
        let length = self.fetch() as usize - 1;
        let next = items.get(length).map(cursor_of);
        items.truncate(length);
        Page { items, next }
    }

    /// Makes a page of a whole list.
    pub(crate) fn select<T>(&self, items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> String) -> Page<T> {
        let mut items: Vec<T> = items.into_iter().filter(|item| key(item).as_str() >= self.start()).collect();
        items.sort_by_cached_key(&key);
        self.page(items, key)
    }

    /// The bounds of the keys from the cursor on that begin with `prefix`.
    pub(crate) fn range(&self, prefix: Option<&str>) -> (String, String) {
        let prefix = prefix.unwrap_or_default().trim().to_lowercase();
        (self.start().max(&prefix).to_owned(), format!("{prefix}{}", char::MAX))
    }
}

/// Whether `text` contains what a user searches for, in any case.
pub(crate) fn matches(search: Option<&str>, text: &str) -> bool {
    search.is_none_or(|search| text.to_lowercase().contains(&search.trim().to_lowercase()))
}

/// Parses XML that may begin with a byte order mark and a declaration.
pub(crate) fn parse_document(text: &str) -> crate::error::Result<vesta_xmpp::Element> {
    let text = text.trim_start_matches('\u{feff}').trim();
    let text = text.strip_prefix("<?xml").and_then(|rest| rest.split_once("?>")).map_or(text, |(_, rest)| rest.trim());
    vesta_xmpp::Element::parse(text.as_bytes()).map_err(|error| crate::error::invalid(format!("invalid XML: {error}")))
}
