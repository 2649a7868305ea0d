//! Sends a connection manager only the run-time settings that have changed since those that it has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::changes::{ChangeLog, differing_keys};
use super::{Directive, ExtendedDirective};
use crate::state::settings::Entry;

/// The scope and the key of a settings row.
pub(super) type RowKey = (String, String);

/// What a connection manager wants from a router whose settings differ from its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SettingsRequest {
    /// All rows. A manager of an earlier release can use nothing else.
    #[default]
    All,
    /// The changed rows, if the router knows which they are.
    Changes,
    /// Nothing, because it follows another router.
    Nothing,
}

/// The settings as a router has last sent them, and their recent changes. A version is a hash of the settings.
#[derive(Default)]
pub(super) struct SettingsFeed {
    log: ChangeLog<RowKey>,
    rows: BTreeMap<RowKey, Entry>,
}

fn row_key(entry: &Entry) -> RowKey {
    (entry.scope.clone(), entry.key.clone())
}

impl SettingsFeed {
    /// Follows the settings that the router has applied.
    pub(super) fn update(&mut self, hash: &str, entries: &[Entry]) {
        if hash == self.log.version() {
            return;
        }
        let rows = entries.iter().filter_map(Entry::redacted_for_managers).map(|it| (row_key(&it), it)).collect();
        self.log.record(hash.to_owned(), differing_keys(&self.rows, &rows));
        self.rows = rows;
    }

    /// The part of an answer that concerns the settings, for a manager that has those of `known_hash`.
    pub(super) fn answer(&self, request: SettingsRequest, known_hash: &str) -> ExtendedDirective {
        let hash = self.log.version();
        let directive = Directive { settings_hash: hash.to_owned(), ..Directive::default() };
        let mut answer = ExtendedDirective { directive, ..ExtendedDirective::default() };
        // The hash is empty until this router has loaded the settings.
        if hash.is_empty() || hash == known_hash || request == SettingsRequest::Nothing {
            return answer;
        }
        if request == SettingsRequest::Changes {
            answer.changed_settings = self.log.since(known_hash);
        }
        answer.directive.settings = Some(match &answer.changed_settings {
            Some(changes) => changes.keys.iter().filter_map(|key| self.rows.get(key)).cloned().collect(),
            None => self.rows.values().cloned().collect(),
        });
        answer
    }
}

impl ExtendedDirective {
    /// The directive with all settings, if it has any. `known` are the settings that the report has named.
    pub fn into_complete(self, known: &[Entry]) -> Directive {
        let mut directive = self.directive;
        if let Some(changes) = self.changed_settings
            && let Some(entries) = &mut directive.settings
        {
            entries.extend(known.iter().filter(|entry| !changes.keys.contains(&row_key(entry))).cloned());
            entries.sort_by(|one, other| (&one.scope, &one.key).cmp(&(&other.scope, &other.key)));
        }
        directive
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(rows: &[(&str, &str)]) -> Vec<Entry> {
        let entry = |&(scope, value): &(&str, &str)| Entry {
            scope: scope.into(),
            key: "host".into(),
            value: value.into(),
            changed_at: 0,
        };
        rows.iter().map(entry).collect()
    }

    #[test]
    fn manager_gets_only_what_it_lacks_and_can_use() {
        let old = entries(&[("changed", "1"), ("kept", ""), ("removed", "")]);
        let new = entries(&[("added", ""), ("changed", "2"), ("kept", "")]);
        let mut feed = SettingsFeed::default();
        feed.update("old", &old);
        feed.update("new", &new);

        let answer = feed.answer(SettingsRequest::Changes, "old");
        assert_eq!(answer.directive.settings.as_deref(), Some(&new[..2]));
        assert_eq!(answer.into_complete(&old).settings.as_ref(), Some(&new));
        let sent = |request, known_hash| feed.answer(request, known_hash).directive.settings;
        assert_eq!(sent(SettingsRequest::Changes, "unknown").as_ref(), Some(&new));
        assert_eq!(sent(SettingsRequest::All, "old").as_ref(), Some(&new));
        assert_eq!(sent(SettingsRequest::All, "new"), None);
        assert_eq!(sent(SettingsRequest::Nothing, "old"), None);
    }
}
