//! Commands that manage gRPC plug-ins.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_plugins::config::{OnFailure, Plugin};
use vesta_plugins::hub::PluginStatus;

use super::{ExtensionList, add, is_in_file, remove, replace, require_entry, set_enabled};
use crate::command_registry::Role::{Administrator, Operator};
use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::types::{Done, Nothing, Page, Password, Period};

pub(super) fn register(registry: &mut Registry) {
    registry.define("plugin.list", "GET /plugins", Operator, "Plug-ins", list).describe_group("Manage gRPC plug-ins");
    let text = "Add plug-in. It sees the stanzas that it selects, and can send as any user.";
    registry.define("plugin.add", "POST /plugins", Administrator, text, |call: Call, form: PluginForm| async move {
        add::<PluginList>(&call, form).await.map(Done::from)
    });
    let text = "Edit. Replaces all fields, but keeps the secret unless a new one is given. A new URL needs it again.";
    registry.define("plugin.set", "PUT /plugins/{name}", Administrator, text, replace_plugin);
    registry.define(
        "plugin.enable",
        "POST /plugins/{name}/enable",
        Administrator,
        "Enable. Turns the plug-in on.",
        set_enabled::<PluginList, true>,
    );
    registry.define(
        "plugin.disable",
        "POST /plugins/{name}/disable",
        Administrator,
        "Disable. Turns the plug-in off and keeps its settings.",
        set_enabled::<PluginList, false>,
    );
    let text = "Remove. Deletes the plug-in's registration.";
    registry.define("plugin.remove", "DELETE /plugins/{name}", Administrator, text, remove::<PluginList>);
}

struct PluginList;

impl ExtensionList for PluginList {
    const SETTINGS_KEY: &str = "grpc";
    const KIND: &str = "plug-in";

    fn is_configured(config: &vesta_plugins::Config, name: &str) -> bool {
        config.grpc.iter().any(|it| it.name == name)
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct PluginForm {
    /// Its name, of lower-case letters, digits, - and _. Plug-ins filter in the order of their names.
    name: String,
    /// Its address, such as `http://127.0.0.1:50051`.
    url: String,
    /// The stanzas that it filters: message, chat, groupchat, presence, subscribe or iq.
    kinds: Option<Vec<String>>,
    /// Filter only stanzas from these bare JIDs or domains.
    senders: Option<Vec<String>>,
    /// Filter only stanzas to these bare JIDs or domains.
    recipients: Option<Vec<String>>,
    /// How long one call may take. Default: 1s.
    timeout: Option<Period>,
    /// If a call fails, open (the default) lets the stanza pass, and closed rejects it.
    on_failure: Option<OnFailure>,
    /// The namespaces of the IQ requests that it answers.
    namespaces: Option<Vec<String>>,
    /// The events that it receives: account.created, login, message.offline, room.created or report.
    events: Option<Vec<String>>,
    /// Whether it checks passwords, at hosts with the provider plugin.
    authenticates: Option<bool>,
    /// A bearer token for each call.
    #[serde(serialize_with = "super::serialize_unredacted")]
    secret: Option<Password>,
}

/// Replaces a plug-in. Each call carries its secret, so a new URL needs the secret again.
async fn replace_plugin(call: Call, form: PluginForm) -> Result<Done> {
    let stored = require_entry::<PluginList>(&call, &form.name).await?;
    let keeps_secret = form.secret.is_none() && stored.contains_key("secret");
    if keeps_secret && stored.get("url").is_none_or(|url| *url != form.url) {
        return Err(failure!(Conflict, "plugin-secret-needed", "a new URL needs the secret again").at("secret"));
    }
    replace::<PluginList>(call, form).await
}

#[derive(Serialize, JsonSchema)]
struct PluginRow {
    name: String,
    /// `working`, `failing` or `disabled`.
    status: &'static str,
    url: String,
    kinds: Vec<String>,
    senders: Vec<String>,
    recipients: Vec<String>,
    timeout: Period,
    on_failure: OnFailure,
    namespaces: Vec<String>,
    events: Vec<String>,
    authenticates: bool,
    /// Calls of all routers since they started.
    calls: u64,
    failures: u64,
    /// Why it is failing.
    description: Option<String>,
    /// Whether the configuration file defines it, so that no command can change it.
    #[schemars(extend("x-column" = false))]
    in_file: bool,
}

async fn list(call: Call, _: Nothing) -> Result<Page<PluginRow>> {
    let routers: Vec<BTreeMap<String, PluginStatus>> = call.query_all_routers(Request::Plugins).await?;
    let row = |plugin: Plugin| {
        let Plugin { name, url, kinds, senders, recipients, on_failure, namespaces, events, authenticates, .. } =
            plugin;
        let statuses_by_router = || routers.iter().filter_map(|statuses| statuses.get(&name));
        let calls = statuses_by_router().map(|it| it.calls).sum();
        let failures = statuses_by_router().map(|it| it.failures).sum();
        let description = if plugin.enabled { statuses_by_router().find_map(|it| it.error.clone()) } else { None };
        let status = if !plugin.enabled {
            "disabled"
        } else if description.is_some() {
            "failing"
        } else {
            "working"
        };
        let timeout = Period(plugin.timeout.0);
        PluginRow {
            in_file: is_in_file::<PluginList>(&call, &name),
            name,
            status,
            url,
            kinds,
            senders,
            recipients,
            timeout,
            on_failure,
            namespaces,
            events,
            authenticates,
            calls,
            failures,
            description,
        }
    };
    Ok(call.configuration.plugins().grpc.into_iter().map(row).collect())
}
