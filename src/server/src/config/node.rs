//! The roles and the name of this node.

use vesta_wire::tls::{NodeTls, NodeTlsFiles};

use super::Settings;

/// The roles that a process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Roles {
    /// Everything in one process.
    All,
    /// Only the connection manager, which holds clients' connections.
    ConnectionManager,
    /// Only the session router, which leads shards and routes stanzas.
    SessionRouter,
}

/// The configured name, or the node name in the certificate, or the host name.
pub fn node_name(settings: &Settings) -> String {
    // An unusable certificate is reported when the node starts.
    let name_in_certificate = || NodeTls::load(node_tls_files(settings)?).ok()?.identity().name;
    settings.name.clone().or_else(name_in_certificate).unwrap_or_else(host_name)
}

/// The machine's host name, which in Kubernetes is the pod's name.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The files for mutual TLS, if all three are configured.
pub fn node_tls_files(settings: &Settings) -> Option<NodeTlsFiles> {
    let cluster = &settings.cluster;
    Some(NodeTlsFiles { ca: cluster.ca.clone()?, certificate: cluster.certificate.clone()?, key: cluster.key.clone()? })
}
