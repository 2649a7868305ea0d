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

fn content_rule(properties: &Properties) -> Option<Table> {
    let is_enabled = |name: &str| properties.is_enabled(&format!("plugin.contentFilter.{name}"), false);
    let patterns = properties.exact(PATTERNS)?.split(',').filter(|it| !it.is_empty());
    let pattern = patterns.map(|it| format!("(?:{it})")).reduce(|all, next| all + "|" + &next)?;
    regex::RegexBuilder::new(&pattern).case_insensitive(true).size_limit(COMPILED_PATTERN_BYTES_MAX).build().ok()?;
    let action = match (is_enabled("allow.on.match"), is_enabled("mask.enabled")) {
        (false, _) => "reject",
        (true, true) => "mask",
        (true, false) => "report",
    };
    let kinds = if is_enabled("filter.status.enabled") { vec!["message", "presence"] } else { vec!["message"] };
    let fields = [("pattern", Value::from(pattern)), ("action", action.into()), ("kinds", kinds.into())];
    Some(fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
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
