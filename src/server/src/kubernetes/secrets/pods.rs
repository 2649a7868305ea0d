//! Asks the pods which certificates they have loaded. A kubelet updates a mounted Secret only after a delay.

use std::net::SocketAddr;

use serde_json::Value;

use super::plan::RoleSecret;
use crate::kubernetes::{Api, ApiError, Kind, error_with_causes};

/// The metric whose label `fingerprint` identifies a node's loaded certificates.
pub const LOADED_METRIC: &str = "vesta_node_certificates_loaded";

/// A pod that may still use an earlier content of its Secret.
#[derive(PartialEq, Eq)]
pub(super) struct OutdatedPod {
    pub name: String,
    pub reason: String,
}

/// The first pod that mounts a role's Secret and does not confirm its present content.
pub(super) async fn find_outdated(
    api: &Api,
    selector: &str,
    roles: &[RoleSecret],
) -> Result<Option<OutdatedPod>, ApiError> {
    for pod in api.list(Kind::POD, selector).await?.iter().filter(|pod| may_have_volumes(pod)) {
        let Some(role) = roles.iter().find(|role| mounts(pod, &role.secret.name)) else { continue };
        if let Err(reason) = confirm(api, pod, role).await {
            let name = pod["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            return Ok(Some(OutdatedPod { name, reason }));
        }
    }
    Ok(None)
}

/// Whether the pod is scheduled and has not finished. A pod that is still starting counts, because its volumes are
/// filled before its image is pulled.
fn may_have_volumes(pod: &Value) -> bool {
    pod["spec"]["nodeName"].is_string() && !matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"))
}

fn mounts(pod: &Value, secret: &str) -> bool {
    items(&pod["spec"]["volumes"]).any(|volume| volume["secret"]["secretName"] == secret)
}

/// Checks in the pod's metrics that it has loaded the role's Secret. The error says why the pod cannot confirm that.
async fn confirm(api: &Api, pod: &Value, role: &RoleSecret) -> Result<(), String> {
    let port = metrics_port(pod).ok_or("it cannot report its certificates, so it must finish first")?;
    let ip = pod["status"]["podIP"].as_str().and_then(|ip| ip.parse().ok()).ok_or("it is starting")?;
    let url = format!("http://{}/metrics", SocketAddr::new(ip, port));
    let fetch = async { api.client.get(url).send().await?.error_for_status()?.text().await };
    let metrics = fetch.await.map_err(|error| error_with_causes(error).0)?;
    if metrics.contains(&format!("{LOADED_METRIC}{{fingerprint=\"{}\"}}", role.fingerprint())) {
        return Ok(());
    }
    Err(format!("it has not loaded {} yet", role.secret.name))
}

fn metrics_port(pod: &Value) -> Option<u16> {
    let container = items(&pod["spec"]["containers"]).find(|container| container["name"] == "vesta")?;
    let port = items(&container["ports"]).find(|port| port["name"] == "http")?;
    port["containerPort"].as_u64()?.try_into().ok()
}

/// The items of a JSON array. Any other value has none.
fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
