//! A node's address, zone and certificate, with the defaults that come from its environment.

use std::net::SocketAddr;

use vesta_wire::tls::{NodeTls, Security};

use super::error::ComposeError;
use crate::config::Settings;
use crate::config::node::{host_name, node_tls_files};
use crate::kubernetes::{self, Api};

/// The default node name of release 0.1.0.
pub const FORMER_DEFAULT_NAME: &str = "vesta";

/// How this node authenticates to the others.
pub fn cluster_security(settings: &Settings) -> Result<Security, ComposeError> {
    match node_tls_files(settings) {
        Some(files) => Ok(Security::MutualTls(NodeTls::load(files)?)),
        None if settings.cluster.insecure_plain_text => {
            tracing::warn!(
                "cluster.insecure_plain_text is set: traffic between nodes is neither encrypted nor authenticated"
            );
            Ok(Security::PlainText)
        }
        None => {
            let reason = "set cluster.ca, cluster.certificate and cluster.key (`vesta certificates` creates them), \
                          or cluster.insecure_plain_text = true for development";
            Err(ComposeError::Setting { key: "cluster.certificate", reason: reason.into() })
        }
    }
}

/// The address that this router announces to the other nodes.
///
/// After a restart, a pod's DNS name leads to its old IP address for as long as the answer is cached. So a router in a
/// pod announces its IP address instead, which it finds under its host name in `/etc/hosts`.
pub async fn router_address(settings: &Settings, name: &str) -> String {
    let cluster = &settings.cluster;
    let address = cluster.address.clone().unwrap_or_else(|| format!("{name}:{}", cluster.listen.port()));
    let own_host_name = host_name();
    let Some((host, port)) = address.rsplit_once(':') else { return address };
    let Ok(port) = port.parse::<u16>() else { return address };
    // A name with more DNS labels than `pod.service.namespace[.svc…]` is not the pod's own. It may be a load
    // balancer's.
    let labels: Vec<_> = host.split('.').collect();
    let is_name_of_this_pod = labels[0] == own_host_name && labels.get(3).is_none_or(|label| *label == "svc");
    if !kubernetes::is_running_in_pod() || !is_name_of_this_pod {
        return address;
    }
    let is_reachable = |ip: &SocketAddr| !ip.ip().is_loopback() && (ip.is_ipv4() || cluster.listen.is_ipv6());
    let Ok(mut own_addresses) = tokio::net::lookup_host((own_host_name.as_str(), port)).await else { return address };
    match own_addresses.find(is_reachable) {
        Some(own_address) => own_address.to_string(),
        None => address,
    }
}

/// The configured zone, or that of the Kubernetes node.
pub async fn zone(settings: &Settings) -> Result<String, ComposeError> {
    match &settings.kubernetes.node {
        Some(node) if settings.cluster.zone.is_empty() => {
            let zone = Api::in_cluster()?.zone_of(node).await?;
            if zone.is_none() {
                tracing::warn!(
                    node,
                    "the Kubernetes node has no label topology.kubernetes.io/zone; add it, or replicas will not be spread over zones"
                );
            }
            Ok(zone.unwrap_or_default())
        }
        _ => Ok(settings.cluster.zone.clone()),
    }
}
