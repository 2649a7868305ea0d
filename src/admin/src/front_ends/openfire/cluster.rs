//! The routes for clustering, and the probes. A cluster node is a router, and the senior member is the leader of the
//! meta group.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::call::{Call, PublicCall};
use super::failure::Outcome;
use crate::error::Result;
use crate::services::routers::requests::Request;
use crate::types::Time;

/// The reachable routers, as Openfire's cluster nodes. A single process has none.
async fn nodes(call: &Call) -> Result<Vec<Value>> {
    if call.admin.router.config.is_single_node() {
        return Ok(Vec::new());
    }
    let status = call.admin.backend.cluster_status().await?;
    let start_times = call.admin.query_all_routers::<(String, u64)>(Request::StartTime).await?;
    let meta_group = status.groups.iter().find(|group| group.shard.is_none());
    let senior = meta_group.and_then(|group| group.leader);
    let nodes = status.routers.iter().filter(|router| router.reachable).map(|router| {
        // Clients need a time. A router of an earlier release reports none, so it gets this router's start time.
        let started_at =
            start_times.iter().find(|(name, _)| *name == router.name).map_or(call.admin.started_at, |(_, time)| *time);
        json!({
            "nodeID": router.name,
            "hostName": router.address.rsplit_once(':').map_or(router.address.as_str(), |(host, _)| host),
            "joinedTime": Time(started_at),
            "seniorMember": senior == Some(router.node),
        })
    });
    Ok(nodes.collect())
}

pub(super) async fn status(call: &Call) -> Outcome<Value> {
    let router = &call.admin.router;
    let status = if router.config.is_single_node() {
        "Disabled"
    } else if router.not_ready_reason().is_some() {
        "Starting up"
    } else {
        let nodes = nodes(call).await?;
        let is_senior = nodes.iter().any(|node| node["nodeID"] == router.config.name && node["seniorMember"] == true);
        if !is_senior {
            "Junior member"
        } else if nodes.len() == 1 {
            "SENIOR AND ONLY MEMBER"
        } else {
            "Senior member"
        }
    };
    Ok(json!({ "status": status }))
}

pub(super) async fn list_nodes(call: &Call) -> Outcome<Value> {
    let nodes = nodes(call).await?;
    Ok(json!({ "clusterNodes": nodes }))
}

pub(super) async fn show_node(call: &Call) -> Outcome<Value> {
    let id = call.path("nodeId");
    let node = nodes(call).await?.into_iter().find(|node| node["nodeID"] == id);
    Ok(node.ok_or_else(|| not_found!("cluster-node-not-found", "there is no cluster node {id:?}", id))?)
}

fn probe_response(passes: bool) -> Response {
    if passes { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }.into_response()
}

/// Passes if the router runs tasks. No run-time setting needs a restart.
pub(super) async fn liveness(_: PublicCall) -> Response {
    probe_response(true)
}

pub(super) async fn router_readiness(call: PublicCall) -> Response {
    probe_response(call.admin.router.not_ready_reason().is_none())
}

/// Passes once the run-time settings, which include the plug-ins, are applied.
pub(super) async fn plugin_readiness(call: PublicCall) -> Response {
    probe_response(call.admin.has_settings())
}

/// Passes if a connection manager runs. It would not have started without all of its listeners.
pub(super) async fn connection_readiness(call: PublicCall) -> Response {
    match call.query.text("connectionType") {
        Some("WEBADMIN") => probe_response(true),
        None | Some("SOCKET_C2S" | "SOCKET_S2S" | "BOSH_C2S" | "COMPONENT" | "CONNECTION_MANAGER") => {
            probe_response(call.admin.router.config.is_single_node() || !call.admin.nodes.reports().is_empty())
        }
        Some(_) => StatusCode::BAD_REQUEST.into_response(),
    }
}
