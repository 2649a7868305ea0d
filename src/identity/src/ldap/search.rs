//! Searches that get past a server's size limit.
//!
//! OpenLDAP ends a search after 500 entries, paged or not. Such a search is divided by the names that it has returned:
//! `uid=a*`, `uid=b*`, and all other names. A part that is still too large is divided again.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ldap3::adapters::{Adapter, EntriesOnly, PagedResults};
use ldap3::{LdapError, LdapResult, Scope, SearchEntry, ldap_escape};
use tokio::time::Instant;

use super::Config;
use super::config::parenthesized;
use super::entry::attribute_values;
use super::result_codes::{ADMIN_LIMIT_EXCEEDED, SIZE_LIMIT_EXCEEDED, is_limit, is_server_failure};

/// The maximum number of entries that one search reads, which bounds its memory use (P7).
pub(super) const ENTRIES_MAX: usize = 1_000_000;
/// The maximum number of parts of one search, which bounds the load on the server.
const PARTS_MAX: usize = 2_000;
const NAMES_PER_REQUEST: usize = 50;
/// The arguments of a request that is not restricted to a part.
const NO_CONDITIONS: &str = "";
const NO_PREFIX: &str = "";

/// The entries that a search wants.
pub(super) struct Query<'a> {
    pub(super) base: &'a str,
    pub(super) filter: &'a str,
    /// The attribute by which the search is divided. It must be among `attributes`.
    pub(super) name_attribute: &'a str,
    pub(super) attributes: Vec<String>,
    /// The time after which no more parts are read. Without a substring index, the server scans all entries for each
    /// part.
    pub(super) parts_time_max: Duration,
}

/// A limit that a search has met.
pub(super) struct Limit {
    /// The limit and the remedy, for an operator.
    pub(super) description: String,
    /// Whether the search's parts have returned all entries.
    pub(super) is_overcome: bool,
}

/// The names that begin with `prefix` and match none of the filters in `excluded`.
#[derive(Default)]
struct Part {
    prefix: String,
    /// Whether `prefix` is the whole name.
    is_exact: bool,
    excluded: BTreeSet<String>,
}

impl Part {
    /// The operands for an AND filter.
    fn conditions(&self, attribute: &str) -> String {
        let wildcard = if self.is_exact { "" } else { "*" };
        let mut conditions = format!("({attribute}={}{wildcard})", ldap_escape(&self.prefix));
        for excluded in &self.excluded {
            conditions.push_str("(!");
            conditions.push_str(excluded);
            conditions.push(')');
        }
        conditions
    }

    /// Divides the part by some of its names: one new part for each next character, and a last part for all other
    /// names. Empty if that makes no progress.
    fn divide(mut self, attribute: &str, names: &[String]) -> Vec<Self> {
        if self.is_exact {
            return Vec::new();
        }
        let mut parts = Vec::new();
        for name in names {
            let part = self.subpart_for(name);
            let is_new = self.excluded.insert(part.conditions(attribute));
            if is_new {
                parts.push(part);
            }
        }
        if !parts.is_empty() {
            parts.push(self);
        }
        parts
    }

    /// The smaller part that contains `name`. Its prefix is longer by the name's next character. If the name has no
    /// next character, the part is exactly that name.
    fn subpart_for(&self, name: &str) -> Self {
        let rest = name.strip_prefix(&self.prefix).unwrap_or_default();
        // Servers differ in how they match a space at the end of a prefix, so the prefix extends past any spaces.
        match rest.char_indices().find(|(_, character)| *character != ' ') {
            Some((index, character)) => {
                let length = self.prefix.len() + index + character.len_utf8();
                Self { prefix: name[..length].into(), is_exact: false, excluded: BTreeSet::new() }
            }
            None => Self { prefix: name.into(), is_exact: true, excluded: BTreeSet::new() },
        }
    }
}

/// The answer to a request that the server has ended early.
struct Truncated {
    result: LdapResult,
    entry_count: usize,
    /// One name of each entry, in lower case.
    names: Vec<String>,
}

impl Truncated {
    fn describe(&self) -> String {
        let limit = match self.result.rc {
            SIZE_LIMIT_EXCEEDED => format!("its size limit of {} entries", self.entry_count),
            _ => format!("a limit ({})", self.result),
        };
        format!(
            "the server ends a search at {limit}; raise the service account's limits, with olcLimits or olcSizeLimit in OpenLDAP, \
             or nsSizeLimit and nsLookThroughLimit in FreeIPA"
        )
    }
}

/// The first of `names` that begins with `prefix`, or else the first of all, in lower case.
fn preferred_name(names: &[String], prefix: &str) -> Option<String> {
    // `false` sorts before `true`, and the first of several equal keys wins.
    names.iter().map(|name| name.to_lowercase()).min_by_key(|name| !name.starts_with(prefix))
}

/// Runs the requests of one query, and passes each entry on once.
pub(super) struct Search<'a, F> {
    ldap: ldap3::Ldap,
    config: &'a Config,
    query: Query<'a>,
    on_entry: F,
    is_paged: bool,
    /// The DNs so far, and whether each is confirmed, which means that a complete answer has contained it.
    seen: HashMap<String, bool>,
}

impl<'a, F: FnMut(SearchEntry)> Search<'a, F> {
    pub(super) fn new(ldap: ldap3::Ldap, config: &'a Config, query: Query<'a>, on_entry: F) -> Self {
        Self { ldap, config, query, on_entry, is_paged: true, seen: HashMap::new() }
    }

    /// Reads all entries, as far as the server allows. Returns the limit that the search has met, if any.
    pub(super) async fn read_all(&mut self) -> Result<Option<Limit>, LdapError> {
        let mut answer = self.request(NO_CONDITIONS, NO_PREFIX).await?;
        // This is OpenLDAP's answer if paging is disabled, or the page is too large.
        if answer.as_ref().is_some_and(|it| it.result.rc == ADMIN_LIMIT_EXCEEDED && it.entry_count == 0) {
            self.is_paged = false;
            answer = self.request(NO_CONDITIONS, NO_PREFIX).await?;
        }
        let Some(truncated) = answer else { return Ok(None) };
        let is_overcome = match self.read_parts(&truncated.names).await {
            Err(error) if !is_server_failure(&error) => {
                tracing::debug!(%error, "the LDAP server has refused a search by prefix");
                false
            }
            outcome => outcome?,
        };
        Ok(Some(Limit { description: truncated.describe(), is_overcome }))
    }

    /// Divides a truncated search by the `names` that it has returned, and reads the parts. Returns whether they have
    /// covered all entries. Gives up after too many parts or too much time, or at a part that cannot be divided.
    async fn read_parts(&mut self, names: &[String]) -> Result<bool, LdapError> {
        let attribute = self.query.name_attribute;
        let started_at = Instant::now();
        let mut parts = Part::default().divide(attribute, names);
        for _ in 0..PARTS_MAX {
            let Some(part) = parts.pop() else {
                // If the server has no substring rule for the attribute, neither a prefix nor its negation matches any
                // entry, and all parts are empty. So the parts count only if they have returned each entry seen so far.
                let are_all_confirmed = self.seen.values().all(|is_confirmed| *is_confirmed);
                return Ok(!names.is_empty() && are_all_confirmed);
            };
            if started_at.elapsed() > self.query.parts_time_max {
                break;
            }
            if let Some(truncated) = self.request(&part.conditions(attribute), &part.prefix).await? {
                let smaller = part.divide(attribute, &truncated.names);
                if smaller.is_empty() {
                    break;
                }
                parts.extend(smaller);
            }
        }
        Ok(false)
    }

    /// Reads the entries with these names.
    pub(super) async fn read_named(&mut self, names: &[String]) -> Result<(), LdapError> {
        let attribute = self.query.name_attribute;
        let mut batches = Vec::from_iter(names.chunks(NAMES_PER_REQUEST));
        while let Some(batch) = batches.pop() {
            let any = String::from_iter(batch.iter().map(|name| format!("({attribute}={})", ldap_escape(name))));
            match self.request(&format!("(|{any})"), NO_PREFIX).await? {
                // The answer is truncated, so the batch is halved.
                Some(_) if batch.len() > 1 => batches.extend(batch.chunks(batch.len() / 2)),
                // The server returns nothing even for a single name.
                Some(Truncated { result, entry_count: 0, .. }) => return Err(LdapError::LdapResult { result }),
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads the entries that also meet `conditions`, and passes the new ones to `on_entry`. Returns `None` if the
    /// answer is complete. Of an entry's names, a truncated answer prefers one that begins with `prefix`.
    async fn request(&mut self, conditions: &str, prefix: &str) -> Result<Option<Truncated>, LdapError> {
        let mut adapters: Vec<Box<dyn Adapter<String, Vec<String>>>> = vec![Box::new(EntriesOnly::new())];
        if self.is_paged {
            adapters.push(Box::new(PagedResults::new(self.config.page_size.into())));
        }
        let filter = parenthesized(self.query.filter);
        let filter = if conditions.is_empty() { filter } else { format!("(&{filter}{conditions})") };
        let mut stream = self
            .ldap
            .with_timeout(self.config.timeout.0)
            .streaming_search_with(adapters, self.query.base, Scope::Subtree, &filter, self.query.attributes.clone())
            .await?;
        let mut dns = Vec::new();
        let mut names = Vec::new();
        while let Some(entry) = stream.next().await? {
            if self.seen.len().max(dns.len()) >= ENTRIES_MAX {
                return Err(std::io::Error::other(format!("more than {ENTRIES_MAX} entries match {filter}")).into());
            }
            let entry = SearchEntry::construct(entry);
            let name = preferred_name(attribute_values(&entry, self.query.name_attribute), prefix);
            dns.push(entry.dn.clone());
            if !self.seen.contains_key(&entry.dn) {
                // No part can contain an entry without a name, so such an entry needs no confirmation.
                let is_confirmed = name.is_none();
                self.seen.insert(entry.dn.clone(), is_confirmed);
                (self.on_entry)(entry);
            }
            names.extend(name);
        }
        let result = stream.finish().await;
        if is_limit(result.rc) {
            return Ok(Some(Truncated { result, entry_count: dns.len(), names }));
        }
        result.success()?;
        // The answer is complete, which confirms its entries.
        self.seen.extend(dns.into_iter().map(|dn| (dn, true)));
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_cover_the_whole_prefix() {
        let names = ["a", "a b", "a*c", "a*d"].map(String::from);
        let mut parts = Part { prefix: "a".into(), ..Part::default() }.divide("uid", &names);
        assert_eq!(
            Vec::from_iter(parts.iter().map(|part| part.conditions("uid"))),
            ["(uid=a)", "(uid=a b*)", r"(uid=a\2a*)", r"(uid=a*)(!(uid=a b*))(!(uid=a))(!(uid=a\2a*))"]
        );
        assert!(parts.pop().unwrap().divide("uid", &names).is_empty());
    }
}
