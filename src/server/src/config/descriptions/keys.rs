//! Derives each key's type from the schema, and converts its values to and from the text that administrators see.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde_json::Value;
use vesta_admin::registry::text_of;
use vesta_admin::setting_details::{HIDDEN, ValueKind, is_secret_key, is_url_key, redact_url};
use vesta_admin::settings::Entry;
use vesta_notice::{Notice, notice};

use super::topics::Place;
use crate::config::Settings;
use crate::config::document::SchemaNode;
use crate::config::load::key_paths;
use crate::config::normalize::normalize;
use crate::config::quantity::{Period, Size};
use crate::config::runtime::{is_runtime_key, root_schema, set_if_missing};

/// The built-in keys, in the order of the schema.
pub(super) static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let paths = key_paths(root_schema());
    paths.iter().filter_map(|path| key_at(path)).filter(|key| key.name != "extensions").collect()
});

/// Looks up the key with this path in the schema.
fn key_at(path: &[String]) -> Option<Key> {
    let mut schema = root_schema();
    for field in path {
        schema = schema.field(field)?;
    }
    let name = path.join(".");
    Some(Key { kind: kind_of(&name, schema), place: Place::of(&name), is_runtime: is_runtime_key(&name), name, schema })
}

/// A built-in configuration key.
pub(super) struct Key {
    pub(super) name: String,
    pub(super) kind: ValueKind,
    pub(super) place: Place,
    /// Whether administrators can change the key without editing the file.
    pub(super) is_runtime: bool,
    pub(super) schema: SchemaNode<'static>,
}

/// Chooses how a key's values are shown and entered, from its schema and its name. The first matching arm wins.
fn kind_of(key: &str, node: SchemaNode) -> ValueKind {
    let ends_with = |endings: &[&str]| endings.iter().any(|ending| key.ends_with(ending));
    let is_integer = node.has_type("integer");
    match node.resolve().schema["x-quantity"].as_str() {
        Some("Period") => ValueKind::Duration,
        Some("Size") => ValueKind::Size,
        _ if node.has_type("boolean") => ValueKind::Switch,
        _ if is_integer && key.ends_with("bytes_max") => ValueKind::Size,
        _ if is_integer && key.ends_with("_seconds") => ValueKind::Duration,
        _ if is_integer && key.ends_with("_days") => ValueKind::Days,
        _ if is_integer || node.has_type("number") => ValueKind::Number,
        _ if is_secret_key(key) => ValueKind::Secret,
        _ if !node.variants().is_empty() => ValueKind::Choice,
        _ if node.items().is_some_and(|item| !item.variants().is_empty()) => ValueKind::Choices,
        _ if ends_with(&[".administrators", ".admins", ".creators", ".notify", ".broadcast.senders"]) => {
            ValueKind::Accounts
        }
        _ if node.has_type("array") || node.has_type("object") => ValueKind::List,
        _ if ends_with(&[".motd", ".welcome", ".instructions"]) => ValueKind::Prose,
        _ => ValueKind::Text,
    }
}

impl Key {
    /// This key's value within a whole configuration, as text without secrets.
    pub(super) fn show(&self, configuration: &Value) -> String {
        let value = self.name.split('.').fold(configuration, |value, name| &value[name]);
        match (self.kind, value, value.as_u64()) {
            (ValueKind::Size, _, Some(bytes)) => Size(bytes).into(),
            (ValueKind::Duration, _, Some(seconds)) => Period::from_secs(seconds).into(),
            (ValueKind::Duration, Value::String(text), _) => {
                Period::try_from(text.clone()).map_or(text.clone(), String::from)
            }
            (_, Value::Array(items), _) => self.join_lines(items.iter().map(item_text)),
            (_, Value::Object(fields), _) => {
                self.join_lines(fields.iter().map(|(name, value)| format!("{name} → {}", item_text(value))))
            }
            _ => self.redact(&text_of(value)),
        }
    }

    /// Like [`Key::show`], for a stored text, which may be invalid.
    pub(super) fn show_stored(&self, text: &str) -> String {
        self.show(&serde_json::json!(self.table_with(text)))
    }

    fn join_lines(&self, lines: impl Iterator<Item = String>) -> String {
        Vec::from_iter(lines.map(|line| self.redact(&line))).join("\n")
    }

    fn redact(&self, text: &str) -> String {
        match self.kind {
            ValueKind::Secret if !text.is_empty() => HIDDEN.into(),
            _ if is_url_key(&self.name) || (!self.is_runtime && text.contains("://")) => redact_url(text),
            _ => text.replace("\r\n", "\n"),
        }
    }

    /// A configuration that sets only this key.
    fn table_with(&self, text: &str) -> toml::Table {
        let mut table = toml::Table::new();
        set_if_missing(&mut table, &self.name, text);
        normalize(&mut table, root_schema());
        table
    }

    /// The parser's error for a configuration that gives this key the value `stored`.
    fn parse_error(&self, stored: &str) -> Option<toml::de::Error> {
        toml::Value::Table(self.table_with(stored)).try_into::<Settings>().err()
    }

    /// Wraps the parser's message `cause` in a notice whose code names the type that `value` should have.
    fn type_error(&self, value: &str, cause: &str) -> Notice {
        let wrong_item = || value.split(',').find(|item| self.parse_error(item).is_some()).unwrap_or(value);
        // A size that parses with zeros for its digits has overflowed.
        let has_overflowed = || Size::try_from(value.replace(|it: char| it.is_ascii_digit(), "0")).is_ok();
        let lists_turn_uris = self.name == "modules.external_services.services";
        match self.kind {
            ValueKind::Size if has_overflowed() => notice!("setting-size-too-large", "{cause}", value),
            ValueKind::Size => notice!("setting-not-size", "{cause}", value),
            ValueKind::Duration => notice!("setting-not-duration", "{cause}", value),
            ValueKind::Accounts => notice!("setting-not-account", "{cause}", value = wrong_item()),
            _ if lists_turn_uris => notice!("setting-not-turn-uri", "{cause}", value = wrong_item()),
            _ => cause.into(),
        }
    }

    /// Converts the value of an integer key to plain digits, and checks that it fits the key's type.
    fn stored_integer(&self, text: &str) -> Result<String, Notice> {
        let number = self.parse_integer(text)?;
        if number > u128::from(self.integer_max()) {
            return Err(notice!("setting-too-large", "the value is too large for this setting"));
        }
        Ok(number.to_string())
    }

    /// Parses plain digits, a size with its unit into bytes, or a duration with its unit into seconds.
    fn parse_integer(&self, text: &str) -> Result<u128, Notice> {
        if let Ok(number) = text.parse() {
            return Ok(number);
        }
        let wrong_type = |cause: String| self.type_error(text, &cause);
        match self.kind {
            ValueKind::Size => {
                let Size(bytes) = Size::try_from(text.to_owned()).map_err(wrong_type)?;
                Ok(bytes.into())
            }
            ValueKind::Duration => {
                let Period(duration) = Period::try_from(text.to_owned()).map_err(wrong_type)?;
                if duration.subsec_nanos() != 0 {
                    return Err(notice!("setting-not-seconds", "the value must be a whole number of seconds"));
                }
                Ok(duration.as_secs().into())
            }
            _ => Err(notice!("setting-not-number", "the value must be a whole number, 0 or more")),
        }
    }

    /// The largest value of this integer key.
    fn integer_max(&self) -> u64 {
        match self.schema.schema["format"].as_str() {
            Some("uint16") => u64::from(u16::MAX),
            Some("uint32") => u64::from(u32::MAX),
            // Durations are computed in milliseconds.
            _ if self.kind == ValueKind::Duration => i64::MAX.unsigned_abs() / 1000,
            _ => i64::MAX.unsigned_abs(),
        }
    }

    /// Converts a list to its stored form, without empty and repeated items.
    fn stored_list(&self, text: &str) -> String {
        // DNs, group names, passwords and URIs can contain commas. In other lists, a comma separates items too.
        let has_free_text = self.kind == ValueKind::List
            && ["authentication.", "modules.contact_addresses."].iter().any(|it| self.name.starts_with(it));
        let mut seen = BTreeSet::new();
        let items = text.split(|it: char| it == '\n' || (it == ',' && !has_free_text)).map(str::trim);
        let items = Vec::from_iter(items.filter(|item| !item.is_empty() && seen.insert(*item)));
        // A stored list with a line break is split only at line breaks. The final one thus protects the commas of a
        // single item.
        if items.iter().any(|item| item.contains(',')) { items.join("\n") + "\n" } else { items.join(",") }
    }
}

/// Of a table in a list, only the name is shown, because its other fields may be secrets.
fn item_text(item: &Value) -> String {
    if !item.is_object() {
        return text_of(item);
    }
    let name = ["/name", "/domain", "/component/domain"].iter().find_map(|path| item.pointer(path));
    name.map_or_else(|| HIDDEN.into(), text_of)
}

/// Checks a value's type, and converts it to the text that nodes of all releases read.
pub(crate) fn stored_form(key: &str, text: &str) -> Result<String, Notice> {
    if text.trim().is_empty() && crate::config::runtime::OPTIONAL_GLOBAL_KEYS.contains(&key) {
        return Ok(String::new());
    }
    let key = KEYS.iter().find(|it| it.name == key).ok_or_else(|| format!("there is no key {key:?}"))?;
    let stored = match key.kind {
        ValueKind::Secret | ValueKind::Prose => text.to_owned(),
        _ if key.schema.has_type("integer") => key.stored_integer(text.trim())?,
        _ if key.schema.has_type("array") => key.stored_list(text),
        _ => text.trim().to_owned(),
    };
    match key.parse_error(&stored) {
        Some(error) => Err(key.type_error(&stored, error.message())),
        None => Ok(stored),
    }
}

/// Makes an `error` that names no key more precise: if one of the `entries` does not fit its key's integer type, the
/// result has a code and names that key.
pub(crate) fn with_integer_code(error: Notice, entries: &[Entry]) -> Notice {
    if error.field().is_some() {
        return error;
    }
    for key in KEYS.iter().filter(|key| key.schema.has_type("integer")) {
        let mut own_entries = entries.iter().filter(|entry| entry.key == key.name);
        if own_entries.any(|entry| key.parse_error(&entry.value).is_some()) {
            return notice!("setting-not-integer", "{error}", key = key.name).at(&key.name);
        }
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_a_topic_a_label_and_an_explanation() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../admin/web/locales/en");
        let read = |name| std::fs::read_to_string(format!("{folder}/{name}.ftl")).unwrap();
        let of_modules = vesta_modules::WEB_FILES.iter().filter(|(path, _)| path.ends_with("/en.ftl"));
        let of_modules = String::from_iter(of_modules.map(|(_, text)| *text));
        let labels = read("setting-keys") + &of_modules;
        let page = read("settings") + &of_modules;
        let is_complete = |key: &&Key| {
            let message = labels.split_once(&format!("\nkey-{} = ", key.name.replace('.', "-")));
            key.place != Place::OTHER
                && message.and_then(|(_, rest)| rest.lines().nth(1)).is_some_and(|line| line.contains(".help = "))
                && page.contains(&format!("settings-topic-{} = ", key.place.topic))
                && page.contains(&format!("settings-section-{} = ", key.place.section))
        };
        assert_eq!(Vec::from_iter(KEYS.iter().filter(|key| !is_complete(key)).map(|key| key.name.as_str())), [""; 0]);
    }

    #[test]
    fn parser_errors_get_the_code_of_the_keys_type() {
        for (key, text, code, value) in [
            ("modules.vcard.bytes_max", "big", "setting-not-size", "big"),
            ("modules.vcard.bytes_max", "99999999999 GiB", "setting-size-too-large", "99999999999 GiB"),
            ("modules.muc.creators", "ann@localhost, bob", "setting-not-account", "bob"),
        ] {
            let error = stored_form(key, text).unwrap_err();
            assert_eq!((error.code(), error.argument("value")), (Some(code), Some(value)));
        }
    }

    #[test]
    fn every_shown_default_can_be_saved() {
        let defaults = serde_json::json!(Settings::default());
        for key in KEYS.iter().filter(|key| key.is_runtime) {
            let shown = key.show(&defaults);
            assert_eq!(stored_form(&key.name, &shown).map(|it| key.show_stored(&it)), Ok(shown), "{}", key.name);
        }
    }
}
