//! Finds and replaces an account in the lists of settings and filter rules.

use std::sync::LazyLock;

use serde_json::Value;
use vesta_plugins::config::{Action, Rule};
use vesta_xmpp::BareJid;

use super::settings::Entry;
use crate::error::Result;

const ALLOWED_KEY: &str = "modules.access_lists.allowed";
/// The list of blocked addresses. A rename changes the address in it. A removal leaves the address, so that the name
/// stays blocked.
pub(crate) const BLOCKED_KEY: &str = "modules.access_lists.blocked";
/// Replaces the last allowed address, because an empty list allows everyone.
const NOBODY: &str = "nobody.invalid";

/// The settings that grant or send something to the accounts that they list.
pub(crate) static GRANTING_KEYS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let mut keys = vec!["administration.admins".to_owned()];
    for (module, manifest) in vesta_modules::MANIFESTS {
        keys.extend(manifest.granting_keys.iter().map(|key| format!("modules.{module}.{key}")));
    }
    keys
});

/// The address in a list's item, which may be an `xmpp:` URI.
fn address_of(item: &str) -> &str {
    item.trim().strip_prefix("xmpp:").and_then(|uri| uri.split('?').next()).unwrap_or(item.trim())
}

fn is_account(item: &str, account: &BareJid) -> bool {
    BareJid::parse(address_of(item)).is_ok_and(|address| address == *account)
}

pub(crate) fn contains(list: &[String], account: &BareJid) -> bool {
    list.iter().any(|item| is_account(item, account))
}

/// The list with `new` in place of `old`. `old` is only removed if there is no `new`, or if the list has it already.
fn replace(list: &[String], old: &BareJid, new: Option<&BareJid>) -> Vec<String> {
    let new = new.filter(|new| !contains(list, new));
    let replace_item = |item: &String| {
        if is_account(item, old) {
            new.map(|new| item.replacen(address_of(item), new.as_str(), 1))
        } else {
            Some(item.clone())
        }
    };
    list.iter().filter_map(replace_item).collect()
}

/// Whether a rule favours its senders and recipients. Any other rule restricts them, so it keeps the name of a removed
/// or renamed account.
pub(crate) fn is_permissive(rule: &Rule) -> bool {
    matches!(rule.action, Action::Allow | Action::AutoAccept)
}

/// The fields in which a rule grants or sends something to the account, with their lists.
pub(crate) fn granting_fields<'a>(rule: &'a Rule, account: &BareJid) -> Vec<(&'static str, &'a Vec<String>)> {
    let mut fields = vec![("notify", &rule.notify), ("senders", &rule.senders), ("recipients", &rule.recipients)];
    fields.retain(|(field, list)| (*field == "notify" || is_permissive(rule)) && contains(list, account));
    fields
}

/// The items of a list in a settings row. They are separated by line breaks, or by commas if there is no line break.
pub(crate) fn stored_items(value: &str) -> Vec<String> {
    let items = value.split(if value.contains('\n') { '\n' } else { ',' });
    items.map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// The value of a settings row with `new`, or nobody, in place of `old`. `None` if the row stays as it is.
pub(crate) fn rewrite(entry: &Entry, old: &BareJid, new: Option<&BareJid>) -> Result<Option<String>> {
    if entry.key == "rules" {
        return rewrite_rule(&entry.value, old, new).map_err(|cause| {
            invalid!("stored-rule-corrupt", "{scope} is corrupt: {cause}", cause, scope = entry.scope)
        });
    }
    let moves_block = entry.key == BLOCKED_KEY && new.is_some();
    if !moves_block && !GRANTING_KEYS.contains(&entry.key) {
        return Ok(None);
    }
    let list = stored_items(&entry.value);
    let mut updated = replace(&list, old, new);
    if updated.is_empty() && entry.key == ALLOWED_KEY {
        updated.push(NOBODY.into());
    }
    if !contains(&list, old) {
        return Ok(None);
    }
    // The final line break keeps a single name with a comma from being read as two.
    Ok(Some(updated.into_iter().map(|item| item + "\n").collect()))
}

/// Like `rewrite`, for a row that holds a filter rule as JSON. The JSON object is edited in place, so that the rule's
/// other fields stay as they were written.
fn rewrite_rule(text: &str, old: &BareJid, new: Option<&BareJid>) -> serde_json::Result<Option<String>> {
    let rule: Rule = serde_json::from_str(text)?;
    let mut stored: serde_json::Map<String, Value> = serde_json::from_str(text)?;
    let fields = granting_fields(&rule, old);
    if fields.is_empty() {
        return Ok(None);
    }
    for (field, list) in fields {
        let list = replace(list, old, new);
        // Without senders or recipients, the rule would apply to everyone.
        if list.is_empty() && field != "notify" {
            stored.insert("enabled".into(), false.into());
        }
        stored.insert(field.into(), list.into());
    }
    Ok(Some(Value::Object(stored).to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_follow_a_rename_and_never_open_up() {
        let [old, new] = ["a@x.example", "b@x.example"].map(|name| BareJid::parse(name).unwrap());
        for (key, value, new, expected) in [
            ("modules.muc.creators", "A@x.example, aa@x.example", None, Some("aa@x.example\n")),
            (
                "modules.contact_addresses.abuse",
                "xmpp:a@x.example?message",
                Some(&new),
                Some("xmpp:b@x.example?message\n"),
            ),
            ("modules.contact_addresses.abuse", "mailto:a@x.example", None, None),
            (ALLOWED_KEY, "a@x.example", None, Some("nobody.invalid\n")),
            (BLOCKED_KEY, "a@x.example", None, None),
            (BLOCKED_KEY, "a@x.example", Some(&new), Some("b@x.example\n")),
        ] {
            let entry = Entry { scope: String::new(), key: key.into(), value: value.into(), changed_at: 0 };
            assert_eq!(rewrite(&entry, &old, new).unwrap().as_deref(), expected, "{key}");
        }
    }
}
