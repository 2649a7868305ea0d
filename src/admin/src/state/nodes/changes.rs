//! Remembers which keys of a collection have changed between its recent versions, so that a node that has an earlier
//! version needs only their values.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

/// A receiver that is further behind gets the whole collection.
const STEPS_MAX: usize = 64;

/// Says that a message has only the values of some keys. A key without a value was removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Changes<K: Ord> {
    /// The version that the receiver must have.
    pub(super) since: String,
    pub(super) keys: BTreeSet<K>,
}

pub(super) struct ChangeLog<K: Ord> {
    /// Empty before the first version.
    version: String,
    /// The changes from each recent version to the next, oldest first.
    steps: VecDeque<Changes<K>>,
}

impl<K: Ord> Default for ChangeLog<K> {
    fn default() -> Self {
        Self { version: String::new(), steps: VecDeque::new() }
    }
}

impl<K: Clone + Ord> ChangeLog<K> {
    pub(super) fn version(&self) -> &str {
        &self.version
    }

    /// Starts a version that differs from the previous one in `keys`.
    pub(super) fn record(&mut self, version: String, keys: BTreeSet<K>) {
        let since = std::mem::replace(&mut self.version, version);
        if since.is_empty() {
            return;
        }
        if self.steps.len() == STEPS_MAX {
            self.steps.pop_front();
        }
        self.steps.push_back(Changes { since, keys });
    }

    /// `None` if the version is unknown.
    pub(super) fn since(&self, version: &str) -> Option<Changes<K>> {
        let mut keys = BTreeSet::new();
        if version != self.version || version.is_empty() {
            let first = self.steps.iter().rposition(|step| step.since == version)?;
            keys.extend(self.steps.range(first..).flat_map(|step| &step.keys).cloned());
        }
        Some(Changes { since: version.to_owned(), keys })
    }
}

/// The keys that were added, changed or removed.
pub(super) fn differing_keys<K: Clone + Ord, V: PartialEq>(old: &BTreeMap<K, V>, new: &BTreeMap<K, V>) -> BTreeSet<K> {
    old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_versions_get_changes() {
        let mut log = ChangeLog::default();
        assert!(log.since("").is_none());
        let last = STEPS_MAX + 1;
        for number in 0..=last {
            log.record(number.to_string(), [number].into());
        }
        let keys_since = |version: usize| log.since(&version.to_string()).map(|it| Vec::from_iter(it.keys));
        assert_eq!(keys_since(last), Some(vec![]));
        assert_eq!(keys_since(last - 2), Some(vec![last - 1, last]));
        assert_eq!(keys_since(0), None);
    }
}
