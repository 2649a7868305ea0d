//! Translates the messages and errors of commands, which are English because scripts read them.
//!
//! An English Fluent message with a `.matches` attribute stands for the texts that match that pattern. The variable `$rest` is translated
//! in turn. A text without a match is shown as it is.

use std::cmp::Reverse;
use std::sync::LazyLock;

use fluent_bundle::FluentArgs;
use fluent_syntax::ast::{Expression, InlineExpression, PatternElement};

use super::Language;

/// The maximum nesting of `$rest`.
const DEPTH_MAX: usize = 4;

/// A pattern: its leading text, and each variable with the text that follows it.
#[derive(Default)]
struct Source {
    prefix: String,
    variables: Vec<(&'static str, String)>,
}

/// Each pattern with the id of its message, the most specific first.
static SOURCES: LazyLock<Vec<(&str, Source)>> = LazyLock::new(|| {
    let mut sources = Vec::from_iter(Language::ENGLISH.messages().filter_map(|message| {
        let attribute = message.attributes.iter().find(|it| it.id.name == "matches")?;
        Some((message.id.name, Source::new(&attribute.value.elements)))
    }));
    sources
        .sort_by_key(|(_, it)| Reverse(it.variables.iter().fold(it.prefix.len(), |sum, (_, text)| sum + text.len())));
    sources
});

impl Source {
    fn new(elements: &[PatternElement<&'static str>]) -> Self {
        let mut source = Self::default();
        for element in elements {
            match element {
                PatternElement::TextElement { value } => {
                    source.variables.last_mut().map_or(&mut source.prefix, |(_, text)| text).push_str(value);
                }
                PatternElement::Placeable {
                    expression: Expression::Inline(InlineExpression::VariableReference { id }),
                } => {
                    source.variables.push((id.name, String::new()));
                }
                PatternElement::Placeable { .. } => {}
            }
        }
        source
    }

    fn captures<'a>(&self, text: &'a str) -> Option<Vec<(&'static str, &'a str)>> {
        let (mut remaining, mut captures) = (text.strip_prefix(&self.prefix)?, Vec::new());
        for (name, following) in &self.variables {
            let is_last = captures.len() + 1 == self.variables.len();
            let value;
            (value, remaining) =
                if is_last { (remaining.strip_suffix(following)?, "") } else { remaining.split_once(following)? };
            // A pattern that begins with a count must not swallow the sentences before it.
            if *name == "count" && value.contains(' ') {
                return None;
            }
            captures.push((*name, value));
        }
        remaining.is_empty().then_some(captures)
    }
}

/// A command's message or error in the viewer's language.
pub(crate) struct ServerText {
    pub(crate) text: String,
    /// The form fields that an error may be about, from the message's `.field` attribute.
    pub(crate) fields: Vec<String>,
}

impl ServerText {
    pub(crate) fn new(language: Language, english: &str) -> Self {
        Self::translate(language, english.trim(), 0)
    }

    fn translate(language: Language, english: &str, depth: usize) -> Self {
        let found = SOURCES.iter().find_map(|(id, source)| Some((id, source.captures(english)?)));
        let Some((id, captures)) = found.filter(|_| depth < DEPTH_MAX) else {
            return Self { text: as_sentence(english), fields: Vec::new() };
        };
        let mut arguments = FluentArgs::new();
        let fields = Language::ENGLISH.optional_text(&format!("{id}.field"), &arguments).unwrap_or_default();
        let mut fields = Vec::from_iter(fields.split_whitespace().map(str::to_owned));
        for (name, value) in captures {
            match (name, value.parse::<u64>()) {
                ("rest", _) => {
                    let rest = Self::translate(language, value.trim(), depth + 1);
                    fields.extend(rest.fields);
                    arguments.set(name, rest.text);
                }
                ("count", Ok(number)) => arguments.set(name, number),
                _ => arguments.set(name, value),
            }
        }
        Self { text: language.text(id, &arguments), fields }
    }
}

/// Adds a capital letter and a full stop. A leading address or key keeps its case.
fn as_sentence(text: &str) -> String {
    let Some(first) = text.chars().next() else { return String::new() };
    let (first, rest) = text.split_at(first.len_utf8());
    let is_address = text.split(' ').next().is_some_and(|word| word.contains(['@', '.', '_']));
    format!("{}{}.", if is_address { first.into() } else { first.to_uppercase() }, rest.trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_texts_are_translated_and_others_are_kept() {
        let german = |text| ServerText::new(Language::negotiate("de"), text).text;
        assert_eq!(
            german("2 of 3 succeeded; ann failed: your role is limited to a.example"),
            "2 von 3 erledigt. Fehler bei ann: Ihre Rolle gilt nur für a.example."
        );
        assert_eq!(german("the kettle boils"), "The kettle boils.");
    }
}
