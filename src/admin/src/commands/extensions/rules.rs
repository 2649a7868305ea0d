//! Built-in rules.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_plugins::config::{Action, Rule};

use super::{List, add, remove, replace, switch};
use crate::access::Role::{Administrator, Operator};
use crate::commands::Nothing;
use crate::error::{Result, missing, optional};
use crate::registry::{Call, Registry};
use crate::types::{Done, Page};

pub(super) fn register(registry: &mut Registry) {
    registry.add("rule.list", "GET /rules", Operator, "Rules", list);
    let text = "Add rule. A stanza must meet all its conditions.";
    registry.add("rule.add", "POST /rules", Administrator, text, add_rule);
    registry.add("rule.set", "PUT /rules/{name}", Administrator, "Edit. Replaces all fields.", replace_rule);
    registry.add("rule.enable", "POST /rules/{name}/enable", Administrator, "Enable", switch::<Rules, true>);
    registry.add("rule.disable", "POST /rules/{name}/disable", Administrator, "Disable", switch::<Rules, false>);
    registry.add("rule.remove", "DELETE /rules/{name}", Administrator, "Remove", remove::<Rules>);
}

struct Rules;

impl List for Rules {
    const KEY: &str = "rules";
    const NOUN: &str = "rule";

    fn has(config: &vesta_plugins::Config, name: &str) -> bool {
        config.rules.iter().any(|it| it.name == name)
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Form {
    /// Its name, of lower-case letters, digits, - and _. Rules apply in the order of their names.
    name: String,
    /// What it does.
    action: Action,
    /// A regular expression, searched in any letter case in all text that a user can see.
    pattern: Option<String>,
    /// message (the default), chat, groupchat, presence, subscribe or iq.
    kinds: Option<Vec<String>>,
    /// Bare JIDs, domains, *.DOMAIN or group:NAME@DOMAIN. Default: everyone.
    senders: Option<Vec<String>>,
    /// The same for the recipient.
    recipients: Option<Vec<String>>,
    /// The error's text for reject, or the replacement for mask.
    text: Option<String>,
    /// Accounts that get a message for each match.
    notify: Option<Vec<String>>,
}

async fn add_rule(call: Call, form: Form) -> Result<Done> {
    check_groups(&call, &form).await?;
    add::<Rules>(call, form).await
}

async fn replace_rule(call: Call, form: Form) -> Result<Done> {
    check_groups(&call, &form).await?;
    replace::<Rules>(call, form).await
}

/// A rule with a mistyped group would silently match nobody.
async fn check_groups(call: &Call, form: &Form) -> Result<()> {
    for party in [form.senders.clone().unwrap_or_default(), form.recipients.clone().unwrap_or_default()].concat() {
        let Some((name, domain)) = party.trim().strip_prefix("group:").and_then(|it| it.rsplit_once('@')) else {
            continue;
        };
        let input = serde_json::json!({ "domain": domain, "name": name });
        optional(call.admin.list(&call.caller, "group.show", input, 1).await)?
            .ok_or_else(|| missing(format!("group {name}@{domain}")))?;
    }
    Ok(())
}

#[derive(Serialize, JsonSchema)]
struct Row {
    name: String,
    enabled: bool,
    action: Action,
    pattern: Option<String>,
    kinds: Vec<String>,
    senders: Vec<String>,
    recipients: Vec<String>,
    text: Option<String>,
    notify: Vec<String>,
}

async fn list(call: Call, _: Nothing) -> Result<Page<Row>> {
    let row = |Rule { name, enabled, action, kinds, senders, recipients, pattern, text, notify }| Row {
        name,
        enabled,
        action,
        pattern,
        kinds,
        senders,
        recipients,
        text,
        notify,
    };
    Ok(call.configuration.plugins().rules.into_iter().map(row).collect())
}
