//! The template engine, and the functions and filters that need no request. Every value is HTML-escaped unless it is
//! marked safe.

use std::sync::LazyLock;

use fluent_bundle::FluentArgs;
use minijinja::value::{Kwargs, Serde, ValueKind};
use minijinja::{Environment, State, UndefinedBehavior, Value};
use serde::Serialize;

use super::{Language, files};
use crate::error::{Error, Result};

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut engine = Environment::new();
    engine.set_loader(|name| Ok(files::read(&format!("templates/{name}")).map(str::to_owned)));
    engine.set_undefined_behavior(UndefinedBehavior::Chainable);
    engine.set_formatter(|output, state, value| match value.kind() {
        ValueKind::None => Ok(()),
        ValueKind::Bool => Ok(write!(output, "{}", value.is_true())?),
        _ => minijinja::escape_formatter(output, state, value),
    });
    add_functions(&mut engine);
    add_filters_and_tests(&mut engine);
    engine
});

fn add_functions(engine: &mut Environment<'static>) {
    // `t` translates a message.
    engine.add_function("t", |state: &State, id: &str, arguments: Kwargs| {
        language(state).text(id, &fluent_arguments(&arguments))
    });
    engine.add_function("optional_t", |state: &State, id: &str, arguments: Kwargs| {
        language(state).optional_text(id, &fluent_arguments(&arguments)).unwrap_or_default()
    });
    engine.add_function("url", |path: &str, arguments: Kwargs| url(path, query_arguments(&arguments)));
}

fn add_filters_and_tests(engine: &mut Environment<'static>) {
    engine.add_filter("text", |value: Value| to_text(&value));
    engine.add_filter("sentence", |text: Value| super::notices::complete_sentence(to_text(&text).trim()));
    engine.add_filter("number", |state: &State, value: Value| {
        f64::try_from(value).map(|number| language(state).format_number(number)).unwrap_or_default()
    });
    engine.add_filter("bytes", |state: &State, bytes: Option<u64>| {
        let text = bytes.map(|bytes| bytesize::ByteSize(bytes).to_string()).unwrap_or_default();
        if language(state) == Language::ENGLISH { text } else { text.replace('.', ",") }
    });
    engine.add_filter("qr_code", |text: &str| to_value(&super::qr_code::draw(text)));
    engine.add_filter("from_json", |text: Value| {
        to_value(&serde_json::from_str::<serde_json::Value>(&to_text(&text)).unwrap_or_default())
    });
    engine.add_test("matching", |text: &str, term: &str| {
        let text = fold_letters(text);
        term.split_whitespace().all(|word| text.contains(&fold_letters(word)))
    });
}

/// Lower case, without the accents of the translated languages.
fn fold_letters(text: &str) -> String {
    let fold = |letter| match letter {
        'á' | 'ä' => 'a',
        'é' => 'e',
        'í' => 'i',
        'ñ' => 'n',
        'ó' | 'ö' => 'o',
        'ú' | 'ü' => 'u',
        other => other,
    };
    text.to_lowercase().chars().map(fold).collect::<String>().replace('ß', "ss")
}

/// The language of the page that is being rendered.
fn language(state: &State) -> Language {
    Language::negotiate(state.lookup("language").unwrap_or_default().as_str().unwrap_or_default())
}

/// A value as a form or a query carries it. A list has one line per item.
fn to_text(value: &Value) -> String {
    match value.kind() {
        ValueKind::None | ValueKind::Undefined => String::new(),
        ValueKind::Bool => value.is_true().to_string(),
        ValueKind::Seq | ValueKind::Iterable => {
            Vec::from_iter(value.try_iter().into_iter().flatten().map(|item| to_text(&item))).join("\n")
        }
        _ => value.to_string(),
    }
}

fn pairs(arguments: &Kwargs) -> impl Iterator<Item = (&str, Value)> {
    arguments.args().map(|name| (name, arguments.get(name).unwrap_or_default()))
}

fn fluent_arguments(arguments: &Kwargs) -> FluentArgs<'_> {
    let mut all = FluentArgs::new();
    for (name, value) in pairs(arguments) {
        match f64::try_from(value.clone()) {
            Ok(number) if value.is_number() => all.set(name, number),
            _ => all.set(name, to_text(&value)),
        }
    }
    all
}

/// The keyword arguments that are not empty, as text.
pub(crate) fn query_arguments(arguments: &Kwargs) -> Vec<(String, String)> {
    pairs(arguments)
        .map(|(name, value)| (name.to_owned(), to_text(&value)))
        .filter(|(_, text)| !text.is_empty())
        .collect()
}

pub(crate) fn url<K: AsRef<str>, V: AsRef<str>>(path: &str, pairs: impl IntoIterator<Item = (K, V)>) -> String {
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

pub(crate) fn to_value(value: &impl Serialize) -> Value {
    Value::from(Serde(value))
}

pub(crate) fn template_exists(name: &str) -> bool {
    files::read(&format!("templates/{name}")).is_some()
}

/// Wraps a command's error for a template function. [`render`] returns the original.
pub(crate) fn template_error(error: Error) -> minijinja::Error {
    minijinja::Error::from(minijinja::ErrorKind::InvalidOperation).with_source(error)
}

pub(crate) fn rendering_failed(cause: impl std::fmt::Display) -> Error {
    failure!(Unavailable, "page-failed", "cannot render the page: {cause}", cause)
}

/// Renders a template with these variables. A later variable replaces an earlier one of the same name.
pub(crate) fn render(name: &str, language: Language, mut variables: Vec<(&'static str, Value)>) -> Result<String> {
    variables.push(("language", language.tag().into()));
    let page = ENVIRONMENT.get_template(name).and_then(|it| it.render(Value::from_pairs(variables)));
    page.map_err(original_error)
}

/// The command's error that a template function has wrapped, or else a rendering error with all its causes.
fn original_error(error: minijinja::Error) -> Error {
    let causes = || std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
    match causes().find_map(|it| it.downcast_ref::<Error>()) {
        Some(command_error) => command_error.clone(),
        None => rendering_failed(Vec::from_iter(causes().map(ToString::to_string)).join(": ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_template_compiles() {
        let errors = files::below("templates/").filter_map(|(name, _)| ENVIRONMENT.get_template(name).err());
        assert_eq!(Vec::from_iter(errors.map(|error| error.to_string())), [""; 0]);
    }
}
