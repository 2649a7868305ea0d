//! Configures bridges that have no `server` key to connect to this process as components.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use vesta_common::secret::Hidden;

use super::Settings;
use super::peers::External;

/// The port of the listener that is added for bridges if components have none.
const DEFAULT_COMPONENT_PORT: u16 = 5275;

/// The generated component secret of in-process bridges. It stays the same across reloads, and never leaves the
/// process.
static LOCAL_BRIDGE_SECRET: LazyLock<String> = LazyLock::new(vesta_plugins::webhook::new_secret);

/// Whether a bridge uses the generated in-process secret, and so can run only inside `vesta serve`.
pub fn is_local(component: &vesta_bridges::ComponentConfig) -> bool {
    component.secret.as_ref().is_some_and(|it| it.0 == *LOCAL_BRIDGE_SECRET)
}

/// Whether any bridge can run only inside `vesta serve`.
pub(crate) fn has_local(settings: &Settings) -> bool {
    settings.bridges.clone().components().any(|it| is_local(it))
}

/// Validates all bridges and reads their files. A bridge connects only when awaited.
pub(crate) fn build(
    settings: &Settings,
    stop: &CancellationToken,
) -> Result<Vec<BoxFuture<'static, Result<(), String>>>, String> {
    settings.bridges.build_bridges(None, stop)
}

/// Declares each bridge without a `server` key as an external component. Adds a loopback listener if components have no
/// listener.
pub(super) fn declare_local_bridges(Settings { bridges, components, hosts, .. }: &mut Settings) {
    for component in bridges.components().filter(|it| it.server.is_none()) {
        if components.listen.is_empty() {
            components.listen.push((Ipv4Addr::LOCALHOST, DEFAULT_COMPONENT_PORT).into());
        }
        let listener = components.listen[0];
        let address = if listener.ip().is_unspecified() {
            SocketAddr::from((Ipv4Addr::LOCALHOST, listener.port()))
        } else {
            listener
        };
        component.server = Some(format!("tcp://{address}"));
        component.host.get_or_insert_with(|| hosts[0].domain.clone());
        match components.external.iter().find(|it| it.domain.eq_ignore_ascii_case(&component.domain)) {
            Some(declared) => {
                component.secret = declared.secret.clone().map(Hidden);
                component.secret_file = declared.secret_file.clone();
            }
            None => {
                component.secret = Some(Hidden(LOCAL_BRIDGE_SECRET.clone()));
                component.secret_file = None;
                components.external.push(External {
                    domain: component.domain.clone(),
                    secret: Some(LOCAL_BRIDGE_SECRET.clone()),
                    ..External::default()
                });
            }
        }
    }
}
