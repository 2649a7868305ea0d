//! Topics and topic filters (MQTT 5 §4.7 and §4.8.2).

use super::echoes::fingerprint;

const SUBSCRIPTION_ID_MAX: u32 = (1 << 28) - 1;
const TOPIC_BYTES_MAX: usize = 1_024;
const TOPIC_LEVELS_MAX: usize = 100;
/// Each level doubles the number of filters that match a topic.
const ENUMERATED_LEVELS_MAX: usize = 8;
/// EMQX's prefix for a shared subscription without a group.
const QUEUE_PREFIX: &str = "$queue/";

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Filter {
    /// `$share/GROUP/`, or empty.
    share: String,
    pattern: String,
}

impl std::fmt::Display for Filter {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}{}", self.share, self.pattern)
    }
}

impl Filter {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let pattern = match text.strip_prefix("$share/") {
            Some(rest) => {
                let (_, pattern) = rest.split_once('/').filter(|(group, _)| is_valid_topic(group))?;
                pattern
            }
            None => text.strip_prefix(QUEUE_PREFIX).unwrap_or(text),
        };
        if !is_valid_filter(pattern) {
            return None;
        }
        let share = &text[..text.len() - pattern.len()];
        Some(Self { share: share.into(), pattern: pattern.into() })
    }

    /// The unshared filters that match a topic, the shortest first.
    pub(super) fn all_matching(topic: &str) -> Vec<Self> {
        // A prefix has each level so far either literally or as `+`. A filter is a prefix followed by `#`, or a prefix
        // of all levels.
        let mut prefixes = vec![String::new()];
        let mut patterns = vec!["#".to_owned()];
        for level in topic.split('/').take(ENUMERATED_LEVELS_MAX) {
            prefixes = prefixes.iter().flat_map(|it| [format!("{it}{level}/"), format!("{it}+/")]).collect();
            patterns.extend(prefixes.iter().map(|it| format!("{it}#")));
        }
        let without_hash = prefixes.iter().filter_map(|it| it.strip_suffix('/'));
        let patterns = patterns.iter().map(String::as_str).chain(without_hash).chain([topic]);
        patterns.filter_map(Self::parse).filter(|it| it.matches(topic)).collect()
    }

    /// The subscription identifier. It is a hash of the filter, so that it keeps its meaning in the broker's session
    /// when the configuration changes.
    pub(super) fn subscription_id(&self) -> u32 {
        let digest = fingerprint(self.to_string().as_bytes());
        let hash = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
        // Identifiers begin at 1.
        hash % SUBSCRIPTION_ID_MAX + 1
    }

    pub(super) fn is_shared(&self) -> bool {
        !self.share.is_empty()
    }

    pub(super) fn has_wildcard(&self) -> bool {
        self.pattern.contains(['+', '#'])
    }

    pub(super) fn matches(&self, topic: &str) -> bool {
        // Brokers other than EMQX read `$queue/` as an ordinary topic level, so the topic may begin with it.
        filter_matches(&self.pattern, topic.strip_prefix(&self.share).unwrap_or(topic))
    }

    /// If a topic matches both filters, returns the narrowest filter that covers both.
    pub(super) fn merge(&self, other: &Self) -> Option<Self> {
        // A leading wildcard does not match a topic that begins with `$`.
        if self.pattern.starts_with('$') != other.pattern.starts_with('$') {
            return None;
        }
        let mut own = self.pattern.split('/');
        let mut others = other.pattern.split('/');
        let mut levels = Vec::new();
        while levels.last() != Some(&"#") {
            levels.push(match (own.next(), others.next()) {
                (None, None) => break,
                (Some("#"), _) | (_, Some("#")) => "#",
                (Some("+"), Some(_)) | (Some(_), Some("+")) => "+",
                (Some(one), Some(other)) if one == other => one,
                _ => return None,
            });
        }
        Some(Self {
            share: if self.share == other.share { self.share.clone() } else { String::new() },
            pattern: levels.join("/"),
        })
    }
}

/// Whether a topic matches a topic filter (MQTT §4.7).
fn filter_matches(filter: &str, topic: &str) -> bool {
    let mut levels = topic.split('/');
    if topic.starts_with('$') && filter.starts_with(['+', '#']) {
        return false;
    }
    for wanted in filter.split('/') {
        if wanted == "#" {
            return true;
        }
        if !levels.next().is_some_and(|level| wanted == "+" || wanted == level) {
            return false;
        }
    }
    levels.next().is_none()
}

/// Whether a topic is safe to publish to. Brokers close the connection if it contains a wildcard or a control
/// character.
pub(super) fn is_valid_topic(topic: &str) -> bool {
    let is_forbidden = |it: char| {
        let is_noncharacter = u32::from(it) & 0xfffe == 0xfffe || ('\u{fdd0}'..='\u{fdef}').contains(&it);
        it.is_control() || "+#".contains(it) || is_noncharacter
    };
    (1..=TOPIC_BYTES_MAX).contains(&topic.len())
        && !topic.contains(is_forbidden)
        && topic.split('/').count() <= TOPIC_LEVELS_MAX
}

/// A filter is valid if it is a valid topic without its final `#`, and with a name in place of each `+` level.
fn is_valid_filter(filter: &str) -> bool {
    let levels = filter.strip_suffix("/#").unwrap_or(filter).split('/');
    filter == "#" || is_valid_topic(&Vec::from_iter(levels.map(|it| if it == "+" { "any" } else { it })).join("/"))
}

#[test]
fn topic_filters_are_validated_and_matched_as_mqtt_specifies() {
    for (filter, topic, expected) in
        [("a/#", "a", true), ("a/+", "a/", true), ("a/+", "a/b/c", false), ("#", "$SYS/x", false), ("+/b", "a", false)]
    {
        assert!(is_valid_filter(filter) && filter_matches(filter, topic) == expected, "{filter} {topic}");
    }
    assert!(["a/#/b", "a+", "", "a#"].iter().all(|it| !is_valid_filter(it)));
}

#[test]
fn only_overlapping_filters_are_merged() {
    for (one, other, expected) in [
        ("a/#", "a", Some("a/#")),
        ("a/+", "+/b", Some("+/+")),
        ("a/+", "a/b/c", None),
        ("#", "$SYS/#", None),
        ("$share/g/a/+", "$share/g/a/b", Some("$share/g/a/+")),
        ("$share/g/a/+", "a/b", Some("a/+")),
    ] {
        let merged = Filter::parse(one).unwrap().merge(&Filter::parse(other).unwrap());
        assert_eq!(merged.map(|it| it.to_string()).as_deref(), expected, "{one} {other}");
    }
    assert!(["$share/g", "$share//a", "$share/+/a", "$share/g/"].iter().all(|it| Filter::parse(it).is_none()));
}
