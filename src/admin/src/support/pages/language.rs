//! Chooses a language, and formats its Fluent messages and numbers.

use std::sync::OnceLock;

use axum::http::{HeaderMap, header};
use fluent_bundle::concurrent::FluentBundle;
use fluent_bundle::{FluentArgs, FluentResource, FluentValue};

use super::files;

/// The folders in `web/locales`. The first is the default.
const TAGS: [&str; 3] = ["en", "de", "es"];

/// A language in which the pages exist, as its index in `TAGS`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Language(usize);

impl Language {
    pub(crate) const ENGLISH: Self = Self(0);

    /// The language with the highest weight in an `Accept-Language` value (RFC 9110 §12.5.4).
    pub(crate) fn negotiate(accepted: &str) -> Self {
        let parse = |range: &str| {
            let (tag, weight) = range.split_once(';').unwrap_or((range, "q=1"));
            let primary = tag.trim().split('-').next()?;
            let (_, weight) = weight.split_once('=')?;
            let weight = weight.trim().parse::<f32>().ok()?;
            let index = TAGS.iter().position(|it| it.eq_ignore_ascii_case(primary))?;
            (weight > 0.0).then_some((index, weight))
        };
        // `max_by` returns the last of equal items, so the list is reversed to let the first one win.
        let best = accepted.rsplit(',').filter_map(parse).max_by(|(_, a), (_, b)| a.total_cmp(b));
        best.map_or(Self::ENGLISH, |(index, _)| Self(index))
    }

    pub(crate) fn of_request(headers: &HeaderMap) -> Self {
        Self::negotiate(headers.get(header::ACCEPT_LANGUAGE).and_then(|it| it.to_str().ok()).unwrap_or_default())
    }

    pub(crate) fn tag(self) -> &'static str {
        TAGS[self.0]
    }

    fn resources(self) -> &'static [FluentResource] {
        static RESOURCES: [OnceLock<Vec<FluentResource>>; TAGS.len()] = [const { OnceLock::new() }; _];
        let parse = |(file, text): (&str, &str)| {
            FluentResource::try_new(text.into()).unwrap_or_else(|(valid_part, errors)| {
                tracing::warn!(language = self.tag(), file, ?errors, "a translation is malformed");
                valid_part
            })
        };
        RESOURCES[self.0].get_or_init(|| files::below(&format!("locales/{}/", self.tag())).map(parse).collect())
    }

    fn bundle(self) -> &'static FluentBundle<&'static FluentResource> {
        static BUNDLES: [OnceLock<FluentBundle<&FluentResource>>; TAGS.len()] = [const { OnceLock::new() }; _];
        BUNDLES[self.0].get_or_init(|| {
            let mut bundle = FluentBundle::new_concurrent(self.tag().parse().into_iter().collect());
            // The invisible isolation marks would be copied along with names and links.
            bundle.set_use_isolating(false);
            // The formatter is a function pointer, which cannot capture `self`, so each language has its own.
            bundle.set_formatter(Some(match self.0 {
                0 => |value, _| Self(0).format_argument(value),
                1 => |value, _| Self(1).format_argument(value),
                _ => |value, _| Self(2).format_argument(value),
            }));
            // A translation may refer to a message that exists only in English.
            for resource in Self::ENGLISH.resources().iter().chain(self.resources()) {
                bundle.add_resource_overriding(resource);
            }
            bundle
        })
    }

    fn format_argument(self, value: &FluentValue) -> Option<String> {
        if let FluentValue::Number(number) = value { Some(self.format_number(number.value)) } else { None }
    }

    /// A number with at most two decimals, and separators between thousands.
    pub(crate) fn format_number(self, value: f64) -> String {
        let (thousands, point) = if self == Self::ENGLISH { (",", ".") } else { (".", ",") };
        let text = format!("{:.2}", value.abs());
        let (integer, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let groups = Vec::from_iter(integer.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy));
        let sign = if value < 0.0 { "-" } else { "" };
        let fraction = fraction.trim_end_matches('0');
        format!("{sign}{}{}{fraction}", groups.join(thousands), if fraction.is_empty() { "" } else { point })
    }

    /// Formats `message` or `message.attribute`, in English if it has no translation.
    pub(crate) fn optional_text(self, id: &str, arguments: &FluentArgs) -> Option<String> {
        self.text_without_fallback(id, arguments).or_else(|| Self::ENGLISH.text_without_fallback(id, arguments))
    }

    /// Formats a message or attribute of this language's bundle. `None` if the bundle lacks it.
    fn text_without_fallback(self, id: &str, arguments: &FluentArgs) -> Option<String> {
        let bundle = self.bundle();
        let mut errors = Vec::new();
        let pattern = match id.split_once('.') {
            Some((message, attribute)) => bundle.get_message(message)?.get_attribute(attribute)?.value(),
            None => bundle.get_message(id)?.value()?,
        };
        let text = bundle.format_pattern(pattern, Some(arguments), &mut errors).into_owned();
        if !errors.is_empty() {
            tracing::warn!(language = self.tag(), id, ?errors, "a translation is malformed");
        }
        Some(text)
    }

    /// The texts of a message and all its attributes, for a search. A variable appears as `{$name}`.
    pub(crate) fn searchable_text(self, id: &str) -> String {
        let bundle = self.bundle();
        let Some(message) = bundle.get_message(id) else { return String::new() };
        let patterns = message.value().into_iter().chain(message.attributes().map(|it| it.value()));
        Vec::from_iter(patterns.map(|it| bundle.format_pattern(it, None, &mut Vec::new()).into_owned())).join(" ")
    }

    /// Like [`Language::optional_text`], for a message that must exist.
    pub(crate) fn text(self, id: &str, arguments: &FluentArgs) -> String {
        self.optional_text(id, arguments).unwrap_or_else(|| {
            tracing::warn!(id, "a translation is missing");
            id.to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_language_of_the_highest_weight_is_chosen() {
        let headers = ["", "fr", "DE-at,en", "fr, en;q=0.5, es-419; q=0.8", "de;q=0", "es;q=x,de;q=0.1"];
        assert_eq!(headers.map(|it| Language::negotiate(it).tag()), ["en", "en", "de", "es", "en", "de"]);
    }

    /// The ids of all messages and attributes that are shown.
    fn ids(language: Language) -> Vec<String> {
        let mut ids = Vec::new();
        for entry in language.resources().iter().flat_map(FluentResource::entries) {
            let fluent_syntax::ast::Entry::Message(message) = entry else { continue };
            let attributes = message.attributes.iter();
            ids.push(message.id.name.to_owned());
            ids.extend(attributes.map(|it| format!("{}.{}", message.id.name, it.id.name)));
        }
        ids.sort();
        ids
    }

    #[test]
    fn each_message_is_defined_once_and_in_english() {
        for (file, text) in files::below("locales/") {
            assert_eq!(FluentResource::try_new(text.into()).err().map(|(_, errors)| errors), None, "{file}");
        }
        let english = ids(Language::ENGLISH);
        assert_eq!(Vec::from_iter(english.windows(2).filter(|it| it[0] == it[1]).map(|it| &*it[0])), [""; 0]);
        for translated in (1..TAGS.len()).map(|index| ids(Language(index))) {
            assert_eq!(translated.windows(2).find(|it| it[0] == it[1]), None);
            assert_eq!(translated.iter().find(|id| english.binary_search(id).is_err()), None);
        }
    }

    #[test]
    fn numbers_are_grouped_and_rounded() {
        let english = [0.0, 0.254, -5.0, 1000.5, 1234567.0].map(|it| Language::ENGLISH.format_number(it));
        assert_eq!(english, ["0", "0.25", "-5", "1,000.5", "1,234,567"]);
        assert_eq!(Language::negotiate("de").format_number(1000.5), "1.000,5");
    }
}
