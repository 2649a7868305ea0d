//! Finds and replaces an account in the lists of settings and filter rules.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde_json::Value;
use vesta_plugins::config::{Action, Rule};
use vesta_xmpp::{BareJid, Jid};

use super::settings::Entry;
use crate::error::Result;

const ALLOWED_KEY: &str = "modules.access_lists.allowed";
/// The list of blocked addresses. A rename changes the address in it. A removal leaves the address, so that the name
/// stays blocked.
pub(crate) const BLOCKED_KEY: &str = "modules.access_lists.blocked";
/// The settings that trust whole domains, or nodes at their services, and never list an account.
const TRUSTED_DOMAIN_KEYS: [&str; 2] = ["modules.strangers.allowed_domains", "modules.block_lists.sources"];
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

/// The fields in which a rule grants or sends something, with their lists.
fn granting_lists(rule: &Rule) -> Vec<(&'static str, &Vec<String>)> {
    let mut fields = vec![("notify", &rule.notify), ("senders", &rule.senders), ("recipients", &rule.recipients)];
    fields.retain(|(field, _)| *field == "notify" || is_permissive(rule));
    fields
}

/// The fields in which a rule grants or sends something to the account, with their lists.
pub(crate) fn granting_fields<'a>(rule: &'a Rule, account: &BareJid) -> Vec<(&'static str, &'a Vec<String>)> {
    let mut fields = granting_lists(rule);
    fields.retain(|(_, list)| contains(list, account));
    fields
}

/// The items of a list in a settings row. They are separated by line breaks, or by commas if there is no line break.
pub(crate) fn stored_items(value: &str) -> Vec<String> {
    let items = value.split(if value.contains('\n') { '\n' } else { ',' });
    items.map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// The value of a settings row with `new`, or nobody, in place of `old`. `None` if the row stays as it is.
pub(crate) fn rewrite(entry: &Entry, old: &BareJid, new: Option<&BareJid>) -> Result<Option<String>> {
    let edit = |list: &[String]| replace(list, old, new);
    let moves_block = entry.key == BLOCKED_KEY && new.is_some();
    if moves_block { Ok(edit_list(entry, edit)) } else { edit_grants(entry, edit) }
}

/// The value of a settings row that grants nothing to these domains, their accounts or their groups. `None` if the row
/// stays as it is.
pub(crate) fn without_domains(entry: &Entry, domains: &BTreeSet<String>) -> Result<Option<String>> {
    let is_in_domains = |item: &str| domain_of(item).is_some_and(|domain| domains.contains(domain.as_str()));
    let edit = |list: &[String]| list.iter().filter(|item| !is_in_domains(item)).cloned().collect();
    if TRUSTED_DOMAIN_KEYS.contains(&entry.key.as_str()) {
        Ok(edit_list(entry, edit))
    } else {
        edit_grants(entry, edit)
    }
}

/// The domain of an address, of `*.DOMAIN`, of `group:NAME@DOMAIN` or of `SERVICE/NODE`.
fn domain_of(item: &str) -> Option<BareJid> {
    let address = address_of(item);
    let domain = match address.strip_prefix("group:") {
        Some(group) => group.rsplit_once('@')?.1,
        None => address.trim_start_matches("*."),
    };
    Some(Jid::parse(domain).ok()?.to_bare().to_domain())
}

/// Applies `edit` to each list in a settings row that grants or sends something. `None` if that changes nothing.
fn edit_grants(entry: &Entry, edit: impl Fn(&[String]) -> Vec<String>) -> Result<Option<String>> {
    if entry.key == "rules" {
        return edit_rule(&entry.value, edit).map_err(|cause| {
            invalid!("stored-rule-corrupt", "{scope} is corrupt: {cause}", cause, scope = entry.scope)
        });
    }
    if !GRANTING_KEYS.contains(&entry.key) {
        return Ok(None);
    }
    Ok(edit_list(entry, edit))
}

/// Like `edit_grants`, for a row that holds one list.
fn edit_list(entry: &Entry, edit: impl Fn(&[String]) -> Vec<String>) -> Option<String> {
    let list = stored_items(&entry.value);
    let mut updated = edit(&list);
    if updated == list {
        return None;
    }
    if updated.is_empty() && entry.key == ALLOWED_KEY {
        updated.push(NOBODY.into());
    }
    // The final line break keeps a single name with a comma from being read as two.
    Some(updated.into_iter().map(|item| item + "\n").collect())
}

/// Like `edit_grants`, for a row that holds a filter rule as JSON. The JSON object is edited in place, so that the
/// rule's other fields stay as they were written.
fn edit_rule(text: &str, edit: impl Fn(&[String]) -> Vec<String>) -> serde_json::Result<Option<String>> {
    let rule: Rule = serde_json::from_str(text)?;
    let mut stored: serde_json::Map<String, Value> = serde_json::from_str(text)?;
    let mut has_changed = false;
    for (field, list) in granting_lists(&rule) {
        let updated = edit(list);
        if updated == *list {
            continue;
        }
        // Without senders or recipients, the rule would apply to everyone.
        if updated.is_empty() && field != "notify" {
            stored.insert("enabled".into(), false.into());
        }
        stored.insert(field.into(), updated.into());
        has_changed = true;
    }
    Ok(has_changed.then(|| Value::Object(stored).to_string()))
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
