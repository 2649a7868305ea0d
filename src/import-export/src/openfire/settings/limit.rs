//! Combines a restriction with a setting's current value, so that the result allows no more than either.

use toml::Value;

/// Whether the first entry of a list is covered by the second, as a subdomain or a subnet is.
pub(super) type IsWithin = fn(&str, &str) -> bool;

/// A restriction that Openfire puts on one setting.
pub(super) enum Limit {
    /// The setting's most restrictive value.
    Exactly(Value),
    /// The number may not be higher than this.
    AtMost(i64),
    /// The list may have only these entries.
    SubsetOf(Vec<String>),
    /// The block list must have these entries.
    Block(Vec<String>),
    /// The allow list may cover only these entries. An empty allow list covers everything.
    AllowOnly(Vec<String>, IsWithin),
}

impl Limit {
    pub(super) const OFF: Self = Self::Exactly(Value::Boolean(false));
    pub(super) const ON: Self = Self::Exactly(Value::Boolean(true));

    /// The value that Openfire's restriction alone asks for.
    pub(super) fn value(&self) -> Value {
        match self {
            Self::Exactly(value) => value.clone(),
            Self::AtMost(number) => (*number).into(),
            Self::SubsetOf(list) | Self::Block(list) | Self::AllowOnly(list, _) => list.clone().into(),
        }
    }

    /// The value that satisfies both this limit and `current`. Returns `None` for two allow lists that have
    /// nothing in common.
    pub(super) fn tighten(&self, current: &Value) -> Option<Value> {
        let mut entries = entries_of(current);
        match self {
            Self::Exactly(value) => return Some(value.clone()),
            Self::AtMost(limit) => return Some(current.as_integer().map_or(*limit, |it| it.min(*limit)).into()),
            Self::SubsetOf(list) => entries.retain(|it| list.contains(it)),
            Self::Block(list) => add_missing(&mut entries, list.clone()),
            Self::AllowOnly(list, _) if entries.is_empty() => entries.clone_from(list),
            Self::AllowOnly(list, is_within) => {
                entries = intersection(&entries, list, *is_within);
                if entries.is_empty() {
                    return None;
                }
            }
        }
        Some(entries.into())
    }
}

/// The strings in a TOML array. Empty for any other value.
pub(super) fn entries_of(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(String::from).collect()
}

/// The entries of either list that the other list covers.
pub(super) fn intersection(first: &[String], second: &[String], is_within: IsWithin) -> Vec<String> {
    let covered = |inner: &[String], outer: &[String]| {
        Vec::from_iter(inner.iter().filter(|entry| outer.iter().any(|it| is_within(entry, it))).cloned())
    };
    let mut common = covered(first, second);
    add_missing(&mut common, covered(second, first));
    common
}

/// Appends the entries that `list` does not have yet.
pub(super) fn add_missing(list: &mut Vec<String>, entries: Vec<String>) {
    for entry in entries {
        if !list.contains(&entry) {
            list.push(entry);
        }
    }
}
