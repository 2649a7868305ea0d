//! The trait that each bridged protocol implements, and its reconnect loop.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use vesta_client::Backoff;

use crate::link::{DropReason, Origin};
use crate::xmpp::{self, ComponentConfig, Events, LinkConfig, XmppHandle};
use crate::{BridgeFuture, Status};

/// The backoff between connection attempts, to the XMPP server and to the other network.
pub(crate) const RECONNECT_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(500), longest: Duration::from_secs(30), attempts_max: None };
/// A connection that has lasted this long, or has delivered a message, resets the backoff.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(60);
/// How long a bridge that is asked to stop waits for the XMPP server.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The other network's side of a bridge. One instance lives across reconnects, and holds the state that must survive
/// them.
pub(crate) trait Protocol: Sized + Send + 'static {
    const NAME: &'static str;
    type Config;

    /// Returns the bridge's component configuration, and the other network's URL.
    fn component_and_remote_url(config: &Self::Config) -> (&ComponentConfig, &str);

    /// The nicknames, accounts and domains whose room messages are not relayed.
    fn ignored_occupants(config: &Self::Config) -> &[String];

    /// Validates the configuration. Returns the instance, and its links.
    fn new(config: &Self::Config) -> Result<(Self, Vec<LinkConfig>), String>;

    /// Connects, calls [`Status::mark_connected`], and relays in both directions until the connection fails.
    fn run_session(
        &mut self,
        xmpp: &Arc<XmppHandle>,
        events: &mut Events,
    ) -> impl Future<Output = Result<Infallible, String>> + Send;

    /// Removes the messages that a stopping bridge has not sent to the other network, and returns their origins.
    fn take_unsent(&mut self, xmpp: &XmppHandle) -> Vec<Origin>;

    /// Queues the last stanzas of a bridge that is stopping.
    fn before_stop(&mut self, _xmpp: &XmppHandle) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// Creates one future per configured bridge, or none if `only` names another protocol.
pub(crate) fn build_bridges<P: Protocol>(
    configs: &[P::Config],
    only: Option<&str>,
    stop: &CancellationToken,
) -> Result<Vec<BridgeFuture>, String> {
    if only.is_some_and(|name| name != P::NAME) {
        return Ok(Vec::new());
    }
    configs.iter().map(|config| build_bridge::<P>(config, stop.clone())).collect()
}

/// Validates one bridge. Its future runs both sides, until `stop` is cancelled or the XMPP server refuses the bridge.
fn build_bridge<P: Protocol>(config: &P::Config, stop: CancellationToken) -> Result<BridgeFuture, String> {
    let (component, url) = P::component_and_remote_url(config);
    let with_bridge_name = |reason: String| format!("the {} bridge {:?}: {reason}", P::NAME, component.domain);
    let (protocol, links) = P::new(config).map_err(with_bridge_name)?;
    let (xmpp, events, connection) = xmpp::build_component(
        component,
        links,
        P::ignored_occupants(config),
        Status::new(&component.domain, P::NAME, url),
    )
    .map_err(with_bridge_name)?;
    let domain = component.domain.clone();
    Ok(Box::pin(async move {
        tokio::select! {
            error = connection => Err(format!("the XMPP server refuses the bridge {domain}: {error}")),
            () = run_until_stopped(protocol, &xmpp, events, stop) => Ok(()),
        }
    }) as BridgeFuture)
}

async fn run_until_stopped<P: Protocol>(
    mut protocol: P,
    xmpp: &Arc<XmppHandle>,
    mut events: Events,
    stop: CancellationToken,
) {
    stop.run_until_cancelled(run_with_reconnect(&mut protocol, xmpp, &mut events)).await;
    for origin in protocol.take_unsent(xmpp).into_iter().chain(xmpp.take_origins(&mut events)) {
        xmpp.drop_message(&origin, DropReason::LinkDown, "the bridge is stopping");
    }
    let leave = async {
        protocol.before_stop(xmpp).await;
        xmpp.leave_all_rooms().await;
    };
    if xmpp.is_connected() && tokio::time::timeout(STOP_TIMEOUT, leave).await.is_err() {
        tracing::warn!(
            bridge = xmpp.own_jid.domain(),
            "the bridge stops before the XMPP server has confirmed all its stanzas"
        );
    }
}

async fn run_with_reconnect<P: Protocol>(protocol: &mut P, xmpp: &Arc<XmppHandle>, events: &mut Events) -> Infallible {
    let mut attempt = 0;
    loop {
        let started = Instant::now();
        let sent_before = xmpp.status.metrics.sent.get();
        let Err(reason) = protocol.run_session(xmpp, events).await;
        xmpp.status.mark_disconnected(reason);
        let was_healthy = started.elapsed() > BACKOFF_RESET_AFTER || xmpp.status.metrics.sent.get() > sent_before;
        if was_healthy {
            attempt = 0;
        }
        let delay = RECONNECT_BACKOFF.delay_for_attempt(attempt, fastrand::u64(..));
        tokio::time::sleep(delay.unwrap_or(RECONNECT_BACKOFF.longest)).await;
        attempt += 1;
    }
}
