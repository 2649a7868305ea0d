//! Reads the audit log.

use std::collections::BTreeSet;
use std::time::Duration;

use fluent_bundle::FluentArgs;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use vesta_management::list::fold;
use vesta_storage::audit::{Filter, ListedEntry, SEARCH_TERMS_MAX, SearchTerm};

use super::roles::List;
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, CommandSet, Effect, Registry};
use crate::commands::common::domain_or_empty;
use crate::commands::time_range::TimeRange;
use crate::error::{Notice, Result};
use crate::services::audit::annotations::Annotations;
use crate::support::pages::Language;
use crate::types::{Page, Time};

const QUICK_SEARCH_TIME: Duration = Duration::from_millis(500);

pub(crate) fn register(registry: &mut Registry) {
    registry
        .define("audit.list", "GET /audit", Administrator, "Audit log", list_entries)
        .describe_group("Read the audit log");
}

#[derive(Deserialize, JsonSchema)]
struct AuditSearch {
    /// Text to look for in the actor, the command or its input.
    search: Option<String>,
    /// Searches word by word, and also in the console's sentences in this language, such as en.
    language: Option<String>,
    /// The start of the command's name, such as user or user.lock.
    command: Option<String>,
    /// Only entries with this outcome.
    #[schemars(extend("enum" = ["done", "failed", "started", null]))]
    outcome: Option<String>,
    #[serde(flatten)]
    range: TimeRange,
    /// Begins with the oldest entry.
    #[serde(default)]
    oldest_first: bool,
    /// Also counts the matching entries, which scans the log.
    #[serde(default)]
    with_total: bool,
    /// Ends the page after half a second of searching, even if it is empty. The next page continues the search.
    #[serde(default)]
    quick: bool,
    #[serde(flatten)]
    list: List,
}

#[derive(Serialize, JsonSchema)]
struct Entry {
    time: Time,
    actor: String,
    via: String,
    command: String,
    #[schemars(extend("format" = "json"))]
    input: String,
    /// `done`, `failed` with the cause, or `started` if the outcome is unknown.
    outcome: Notice,
    #[schemars(extend("x-column" = false))]
    id: u64,
}

/// The names under which built-in actions are recorded.
fn audited_names() -> impl Iterator<Item = &'static str> {
    let audited = CommandSet::get()
        .commands
        .iter()
        .filter(|it| it.is_builtin && it.effect != Effect::Read)
        .map(|it| it.audit_name);
    audited.chain(["console.login", "service.request"])
}

/// Recorded words that a sentence shows in translation, with their Fluent messages.
const TRANSLATED_WORDS: [(&str, &str); 7] = [
    ("viewer", "role.viewer"),
    ("user-manager", "role.user-manager"),
    ("operator", "role.operator"),
    ("administrator", "role.administrator"),
    ("the server", "audit-actor.the-server"),
    ("set-up link", "audit-actor.set-up-link"),
    ("shared secret", "audit-actor.shared-secret"),
];

/// The text as typed, in lower case, capitalised and in upper case, because a database may ignore the case of ASCII
/// letters only.
fn spellings(text: &str) -> Vec<String> {
    let lower = text.to_lowercase();
    let capitalised = lower.chars().take(1).flat_map(char::to_uppercase).chain(lower.chars().skip(1)).collect();
    let all = [text.to_owned(), lower, capitalised, text.to_uppercase()];
    Vec::from_iter(BTreeSet::from(all.map(|it| it.to_ascii_lowercase())))
}

/// The terms for a search text: one per word if the request names a language, and otherwise one for the whole text.
fn search_terms(text: &str, language_tag: Option<String>) -> Result<Vec<SearchTerm<'_>>> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    match language_tag {
        Some(tag) => sentence_terms(text, Language::negotiate(&tag)),
        None => Ok(vec![SearchTerm { texts: spellings(text), commands: Vec::new() }]),
    }
}

/// Builds one search term per word of `search`. A term also finds the commands whose sentence in the console has a word
/// that begins with it. Only the start of a word matches, so that "locked" does not find "unlocked".
fn sentence_terms(search: &str, language: Language) -> Result<Vec<SearchTerm<'_>>> {
    if search.split_whitespace().count() > SEARCH_TERMS_MAX {
        let count = SEARCH_TERMS_MAX;
        let error = invalid!("search-too-many-words", "the audit log can be searched for at most {count} words", count);
        return Err(error.at("search"));
    }
    let sentence = |name: &str| fold(&language.searchable_text(&format!("audited-{}", name.replace('.', "-"))));
    // Every sentence and every search word gets a leading space, so that `contains` matches only the start of a word.
    let sentences = Vec::from_iter(audited_names().map(|name| (name, format!(" {}", sentence(name)))));
    let mut terms = Vec::new();
    for word in search.split_whitespace() {
        let text = word.trim_end_matches(',');
        let word_start = format!(" {}", fold(text));
        let mut texts = spellings(text);
        // A word that the console shows in translation is searched for as it was recorded.
        for (recorded_word, message_id) in TRANSLATED_WORDS {
            let translation = format!(" {}", fold(&language.text(message_id, &FluentArgs::new())));
            if translation.contains(&word_start) {
                texts.push(recorded_word.to_owned());
            }
        }
        let matching = sentences.iter().filter(|(_, sentence)| sentence.contains(&word_start));
        terms.push(SearchTerm { texts, commands: matching.map(|(name, _)| *name).collect() });
    }
    Ok(terms)
}

fn entry_of(row: ListedEntry) -> Entry {
    let ListedEntry { id, recorded_at, actor, interface: via, command, input, outcome, mentioned_accounts } = row;
    // The annotations hold a failure's code and arguments, and the row holds its English text.
    let failure = mentioned_accounts.and_then(|it| Annotations::from_stored(&it)?.failure);
    let outcome = failure.unwrap_or_default().reworded(|_| outcome);
    Entry { time: Time(recorded_at), actor, via, command, input, outcome, id }
}

/// Collects up to `limit` matching entries, beginning at the id `start`. A quick search may run out of time first, and
/// then also returns the id at which it continues.
async fn search_log(
    call: &Call,
    filter: &Filter<'_>,
    start: u64,
    is_oldest_first: bool,
    limit: u64,
    is_quick: bool,
) -> Result<(Vec<ListedEntry>, Option<u64>)> {
    let mut rows = Vec::new();
    // The id at which the search continues. `None` once it has reached the limit or the end of the log.
    let mut unsearched = Some(start);
    let started = Instant::now();
    while let Some(id) = unsearched {
        let (found, next) = call.store.audit_page(filter, id, is_oldest_first, limit - rows.len() as u64).await?;
        rows.extend(found);
        unsearched = next;
        if is_quick && started.elapsed() > QUICK_SEARCH_TIME {
            break;
        }
    }
    Ok((rows, unsearched))
}

async fn list_entries(call: Call, input: AuditSearch) -> Result<Page<Entry>> {
    let AuditSearch { search, language, command, outcome, range, oldest_first, with_total, quick, list } = input;
    let List { domain, paging } = list;
    let text = search.as_deref().unwrap_or_default().trim();
    let command = command.as_deref().unwrap_or_default().trim();
    let outcome = outcome.as_deref().unwrap_or_default().trim();
    if range.milliseconds().is_empty() {
        return Err(invalid!("period-reversed", "the period ends before it begins").at("end"));
    }
    if !["", "done", "failed", "started"].contains(&outcome) {
        let choices = "done, failed, started";
        return Err(invalid!("choice-unknown", "outcome must be done, failed or started", choices).at("outcome"));
    }
    let mut terms = search_terms(text, language)?;
    // The filter has a fixed number of slots for terms. The unused slots are `None`.
    let terms = std::array::from_fn(|_| terms.pop());
    let filter = Filter { domain: domain_or_empty(&domain), terms, command, outcome, time: range.milliseconds() };
    // A cursor is the id of the page's first entry. Without one, the page begins at the lowest or the highest id.
    let start = if oldest_first && paging.cursor.is_none() { u64::MIN } else { paging.upper_bound()? };
    let (rows, unsearched) = search_log(&call, &filter, start, oldest_first, paging.fetch_limit(), quick).await?;
    let total = if with_total {
        Some(call.totals.get_or_count(&filter, call.store.count_audit_entries(&filter)).await?)
    } else {
        None
    };
    let entries = rows.into_iter().map(entry_of).collect();
    let Page { items, next, .. } = paging.build_page(entries, |entry: &Entry| entry.id.to_string());
    Ok(Page { items, next: next.or(unsearched.map(|id| id.to_string())), total })
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_audited_command_has_a_sentence() {
        crate::commands::all::load();
        let sentences = String::from_iter(crate::support::pages::files::below("locales/en/").map(|(_, text)| text));
        let missing = super::audited_names()
            .filter(|name| !sentences.contains(&format!("\naudited-{} =", name.replace('.', "-"))));
        assert_eq!(Vec::from_iter(missing), [""; 0]);
    }
}
