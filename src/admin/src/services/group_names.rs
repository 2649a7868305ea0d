//! Makes the settings and filter rules that name a group follow its rename.

use std::time::Duration;

use serde_json::Value;
use vesta_xmpp::BareJid;

use crate::error::{ErrorKind, Result};
use crate::state::Admin;
use crate::state::account_lists::stored_items;

const CREATORS_KEY: &str = "modules.muc.creator_groups";
/// Time for every router to read a changed rule, and then the members of its groups.
const PROPAGATION_DELAY: Duration = Duration::from_secs(4);

/// Whether a rule's sender or recipient is this group.
fn is_group(pattern: &str, host: &str, group: &str) -> bool {
    let parts = pattern.trim().strip_prefix("group:").and_then(|it| it.rsplit_once('@'));
    parts.is_some_and(|(name, domain)| name == group && BareJid::parse(domain).is_ok_and(|it| it.as_str() == host))
}

impl Admin {
    /// Fails if the configuration file names the group, because a rename cannot change that file.
    pub(super) fn require_group_not_in_file(&self, host: &str, name: &str) -> Result<()> {
        let rules = self.configuration.file_plugins().into_iter().flat_map(|it| &it.rules);
        let is_in_rule =
            rules.flat_map(|it| it.senders.iter().chain(&it.recipients)).any(|it| is_group(it, host, name));
        if is_in_rule || self.configuration.file_items(CREATORS_KEY).iter().any(|it| it.trim() == name) {
            return Err(failure!(
                Conflict,
                "group-in-file",
                "the configuration file names the group {name:?}; change it there first",
                name
            ));
        }
        Ok(())
    }

    pub(super) async fn rename_group_in_settings(&self, host: &str, old: &str, new: &str) -> Result<()> {
        self.rename_group_in_room_creators(host, old, new).await?;
        self.rename_group_in_rules(host, old, new).await
    }

    /// Updates the setting that lists the groups whose members may create rooms.
    async fn rename_group_in_room_creators(&self, host: &str, old: &str, new: &str) -> Result<()> {
        let entries = self.load_setting_entries().await?;
        let row_of_scope = |scope: &str| entries.iter().find(|it| it.scope == scope && it.key == CREATORS_KEY);
        let all_domains = "";
        let Some(row) = row_of_scope(host).or_else(|| row_of_scope(all_domains)) else { return Ok(()) };
        let old_names = stored_items(&row.value);
        if !old_names.iter().any(|name| name == old) {
            return Ok(());
        }
        let mut names = String::new();
        for name in &old_names {
            names.push_str(if name == old { new } else { name });
            names.push('\n');
        }
        // The row for all domains also names the other domains' groups. So with several hosts, this host gets a row of
        // its own.
        let scope = if self.hosts().len() > 1 { host } else { &row.scope };
        self.put_entry(scope, CREATORS_KEY, Some(&names)).await
    }

    /// Adds the new name to the filter rules, and removes the old name later, so that a rule matches the group's
    /// members at all times.
    async fn rename_group_in_rules(&self, host: &str, old: &str, new: &str) -> Result<()> {
        let pattern = Value::from(format!("group:{new}@{host}"));
        let add_new_name = |list: &mut Vec<Value>, _: usize| {
            if !list.contains(&pattern) {
                list.push(pattern.clone());
            }
        };
        let is_named_in_rules = self.edit_rules(host, old, add_new_name).await?;
        if is_named_in_rules {
            tokio::time::sleep(PROPAGATION_DELAY).await;
            self.edit_rules(host, old, |list, index| drop(list.remove(index))).await?;
        }
        Ok(())
    }

    /// Calls `edit` with each rule's list of senders or recipients that names the group, and with the group's position
    /// in that list. Stores the changed rules, and returns whether any rule named the group.
    async fn edit_rules(&self, host: &str, group: &str, edit: impl Fn(&mut Vec<Value>, usize)) -> Result<bool> {
        let mut entries = self.load_setting_entries().await?;
        let names_group = |pattern: &Value| pattern.as_str().is_some_and(|text| is_group(text, host, group));
        let mut is_named = false;
        entries.retain(|it| it.key == "rules");
        for entry in entries {
            let before: Value =
                serde_json::from_str(&entry.value).map_err(|error| ErrorKind::Invalid.because(error.to_string()))?;
            let mut rule = before.clone();
            for field in ["senders", "recipients"] {
                if let Some(Value::Array(list)) = rule.get_mut(field)
                    && let Some(index) = list.iter().position(names_group)
                {
                    edit(list, index);
                    is_named = true;
                }
            }
            if rule != before {
                self.put_entry(&entry.scope, &entry.key, Some(&rule.to_string())).await?;
            }
        }
        Ok(is_named)
    }
}
