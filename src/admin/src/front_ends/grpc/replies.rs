//! Converts the output of the registry's commands to the replies of the typed gRPC methods.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use vesta_wire::administration::{
    AdministrationError, ClusterStatus, DatabaseStatus, GroupStatus, ManagerStatus, ReshardingStatus, RouterStatus,
    SessionRecord, UserRecord,
};
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::FullJid;

use super::Result;
use crate::commands::cluster::status::{GroupReport, RouterReport, StatusReport};
use crate::types::{Account, Time};

fn unreadable(cause: impl std::fmt::Display) -> AdministrationError {
    AdministrationError::Unavailable(format!("cannot read the command's output: {cause}").into())
}

fn parse<T: DeserializeOwned>(output: Value) -> Result<T> {
    serde_json::from_value(output).map_err(unreadable)
}

/// Converts an item of `user.list`.
pub(super) fn user(item: Value) -> Result<UserRecord> {
    #[derive(Deserialize)]
    struct Item {
        account: Account,
        created: Time,
    }

    let Item { account, created } = parse(item)?;
    Ok(UserRecord { account: account.0, created_at_ms: created.0 })
}

/// Converts an item of `session.list`.
pub(super) fn session(item: Value) -> Result<SessionRecord> {
    #[derive(Deserialize)]
    struct Item {
        session: String,
        manager: String,
        shard: u32,
        since: Time,
        priority: Option<i8>,
    }

    let Item { session, manager, shard, since, priority } = parse(item)?;
    let jid = FullJid::parse(&session).map_err(unreadable)?;
    Ok(SessionRecord { jid, manager, shard: ShardId(shard), bound_at_ms: since.0, priority })
}

/// Converts the output of `cluster.status`.
pub(super) fn cluster_status(output: Value) -> Result<ClusterStatus> {
    let report: StatusReport = parse(output)?;
    let managers = report.connection_managers.into_iter();
    Ok(ClusterStatus {
        cluster: report.cluster,
        version: report.version,
        routers: report.routers.into_iter().map(router_status).collect(),
        managers: managers.map(|it| ManagerStatus { name: it.name, session_count: it.sessions }).collect(),
        groups: report.meta.into_iter().chain(report.shards).map(group_status).collect(),
        database: DatabaseStatus {
            reachable: report.database.reachable,
            description: report.database.durability.into(),
        },
        rebalancing_shards: report.unsettled_shards,
        max_routers: report.size,
        feature_level: report.feature_level,
        resharding: report.resharding.map(|it| ReshardingStatus { shards: it.shards, phase: it.phase }),
    })
}

fn router_status(router: RouterReport) -> RouterStatus {
    let RouterReport { id, name, address, reachable, leaving, zone, problem, .. } = router;
    RouterStatus { node: NodeId(id), name, address, reachable, is_leaving: leaving, zone, problem }
}

fn group_status(group: GroupReport) -> GroupStatus {
    GroupStatus {
        shard: group.shard.map(ShardId),
        leader: group.leader.map(NodeId),
        term: Term(group.term),
        voters: group.voters.into_iter().map(NodeId).collect(),
        session_count: group.sessions,
        next_voters: group.next_voters.into_iter().map(NodeId).collect(),
    }
}
