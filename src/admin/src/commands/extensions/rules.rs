//! Commands that manage the built-in stanza filter rules.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_modules::groups::commands::Group;
use vesta_plugins::config::{Action, Rule};
use vesta_xmpp::BareJid;

use super::{ExtensionList, Named, add, remove, replace, set_enabled, update};
use crate::access::Role::{Administrator, Operator};
use crate::error::{Result, invalid, missing, optional};
use crate::registry::{Call, Registry};
use crate::types::{Domain, Done, Listing, Page, Saved, keep_missing_fields, saved};

pub(super) fn register(registry: &mut Registry) {
    registry.add("rule.list", "GET /rules", Operator, "Rules. Lists the rules that filter stanzas.", list);
    let text = "Add rule. A stanza must meet all its conditions.";
    registry.add("rule.add", "POST /rules", Administrator, text, add_rule);
    registry.add(
        "rule.get",
        "GET /rules/{name}",
        Operator,
        "Rule. Shows one rule's conditions and action.",
        |call: Call, Named { name }| async move { find(&call, &name) },
    );
    registry.add(
        "rule.update",
        "PATCH /rules/{name}",
        Administrator,
        "Edit rule. Omitted fields keep their values.",
        update_rule,
    );
    registry.add("rule.set", "PUT /rules/{name}", Administrator, "Edit. Replaces all fields.", replace_rule);
    registry.add(
        "rule.enable",
        "POST /rules/{name}/enable",
        Administrator,
        "Enable. Turns the rule on.",
        set_enabled::<Rules, true>,
    );
    registry.add(
        "rule.disable",
        "POST /rules/{name}/disable",
        Administrator,
        "Disable. Turns the rule off and keeps its settings.",
        set_enabled::<Rules, false>,
    );
    registry.add("rule.remove", "DELETE /rules/{name}", Administrator, "Remove. Deletes the rule.", remove::<Rules>);
}

struct Rules;

impl ExtensionList for Rules {
    const KEY: &str = "rules";
    const DISPLAY_NAME: &str = "rule";

    fn is_configured(config: &vesta_plugins::Config, name: &str) -> bool {
        config.rules.iter().any(|it| it.name == name)
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Form<A = Action> {
    /// Its name, of lower-case letters, digits, - and _. Rules apply in the order of their names.
    name: String,
    /// The action for a matching stanza.
    action: A,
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
#[schemars(transform = keep_missing_fields)]
struct RuleUpdate {
    #[serde(flatten)]
    form: Form<Option<Action>>,
}

async fn add_rule(call: Call, form: Form) -> Result<Saved<Row>> {
    check_groups(&call, &form).await?;
    saved(add::<Rules>(&call, &form).await?, find(&call, &form.name)?)
}

async fn update_rule(call: Call, RuleUpdate { form }: RuleUpdate) -> Result<Saved<Row>> {
    check_groups(&call, &form).await?;
    saved(update::<Rules>(&call, &form).await?, find(&call, &form.name)?)
}

async fn replace_rule(call: Call, form: Form) -> Result<Done> {
    check_groups(&call, &form).await?;
    replace::<Rules>(call, form).await
}

/// Checks that the groups named in a rule exist. A rule with a mistyped group would silently match nobody.
async fn check_groups<A>(call: &Call, form: &Form<A>) -> Result<()> {
    for party in [form.senders.clone().unwrap_or_default(), form.recipients.clone().unwrap_or_default()].concat() {
        let Some((name, domain)) = party.trim().strip_prefix("group:").and_then(|it| it.rsplit_once('@')) else {
            continue;
        };
        let host = BareJid::parse(domain).map_err(|_| invalid(format!("{domain:?} is not a domain")))?;
        let members = Group { domain: Domain(host), name: name.into() }.members(&call.for_modules()).await;
        optional(members)?.ok_or_else(|| missing(format!("group {name}@{domain}")))?;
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

fn rows(call: &Call) -> Vec<Row> {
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
    call.configuration.plugins().rules.into_iter().map(row).collect()
}

fn find(call: &Call, name: &str) -> Result<Row> {
    rows(call).into_iter().find(|row| row.name == name).ok_or_else(|| missing(format!("rule {name}")))
}

async fn list(call: Call, listing: Listing) -> Result<Page<Row>> {
    listing.select_all(rows(&call), |row| &row.name)
}
