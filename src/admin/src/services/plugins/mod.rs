//! Runs the background tasks of plug-ins, webhooks and rules, and restarts them when their configuration changes.

mod rooms;
mod webhook_delivery;
mod webhook_withdrawal;
pub(crate) mod webhooks;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use vesta_common::jobs::Schedule;
use vesta_modules::groups::commands::Group;
use vesta_plugins::Config;
use vesta_plugins::config::Plugin;
use vesta_plugins::grpc::Client;
use vesta_plugins::hub::MemberTest;
use vesta_xmpp::{BareJid, Jid};

use self::webhooks::{Queue, Wakers};
use crate::error::{Result, none_if_not_found};
use crate::state::{Admin, account_lists};
use crate::types::Domain;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often the groups that rules name are checked for changes.
const GROUPS_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) fn start(admin: &Arc<Admin>) {
    admin.plugin_hub.set_occupant_resolver(Box::new(rooms::ClusterRooms(Arc::downgrade(admin))));
    let wakers = Wakers::default();
    admin.router.spawn(watch_config(admin.clone(), wakers.clone()));
    admin.router.spawn(route_outbox(admin.clone()));
    admin.router.spawn(webhooks::enqueue_events(admin.clone(), admin.plugin_hub.subscribe(), wakers.clone()));
    admin.router.spawn(webhooks::enqueue_messages(admin.clone(), wakers));
}

/// Polls the configuration, and restarts the tasks of each part that has changed. Runs until the router stops.
async fn watch_config(admin: Arc<Admin>, wakers: Wakers) {
    let mut current = Config::default();
    let mut streams = PluginStreams::default();
    let mut senders = JoinSet::new();
    let mut groups = JoinSet::new();
    loop {
        let config = admin.configuration.plugins();
        if config != current {
            vesta_plugins::metrics::declare_series(&config);
        }
        if config.grpc != current.grpc {
            update_streams(&admin, &config, &mut streams);
        }
        if config.webhooks != current.webhooks {
            senders.shutdown().await;
            spawn_senders(&admin, &config, &wakers, &mut senders);
        }
        if config.rules != current.rules {
            groups.shutdown().await;
            groups.spawn(refresh_groups(admin.clone(), config.referenced_groups().into_iter().collect()));
        }
        current = config;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Starts a delivery task for each queue of each enabled webhook.
fn spawn_senders(admin: &Arc<Admin>, config: &Config, wakers: &Wakers, senders: &mut JoinSet<()>) {
    for webhook in config.webhooks.iter().filter(|it| it.enabled) {
        for queue in [Queue::General, Queue::Messages] {
            let admin = admin.clone();
            let webhook = webhook.clone();
            senders.spawn(webhook_delivery::deliver(admin, webhook, queue, config.clone(), wakers.clone()));
        }
    }
}

/// Each enabled plug-in's configuration, with the task that keeps its gRPC stream open. Dropping the
/// `JoinSet` ends that task.
type PluginStreams = Vec<(Plugin, JoinSet<()>)>;

/// Restarts only the gRPC streams of the plug-ins whose configuration has changed, because ending a stream can lose the
/// events that are in flight to the plug-in.
fn update_streams(admin: &Admin, config: &Config, streams: &mut PluginStreams) {
    let enabled = || config.grpc.iter().filter(|it| it.enabled);
    streams.retain(|(running, _)| enabled().any(|plugin| plugin == running));
    for plugin in enabled() {
        if streams.iter().any(|(running, _)| running == plugin) {
            continue;
        }
        match Client::new(plugin, config.ca_file.as_deref(), admin.plugin_hub.clone()) {
            Ok(client) => {
                let mut task = JoinSet::new();
                task.spawn(client.maintain_stream());
                streams.push((plugin.clone(), task));
            }
            Err(error) => tracing::error!(error = error.english(), "cannot attach a plug-in; correct its entry"),
        }
    }
}

/// Keeps the members of the groups that rules name up to date in the plug-in hub, until the task is aborted.
async fn refresh_groups(admin: Arc<Admin>, groups: Vec<String>) {
    let schedule = Schedule::new("rule-groups");
    if groups.is_empty() {
        return;
    }
    let mut pause = Duration::ZERO;
    loop {
        schedule.wait(pause).await;
        pause = match load_group_members(&admin, &groups).await {
            Ok(members) => {
                admin.plugin_hub.set_groups(members);
                GROUPS_REFRESH_INTERVAL
            }
            Err(error) => {
                tracing::debug!(%error, "cannot read the groups that rules name; retrying");
                POLL_INTERVAL
            }
        };
    }
}

/// Returns the current members of each group that exists.
async fn load_group_members(admin: &Arc<Admin>, groups: &[String]) -> Result<HashMap<String, MemberTest>> {
    let call = admin.unrestricted_module_call();
    let mut all = HashMap::new();
    for key in groups {
        if let Some(group) = parse_group(key)
            && let Some(members) = none_if_not_found(group.membership(&call).await)?
        {
            all.insert(key.clone(), MemberTest(Box::new(move |user| members.contains(user))));
        }
    }
    Ok(all)
}

/// Parses `NAME@DOMAIN`.
fn parse_group(key: &str) -> Option<Group> {
    let (name, domain) = key.rsplit_once('@')?;
    let domain = BareJid::parse(domain).ok()?;
    Some(Group { domain: Domain(domain), name: name.into() })
}

/// Whether an enabled rule restricts the account through a group that a new account of its name would not be in. It
/// reads the current members, because the hub's copy is some seconds old.
pub(crate) async fn is_restricted_by_group(admin: &Arc<Admin>, account: &BareJid) -> Result<bool> {
    let call = admin.unrestricted_module_call();
    let mut config = admin.configuration.plugins();
    config.rules.retain(|rule| !account_lists::is_permissive(rule));
    for group in config.referenced_groups().iter().filter_map(|key| parse_group(key)) {
        let Some(members) = none_if_not_found(group.membership(&call).await)? else { continue };
        if members.contains(account) && !group.has_all_accounts(&call).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Routes the stanzas that plug-ins and rules send.
async fn route_outbox(admin: Arc<Admin>) {
    let Some(mut outbox) = admin.plugin_hub.take_outbox() else { return };
    let Ok(default_sender) = Jid::parse(&admin.config.default_domain) else { return };
    admin.router.wait_until_bootstrapped().await;
    while let Some(mut stanza) = outbox.recv().await {
        let from = stanza.from.get_or_insert_with(|| default_sender.clone());
        if admin.require_host(from.domain()).is_ok() {
            admin.router.send_generated(stanza.into());
        } else {
            tracing::warn!(%from, "dropped a plug-in's stanza, because its sender is not at a virtual host");
        }
    }
}
