//! Health checks and metrics of a process that is not a node: a bridge or the probe.

use std::sync::Arc;

use prometheus_client::registry::Registry;
use tokio::net::TcpListener;

use crate::command::common::Failure;
use crate::config::Settings;

/// Serves until it fails. Listens only if `administration.http` is set explicitly, because a server on this machine may
/// be using the default port.
pub(super) async fn serve(settings: &Settings, registry: Arc<Registry>) -> Result<(), Failure> {
    let address = if settings.explicit.sets("administration.http") { settings.administration.http } else { None };
    let Some(address) = address else { return std::future::pending().await };
    let failed = |reason| Failure::Io { what: format!("administration.http: cannot serve on {address}"), reason };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    vesta_admin::serve(listener, Default::default(), registry, Default::default()).await.map_err(failed)
}
