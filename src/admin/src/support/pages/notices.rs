//! Renders the errors and confirmations of commands in a viewer's language.

use fluent_bundle::FluentArgs;
use serde_json::Value;
use vesta_notice::Notice;

use super::Language;

impl Language {
    /// Formats the Fluent message of a notice's code. A notice without one is shown in English.
    pub(crate) fn render(self, notice: &Notice) -> String {
        let mut arguments = FluentArgs::new();
        let mut next = String::new();
        for (name, value) in notice.arguments() {
            // `next` is a sentence that follows this notice, and `rest` is a notice within it. `count` must be a
            // number, so that Fluent can choose the plural form.
            match (name.as_str(), value.english().parse::<u64>()) {
                ("next", _) => next = format!(" {}", self.render(value)),
                ("rest", _) => arguments.set(name, self.render(value)),
                ("count", Ok(number)) => arguments.set(name, number),
                _ => arguments.set(name, value.english()),
            }
        }
        let text = notice.code().and_then(|code| self.optional_text(code, &arguments));
        match text {
            Some(text) => text + &next,
            None => as_sentence(notice.english().trim()),
        }
    }

    /// Renders all notices in a command's output.
    pub(crate) fn render_all(self, mut output: Value) -> Value {
        vesta_notice::render_all(&mut output, &|notice| self.render(notice));
        output
    }
}

/// Turns a text without a code into a sentence. A rendered notice, which may be a label without a full stop, stays as
/// it is.
pub(super) fn complete_sentence(text: &str) -> String {
    if text.starts_with(char::is_lowercase) && !text.ends_with(['.', '?']) { as_sentence(text) } else { text.into() }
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
    fn rendered_notices_are_not_completed_again() {
        let texts = ["timed out", "Ein Standby", "localhost fehlt.", ""];
        assert_eq!(texts.map(complete_sentence), ["Timed out.", "Ein Standby", "localhost fehlt.", ""]);
    }

    #[test]
    fn the_code_and_not_the_wording_selects_the_translation() {
        let german = Language::negotiate("de");
        let notice = crate::error::no_domain("a.example").notice.reworded(|_| "any words".into());
        assert_eq!(
            german.render(&notice.followed_by("it boils".into())),
            "Die Domain a.example gibt es nicht. It boils."
        );
        assert_eq!(german.render(&"there is no domain a.example".into()), "There is no domain a.example.");
    }
}
