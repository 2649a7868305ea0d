//! Turns the Content Filter plug-in's patterns into rules.

use toml::{Table, Value};

use super::plan::{Plan, SettingRow};
use crate::openfire::properties::Properties;

const PATTERNS: &str = "plugin.contentFilter.patterns";
/// Well below the size at which the server refuses a rule's pattern.
const COMPILED_PATTERN_BYTES_MAX: usize = 2 << 20;

pub(super) fn configure(plan: &mut Plan<'_>, properties: &Properties) {
    if !properties.is_enabled("plugin.contentFilter.patterns.enabled", false) {
        return;
    }
    let Some(rule) = content_rule(properties) else {
        plan.not_in_force(PATTERNS, "Vesta cannot use these patterns; add them with `vesta ctl rule add`");
        return;
    };
    let rules = ["senders", "recipients"].map(|side| add_rule(plan, rule.clone(), side));
    plan.set("plugins.rules", rules.to_vec());
    plan.changed(PATTERNS, "the rules ignore letter case and notify nobody; see `vesta ctl rule list`");
}

/// The rule that matches any of the plug-in's patterns. `None` if there is no pattern, or if they do not compile.
fn content_rule(properties: &Properties) -> Option<Table> {
    let is_enabled = |name: &str| properties.is_enabled(&format!("plugin.contentFilter.{name}"), false);
    let pattern = combined_pattern(properties.exact(PATTERNS)?)?;
    let allows_matches = is_enabled("allow.on.match");
    let masks_matches = is_enabled("mask.enabled");
    let action = if !allows_matches {
        "reject"
    } else if masks_matches {
        "mask"
    } else {
        "report"
    };
    let kinds = if is_enabled("filter.status.enabled") { vec!["message", "presence"] } else { vec!["message"] };
    let mut rule = Table::new();
    rule.insert("pattern".into(), Value::from(pattern));
    rule.insert("action".into(), Value::from(action));
    rule.insert("kinds".into(), Value::from(kinds));
    Some(rule)
}

/// Joins comma-separated patterns into one alternation. `None` if there are none, or if the result does not compile.
fn combined_pattern(list: &str) -> Option<String> {
    let groups: Vec<_> = list.split(',').filter(|it| !it.is_empty()).map(|it| format!("(?:{it})")).collect();
    if groups.is_empty() {
        return None;
    }
    let pattern = groups.join("|");
    regex::RegexBuilder::new(&pattern).case_insensitive(true).size_limit(COMPILED_PATTERN_BYTES_MAX).build().ok()?;
    Some(pattern)
}

/// Confines a rule to the stanzas whose `side` is the imported domain, and stores it.
fn add_rule(plan: &mut Plan<'_>, mut rule: Table, side: &str) -> Table {
    let label = plan.domain.replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    let name = format!("openfire-{label:.40}-{side}");
    rule.insert("name".into(), name.as_str().into());
    rule.insert(side.into(), vec![format!("*.{}", plan.domain)].into());
    if plan.installation.has_rule(&name) {
        plan.report.record_skipped("rules", name, "already there; remove it to import it again");
    } else {
        plan.report_stored(format_args!("{PATTERNS}: the rule {name}"));
        let value = serde_json::json!(rule).to_string();
        plan.unsaved.push(SettingRow { scope: format!("rules/{name}"), key: "rules", value });
    }
    rule
}
