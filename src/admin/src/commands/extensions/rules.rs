//! Commands that manage the built-in stanza filter rules.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_modules::groups::commands::Group;
use vesta_plugins::config::{Action, Rule};
use vesta_xmpp::BareJid;

use super::{ExtensionList, Named, add, is_in_file, missing_error, remove, replace, set_enabled, update};
use crate::command_registry::Role::{Administrator, Operator};
use crate::command_registry::{Call, Registry};
use crate::error::{Result, none_if_not_found};
use crate::types::{Domain, Done, Listing, Page, Saved, mark_fields_unchanged_if_omitted};

pub(super) fn register(registry: &mut Registry) {
    registry
        .define("rule.list", "GET /rules", Operator, "Rules. Lists the rules that filter stanzas.", list)
        .describe_group("Manage the rules that filter stanzas");
    let text = "Add rule. A stanza must meet all its conditions.";
    registry.define("rule.add", "POST /rules", Administrator, text, add_rule);
    registry.define(
        "rule.get",
        "GET /rules/{name}",
        Operator,
        "Rule. Shows one rule's conditions and action.",
        |call: Call, Named { name }| async move { find_rule(&call, &name) },
    );
    let text = "Edit rule. Omitted fields keep their values.";
    registry.define("rule.update", "PATCH /rules/{name}", Administrator, text, update_rule);
    registry.define("rule.set", "PUT /rules/{name}", Administrator, "Edit. Replaces all fields.", replace_rule);
    let text = "Enable. Turns the rule on.";
    registry.define("rule.enable", "POST /rules/{name}/enable", Administrator, text, set_enabled::<RuleList, true>);
    let text = "Disable. Turns the rule off and keeps its settings.";
    registry.define("rule.disable", "POST /rules/{name}/disable", Administrator, text, set_enabled::<RuleList, false>);
    let text = "Remove. Deletes the rule.";
    registry.define("rule.remove", "DELETE /rules/{name}", Administrator, text, remove::<RuleList>);
}

struct RuleList;

impl ExtensionList for RuleList {
    const SETTINGS_KEY: &str = "rules";
    const KIND: &str = "rule";

    fn is_configured(config: &vesta_plugins::Config, name: &str) -> bool {
        config.rules.iter().any(|it| it.name == name)
    }
}

// `ActionField` is `Action` where the action is required, and `Option<Action>` in an update, which may omit it.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Form<ActionField = Action> {
    /// Its name, of lower-case letters, digits, - and _. Rules apply in the order of their names.
    name: String,
    /// The action for a matching stanza.
    action: ActionField,
    /// A regular expression, searched in any letter case in all text that a user can see.
    pattern: Option<String>,
    /// message (the default), chat, groupchat, presence, subscribe or iq.
    kinds: Option<Vec<String>>,
    /// Bare JIDs, domains, *.DOMAIN or group:NAME@DOMAIN. Default: everyone.
    senders: Option<Vec<String>>,
    /// The recipients that it applies to, in the same forms as senders.
    recipients: Option<Vec<String>>,
    /// The error's text for reject, or the replacement for mask.
    text: Option<String>,
    /// Accounts that get a message for each match.
    notify: Option<Vec<String>>,
    #[serde(flatten)]
    switch: super::Switch,
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct RuleUpdate {
    #[serde(flatten)]
    form: Form<Option<Action>>,
}

async fn add_rule(call: Call, form: Form) -> Result<Saved<Row>> {
    check_groups(&call, &form).await?;
    let outcome = add::<RuleList>(&call, &form).await?;
    Ok(Saved::new(outcome, find_rule(&call, &form.name)?))
}

async fn update_rule(call: Call, RuleUpdate { form }: RuleUpdate) -> Result<Saved<Row>> {
    check_groups(&call, &form).await?;
    let outcome = update::<RuleList>(&call, &form).await?;
    Ok(Saved::new(outcome, find_rule(&call, &form.name)?))
}

async fn replace_rule(call: Call, form: Form) -> Result<Done> {
    check_groups(&call, &form).await?;
    replace::<RuleList>(call, form).await
}

/// Checks that the groups named in a rule exist. A rule with a mistyped group would silently match nobody.
async fn check_groups<ActionField>(call: &Call, form: &Form<ActionField>) -> Result<()> {
    for (field, parties) in [("senders", &form.senders), ("recipients", &form.recipients)] {
        for party in parties.as_deref().unwrap_or_default() {
            let Some(group) = party.trim().strip_prefix("group:") else { continue };
            if let Some((name, domain)) = group.rsplit_once('@') {
                require_group(call, field, name, domain).await?;
            }
        }
    }
    Ok(())
}

/// Fails unless the domain `value` has a group called `name`. The error is attributed to the form's `field`.
async fn require_group(call: &Call, field: &str, name: &str, value: &str) -> Result<()> {
    let no_domain = |_| invalid!("setting-not-domain", "{value:?} is not a domain", value).at(field);
    let group = Group { domain: Domain(BareJid::parse(value).map_err(no_domain)?), name: name.into() };
    // The group's sharing is read only to learn whether the group exists.
    let exists = none_if_not_found(group.sharing(&call.to_module_call()).await)?.is_some();
    if !exists {
        let error = not_found!("group-not-found", "there is no group {name}", name = format!("{name}@{value}"));
        return Err(error.at(field));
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
    /// Whether the configuration file defines it, so that no command can change it.
    #[schemars(extend("x-column" = false))]
    in_file: bool,
}

fn rule_rows(call: &Call) -> Vec<Row> {
    let row = |Rule { name, enabled, action, kinds, senders, recipients, pattern, text, notify }| {
        let in_file = is_in_file::<RuleList>(call, &name);
        Row { name, enabled, action, pattern, kinds, senders, recipients, text, notify, in_file }
    };
    call.configuration.plugins().rules.into_iter().map(row).collect()
}

fn find_rule(call: &Call, name: &str) -> Result<Row> {
    rule_rows(call).into_iter().find(|row| row.name == name).ok_or_else(|| missing_error::<RuleList>(name))
}

async fn list(call: Call, listing: Listing) -> Result<Page<Row>> {
    listing.searched_short_list(rule_rows(&call), |row| &row.name)
}
