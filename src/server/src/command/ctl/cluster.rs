//! `vesta ctl cluster …`: the cluster's status, size and number of shards.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use vesta_wire::NodeId;
use vesta_wire::administration::{
    Administration, AdministrationError, ClusterCommand, ClusterStatus, GroupStatus, ReshardingStatus, RouterStatus,
};
use vesta_wire::grpc::AdministrationClient;

use super::change::Change;
use super::registry::CommandInvocation;
use super::request::{list_all_pages, with_wait_notice};
use crate::command::common::{Failure, output, parse_period};
use crate::config::quantity::Period;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REBALANCING_STATES_TIMEOUT: Duration = Duration::from_secs(2);

/// The subcommands of `vesta ctl cluster`.
#[derive(Debug, Subcommand)]
pub enum Action {
    /// Show the routers, connection managers, shards and database.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Move a router's shards to the others and remove it, after which it exits. Also removes a permanently lost
    /// router.
    Decommission {
        /// The router's name.
        router: String,
        #[command(flatten)]
        wait: WaitOptions,
    },
    /// Set the maximum number of routers. Those with the highest numbers in their names are decommissioned.
    Size {
        /// A number, or `any` for no maximum.
        routers: String,
        #[command(flatten)]
        wait: WaitOptions,
    },
    /// Change the number of shards. All sessions end, and clients log in again.
    Reshard {
        /// The new number of shards, from 1 to 4096.
        shards: u32,
        #[command(flatten)]
        wait: WaitOptions,
    },
    /// Bootstrap the cluster again after permanent loss of quorum. Shows what will be lost and asks for confirmation.
    /// Run it on a router's machine while all routers are stopped.
    Recover {
        /// The router's configuration file. Default: the configuration recorded in the data directory.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

/// Options of the commands that move shards.
#[derive(Debug, Args)]
pub struct WaitOptions {
    /// Wait until the cluster has the requested routers or shards, all routers are ready, and no shard is moving.
    #[arg(long)]
    wait: bool,
    /// Fail if --wait takes longer than this.
    #[arg(long, value_name = "TIME", default_value = "10 min", value_parser = parse_period, requires = "wait")]
    timeout: Period,
}

/// Runs a subcommand that needs a running server. With an `invocation`, it prints the result of the registry's command
/// instead of its own text.
pub(super) async fn run(
    server: &AdministrationClient,
    action: &Action,
    invocation: Option<CommandInvocation>,
) -> Result<(), Failure> {
    if let Some(invocation) = invocation {
        invocation.run(server).await?;
        // The progress of --wait must not follow the result on standard output.
        output::divert_to_stderr();
    } else {
        send_and_print(server, action).await?;
    }
    wait_for_effect(server, action).await
}

/// With `--wait`, polls the status until the action has taken effect.
async fn wait_for_effect(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::Decommission { router, wait } => {
            wait.wait_until(server, |status| status.routers.iter().all(|it| it.name != *router)).await
        }
        Action::Size { routers, wait } => {
            // `any` is not a number, so it becomes `None`: no maximum.
            let size = routers.trim().parse::<u32>().ok();
            let has_size = |status: &ClusterStatus| size.is_none_or(|size| status.routers.len() == size as usize);
            wait.wait_until(server, |status| status.max_routers == size && has_size(status)).await
        }
        Action::Reshard { shards, wait } => {
            wait.wait_until(server, |status| shard_groups(status).count() == *shards as usize).await
        }
        Action::Status { .. } | Action::Recover { .. } => Ok(()),
    }
}

async fn send_and_print(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::Status { json } => {
            let status = with_wait_notice(server.cluster_status()).await?;
            let rebalancing = rebalancing_states(server).await;
            if *json {
                output::print_json(&to_json(&status, &rebalancing))
            } else {
                print_status(&status, &rebalancing)
            }
        }
        Action::Decommission { router, .. } => {
            Change::Cluster(ClusterCommand::Decommission { router: router.clone() }).send(server).await?;
            output::print_line(format_args!(
                "{router} is being relieved of its shards and ends then; `vesta ctl cluster status` shows how far it is."
            ));
        }
        Action::Size { routers, .. } => {
            let size = parse_size(routers)?;
            Change::Cluster(ClusterCommand::Resize { size }).send(server).await?;
            match size {
                Some(size) => output::print_line(format_args!("The cluster is to have {size} routers at most.")),
                None => output::print_line("The cluster takes as many routers as come."),
            }
        }
        Action::Reshard { shards, .. } => {
            Change::Cluster(ClusterCommand::Reshard { shards: *shards }).send(server).await?;
            output::print_line(format_args!("The number of shards is set to {shards}."));
        }
        // The dispatcher handles recovery, because it needs no running server.
        Action::Recover { .. } => {}
    }
    Ok(())
}

/// Parses the maximum number of routers. `any` means no maximum.
fn parse_size(text: &str) -> Result<Option<u32>, Failure> {
    if text == "any" {
        return Ok(None);
    }
    let size = text.parse().map_err(|_| Failure::Usage(format!("{text:?} is neither a number nor `any`")))?;
    Ok(Some(size))
}

/// The state of each connection manager that has rebalancing on, by its name.
type RebalancingStates = BTreeMap<String, String>;

/// Returns no states if the router refuses or does not answer in time, because `cluster status` must also work with an
/// earlier release and during an outage.
async fn rebalancing_states(server: &AdministrationClient) -> RebalancingStates {
    let request = list_all_pages(server, "cluster.managers", json!({}));
    let Ok(Ok(managers)) = timeout(REBALANCING_STATES_TIMEOUT, request).await else { return BTreeMap::new() };
    let mut states = BTreeMap::new();
    for manager in &managers {
        if let Some(name) = manager["manager"].as_str()
            && let Some(state) = manager["rebalancing"].as_str()
        {
            states.insert(name.to_owned(), state.to_owned());
        }
    }
    states
}

impl WaitOptions {
    /// With `--wait`, prints the progress until the cluster is stable and `is_reached` holds.
    async fn wait_until(
        &self,
        server: &AdministrationClient,
        is_reached: impl Fn(&ClusterStatus) -> bool,
    ) -> Result<(), Failure> {
        if !self.wait {
            return Ok(());
        }
        let deadline = Instant::now() + self.timeout.0;
        let mut reported = String::new();
        loop {
            let status = server.cluster_status().await.map_err(|error: AdministrationError| {
                Failure::Unreachable(format!(
                    "{error}. If this router has been removed, check `cluster status` on another one"
                ))
            })?;
            let progress = format_summary(&status);
            if progress != reported {
                output::print_line(&progress);
            }
            if is_reached(&status) && status.is_stable() {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Failure::Unreachable(format!(
                    "timed out after {}: {progress}",
                    String::from(self.timeout)
                )));
            }
            reported = progress;
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn format_summary(status: &ClusterStatus) -> String {
    let size = status.max_routers.map_or_else(String::new, |size| format!(" of at most {size}"));
    if let Some(ReshardingStatus { shards, phase }) = &status.resharding {
        return format!("{} routers{size}, changing to {shards} shards: {phase}", status.routers.len());
    }
    let not_ready = status.routers.iter().filter(|router| router.problem.is_some()).count();
    let state = match (not_ready, status.rebalancing_shards) {
        (0, 0) => "every shard is in its place".to_owned(),
        (0, moving) => format!("{moving} shards are on their way"),
        (not_ready, 0) => format!("{not_ready} not ready"),
        (not_ready, moving) => format!("{not_ready} not ready, {moving} shards are on their way"),
    };
    format!("{} routers{size}, {state}", status.routers.len())
}

fn print_status(status: &ClusterStatus, rebalancing: &RebalancingStates) {
    let ClusterStatus { cluster, version, feature_level, .. } = status;
    output::print_line(format_args!("cluster {cluster} (Vesta {version}, feature level {feature_level})"));
    output::print_heading("routers");
    for router in &status.routers {
        output::print_line(format_args!("  {}", format_router_line(router, status)));
    }
    output::print_line(format_args!("  {}", format_summary(status)));
    for router in &status.routers {
        if let Some(problem) = &router.problem {
            output::print_line(format_args!("  {} is not ready: {problem}", router.name));
        }
    }
    output::print_heading("connection managers");
    for manager in &status.managers {
        let state = rebalancing.get(&manager.name).map_or_else(String::new, |state| format!(", rebalancing: {state}"));
        output::print_line(format_args!("  {:<20} {} sessions{state}", manager.name, manager.session_count));
    }
    output::print_heading("groups");
    for group in &status.groups {
        output::print_line(format_args!("  {}", format_group_line(group)));
    }
    let state = if status.database.reachable { "answers" } else { "DOES NOT ANSWER" };
    output::print_heading(format_args!("database {state}: {}", status.database.description));
}

/// The Raft groups of the shards: all groups except `meta`.
fn shard_groups(status: &ClusterStatus) -> impl Iterator<Item = &GroupStatus> {
    status.groups.iter().filter(|group| group.shard.is_some())
}

/// How many shards a router has a replica of.
fn replica_count(router: &RouterStatus, status: &ClusterStatus) -> usize {
    shard_groups(status).filter(|group| group.voters.contains(&router.node)).count()
}

/// How many shards a router leads.
fn lead_count(router: &RouterStatus, status: &ClusterStatus) -> usize {
    shard_groups(status).filter(|group| group.leader == Some(router.node)).count()
}

fn format_router_line(router: &RouterStatus, status: &ClusterStatus) -> String {
    let replicas = replica_count(router, status);
    let leads = lead_count(router, status);
    let state = match (router.reachable, router.is_leaving) {
        (true, false) => "up",
        (false, false) => "unreachable",
        (true, true) => "leaves",
        (false, true) => "unreachable, leaves",
    };
    let zone = if router.zone.is_empty() { String::new() } else { format!(" in {}", router.zone) };
    let RouterStatus { name, node, address, .. } = router;
    format!("{name:<20} id {node:<4} {address:<24} {state}{zone}, holds {replicas} shards, leads {leads}")
}

fn format_group_line(group: &GroupStatus) -> String {
    let name = group.shard.map_or_else(|| "meta".to_owned(), |shard| format!("shard {shard}"));
    let leader = group.leader.map_or_else(|| "NO LEADER".to_owned(), |node| format!("leader {node}"));
    let list = |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    let next =
        if group.next_voters.is_empty() { String::new() } else { format!(" to become {}", list(&group.next_voters)) };
    let sessions = group.session_count.map_or_else(String::new, |count| format!(", {count} sessions"));
    format!("{name:<10} {leader} in term {}, voters {}{next}{sessions}", group.term.0, list(&group.voters))
}

fn router_to_json(router: &RouterStatus, status: &ClusterStatus) -> Value {
    json!({
        "name": router.name,
        "id": router.node.0,
        "address": router.address,
        "zone": router.zone,
        "reachable": router.reachable,
        "ready": router.problem.is_none(),
        "problem": router.problem,
        "leaving": router.is_leaving,
        "replicas": replica_count(router, status),
        "leads": lead_count(router, status),
    })
}

fn group_to_json(group: &GroupStatus) -> Value {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    json!({
        "shard": group.shard.map(|shard| shard.0),
        "leader": group.leader.map(|node| node.0),
        "term": group.term.0,
        "voters": ids(&group.voters),
        "next_voters": ids(&group.next_voters),
        "sessions": group.session_count,
    })
}

/// The output of `cluster status --json`.
fn to_json(status: &ClusterStatus, rebalancing: &RebalancingStates) -> Value {
    let routers = status.routers.iter().map(|router| router_to_json(router, status));
    let managers = status.managers.iter().map(|manager| {
        let state = rebalancing.get(&manager.name);
        json!({ "name": manager.name, "sessions": manager.session_count, "rebalancing": state })
    });
    let meta = status.groups.iter().find(|group| group.shard.is_none());
    json!({
        "cluster": status.cluster,
        "version": status.version,
        "feature_level": status.feature_level,
        "size": status.max_routers,
        "settled": status.is_stable(),
        "unsettled_shards": status.rebalancing_shards,
        "resharding": status.resharding.as_ref().map(|it| json!({ "shards": it.shards, "phase": it.phase })),
        "routers": routers.collect::<Vec<_>>(),
        "connection_managers": managers.collect::<Vec<_>>(),
        "meta": meta.map(group_to_json),
        "shards": shard_groups(status).map(group_to_json).collect::<Vec<_>>(),
        "database": { "reachable": status.database.reachable, "durability": status.database.description },
    })
}
