//! Finds the virtual hosts that a change of the configuration affects, so that the others are not checked or built
//! again.

use std::collections::{BTreeSet, HashMap};

use super::Settings;
use super::settings::Host;

impl Settings {
    /// The domains whose `[[hosts]]` table differs between the two configurations, or is in only one of them.
    pub(crate) fn changed_hosts<'a>(&'a self, other: &'a Self) -> BTreeSet<&'a str> {
        let mut unmatched = other.hosts_by_domain();
        let mut changed = BTreeSet::new();
        for host in &self.hosts {
            if unmatched.remove(host.domain.as_str()) != Some(host) {
                changed.insert(host.domain.as_str());
            }
        }
        changed.extend(unmatched.into_keys());
        changed
    }

    /// Whether the two configurations differ at most in their hosts.
    pub(crate) fn has_same_global_keys(&self, other: &Self) -> bool {
        self.without_hosts() == other.without_hosts()
    }

    pub(super) fn hosts_by_domain(&self) -> HashMap<&str, &Host> {
        self.hosts.iter().map(|host| (host.domain.as_str(), host)).collect()
    }

    fn without_hosts(&self) -> Self {
        Self { hosts: Vec::new(), suspended_hosts: BTreeSet::new(), ..self.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_removed_and_edited_hosts_have_changed() {
        let parse = |text: &str| toml::from_str::<Settings>(text).unwrap();
        let before = parse("hosts = [{ domain = 'same' }, { domain = 'edited' }, { domain = 'removed' }]");
        let after = parse("hosts = [{ domain = 'added' }, { domain = 'edited', modules = {} }, { domain = 'same' }]");
        assert_eq!(after.changed_hosts(&before), BTreeSet::from(["added", "edited", "removed"]));
        assert!(after.has_same_global_keys(&before));
        assert!(!parse("limits.roster_items = 7").has_same_global_keys(&before));
    }
}
