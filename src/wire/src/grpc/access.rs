//! Restricts each gRPC service to the node roles that may call it.

use tonic::{Request, Status};

use crate::tls::{NodeIdentity, Role};

/// The identity of a connection's peer, attached to each of its requests as an extension.
#[derive(Clone, Debug)]
pub(super) enum Peer {
    /// A node authenticated by its certificate.
    Node(NodeIdentity),
    /// A local user with permission to open the administration socket.
    LocalUser,
    /// An unauthenticated peer on a plaintext connection, for development.
    Unauthenticated,
}

/// Returns an interceptor that restricts a service to nodes with one of `roles`.
pub(super) fn require_role(roles: &'static [Role]) -> impl Fn(Request<()>) -> Result<Request<()>, Status> + Clone {
    move |request| match request.extensions().get::<Peer>() {
        Some(Peer::Node(node)) if roles.contains(&node.role) => Ok(request),
        Some(Peer::LocalUser | Peer::Unauthenticated) => Ok(request),
        Some(Peer::Node(node)) => {
            tracing::warn!(peer = %node, "refused a call that the peer's role does not permit; check the role in its certificate");
            Err(Status::permission_denied(format!("a node of the role {} may not call this service", node.role)))
        }
        None => Err(Status::unauthenticated("the caller is not authenticated")),
    }
}

/// The node name in the caller's certificate. `None` for a role certificate and for plaintext.
pub(super) fn peer_name<T>(request: &Request<T>) -> Option<String> {
    match request.extensions().get::<Peer>() {
        Some(Peer::Node(node)) => node.name.clone(),
        _ => None,
    }
}
