//! Maintains the link to one router: dials, sends the hello, serves the link until it is lost, and redials.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Span, info_span};
use vesta_common::backoff::Backoff;
use vesta_wire::ShardId;
use vesta_wire::attach::{OLDEST_SUPPORTED_VERSION, PROTOCOL_VERSION, RouterInfo, ToManager, ToRouter};
use vesta_wire::link::{LinkError, ManagerLink};

use super::Uplink;
use super::session::link::RouterLink;
use crate::random::jitter;

/// The first pause before dialling again.
pub(super) const REDIAL_DELAY_MIN: Duration = Duration::from_millis(100);
/// The longest pause before dialling again.
pub(super) const REDIAL_DELAY_MAX: Duration = Duration::from_secs(3);
/// Timeout for the `Welcome` frame with which a router answers a new link.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of the link's periodic checks.
const LINK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A link counts as lost after the router has been silent this long.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum frames received from the link in one batch.
const FRAME_BATCH_MAX: usize = 128;

impl Uplink {
    /// Spawns the task that maintains the link to a router, unless one exists.
    pub(super) fn ensure_link_task(self: &Arc<Self>, info: RouterInfo) {
        if !self.stop.is_cancelled() && self.dialed_addresses.lock().insert(info.address.clone()) {
            let uplink = self.clone();
            self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(uplink.maintain_link(info)));
        }
    }

    async fn maintain_link(self: Arc<Self>, info: RouterInfo) {
        let mut backoff = Backoff::new(REDIAL_DELAY_MIN, REDIAL_DELAY_MAX);
        while let Some(info) = self.next_router_to_dial(&info.address).await {
            match self.connect_and_serve(&info).await {
                Ok(()) => {
                    backoff.reset();
                    tracing::warn!(router = %info.address, "lost the link to a router; reconnecting");
                }
                Err(error) => tracing::warn!(router = %info.address, %error, "cannot connect to a router; retrying"),
            }
            tokio::time::sleep(jitter(backoff.next_delay())).await;
        }
        tracing::info!(router = %info.address, "no router has this address any more; no longer connecting to it");
        self.dialed_addresses.lock().remove(&info.address);
    }

    /// Dials a router and serves the link until it is lost.
    pub(super) async fn connect_and_serve(self: &Arc<Self>, info: &RouterInfo) -> Result<(), LinkError> {
        let span = info_span!("link to a router", server.address = %info.address, xmpp.sessions = Empty);
        let (guard, mut channel) = self.establish_link(info).instrument(span).await?;
        self.serve(&guard.link, &mut channel).await;
        Ok(())
    }

    /// Establishes a link, and announces the sessions of the shards that the router leads.
    async fn establish_link(self: &Arc<Self>, info: &RouterInfo) -> Result<(LinkGuard, ManagerLink), LinkError> {
        let refused =
            |reason: &str| LinkError::Refused { address: info.address.to_string(), reason: reason.to_owned() };
        let mut channel = self.dialer.attach(info).await?;
        let hello = ToRouter::Hello { manager: self.manager_name.clone(), version: PROTOCOL_VERSION };
        channel.sender.send(hello).await.map_err(|_| refused("it closed the link immediately"))?;
        let welcome = tokio::time::timeout(WELCOME_TIMEOUT, channel.receiver.recv()).await;
        let Ok(Some(ToManager::Welcome { version, node, shard_count, generation, routers, leaders })) = welcome else {
            return Err(refused("it sent no welcome frame"));
        };
        if version < OLDEST_SUPPORTED_VERSION {
            return Err(refused("it is too old for this connection manager: upgrade it"));
        }
        let link = RouterLink::new(node, version, channel.sender.clone());
        if !self.update_shard_count(shard_count, generation) {
            return Err(refused(
                "it has a different number of shards: it is catching up, or belongs to another cluster",
            ));
        }
        if !self.routes.write().add_link(&link) {
            return Err(refused("it is already connected at another address"));
        }
        let guard = LinkGuard { uplink: self.clone(), link };
        // The router of a single process has no address.
        if !info.address.is_empty() {
            tracing::info!(router = %info.address, %node, "linked to a router");
        }
        self.metrics.router_links.inc();
        self.set_routers(routers);
        self.update_leaders(leaders);
        // Also announce the sessions of shards whose leader was already known before the link came up.
        Span::current().record("xmpp.sessions", guard.attach_sessions_of_led_shards());
        self.route_changes.send_modify(|count| *count += 1);
        Ok((guard, channel))
    }

    /// Handles frames until the link is lost.
    async fn serve(self: &Arc<Self>, link: &Arc<RouterLink>, channel: &mut ManagerLink) {
        let mut ticks = tokio::time::interval(LINK_CHECK_INTERVAL);
        let mut last_contact = Instant::now();
        let mut frames = Vec::with_capacity(FRAME_BATCH_MAX);
        loop {
            tokio::select! {
                count = channel.receiver.recv_many(&mut frames, FRAME_BATCH_MAX) => {
                    if count == 0 {
                        return;
                    }
                    last_contact = Instant::now();
                    for frame in frames.drain(..) {
                        self.receive(link, frame);
                    }
                    link.send_receipt();
                }
                () = link.resume_stalled_sessions() => return,
                now = ticks.tick() => {
                    if now.duration_since(last_contact) > SILENCE_TIMEOUT {
                        return;
                    }
                    if let Ok(permit) = link.try_reserve() {
                        permit.send(ToRouter::Ping);
                    }
                    link.send_receipt();
                    self.reannounce_all();
                }
            }
        }
    }

    fn reannounce_all(&self) {
        let shards: Vec<_> = self.shards_to_reannounce.lock().iter().copied().collect();
        shards.into_iter().for_each(|shard| self.reannounce_shard(shard));
    }

    /// Announces a shard's sessions again, if its presumed leader had denied being the leader.
    pub(super) fn reannounce_shard(&self, shard: ShardId) {
        if self.shards_to_reannounce.lock().remove(&shard) {
            self.attach_shard(shard, false);
        }
    }
}

/// A guard for a link's entry in the routes. Dropping it removes the entry, however the task ends.
struct LinkGuard {
    uplink: Arc<Uplink>,
    link: Arc<RouterLink>,
}

impl LinkGuard {
    /// Announces to the router the sessions of the shards that it leads. Returns the number of sessions.
    fn attach_sessions_of_led_shards(&self) -> usize {
        let led = self.uplink.routes.read().shards_led_by(self.link.node);
        led.into_iter().map(|shard| self.uplink.attach_shard(shard, false)).sum()
    }
}

impl Drop for LinkGuard {
    fn drop(&mut self) {
        self.uplink.routes.write().remove_link(&self.link);
        self.uplink.metrics.router_links.dec();
        self.link.handle_disconnect();
        self.uplink.route_changes.send_modify(|count| *count += 1);
        self.uplink.for_each_session(|session| self.uplink.attach(session, false));
    }
}
